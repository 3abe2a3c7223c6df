import HoldfastPorts

/// Detection of a node that runs from an older copy of its data directory, for example a restored backup.
extension LogStore {
    package var bootEpochs: BootEpochs { state.bootEpochs }
    /// Whether the data may be an older copy, so that the node may have been in a higher term than the saved one.
    package var isOldCopy: Bool { state.isOldCopy }
    /// Whether the directory is certainly a copy, so that the addresses in its log may belong to the original cluster.
    package var isKnownCopy: Bool { state.isKnownCopy }
    /// Members that peers with newer logs have reported to this old copy. Empty once it has rejoined.
    package var laterMembers: [UInt32] { state.laterMembers }

    /// Begins a boot epoch for this start of the process, and makes it durable. Blocking. Detects an old copy if:
    /// - The state file was recreated since the last start. The log itself never replaces this file.
    /// - The state file was overwritten by an older one, so that a marker file names a later boot epoch.
    ///
    /// With `assumesOldCopy`, the directory counts as an old copy without such evidence.
    package func recordBootEpoch(assumesOldCopy: Bool = false) throws(LogStoreError) {
        let creationTime = disk.creationTime(stateFile)
        let isReplaced = creationTime != state.creationTime && creationTime != 0 && state.creationTime != 0
        let markers = try wrapDiskError { () throws(DiskError) in try disk.bootMarkers(in: directory) }
        let isCopy = isReplaced || markers.contains { $0 > state.bootEpochs.newestNumber }
        if isCopy { state.isKnownCopy = true }
        if isCopy || assumesOldCopy { state.recordOldCopy() }
        state.creationTime = creationTime
        if !state.isBootEpochUnseen { state.bootEpochs.add(tag: entropy()) }
        state.isBootEpochUnseen = true
        try execute(saveState())
    }

    /// Background job that creates the marker file for the newest boot epoch in `durable`, and removes other markers.
    package func bootMarkerJob(_ durable: BootEpochs) -> @Sendable (any Disk) throws(DiskError) -> Void {
        { [directory, number = UInt64(durable.newestNumber)] (disk: any Disk) throws(DiskError) in
            let markers = try disk.bootMarkers(in: directory)
            let path = { directory + "/" + FileNames.bootMarker($0) }
            if !markers.contains(number) { disk.close(try disk.open(path(number), .createNew)) }
            for other in markers where other != number { try disk.removeIfPresent(path(other)) }
        }
    }

    /// Begins a new boot epoch without a restart.
    package func renewBootEpoch() -> [DiskOperation] {
        state.bootEpochs.add(tag: entropy())
        return saveState()
    }

    /// Saves the newest boot epoch of a peer. Returns no operations if nothing has changed.
    package func remember(_ peer: BootEpochs, of directory: UInt64) -> [DiskOperation] {
        let before = state
        state.isBootEpochUnseen = false
        state.bootEpochs.remember(peer, of: directory)
        return state == before ? [] : saveState()
    }

    /// Records that the data is an older copy. `start` is this node's boot epoch as a peer remembers it. This counts as
    /// one more loss, and the saved count is then raised to `lossCount` if it is still lower.
    package func recordOldCopy(start: BootEpochs.Start?, lossCount: UInt64) -> [DiskOperation] {
        state.isKnownCopy = true
        state.recordOldCopy()
        state.lossCount = max(state.lossCount, lossCount)
        state.bootEpochs.add(tag: entropy(), after: start)
        return saveState()
    }

    /// Adds to `laterMembers`. Returns no operations if nothing has changed.
    package func remember(laterMembers members: [UInt32]) -> [DiskOperation] {
        let all = Array(Set(laterMembers + members).sorted().prefix(LogState.maximumLaterMembers))
        return exchange(&state.laterMembers, with: all) == all ? [] : saveState()
    }

    /// Clears `isKnownCopy`, because no address from before the copy is in use any more.
    package func endKnownCopy() -> [DiskOperation] {
        state.isKnownCopy = false
        return saveState()
    }

    /// Clears `isOldCopy`, because the saved term is up to date again. `isRejoining` stays set until `endRejoining`.
    package func endOldCopy() -> [DiskOperation] {
        state.isOldCopy = false
        return saveState()
    }
}

extension Disk {
    fileprivate func bootMarkers(in directory: String) throws(DiskError) -> [UInt64] {
        try list(directory).compactMap { FileNames.number(of: $0.name, suffix: FileNames.bootMarkerSuffix) }
    }
}

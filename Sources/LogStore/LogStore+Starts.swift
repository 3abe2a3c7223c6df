import HoldfastPorts

/// Facts in the state file by which an older copy of the data directory is recognised.
extension LogStore {
    package var starts: Starts { state.starts }
    /// Whether the data may be an older copy, so that the node may have been in a higher term than the saved one.
    package var isOldCopy: Bool { state.isOldCopy }

    /// Gives this start of the process a number, and makes it durable. Blocking. Recognises copied files:
    /// - The state file was created anew since the last start. The log itself never replaces this file.
    /// - The state file was overwritten by an older one, so that a marker file names a later start.
    package func recordStart() throws(LogStoreError) {
        let created = disk.creationTime(stateFile)
        let isReplaced = created != state.created && created != 0 && state.created != 0
        let markers = try onDisk { () throws(DiskFailure) in try disk.startMarkers(in: directory) }
        if isReplaced || markers.contains(where: { $0 > state.starts.newestNumber }) { state.noteOldCopy() }
        state.created = created
        if !state.isStartUnseen { state.starts.add(tag: entropy()) }
        state.isStartUnseen = true
        try execute(saveState())
    }

    /// Background job that names the marker file after the newest of the `durable` starts.
    package func markerJob(_ durable: Starts) -> @Sendable (any Disk) throws(DiskFailure) -> Void {
        { [directory, number = UInt64(durable.newestNumber)] (disk: any Disk) throws(DiskFailure) in
            let markers = try disk.startMarkers(in: directory)
            let path = { directory + "/" + FileNames.start($0) }
            if !markers.contains(number) { disk.close(try disk.open(path(number), .createNew)) }
            for other in markers where other != number { try disk.removeIfPresent(path(other)) }
        }
    }

    /// Takes the next start number while the process runs.
    package func renewStart() -> [DiskOperation] {
        state.starts.add(tag: entropy())
        return saveState()
    }

    /// Saves the newest start of a peer. Returns no operations if nothing has changed.
    package func remember(_ peer: Starts, of directory: UInt64) -> [DiskOperation] {
        let before = state
        state.isStartUnseen = false
        state.starts.remember(peer, of: directory)
        return state == before ? [] : saveState()
    }

    /// Records that the data is an older copy. `start` and `lossCount` are this node's, as a peer remembers them.
    package func noteOldCopy(start: Starts.Start?, lossCount: UInt64) -> [DiskOperation] {
        state.lossCount = max(state.lossCount, lossCount)
        state.noteOldCopy()
        state.starts.add(tag: entropy(), after: start)
        return saveState()
    }

    /// Records that the saved term is up to date again. The node rejoins until `endRejoining`.
    package func endOldCopy() -> [DiskOperation] {
        state.isOldCopy = false
        return saveState()
    }
}

extension Disk {
    fileprivate func startMarkers(in directory: String) throws(DiskFailure) -> [UInt64] {
        try list(directory).compactMap { FileNames.number(of: $0.name, suffix: FileNames.startSuffix) }
    }
}

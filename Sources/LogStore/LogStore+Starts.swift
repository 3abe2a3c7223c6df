import Ports

/// Facts in the state file by which an older copy of the data directory is recognised.
extension LogStore {
    package var starts: Starts { state.starts }
    /// Whether the data may be an older copy, so that the node may have been in a higher term than the saved one.
    package var isOldCopy: Bool { state.isOldCopy }

    /// Gives this start of the process a number, and makes it durable. Blocking. If the state file was created anew
    /// since the last start, the directory is a copy: the log itself never replaces this file.
    package func recordStart() throws(LogStoreError) {
        let created = disk.creationTime(stateFile)
        if created != state.created, created != 0, state.created != 0 { state.noteOldCopy() }
        state.created = created
        try execute(renewStart())
    }

    /// Takes the next start number while the process runs.
    package func renewStart() -> [DiskOperation] {
        state.starts.add(tag: entropy())
        return saveState()
    }

    /// Saves the newest start of a peer. Returns no operations if nothing has changed.
    package func remember(_ peer: Starts, of directory: UInt64) -> [DiskOperation] {
        let before = state.starts
        state.starts.remember(peer, of: directory)
        return state.starts == before ? [] : saveState()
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

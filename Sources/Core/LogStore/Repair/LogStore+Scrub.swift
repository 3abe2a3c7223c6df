import HoldfastPorts

/// Background checks of the log's files against their checksums.
extension LogStore {
    /// Creates a job that verifies durable entries from `index` on. The job stops at `end`, at the end of the segment,
    /// or after about `maximumBytes`. Nil if there is nothing to verify.
    package func scrubJob(from index: UInt64, through end: UInt64, maximumBytes: Int) -> ScrubJob? {
        guard let segment = segment(of: max(index, firstIndex)) else { return nil }
        let first = max(index, firstIndex)
        var last = first
        var byteCount = 0
        var positions: [EntryPosition] = []
        while last <= min(segment.last, flushedIndex, end), byteCount < maximumBytes,
            let position = position(of: last, in: segment)
        {
            positions.append(position)
            byteCount += EntryHeader.size + Int(position.payloadLength)
            last += 1
        }
        return positions.isEmpty ? nil : ScrubJob(first: first, positions: positions[...], path: path(segment.name))
    }

    /// Checks the state file and the snapshot in use. A state file that is being written may look damaged. It is then
    /// written once more, which does no harm.
    package func metadataScrubJob() -> SnapshotJob<MetadataDamage> {
        MetadataDamage.scrubJob(statePath: path(FileNames.state), snapshot: newestSnapshot, group: settings.group)
    }

    package static func isSegmentIndexIntact(_ disk: any Disk, of segment: StoredSegment) throws(DiskError) -> Bool {
        try segment.segmentIndex.readAll(disk) != nil
    }

    package func rewriteState() -> [DiskOperation] { saveState() }

    /// Saves the creation time of a rewritten state file, which the next start would otherwise take for an old copy.
    package func onFilesRewritten() -> [DiskOperation] {
        state.creationTime = disk.creationTime(stateFile)
        return saveState()
    }
}

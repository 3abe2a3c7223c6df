import HoldfastPorts

/// Sealed segment whose slots are not in memory, described for the jobs that read them.
package struct ReleasedSegment: Sendable {
    /// All slots of the segment, read from the disk.
    package struct Slots: Sendable {
        let all: [EntrySlot]
        /// False if the index file is damaged or gone, so that the segment itself was read.
        let isFromSidecar: Bool
    }

    /// Open file of the segment. No later segment gets the same id.
    package let file: DiskFile
    let sidecar: Sidecar
    let state: LogState

    package var first: UInt64 { sidecar.header.first }

    /// Reads the slots from the index file or, if that is of no use, from the entry headers. Blocks.
    package func readSlots(_ disk: any Disk) throws(DiskFailure) -> Slots {
        if let records = try sidecar.readAll(disk) { return Slots(all: records.map { $0.slot }, isFromSidecar: true) }
        let last = first + UInt64(sidecar.count) - 1
        let scan = try Sidecar.scan(disk, file, header: sidecar.header, last: last, state: state)
        return Slots(all: scan.records.map { $0.slot }, isFromSidecar: false)
    }
}

import HoldfastBroker
import HoldfastLogStore
import HoldfastPorts

extension OwnerFormats {
    /// Checks for the broker's state and the offset index files.
    package static var broker: OwnerFormats {
        var formats = OwnerFormats()
        formats.unknownStateVersion = Broker.unknownSnapshotVersion
        formats.unknownOffsetIndexVersion = { (disk: any Disk, file: DiskFile) throws(DiskError) in
            let header = try disk.salvage(file, offset: 0, count: OffsetIndexFile.headerSize).bytes
            guard let (version, length) = OffsetIndexFile.unknownVersion(header), try length <= disk.size(file) else {
                return nil
            }
            let head = try disk.salvage(file, offset: 0, count: length).bytes
            return OffsetIndexFile.isIntact(head: head) ? version : nil
        }
        formats.isOffsetIndexIntact = OffsetIndexJobs.isIntact
        return formats
    }
}

import HoldfastBroker
import HoldfastLogStore
import HoldfastPorts

extension OwnerFormats {
    /// Version checks for the broker's state and the offset index files.
    package static var broker: OwnerFormats {
        var formats = OwnerFormats()
        formats.unknownStateVersion = Broker.unknownSnapshotVersion
        formats.unknownRowsVersion = { (disk: any Disk, file: DiskFile) throws(DiskFailure) in
            let header = try disk.salvage(file, offset: 0, count: SegmentRowsFile.headerSize).bytes
            guard let (version, length) = SegmentRowsFile.unknownVersion(header), try length <= disk.size(file) else {
                return nil
            }
            let head = try disk.salvage(file, offset: 0, count: length).bytes
            return SegmentRowsFile.isIntact(head: head) ? version : nil
        }
        return formats
    }
}

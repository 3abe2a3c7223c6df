import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastReplication

/// Reason why a backup, a restore or a recovery has failed, as a message for the operator.
package struct BackupError: Error, CustomStringConvertible {
    package let description: String
    /// The description without advice that needs a node's data directory.
    let reason: String

    package init(_ reason: String, adviceForNode advice: String? = nil) {
        self.reason = reason
        description = advice.map { "\(reason). \($0)" } ?? reason
    }
}

/// Describes a backup: the broker's state after entry `last`, and the log entries `first ... last`, which hold the
/// records.
///
/// Layout, big-endian: magic "HFBK", version u32, cluster id 2 × u64, first u64, last (index, term, chain) 3 × u64,
/// state length u64, state CRC-32C u32, configuration (see `GroupConfiguration`), CRC-32C of all before it.
package struct BackupManifest: Equatable, Sendable {
    private static let magic: UInt32 = 0x4846_424B
    private static let version: UInt32 = 11
    /// Version of commit 0e4bb64e. Only its configuration differs.
    private static let migratedVersion: UInt32 = 5

    package let cluster: ClusterID
    /// Index of the first log entry with records that are still needed; `last.index + 1` if no entry has any.
    package let first: UInt64
    package let last: LogPoint
    package let stateLength: UInt64
    let stateChecksum: UInt32
    let configuration: GroupConfiguration

    func describes(_ base: BaseBackup) -> Bool {
        first == base.first && last.index == base.last && stateLength == base.stateLength
    }

    package func encoded() -> ByteSlice {
        var writer = ByteWriter()
        writer.uint32(Self.magic)
        writer.uint32(Self.version)
        for field in [cluster.high, cluster.low, first, last.index, last.term, last.chain, stateLength] {
            writer.uint64(field)
        }
        writer.uint32(stateChecksum)
        configuration.encode(into: &writer)
        writer.uint32(writer.withWrittenBytes { CRC32C.checksum($0) })
        return writer.finish()
    }
}

extension BackupManifest {
    private static func isIntact(_ bytes: ByteSlice) -> Bool {
        let end = bytes.count - 4
        return end >= 8 && bytes.uint32(at: 0) == magic && CRC32C.checksum(bytes.slice(0, end)) == bytes.uint32(at: end)
    }

    /// Throws if `bytes` are an intact manifest with another format version.
    static func requireKnownVersion(_ bytes: ByteSlice) throws(BackupError) {
        guard isIntact(bytes), ![version, migratedVersion].contains(bytes.uint32(at: 4)) else { return }
        throw BackupError(
            "the backup has format version \(bytes.uint32(at: 4)), which this build cannot read. Another build of "
                + "Holdfast wrote it, and it is unchanged. Restore it with that build, and copy the topics into a new "
                + "cluster with 'holdfast import kafka'. Write new backups to an empty directory")
    }

    package init(decoding bytes: ByteSlice) throws(BackupError) {
        guard Self.isIntact(bytes) else { throw BackupError("the manifest is damaged: its checksum is wrong") }
        try Self.requireKnownVersion(bytes)
        do throws(DecodeError) {
            var reader = ByteReader(bytes.slice(8, bytes.count - 12))
            cluster = ClusterID(high: try reader.uint64(), low: try reader.uint64())
            first = try reader.uint64()
            last = LogPoint(index: try reader.uint64(), term: try reader.uint64(), chain: try reader.uint64())
            stateLength = try reader.uint64()
            stateChecksum = try reader.uint32()
            configuration = try GroupConfiguration(reading: &reader, isMigrated: bytes.uint32(at: 4) != Self.version)
            try reader.requireEnd()
        } catch {
            throw BackupError("the manifest cannot be decoded: \(error)")
        }
        guard max(last.index, last.term, stateLength) < 1 << 62, first > 1, first <= last.index + 1 else {
            throw BackupError("the manifest is damaged: it names entries \(first) to \(last.index), term \(last.term)")
        }
    }
}

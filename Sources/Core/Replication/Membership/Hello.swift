import HoldfastBytes
import HoldfastRaft

/// First message that a node sends to each peer: its identity, addresses and supported levels.
struct Hello: Equatable, Sendable {
    /// Random id of the node's data directory (`NodeIdentity.incarnation`); 0 after the node was removed.
    var incarnation: UInt64
    /// Whether the data directory was formatted for a new cluster, not to join one.
    var isInitialVoter: Bool
    var advertisement = Advertisement()
    /// Cluster levels that the node's build supports.
    var levels = ClusterLevel.supported
    /// Data directories of the members, as far as the node knows them; ascending by id.
    var directories: [Directory] = []
    /// Whether the node will stop soon, so that no client should be sent to it. The node then sends its `Hello` again.
    var isLeaving = false
    /// The node's `BackupSettings.keepTime` in milliseconds; nil if it has no bucket.
    var backupKeepMs: Int64?

    struct Directory: Equatable, Sendable {
        let member: MemberID
        let incarnation: UInt64
    }

    var listsOnlyOwnDirectory: Bool { directories.map(\.incarnation) == [incarnation] }

    /// Whether two nodes belong to different clusters with the same cluster id and key, as after two restores of one
    /// backup. This `Hello` is from `node`, and `other` is from `peer`. The clusters differ if the two nodes have
    /// members in common, but list a different data directory for each of them.
    ///
    /// A node that has only missed the replacement of a member is not foreign: its peers list its data directory.
    func isForeign(_ node: MemberID, to other: Hello, of peer: MemberID) -> Bool {
        if directories.contains(Directory(member: peer, incarnation: other.incarnation)) { return false }
        if other.directories.contains(Directory(member: node, incarnation: incarnation)) { return false }
        let common = directories.filter { own in other.directories.contains { $0.member == own.member } }
        return !common.isEmpty && !common.contains(where: other.directories.contains)
    }
}

/// Byte layout: the fields in declaration order. `directories` begins with its count (u16).
/// Later builds may add fields at the end, which this build ignores.
extension Hello {
    init(reading reader: inout ByteReader) throws(DecodeError) {
        self.init(
            incarnation: try reader.uint64(), isInitialVoter: try reader.flag(),
            advertisement: try Advertisement(reading: &reader))
        let lowest = ClusterLevel(rawValue: try reader.uint16())
        let highest = ClusterLevel(rawValue: try reader.uint16())
        guard lowest <= highest else { throw .badValue("highest cluster level", Int64(highest.rawValue)) }
        levels = lowest...highest
        for _ in 0..<(try reader.uint16()) {
            directories.append(Directory(member: try reader.uint32(), incarnation: try reader.uint64()))
        }
        isLeaving = try reader.flag()
        backupKeepMs = try reader.flag() ? try reader.int64() : nil
        if let time = backupKeepMs, !(0..<1 << 42).contains(time) { throw .badValue("time to keep backups", time) }
        _ = try reader.bytes(reader.remaining)
    }

    func encode(into writer: inout ByteWriter) {
        writer.uint64(incarnation)
        writer.uint8(isInitialVoter ? 1 : 0)
        advertisement.encode(into: &writer)
        writer.uint16(levels.lowerBound.rawValue)
        writer.uint16(levels.upperBound.rawValue)
        writer.uint16(UInt16(directories.count))
        for directory in directories {
            writer.uint32(directory.member)
            writer.uint64(directory.incarnation)
        }
        writer.uint8(isLeaving ? 1 : 0)
        writer.uint8(backupKeepMs == nil ? 0 : 1)
        if let backupKeepMs { writer.int64(backupKeepMs) }
    }
}

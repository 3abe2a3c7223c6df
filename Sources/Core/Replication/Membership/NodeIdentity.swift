import HoldfastBytes
import HoldfastPorts
import HoldfastRaft

/// Identity of the node that owns a data directory. If the identity is lost, the node does not start: its votes may be
/// lost, too. Files `identity` and `identity.copy`, big-endian: magic "HFID", version u32, cluster id 2 × u64, node id
/// u32, initial membership, incarnation u64, CRC-32C of all before it.
package struct NodeIdentity: Equatable, Sendable {
    private static let magic: UInt32 = 0x4846_4944
    private static let version: UInt32 = 9
    /// Field name in the `DecodeError` for an intact identity file with an unknown version.
    static let versionField = "identity version"

    package var cluster: ClusterID
    package var node: NodeID
    /// The initial voters of the cluster; empty if this node is to join a running cluster.
    package var membership: Membership
    /// Random id of the data directory, chosen when it is formatted; 0 before that.
    package internal(set) var incarnation: UInt64 = 0

    package init(cluster: ClusterID, node: NodeID, membership: Membership) {
        self.cluster = cluster
        self.node = node
        self.membership = membership
    }

    /// Chooses `incarnation`, unless it is set.
    package mutating func drawIncarnation(_ entropy: any Entropy) {
        while incarnation == 0 { incarnation = entropy.next() }
    }

    package func encoded() -> ByteSlice {
        var writer = ByteWriter()
        writer.uint32(Self.magic)
        writer.uint32(Self.version)
        writer.uint64(cluster.high)
        writer.uint64(cluster.low)
        writer.uint32(node.rawValue)
        membership.encode(into: &writer)
        writer.uint64(incarnation)
        writer.uint32(writer.withWrittenBytes { CRC32C.checksum($0) })
        return writer.finish()
    }

    package init(decoding bytes: ByteSlice) throws(DecodeError) {
        guard bytes.count > 4 else { throw .truncated(position: 0, needed: 5, available: bytes.count) }
        let body = bytes.slice(0, bytes.count - 4)
        guard CRC32C.checksum(body) == bytes.uint32(at: body.count) else {
            throw .badValue("identity checksum", Int64(bytes.uint32(at: body.count)))
        }
        var reader = ByteReader(body)
        let magic = try reader.uint32()
        guard magic == Self.magic else { throw .badValue("identity magic", Int64(magic)) }
        let version = try reader.uint32()
        guard version == Self.version else { throw .badValue(Self.versionField, Int64(version)) }
        cluster = ClusterID(high: try reader.uint64(), low: try reader.uint64())
        node = NodeID(try reader.uint32())
        membership = try Membership(reading: &reader)
        incarnation = try reader.uint64()
        try reader.requireEnd()
    }
}

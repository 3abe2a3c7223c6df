import Broker
import Bytes

/// Facts that a node tells each of its peers about itself.
struct Introduction: Equatable, Sendable {
    /// Random number of the node's data directory (`NodeIdentity.incarnation`); 0 after the node was removed.
    var incarnation: UInt64
    /// Whether the data directory was formatted for a new cluster, not to join one.
    var isFounder: Bool
    var advertisement = Advertisement()
    /// Levels that the node's build supports.
    var levels = ClusterLevel.supported
}

/// Byte layout: the fields in declaration order. Later builds may add fields at the end, which this build ignores.
extension Introduction {
    init(reading reader: inout ByteReader) throws(DecodeError) {
        self.init(
            incarnation: try reader.uint64(), isFounder: try PeerFrame.flag(&reader),
            advertisement: try Advertisement(reading: &reader))
        let (lowest, highest) = (try reader.uint16(), try reader.uint16())
        guard lowest <= highest else { throw .badValue("highest cluster level", Int64(highest)) }
        levels = ClusterLevel(rawValue: lowest)...ClusterLevel(rawValue: highest)
        _ = try reader.bytes(reader.remaining)
    }

    func encode(into writer: inout ByteWriter) {
        writer.uint64(incarnation)
        writer.uint8(isFounder ? 1 : 0)
        advertisement.encode(into: &writer)
        writer.uint16(levels.lowerBound.rawValue)
        writer.uint16(levels.upperBound.rawValue)
    }
}

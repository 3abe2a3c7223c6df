import HoldfastBytes
import HoldfastPorts

/// Risk that keeps nodes from electing a leader, or an old copy from rejoining. See `LostEntries.md`.
package struct PossibleLoss: Equatable, Sendable {
    /// Nodes that do not answer, and may have acknowledged entries that all others lack; ascending.
    package var absent: [NodeID]
    /// Committed entries that follow the longest intact log of the nodes that answer; nil if there are none.
    package var entries: ClosedRange<UInt64>?
    /// True if a node has some of `entries` intact, or in its snapshot. Cutting them all would lose more than a
    /// recovery, so the loss cannot be accepted, and is never sent to a peer.
    package var needsRecovery = false
}

extension PossibleLoss: CustomStringConvertible {
    package var description: String {
        let names = absent.map(\.description).joined(separator: ", ")
        let nodes = absent.count == 1 ? "node \(names) is" : "nodes \(names) are"
        let reasons = [
            absent.isEmpty
                ? nil : "\(nodes) not responding, and may have acknowledged records that the others are missing",
            entries.map {
                "no reachable node has all committed entries from \($0.lowerBound) to \($0.upperBound)"
            },
        ]
        return reasons.compactMap { $0 }.joined(separator: "; ")
    }
}

/// Byte layout: count u16, each absent node u32, first and last entry u64; both are 0 without entries.
extension PossibleLoss {
    init(reading reader: inout ByteReader) throws(DecodeError) {
        absent = []
        for _ in 0..<(try reader.uint16()) { absent.append(NodeID(try reader.uint32())) }
        let first = try reader.uint64()
        let last = try reader.uint64()
        guard first <= last else { throw .badValue("last lost entry", Int64(truncatingIfNeeded: last)) }
        entries = last == 0 ? nil : first...last
    }

    func encode(into writer: inout ByteWriter) {
        writer.uint16(UInt16(absent.count))
        for node in absent { writer.uint32(node.rawValue) }
        writer.uint64(entries?.lowerBound ?? 0)
        writer.uint64(entries?.upperBound ?? 0)
    }
}

import HoldfastBytes
import HoldfastPorts

/// The cluster for which an empty node formats its directory.
package struct FormatPlan: Equatable, Sendable {
    package let cluster: ClusterID
    /// Tickets of the directories that found the cluster; empty for a node that joins.
    package let initialVoters: [NodeID: UInt64]
}

/// A node's answer to the inquiry of an empty node. An inquiry is a round number (u64), which the answer repeats.
enum Answer: Equatable {
    /// The node is empty, too. `peers` are the ids in its settings, ascending.
    case empty(ticket: UInt64, peers: [NodeID])
    case formatted(FormatPlan, Admission)

    enum Admission: Equatable {
        /// `advice` is the node's `Joining.advice`.
        case notLeader(advice: String)
        /// The node leads, and has a link to another process with the id of the empty node.
        case idInUse
        case open
    }
}

/// Byte layout: cluster id 2 × u64, count u16, and for each initial voter its id u32 and ticket u64.
extension FormatPlan {
    func encode(into writer: inout ByteWriter) {
        writer.uint64(cluster.high)
        writer.uint64(cluster.low)
        writer.uint16(UInt16(initialVoters.count))
        for (node, ticket) in initialVoters.sorted(by: { $0.key < $1.key }) {
            writer.uint32(node.rawValue)
            writer.uint64(ticket)
        }
    }

    init(reading reader: inout ByteReader) throws(DecodeError) {
        cluster = ClusterID(high: try reader.uint64(), low: try reader.uint64())
        var initialVoters: [NodeID: UInt64] = [:]
        for _ in 0..<(try reader.uint16()) {
            let node = NodeID(try reader.uint32())
            initialVoters[node] = try reader.uint64()
        }
        self.initialVoters = initialVoters
    }
}

/// Byte layout: round u64; then 0, ticket u64, count u16 and the ids; or the admission u8 and the plan. The
/// admission is 1 (not the leader; length u16 and the advice follow it), 2 (id in use) or 3 (open). Later builds may
/// add fields at the end of an inquiry or an answer.
extension Answer {
    static func round(of frame: ByteSlice) -> UInt64? { frame.count < 8 ? nil : frame.uint64(at: 0) }

    func encoded(round: UInt64) -> ByteSlice {
        var writer = ByteWriter()
        writer.uint64(round)
        switch self {
        case .empty(let ticket, let peers):
            writer.uint8(0)
            writer.uint64(ticket)
            writer.uint16(UInt16(peers.count))
            for peer in peers { writer.uint32(peer.rawValue) }
        case .formatted(let plan, let admission):
            admission.encode(into: &writer)
            plan.encode(into: &writer)
        }
        return writer.finish()
    }

    init(decoding frame: ByteSlice) throws(DecodeError) {
        var reader = ByteReader(frame)
        _ = try reader.uint64()
        let kind = try reader.uint8()
        if let admission = try Admission(kind: kind, reading: &reader) {
            self = .formatted(try FormatPlan(reading: &reader), admission)
            return
        }
        guard kind == 0 else { throw .badValue("kind of answer", Int64(kind)) }
        let ticket = try reader.uint64()
        var peers: [NodeID] = []
        for _ in 0..<(try reader.uint16()) { peers.append(NodeID(try reader.uint32())) }
        self = .empty(ticket: ticket, peers: peers)
    }
}

extension Answer.Admission {
    fileprivate func encode(into writer: inout ByteWriter) {
        switch self {
        case .notLeader(let advice):
            writer.uint8(1)
            writer.uint16(UInt16(clamping: advice.utf8.count))
            writer.text(advice)
        case .idInUse: writer.uint8(2)
        case .open: writer.uint8(3)
        }
    }

    fileprivate init?(kind: UInt8, reading reader: inout ByteReader) throws(DecodeError) {
        switch kind {
        case 1:
            let length = Int(try reader.uint16())
            self = .notLeader(advice: try reader.text(length))
        case 2: self = .idInUse
        case 3: self = .open
        default: return nil
        }
    }
}

import HoldfastBytes
import HoldfastPorts

/// The leader's view of the voters. It only informs clients and operators: no commit depends on it.
package struct VoterStatus: Equatable, Sendable {
    /// Voters that have not replied to the leader for `VoterMonitor.offlineTimeoutMilliseconds`.
    package var offline: [NodeID] = []
    /// Voters that are not in sync. See `Raft.isInSync`.
    package var outOfSync: [NodeID] = []
    /// Voters that have not caught up. See `Raft.hasCaughtUp`.
    package var behind: [NodeID] = []

    /// Layout of each list: count (u32), node ids (u32).
    func encode(into writer: inout ByteWriter) {
        for nodes in [offline, outOfSync, behind] {
            writer.uint32(UInt32(nodes.count))
            for node in nodes { writer.uint32(node.rawValue) }
        }
    }
}

extension VoterStatus {
    init(reading reader: inout ByteReader) throws(DecodeError) {
        for _ in 0..<(try reader.uint32()) { offline.append(NodeID(try reader.uint32())) }
        for _ in 0..<(try reader.uint32()) { outOfSync.append(NodeID(try reader.uint32())) }
        for _ in 0..<(try reader.uint32()) { behind.append(NodeID(try reader.uint32())) }
    }
}

/// Tracks which voters are offline or out of sync. The leader computes this status; a follower keeps the leader's last
/// report. Times are in monotonic milliseconds.
struct VoterMonitor {
    /// Time without a reply after which a voter counts as offline, like Kafka's `broker.session.timeout.ms`. A closed
    /// link does not shorten it, because librdkafka never reconnects to a broker that has left the metadata. If the
    /// group coordinator left within a second of a failover, `send_offsets_to_transaction` would wait forever.
    static let offlineTimeoutMilliseconds: Int64 = 9_000

    /// A voter as the leader's `Raft` sees it now.
    struct Observation {
        let node: NodeID
        let answers: Bool
        let isInSync: Bool
        let hasCaughtUp: Bool
    }

    var status = VoterStatus()
    /// Last time at which each voter answered.
    private var answeredAt: [NodeID: Int64] = [:]
    private var term: UInt64 = 0

    /// Updates `status` on the leader. Returns true if the followers must be told.
    mutating func update(_ voters: [Observation], term: UInt64, now: Int64) -> Bool {
        let isNewTerm = term != self.term
        let earlier = isNewTerm ? [:] : answeredAt
        self.term = term
        answeredAt = [:]
        var next = VoterStatus()
        for voter in voters {
            // A new leader begins with the view of its predecessor.
            let known = earlier[voter.node] ?? (status.offline.contains(voter.node) ? .min / 2 : now)
            let time = voter.answers ? now : known
            answeredAt[voter.node] = time
            if now - time > Self.offlineTimeoutMilliseconds { next.offline.append(voter.node) }
            if !voter.isInSync { next.outOfSync.append(voter.node) }
            if !voter.hasCaughtUp { next.behind.append(voter.node) }
        }
        defer { status = next }
        return isNewTerm || next != status
    }
}

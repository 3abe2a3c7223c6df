import HoldfastBytes
import HoldfastPorts

/// The leader's view of the voters. It only informs clients and operators: no commit depends on it.
package struct VoterStatus: Equatable, Sendable {
    /// Voters that have not replied to the leader for `VoterMonitor.offlineTimeoutMilliseconds`.
    package var offline: [NodeID] = []
    /// Voters that are offline, have not replied recently, or lack entries that were committed
    /// `VoterMonitor.lagMilliseconds` ago. After a disconnection, a voter stays out of sync until it has caught up.
    package var outOfSync: [NodeID] = []

    /// Layout of each list: count (u32), node ids (u32).
    func encode(into writer: inout ByteWriter) {
        for nodes in [offline, outOfSync] {
            writer.uint32(UInt32(nodes.count))
            for node in nodes { writer.uint32(node.rawValue) }
        }
    }
}

extension VoterStatus {
    init(reading reader: inout ByteReader) throws(DecodeError) {
        for _ in 0..<(try reader.uint32()) { offline.append(NodeID(try reader.uint32())) }
        for _ in 0..<(try reader.uint32()) { outOfSync.append(NodeID(try reader.uint32())) }
    }
}

/// Tracks which voters are offline or out of sync. The leader computes this status; a follower keeps the leader's last
/// report. Times are in monotonic milliseconds.
struct VoterMonitor {
    /// Time without a reply after which a voter counts as offline, like Kafka's `broker.session.timeout.ms`. A closed
    /// link does not shorten it, because librdkafka never reconnects to a broker that has left the metadata. If the
    /// group coordinator left within a second of a failover, `send_offsets_to_transaction` would wait forever.
    static let offlineTimeoutMilliseconds: Int64 = 9_000
    static let lagMilliseconds: Int64 = 5_000

    /// A voter as the leader sees it now.
    struct Observation {
        let node: NodeID
        let isConnected: Bool
        let isResponsive: Bool
        /// Log index up to which the voter has the leader's entries on disk.
        let matched: UInt64
    }

    private struct Watch {
        var repliedAt: Int64?
        /// Latest time at which the voter had all committed entries; nil after a disconnection, until it has caught up.
        var caughtUpAt: Int64?
        /// Commit index that the voter has to reach next, and the time at which this was the leader's commit index.
        var goal: (index: UInt64, time: Int64)
    }

    var status = VoterStatus()
    private var watches: [NodeID: Watch] = [:]
    private var term: UInt64 = 0

    func caughtUpAt(_ node: NodeID) -> Int64? { watches[node]?.caughtUpAt }

    /// Updates `status` on the leader. Returns true if the followers must be told.
    mutating func update(_ voters: [Observation], term: UInt64, commit: UInt64, now: Int64) -> Bool {
        let isNewTerm = term != self.term
        let earlier = isNewTerm ? [:] : watches
        (self.term, watches) = (term, [:])
        var next = VoterStatus()
        for voter in voters {
            // A new leader begins with the view of its predecessor.
            var watch =
                earlier[voter.node]
                ?? Watch(
                    repliedAt: status.offline.contains(voter.node) ? nil : now,
                    caughtUpAt: status.outOfSync.contains(voter.node) ? nil : now, goal: (commit, now))
            if voter.isResponsive {
                watch.repliedAt = now
                if voter.matched >= watch.goal.index {
                    watch.caughtUpAt = voter.matched >= commit ? now : watch.goal.time
                    watch.goal = (commit, now)
                }
            }
            let isOffline = now - (watch.repliedAt ?? .min / 2) > Self.offlineTimeoutMilliseconds
            if isOffline { next.offline.append(voter.node) }
            if isOffline || !voter.isConnected { (watch.caughtUpAt, watch.goal) = (nil, (commit, now)) }
            if !voter.isResponsive || now - (watch.caughtUpAt ?? .min / 2) > Self.lagMilliseconds {
                next.outOfSync.append(voter.node)
            }
            watches[voter.node] = watch
        }
        defer { status = next }
        return isNewTerm || next != status
    }
}

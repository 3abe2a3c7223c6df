import HoldfastBytes

/// Records what a group of RocketMQ consumers is told and commits, and checks the rules T7 and T8 of
/// `Testing/Simulator.md`. Times are in microseconds. Methods that return a `String?` return the violation, or nil.
final class RocketMQGroupHistory {
    /// An offset that a consumer has sent, in a pull or in a request of its own.
    final class Commit {
        fileprivate let offset: Int64
        fileprivate let machine: Int
        fileprivate let sentAt: UInt64
        /// Time when the node read the request; nil if it has not.
        var arrivedAt: UInt64?
        var acknowledgedAt: UInt64?

        fileprivate init(offset: Int64, machine: Int, sentAt: UInt64) {
            self.offset = offset
            self.machine = machine
            self.sentAt = sentAt
        }
    }

    /// The state of the group when a consumer sent a request for an offset.
    struct Query {
        fileprivate let partition: RocketMQPartition
        /// Number of values in `stored`.
        fileprivate let changes: Int
        fileprivate let readsTopic: Bool
    }

    private let group: RocketMQPlan.Group
    private let messages: RocketMQHistory
    /// Time after which a node must drop an offset commit that it could not forward to the leader.
    private let offsetLifetime: UInt64
    private var commits: [RocketMQPartition: [Commit]] = [:]
    /// The values that the replicated offset has had, in order.
    private var stored: [RocketMQPartition: [Int64]] = [:]
    /// Offsets that the responses to pulls have left out.
    private var omitted: [(partition: RocketMQPartition, offset: Int64)] = []
    /// The consumer that has last got the lock of each partition, and the time until which it trusts the lock.
    private var locks: [RocketMQPartition: (client: String, end: UInt64)] = [:]
    /// Number of times that a stored offset legally went back, because two commits overlapped in time.
    private(set) var rewinds = 0

    init(_ group: RocketMQPlan.Group, messages: RocketMQHistory, offsetLifetime: UInt64) {
        self.group = group
        self.messages = messages
        self.offsetLifetime = offsetLifetime
    }

    // MARK: Offsets

    func commit(_ offset: Int64, in partition: RocketMQPartition, machine: Int, at time: UInt64) -> Commit {
        let commit = Commit(offset: offset, machine: machine, sentAt: time)
        commits[partition, default: []].append(commit)
        return commit
    }

    func storedOffset(in partition: RocketMQPartition) -> Int64? { stored[partition]?.last }

    /// Whether the group has an offset in any partition of the topic.
    func reads(_ topic: ByteString) -> Bool { stored.keys.contains { $0.topic == topic } }

    /// Records the offset in the newest replicated state. It may go back if two consumers commit at the same time.
    /// `isNew`: the group had no offsets in the topic before this state, so the leader may have chosen its start.
    func observe(_ offset: Int64, in partition: RocketMQPartition, isNew: Bool = false) -> String? {
        let before = storedOffset(in: partition)
        guard offset != before else { return nil }
        stored[partition, default: []].append(offset)
        let all = commits[partition] ?? []
        guard isNew || all.last(where: { $0.offset == offset }) != nil else {
            return "T8: \(group.name) has the offset \(offset) in \(partition), which nobody has committed"
        }
        guard let before, offset < before, let newer = all.first(where: { $0.offset == before }) else { return nil }
        guard all.contains(where: { $0.offset == offset && end(of: $0, in: all) >= newer.sentAt }) else {
            return "T8: an old commit sets \(group.name) back from \(before) to \(offset) in \(partition)"
        }
        rewinds += 1
        return nil
    }

    /// Latest time at which a commit can still be in flight: by then it is in some node's log, or is lost. A node
    /// forwards a partition's commits in order, so the response to a later commit on that node counts, too.
    private func end(of commit: Commit, in all: [Commit]) -> UInt64 {
        guard let arrivedAt = commit.arrivedAt else { return 0 }
        let later = all.filter { $0 === commit || $0.machine == commit.machine && $0.arrivedAt ?? 0 > arrivedAt }
        let isolation = messages.isolations.first(of: commit.machine, from: arrivedAt + offsetLifetime)
        return later.compactMap(\.acknowledgedAt).reduce(isolation, min)
    }

    func beginQuery(_ partition: RocketMQPartition) -> Query {
        Query(partition: partition, changes: stored[partition]?.count ?? 0, readsTopic: reads(partition.topic))
    }

    /// Checks the response to a query. `offset` is nil for an error, after which clients begin at the partition's end.
    func responded(to query: Query, offset: Int64?) -> String? {
        guard let offset else {
            return query.readsTopic ? "T8: \(group.name) is made to skip to the end of \(query.partition)" : nil
        }
        let values = ([0] + (stored[query.partition] ?? [])).dropFirst(query.changes)
        if values.contains(where: { $0 <= offset }), values.contains(where: { $0 >= offset }) { return nil }
        return "T8: \(group.name) is told the offset \(offset) in \(query.partition), but has \(Array(values))"
    }

    // MARK: Locks

    func holder(of partition: RocketMQPartition) -> String? { locks[partition]?.client }

    /// Records that a consumer has got or renewed a lock, and trusts it during `span`.
    func locked(_ partition: RocketMQPartition, by client: String, during span: Range<UInt64>) -> String? {
        guard let other = locks.updateValue((client, span.upperBound), forKey: partition), other.client != client,
            other.end > span.lowerBound
        else { return nil }
        return "T7: \(client) gets the lock of \(partition), which \(other.client) still trusts"
    }

    func unlocked(_ partition: RocketMQPartition, by client: String) {
        if holder(of: partition) == client { locks[partition]?.end = 0 }
    }

    // MARK: Pulls

    /// Checks the response to a pull at `start`. It has the messages at `offsets`, and tells where to go on.
    func pulled(_ offsets: [Int64], from start: Int64, next: Int64, in partition: RocketMQPartition) -> String? {
        guard next >= start, zip([start - 1] + offsets, offsets + [next]).allSatisfy({ $0 < $1 }) else {
            return "T8: a pull at \(start) of \(partition) gets \(offsets), and is sent on to \(next)"
        }
        for offset in start..<next where !offsets.contains(offset) { omitted.append((partition, offset)) }
        return nil
    }

    /// Checks that pulls have left out only messages with other tags. Call it when all partitions have been read.
    func audit() -> String? {
        for (partition, offset) in omitted {
            let tag = messages.message(at: offset, in: partition).map(RocketMQHistory.tag)
            if tag == nil || group.tag ?? tag == tag {
                return "T8: \(group.name) has skipped offset \(offset) of \(partition)"
            }
        }
        return nil
    }
}

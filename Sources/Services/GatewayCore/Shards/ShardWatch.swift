import HoldfastBytes
import HoldfastPorts

/// Follows the status of one other shard. It decides which nodes to ask, and which answers count. It does no I/O.
///
/// It long-polls one node of the shard. If that node's response is unusable or late, it moves on to the next node. The
/// other nodes are probed now and then, so that a wrong address is reported before it is needed.
package struct ShardWatch {
    struct Call: Equatable {
        /// Position of the node in `addresses`.
        let target: Int
        let query: ShardQuery
    }

    private struct Target {
        /// Start of the call that is under way. A node never has two calls.
        var startedAt: Instant?
        var endedAt: Instant?
        var hasFailed = false
        /// Reason why an operator must act; nil after the node's next good answer.
        var refusal: String?
    }

    /// Time without a status that names a leader, after which a shard is unreachable.
    package static let timeout = Duration.seconds(5)
    /// Time after which the next node is asked. It is twice the time for which a node holds a request.
    static let patience = ShardReporter.maximumWait * 2
    private static let retryPause = Duration.milliseconds(500)
    private static let probeInterval = Duration.seconds(10)
    /// Time without a usable status after which one with an older term or index is accepted. A shard that is restored
    /// from a backup can keep its cluster id, while its term and index go back.
    private static let restoreTime = Duration.seconds(30)

    package let shard: Int
    package let addresses: [String]
    /// The newest status that has named a leader; nil if there has been none.
    package private(set) var status: ShardStatus?
    package private(set) var topics = ShardTopics([])
    /// Reason why the last useless answer was useless; nil after a good answer.
    package private(set) var failure: String?
    private var index: UInt64 = 0
    /// Time of `status`, or else of the node's start.
    private var heardAt: Instant
    private var targets: [Target]
    private var current: Int
    /// Whether the current node has given a good response, so that the next request may be a long poll. The first
    /// request to a node asks for an immediate response.
    private var mayWait = false

    /// `first` chooses the node that gets the first pending request.
    init(_ other: ShardSettings.Other, first: Int, now: Instant) {
        shard = other.shard
        addresses = other.addresses
        heardAt = now
        targets = addresses.map { _ in Target() }
        current = first % addresses.count
    }

    package func isUnreachable(now: Instant) -> Bool { now - heardAt >= Self.timeout }

    package func works(now: Instant) -> Bool { status != nil && !isUnreachable(now: now) }

    /// Use of a name in the shard, by its last status.
    func use(of name: ByteString) -> NameUse {
        topics[name].map(NameUse.init) ?? (topics.queues.contains(name) ? .queue : .free)
    }

    /// The first address that shows a wrong setting, with the reason.
    package var refusal: String? { targets.lazy.compactMap(\.refusal).first }

    /// Returns the calls to make now. Each must end in `onAnswer`.
    mutating func takeCalls(now: Instant) -> [Call] {
        if let start = targets[current].startedAt, now - start >= Self.patience {
            failure = "\(addresses[current]) is not responding"
            moveOn()
        }
        let due = targets.indices.filter { isDue($0, now: now) }
        for target in due { targets[target].startedAt = now }
        return due.map { target in
            let seen = target == current && mayWait ? status?.digest : nil
            return Call(target: target, query: ShardQuery(topics: status?.topicsDigest, seen: seen))
        }
    }

    private func isDue(_ position: Int, now: Instant) -> Bool {
        let target = targets[position]
        guard target.startedAt == nil else { return false }
        guard let end = target.endedAt else { return true }
        return now - end >= (position != current ? Self.probeInterval : target.hasFailed ? Self.retryPause : .zero)
    }

    private mutating func moveOn() {
        current = (current + 1) % targets.count
        mayWait = false
    }

    mutating func onAnswer(_ result: Result<ByteSlice, ShardCallError>, from target: Int, now: Instant) {
        guard let start = targets[target].startedAt else { return }
        var isGood = false
        do throws(ShardCallError) {
            let answer = try checked(try result.get())
            targets[target].refusal = nil
            // Backdate a late response, so that an old status does not make the shard look reachable now.
            isGood = try adopt(answer, asOf: min(now, start + Self.patience))
        } catch {
            failure = "\(addresses[target]): \(error.reason)"
            if case .refused = error { targets[target].refusal = failure }
        }
        targets[target].startedAt = nil
        targets[target].endedAt = now
        targets[target].hasFailed = !isGood
        guard target == current else { return }
        if isGood { mayWait = true } else { moveOn() }
    }

    /// Decodes an answer, and checks that it comes from this shard.
    private func checked(_ bytes: ByteSlice) throws(ShardCallError) -> ShardAnswer {
        let answer: ShardAnswer
        do { answer = try ShardAnswer(decoding: bytes) } catch {
            throw .refused("its response is not the status of a shard (\(error))")
        }
        guard answer.status.shard == shard else { throw .refused("it says that it is shard \(answer.status.shard)") }
        if let known = status?.cluster, answer.status.cluster != known {
            throw .refused("it belongs to cluster \(answer.status.cluster), but the shard was cluster \(known)")
        }
        return answer
    }

    /// Returns false if the answer is older than `status`.
    private mutating func adopt(_ answer: ShardAnswer, asOf time: Instant) throws(ShardCallError) -> Bool {
        guard answer.status.leader != nil else { throw .unreachable("it has no leader, or has not caught up") }
        if let status, time - heardAt < Self.restoreTime, answer.status.term < status.term || answer.index < index {
            return false
        }
        // Another node's answer may have replaced the topics that this one leaves out.
        let newTopics = answer.topics ?? topics
        guard newTopics.digest == answer.status.topicsDigest else { return false }
        status = answer.status
        topics = newTopics
        index = answer.index
        heardAt = max(heardAt, time)
        failure = nil
        return true
    }
}

import HoldfastBytes

/// A partition, with the name that RocketMQ clients have for its topic.
struct RocketMQPartition: Hashable, CustomStringConvertible {
    var topic = RocketMQPlan.topic
    var index: Int32 = 0

    var description: String { "\(topic)/\(index)" }
}

/// Times at which machines were cut off: no other node had a connection to them. A request that the machine
/// forwarded to the leader before such a time is either in some node's log by then, or is lost.
final class Isolations {
    private var times: [Int: [UInt64]] = [:]

    func record(_ machine: Int, at time: UInt64) { times[machine, default: []].append(time) }

    /// First time from `start` on at which the machine was cut off; `UInt64.max` if there is none.
    func first(of machine: Int, from start: UInt64) -> UInt64 { times[machine]?.first { $0 >= start } ?? .max }
}

/// Records what RocketMQ producers send and what any client reads, and checks the rules T1 to T6, T9, T11 and T12 of
/// `Testing/Simulator.md`. A client's retry has new message ids, so each id belongs to one request. Times are in
/// microseconds. Methods that return a `String?` return the violation, or nil.
final class RocketMQHistory {
    enum Kind: Equatable {
        case plain
        /// The value is the time before which the message must not arrive.
        case delayed(UInt64)
        /// The value is the time before which the message must not be checked.
        case half(UInt64)

        /// The rule that demands a single copy.
        fileprivate var rule: String {
            switch self {
            case .plain: "T2"
            case .delayed: "T5"
            case .half: "T3"
            }
        }
    }

    private struct Message {
        let kind: Kind
        let target: RocketMQPartition
        let connection: Int
        let isOneway: Bool
        let sentAt: UInt64
        /// Ids of all messages of the request.
        let batch: Range<Int>
        /// Time when the producer got an error; nil if it got none.
        var failedAt: UInt64?
        /// Offset in `target`; nil until a client has learned it.
        var offset: Int64?
        var isAcknowledged = false
        var half = HalfState()
    }

    private struct HalfState {
        /// Whether the first EndTransaction to take effect may be a commit, and whether it may be a rollback.
        var may = (commit: false, rollBack: false)
        /// True once an end was acknowledged. Ends that are sent later have no effect.
        var isEnded = false
        var checks = 0
        /// Number of commits that were sent. Each allows one more check, because a full disk may have refused it.
        var commits = 0
        var parkedOffset: Int64?
    }

    /// A request that returns a message to its group.
    final class SendBack {
        /// Place at which the consumer has read the message.
        fileprivate let origin: Place
        fileprivate let retryTime: UInt64
        /// Whether the request was acknowledged, or has reached a node that still runs.
        var isOwed = false

        fileprivate init(origin: Place, retryTime: UInt64) {
            self.origin = origin
            self.retryTime = retryTime
        }
    }

    fileprivate struct Place: Hashable {
        let partition: RocketMQPartition
        let offset: Int64
    }

    /// The send-backs of one message in one group, and the retries and dead letters that clients have seen.
    private struct Returns {
        var requests: [SendBack] = []
        var copies: Set<Place> = []
    }

    private struct Path: Hashable {
        let connection: Int
        let target: RocketMQPartition
    }

    let isolations = Isolations()
    private var messages: [Message] = []
    /// Message at each offset that a client has learned of.
    private var contents: [RocketMQPartition: [Int64: Int]] = [:]
    /// By group and message.
    private var returns: [ByteString: [Int: Returns]] = [:]
    /// Partition of each key, by the number of partitions in the producer's route.
    private var keyPartitions: [Int32: [Int: Int32]] = [:]
    private(set) var acknowledgedCount = 0
    /// Time by which wrong clocks may have brought a deadline forward.
    var clockError: UInt64 = 0
    /// Time for which a producer that needs order waits for a response.
    var patience: UInt64 = 3_000_000

    /// Number of messages that are stored although their producer got an error.
    var storedFailures: Int { messages.count { $0.failedAt != nil && $0.offset != nil } }

    static func tag(of message: Int) -> ByteString { message % 2 == 0 ? "even" : "odd" }

    func message(at offset: Int64, in partition: RocketMQPartition) -> Int? { contents[partition]?[offset] }

    // MARK: Sending

    /// Registers the messages of one request, and returns their ids.
    func send(
        _ kind: Kind = .plain, count: Int = 1, to target: RocketMQPartition, connection: Int = 0,
        isOneway: Bool = false,
        at time: UInt64 = 0
    ) -> Range<Int> {
        let batch = messages.count..<messages.count + count
        let message = Message(
            kind: kind, target: target, connection: connection, isOneway: isOneway, sentAt: time, batch: batch)
        messages += repeatElement(message, count: count)
        return batch
    }

    /// Records SEND_OK. `offset` is that of the first message, if the messages are plain ones.
    func acknowledged(_ batch: Range<Int>, at offset: Int64) -> String? {
        acknowledgedCount += batch.count
        for message in batch { messages[message].isAcknowledged = true }
        guard messages[batch.lowerBound].kind == .plain else { return nil }
        return zip(batch, offset...).lazy.compactMap { self.read($0, at: $1, in: self.messages[$0].target) }.first
    }

    /// Records SEND_OK for a message with a key. Keys move when a topic grows, so `count` is its number of partitions.
    func sent(key: Int, to partition: Int32, of count: Int32) -> String? {
        guard let before = keyPartitions[count, default: [:]].updateValue(partition, forKey: key), before != partition
        else { return nil }
        return "T9: key \(key) moves from partition \(before) to partition \(partition)"
    }

    func failed(_ batch: Range<Int>, at time: UInt64) {
        for message in batch { messages[message].failedAt = time }
    }

    // MARK: Half messages

    func willEnd(_ message: Int, commits: Bool) {
        if messages[message].half.isEnded { return }
        if commits { messages[message].half.commits += 1 }
        if commits { messages[message].half.may.commit = true } else { messages[message].half.may.rollBack = true }
    }

    func endAcknowledged(_ message: Int) { messages[message].half.isEnded = true }

    func checks(of message: Int) -> Int { messages[message].half.checks }

    func checked(_ message: Int, limit: Int, at time: UInt64) -> String? {
        guard messages.indices.contains(message), case .half(let first) = messages[message].kind else {
            return "T4: message \(message) is checked, but is no half message"
        }
        messages[message].half.checks += 1
        if time + clockError < first { return "T4: message \(message) is checked \(first - time) µs early" }
        let counted = checks(of: message) - messages[message].half.commits
        return counted > limit ? "T4: message \(message) is checked more than \(limit) times" : nil
    }

    // MARK: Send-backs

    /// Registers a send-back of the message at `offset`. Its retry must not arrive before `retryTime`.
    func sendBack(at offset: Int64, in partition: RocketMQPartition, group: ByteString, retryTime: UInt64) -> SendBack {
        let request = SendBack(origin: Place(partition: partition, offset: offset), retryTime: retryTime)
        if let message = message(at: offset, in: partition) {
            returns[group, default: [:]][message, default: Returns()].requests.append(request)
        }
        return request
    }

    // MARK: Reading

    func read(_ id: Int, at offset: Int64, in partition: RocketMQPartition, time: UInt64 = 0) -> String? {
        guard messages.indices.contains(id) else { return "T1: message \(id) was never sent" }
        if let other = contents[partition, default: [:]].updateValue(id, forKey: offset), other != id {
            return "T1: offset \(offset) of \(partition) had message \(other), and now has message \(id)"
        }
        if partition.topic == RocketMQPlan.parkedTopic { return readParked(id, at: offset) }
        if partition.topic.hasPrefix("%") { return readCopy(id, at: Place(partition: partition, offset: offset), time) }
        let message = messages[id]
        guard message.target == partition else { return "T1: message \(id) was never sent to \(partition)" }
        if let known = message.offset, known != offset {
            return "\(message.kind.rule): message \(id) is stored at \(known) and at \(offset) of \(partition)"
        }
        messages[id].offset = offset
        switch message.kind {
        case .delayed(let due) where time + clockError < due: return "T5: message \(id) arrives \(due - time) µs early"
        case .half where !message.half.may.commit || message.half.parkedOffset != nil:
            return "T3: message \(id) is visible, but its first end was no commit"
        default: return nil
        }
    }

    private func readParked(_ id: Int, at offset: Int64) -> String? {
        guard case .half = messages[id].kind, messages[id].offset == nil,
            messages[id].half.parkedOffset ?? offset == offset
        else { return "T3: message \(id) is parked, but was not open" }
        messages[id].half.parkedOffset = offset
        return nil
    }

    /// Records a retry or a dead letter.
    private func readCopy(_ id: Int, at place: Place, _ time: UInt64) -> String? {
        let group = place.partition.topic.split(separator: "%", maxSplits: 1).last ?? ""
        var known = returns[group]?[id] ?? Returns()
        guard known.copies.insert(place).inserted else { return nil }
        returns[group, default: [:]][id] = known
        let retries = known.copies.count { $0.partition.topic.hasPrefix("%RETRY%") }
        if known.copies.count > known.requests.count { return "T6: message \(id) has more copies than send-backs" }
        if retries > known.requests.count(where: { $0.retryTime <= time + clockError }) {
            return "T5: a retry of message \(id) arrives early"
        }
        return nil
    }

    // MARK: Final audit

    /// Checks all messages. Call it when a client has read each partition from its start to its end in `ends`.
    func audit(ends: [RocketMQPartition: Int64]) -> String? {
        var latest: [Path: Int64] = [:]
        for (id, message) in messages.enumerated() {
            if let wrong = checkArrival(of: id) ?? checkReturns(of: id) { return wrong }
            let first = messages[message.batch.lowerBound].offset
            guard message.offset == first.map({ $0 + Int64(id - message.batch.lowerBound) }) else {
                return "T2: the batch \(message.batch) is not stored as a whole"
            }
            guard let offset = message.offset else { continue }
            guard offset < ends[message.target] ?? 0 else {
                return "T1: message \(id) was at offset \(offset) of \(message.target), and is lost"
            }
            guard message.kind == .plain else { continue }
            let path = Path(connection: message.connection, target: message.target)
            if let before = latest.updateValue(offset, forKey: path), before > offset {
                return "T2: message \(id) is stored before an earlier message of its connection"
            }
        }
        return checkSteps()
    }

    private func checkArrival(of id: Int) -> String? {
        let message = messages[id]
        guard message.isAcknowledged, message.offset == nil, message.half.parkedOffset == nil,
            !message.half.may.rollBack
        else { return nil }
        return "\(message.kind.rule): message \(id) was acknowledged, but never arrives"
    }

    private func checkReturns(of id: Int) -> String? {
        for group in returns.keys.sorted() {
            guard let returns = returns[group]?[id] else { continue }
            if returns.copies.count < Set(returns.requests.filter(\.isOwed).map(\.origin)).count {
                return "T6: \(group) has returned message \(id), and gets neither a retry nor a dead letter"
            }
        }
        return nil
    }

    /// A producer retries a send after an error or a timeout, and then sends the next step of its key. So the first
    /// attempt must not be stored after any message that was sent when the producer had given it up.
    private func checkSteps() -> String? {
        let stored = messages.enumerated().filter { $1.kind == .plain && $1.offset != nil }
        var newest: [RocketMQPartition: Int] = [:]
        for (id, message) in stored.sorted(by: { $0.element.offset ?? 0 < $1.element.offset ?? 0 }) {
            let later = max(newest[message.target] ?? id, id)
            newest[message.target] = later
            let time = messages[later].sentAt
            if !message.isOneway, time > message.sentAt + patience + clockError {
                return "T11: message \(id) has timed out, and is stored after the later message \(later)"
            }
            if let failedAt = message.failedAt, time > failedAt + clockError {
                return "T12: message \(id) has got an error, and is stored after the later message \(later)"
            }
        }
        return nil
    }
}

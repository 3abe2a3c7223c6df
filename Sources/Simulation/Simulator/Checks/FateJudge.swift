import HoldfastBytes
import HoldfastRecords

/// Decides whether a limit of one queue can have removed or refused a message: the rules Q5, Q14, Q15 and Q18 of
/// `Testing/Simulator.md`.
///
/// The judge knows only what clients have sent, settled and set. If they cannot know an outcome or an order, it assumes
/// the one that excuses the broker. Times are in microseconds.
struct FateJudge {
    struct Limits {
        var lifetimeMilliseconds: Int?
        var maximumLength: Int?
        var maximumBytes: Int?
        var deliveryLimit: Int?
        /// Whether the full queue refuses new messages. A length limit then removes none, also that of a policy.
        var refusesPublishes = false
    }

    struct Clock {
        var time = VirtualClock()
        /// Time by which the nodes' clocks may be wrong.
        var error: UInt64 = 0

        var now: UInt64 { time.microseconds }
    }

    /// The queue's arguments or a policy, and the time in which they may have applied.
    private struct Rule {
        let limits: Limits
        var from: UInt64 = 0
        var until = UInt64.max
        /// Whether the rule is known to take effect before all policies that are sent later.
        var isReplaceable = false
    }

    private struct Message {
        let bytes: Int
        let lifetimeMilliseconds: Int?
        let sent: UInt64
        /// False until a client asks to commit the message's transaction.
        var mayBeStored: Bool
        /// Whether the message joins the queue's pending list if the queue is full.
        let mayWait: Bool
        /// Time from which the message is known to have arrived, if it ever does.
        var arrivedBy = UInt64.max
        /// Time from which the message is known to have left for good.
        var goneBy = UInt64.max
        var deliveries = 0
        /// Time at which a client first saw the message as a dead letter of the delivery limit.
        var failedBy: UInt64?
    }

    private let limits: Limits
    private let clock: Clock
    private var rules: [Rule]
    /// Messages in the order of sending, and the position of each number in that list.
    private var messages: [Message] = []
    private var positions: [Int: Int] = [:]
    /// Time of the first request for messages of each channel that has no `close-ok`.
    private var unclosedChannels: [Int: UInt64] = [:]
    /// Whether a redrive may have let messages arrive again, at any time.
    var mayHaveRedriven = false

    init(_ limits: Limits, clock: Clock) {
        self.limits = limits
        self.clock = clock
        rules = [Rule(limits: limits)]
    }

    // MARK: Actions of the clients

    /// Records a message for the queue. The other methods ignore messages that were not sent here.
    mutating func send(
        _ number: Int, bytes: Int = 0, lifetimeMilliseconds: Int? = nil, mayBeStored: Bool = true, mayWait: Bool = false
    ) {
        positions[number] = messages.count
        messages.append(
            Message(
                bytes: bytes, lifetimeMilliseconds: lifetimeMilliseconds, sent: clock.now, mayBeStored: mayBeStored,
                mayWait: mayWait))
    }

    private mutating func update(_ number: Int, _ change: (inout Message, _ now: UInt64) -> Void) {
        let now = clock.now
        if let position = positions[number] { change(&messages[position], now) }
    }

    mutating func willCommit(_ number: Int) { update(number) { message, _ in message.mayBeStored = true } }
    mutating func onArrived(_ number: Int) { update(number) { $0.arrivedBy = min($0.arrivedBy, $1) } }
    mutating func onDelivered(_ number: Int) { update(number) { message, _ in message.deliveries += 1 } }
    /// Records that the message's ack is committed, that it is refused, or that it is a dead letter and cannot return.
    mutating func onGone(_ number: Int) { update(number) { $0.goneBy = min($0.goneBy, $1) } }

    mutating func onSubscribed(_ channel: Int) {
        if unclosedChannels[channel] == nil { unclosedChannels[channel] = clock.now }
    }

    mutating func onClosed(_ channel: Int) { unclosedChannels[channel] = nil }

    /// Records that an operator sends a policy. Pass `isReplaceable: false` for a policy in an import: the import may
    /// wait for long, and so take effect after policies that were sent later.
    mutating func onPolicySent(_ definition: FieldTable, isReplaceable: Bool = true) {
        let value = { (key: ByteString) in definition[key]?.integer.map { Int($0) } }
        let limits = Limits(
            lifetimeMilliseconds: value("message-ttl"), maximumLength: value("max-length"),
            maximumBytes: value("max-length-bytes"))
        rules.append(Rule(limits: limits, from: clock.now, isReplaceable: isReplaceable))
    }

    /// Records the confirmation of a new policy or of a deletion. It ends the policies that were sent before it.
    mutating func onPolicyConfirmed(sentAt time: UInt64) {
        let now = clock.now
        for index in rules.indices where rules[index].isReplaceable && rules[index].from < time {
            rules[index].until = min(rules[index].until, now)
        }
    }

    // MARK: Judgements

    /// Checks the `reason` of a dead letter that a client has at `time`. Returns the rule and the violation, or nil.
    mutating func check(_ number: Int, reason: String, at time: UInt64) -> (rule: String, text: String)? {
        guard let position = positions[number] else { return ("Q1", "was never sent there") }
        switch reason {
        case "maxlen":
            return mayHaveOverflowed(position, by: time)
                ? nil : ("Q14", "is over a length limit that the clients' messages have not reached")
        case "expired":
            let age = (time - messages[position].sent).converted(from: .microseconds, to: .milliseconds)
            return mayHaveExpired(position, by: time)
                ? nil : ("Q15", "has expired within \(age) ms, but came with no such time to live")
        case "delivery_limit" where limits.deliveryLimit != nil:
            if messages[position].failedBy == nil { messages[position].failedBy = time }
            return nil
        default: return ("Q1", "is dead with the false reason '\(reason)'")
        }
    }

    /// Whether a time to live or a length limit can have removed the message by now.
    func mayBeDropped(_ number: Int) -> Bool {
        positions[number].map { mayHaveExpired($0, by: clock.now) || mayHaveOverflowed($0, by: clock.now) } ?? false
    }

    /// Whether the queue can have been full between the sending of a message and now.
    ///
    /// Unacked messages count, because they may have returned. A policy counts after its deletion, too, because a busy
    /// leader applies that late. A limit in bytes always excuses a refusal, because the leader estimates sizes.
    func mayBeRefused(_ number: Int) -> Bool {
        guard limits.refusesPublishes, let position = positions[number] else { return false }
        let sent = messages[position].sent
        let others = messages.indices.filter { $0 != position }.map { messages[$0] }.filter {
            $0.mayBeStored && $0.goneBy >= sent
        }
        // A queue with room refuses messages until its pending list is empty.
        if mayHaveRedriven || others.contains(where: { $0.mayWait && $0.arrivedBy >= sent }) { return true }
        return rules.contains { $0.limits.maximumBytes != nil || others.count >= $0.limits.maximumLength ?? .max }
    }

    /// Returns a message that is a dead letter of the delivery limit, although clients cannot have got it that often.
    /// A channel without `close-ok` may have got it once without the client's knowledge. So call this at the end.
    func failedTooEarly() -> Int? {
        positions.filter { _, position in
            guard let limit = limits.deliveryLimit, let time = messages[position].failedBy else { return false }
            return messages[position].deliveries + unclosedChannels.values.count { $0 <= time } <= limit
        }.keys.min()
    }

    private func arrivedBy(_ message: Message) -> UInt64 { mayHaveRedriven ? .max : message.arrivedBy }

    private func mayHaveExpired(_ position: Int, by time: UInt64) -> Bool {
        let message = messages[position]
        let age = Int((time - message.sent + clock.error).converted(from: .microseconds, to: .milliseconds))
        return message.lifetimeMilliseconds ?? .max <= age
            || rules.contains { rule in
                rule.limits.lifetimeMilliseconds ?? .max <= age && rule.until >= message.sent
                    && rule.from - min(rule.from, clock.error) <= arrivedBy(message)
            }
    }

    private func mayHaveOverflowed(_ position: Int, by time: UInt64) -> Bool {
        let sent = messages[position].sent
        return !limits.refusesPublishes
            && rules.contains { rule in
                let start = max(rule.from, sent)
                let end = min(rule.until, time)
                let hasLimit = rule.limits.maximumLength != nil || rule.limits.maximumBytes != nil
                return hasLimit && start <= end && mayExceed(rule.limits, from: position, during: start...end)
            }
    }

    /// Whether a message and later ones can have exceeded a length limit together. Earlier ones do not count, because
    /// a limit removes the oldest ready message.
    private func mayExceed(_ limits: Limits, from position: Int, during span: ClosedRange<UInt64>) -> Bool {
        let oldest = messages[position]
        var later: [Message] = []
        var bytes = oldest.bytes
        func isOver() -> Bool { later.count >= limits.maximumLength ?? .max || bytes > limits.maximumBytes ?? .max }
        if isOver() { return true }
        for (index, other) in messages.enumerated() {
            if other.sent > span.upperBound { break }
            guard index != position, other.mayBeStored, arrivedBy(other) >= oldest.sent else { continue }
            later.append(other)
            bytes += other.bytes
            guard isOver() else { continue }
            later.removeAll { $0.goneBy < max(other.sent, span.lowerBound) }
            bytes = later.reduce(oldest.bytes) { $0 + $1.bytes }
            if isOver() { return true }
        }
        return false
    }
}

extension Simulation {
    var hasClockFaults: Bool { plan.faults.contains(.clockJump) || plan.faults.contains(.clockDrift) }
    var judgeClock: FateJudge.Clock { .init(time: time, error: hasClockFaults ? 5_000_000 : 20_000) }
}

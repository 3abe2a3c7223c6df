import HoldfastBroker
import HoldfastQueues

/// Records what the consumers of one group have seen, and checks C1 to C5, T15 and T16 of `Testing/Simulator.md`.
/// Answers may arrive in any order, so all checks run at the end. Times are in microseconds.
struct SubscriptionHistory {
    struct Place: Hashable, CustomStringConvertible {
        let partition: Int32
        let offset: Int64

        var description: String { "message \(partition)/\(offset)" }
    }

    /// A record of the topic, as an ordinary consumer has read it.
    struct Message {
        let place: Place
        let value: Int
        var isAborted = false
        /// Whether a spool has aborted the record. From level 2 on, no group gets such a record.
        var mayBeHidden = false
        /// Time at which the producer sent the message.
        var sent: UInt64 = 0
    }

    /// A request for messages (a share fetch, a gRPC receive or a POP), and its response.
    struct Take {
        /// Number of the request. Its retries have the same number.
        let token: Int
        let sent: UInt64
        let holdTime: UInt64
        var received: UInt64 = 0
        /// Id of the subscription.
        var subscription: UInt64 = 0
        /// Whether the answer may also come from an earlier subscription, because a reset was under way.
        var isUncertain = false
        var isRepeated = false
        /// Whether the request is an orderly POP.
        var isOrdered = false
        /// Number of the share session that holds the locks; nil for a RocketMQ consumer.
        var session: Int?
        /// Number of elections before the request, and before the answer.
        var elections = (sent: 0, received: 0)
    }

    struct Delivery {
        let take: Take
        let place: Place
        let value: Int
        let count: Int
        /// Offset in the group's retry topic, if a redrive has copied the message there.
        var copyOffset: Int64?
    }

    struct Acknowledgement {
        let delivery: Delivery
        let type: AckType
        /// Time for which a release or a renewal hides the message.
        var delay: UInt64 = 0
        let sent: UInt64
        /// Nil if the outcome is unknown.
        var answer: (isValid: Bool, time: UInt64)?
        /// Whether a batch acknowledgement has confirmed it.
        var isInBatch = false

        var isFinal: Bool { type == .accept || type == .reject }
        /// Time of the answer; `max` unless it reported success.
        var confirmed: UInt64 { answer.flatMap { $0.isValid ? $0.time : nil } ?? .max }
    }

    struct DeadLetter {
        let place: Place
        let value: Int
        let count: Int
        let isRejected: Bool
        let read: UInt64
        /// Number of the dead-letter topic, and the offset there.
        var position: (topic: UInt32, offset: Int64) = (0, 0)
    }

    let group: SubscriptionPlan.Group
    /// The group's subscriptions, each with the time at which it was first applied. Each reset adds one.
    var subscriptions: [(id: UInt64, start: UInt64)] = []
    /// Records of the topic. Those of one partition ascend.
    var messages: [Message] = []
    var deliveries: [Delivery] = []
    var acknowledgements: [Acknowledgement] = []
    var deadLetters: [DeadLetter] = []
    /// Time of each share fetch without a successful answer, by token. It may have acquired any message once.
    var unansweredTakes: [Int: UInt64] = [:]
    /// Offset before which the operator has deleted records, by partition.
    var logStarts: [Int32: Int64] = [:]
    /// Time by which wrong clocks can bring a due time forward at a new leader.
    var clockError: UInt64 = 0

    /// Offset before which redrives have deleted dead letters, by the number of their topic.
    var deadLetterStarts: [UInt32: Int64] = [:]
    /// Messages that a redrive may have returned to the group.
    private(set) var redriven: Set<Place> = []

    /// Records that a redrive begins. All dead letters so far must be in `deadLetters`.
    mutating func onRedrive() { redriven.formUnion(deadLetters.map(\.place)) }

    func isRedriven(_ place: Place) -> Bool { redriven.contains(place) }

    /// Returns the first violation. The group must have settled all messages.
    func audit() -> String? {
        let known = Set(messages.map(\.place))
        if let place = (deliveries.map(\.place) + deadLetters.map(\.place)).first(where: { !known.contains($0) }) {
            return "C1: \(group.name) gets \(place), which does not exist"
        }
        let given = Dictionary(grouping: deliveries, by: \.place)
        let acks = Dictionary(grouping: acknowledgements, by: \.delivery.place)
        let letters = Dictionary(grouping: deadLetters, by: \.place)
        for (id, start) in subscriptions {
            let end = subscriptions.first { $0.id > id }?.start ?? .max
            let lives = messages.map { message in
                MessageLife(
                    history: self, message: message, end: end,
                    deliveries: given[message.place, default: []].filter {
                        $0.take.subscription == id && !$0.take.isUncertain
                    },
                    acks: acks[message.place, default: []].filter { $0.delivery.take.subscription == id },
                    letters: letters[message.place, default: []].filter { $0.read >= start })
            }
            for life in lives {
                let partition = life.message.place.partition
                // A redriven message comes out of order, and its counts begin anew.
                let neighbours = lives.filter {
                    $0.message.place.partition == partition && !isRedriven($0.message.place)
                }
                guard
                    let (rule, text) = isRedriven(life.message.place)
                        ? life.checkRedriven() : life.check(among: neighbours)
                else { continue }
                return "\(rule < 15 ? "C" : "T")\(rule): \(life.message.place) of \(group.name) \(text)"
            }
        }
        return nil
    }
}

/// Events of one message in one subscription.
private struct MessageLife {
    typealias Delivery = SubscriptionHistory.Delivery
    /// Rules from 15 on are RocketMQ's, and have the letter T.
    typealias Violation = (rule: Int, text: String)

    let history: SubscriptionHistory
    let message: SubscriptionHistory.Message
    /// Time of the next reset; `max` if there is none.
    let end: UInt64
    let deliveries: [Delivery]
    let acks: [SubscriptionHistory.Acknowledgement]
    /// Dead letters that may come from this subscription.
    let letters: [SubscriptionHistory.DeadLetter]

    private var group: SubscriptionPlan.Group { history.group }
    private var isDeleted: Bool { message.place.offset < history.logStarts[message.place.partition] ?? 0 }
    private var isWanted: Bool {
        !(message.isAborted && group.isReadCommitted) && (group.filter == .none || message.value % 4 != 0)
    }

    /// `neighbours` are all messages of the partition.
    func check(among neighbours: [MessageLife]) -> Violation? {
        for delivery in deliveries {
            let wrong = checkCount(of: delivery) ?? checkReceipt(of: delivery, neighbours)
            if let wrong = wrong ?? checkDueTime(of: delivery) ?? checkOrder(of: delivery, neighbours) { return wrong }
        }
        return checkRepeatedTakes(neighbours) ?? checkOutcome()
    }

    /// A dead letter that a redrive has deleted must be accepted later, or become a dead letter again.
    func checkRedriven() -> Violation? {
        guard end == .max, !isDeleted, let last = letters.last,
            last.position.offset < history.deadLetterStarts[last.position.topic] ?? 0,
            !acks.contains(where: { $0.type == .accept && $0.answer?.isValid != false })
        else { return nil }
        return (1, "is lost after a redrive")
    }

    /// Number of possible explanations for the message being settled before `time`, such as an accept that was sent, a
    /// dead letter, a deletion or the group's filter. With 0, it is certainly unsettled.
    private func reasonsToBeSettled(at time: UInt64) -> Int {
        // A refusal after a reset proves nothing: the accept may have succeeded, and only the node's retry failed.
        let tried = acks.count { ack in
            ack.type == .accept && ack.sent < time && ack.answer.map { $0.isValid || $0.time >= end } ?? true
        }
        // A rejection normally counts through its dead letter, but a reset can come before that is written.
        let rejected = end == .max ? 0 : acks.count { $0.type == .reject && $0.sent < time }
        return tried + rejected + letters.count + (isDeleted || !isWanted || message.mayBeHidden ? 1 : 0)
    }

    private func checkOutcome() -> Violation? {
        let values = deliveries.map(\.value) + letters.map(\.value)
        if !isWanted, !values.isEmpty { return (1, "arrives, although it is aborted or fails the filter") }
        if values.contains(where: { $0 != message.value }) { return (1, "arrives with another value") }
        if end == .max, reasonsToBeSettled(at: .max) == 0 { return (1, "is lost") }
        if letters.count > history.subscriptions.count { return (4, "has \(letters.count) dead letters") }
        guard let letter = letters.first, history.subscriptions.count == 1 else { return nil }
        guard letter.isRejected ? acks.contains(where: { $0.type == .reject }) : letter.count == group.limit,
            deliveries.allSatisfy({ $0.count <= letter.count })
        else { return (4, "has a dead letter with a wrong reason, or with the wrong count \(letter.count)") }
        guard !letter.isRejected, !isDeleted else { return nil }
        guard group.kind == .kafka else { return checkUnseenDeliveries(before: letter) }
        let possible = deliveries.count + history.unansweredTakes.values.count { $0 <= letter.read }
        if possible < group.limit { return (4, "is a dead letter after at most \(possible) deliveries") }
        return nil
    }

    /// Checks that there was time for each delivery that no RocketMQ consumer has seen. If consumers saw the counts 1
    /// and 4, deliveries 2 and 3 must fit in between.
    ///
    /// Counting lost responses does not limit such deliveries, because a node retries a request whenever it connects to
    /// a leader. But nobody can release an unseen delivery, so it hides the message for its whole invisible time.
    private func checkUnseenDeliveries(before letter: SubscriptionHistory.DeadLetter) -> Violation? {
        // The receipt of a repeated request also fits an unseen delivery with the same token.
        if deliveries.contains(where: \.take.isRepeated) { return nil }
        // Half of the time allows for fast clocks.
        let half = min(group.holdTime, SubscriptionPlan.renewalTime) / 2
        let shortest = half - min(history.clockError, half)
        let seen = deliveries.sorted { $0.count < $1.count }
        let starts = [(0, message.sent)] + seen.map { ($0.count, $0.take.sent) }
        let ends = seen.map { ($0.count, $0.take.received) } + [(group.limit + 1, letter.read)]
        for ((before, start), (after, end)) in zip(starts, ends) {
            let unseen = after - before - 1
            guard unseen > 0, end < start + UInt64(unseen) * shortest else { continue }
            return (4, "is a dead letter, but had no time for \(unseen) unseen deliveries from \(start) to \(end)")
        }
        return nil
    }

    private func checkCount(of new: Delivery) -> Violation? {
        let ack = acks.first { $0.isFinal && $0.confirmed < new.take.sent && !$0.delivery.take.isUncertain }
        if let ack {
            return (ack.isInBatch ? 16 : 2, "comes again at \(new.take.received), after its acknowledgement")
        }
        guard 1...group.limit ~= new.count else { return (4, "has count \(new.count), with limit \(group.limit)") }
        for old in deliveries {
            let isTwice = old.count == new.count && old.take.token != new.take.token
            guard isTwice || old.count > new.count && old.take.received < new.take.sent else { continue }
            return (4, "has count \(old.count) at \(old.take.received), and \(new.count) at \(new.take.received)")
        }
        return nil
    }

    /// Whether an abandoned request with this token may arrive late, and take the message again.
    private func mayBeRetaken(_ take: SubscriptionHistory.Take) -> Bool {
        take.isRepeated || deliveries.contains { $0.take.token == take.token && $0.take.isRepeated }
    }

    /// Deliveries that are known to follow the answer to `take`.
    private func deliveries(after take: SubscriptionHistory.Take) -> [Delivery] {
        let count = deliveries.last { $0.take.token == take.token }?.count ?? .max
        return deliveries.filter { $0.take.token != take.token && ($0.count > count || $0.take.sent > take.received) }
    }

    private func checkReceipt(of old: Delivery, _ neighbours: [MessageLife]) -> Violation? {
        let valid = acks.filter { $0.delivery.take.token == old.take.token && $0.confirmed < .max }
        guard let ack = valid.last, !isDeleted else { return nil }
        if ack.sent > end { return (3, "has a receipt that works at \(ack.confirmed), after a reset") }
        // With any receipt, accepting a settled message succeeds.
        let isSettled = reasonsToBeSettled(at: ack.confirmed) > (ack.type == .accept ? 1 : 0)
        if mayBeRetaken(old.take) || group.kind == .rocketMQ && ack.isFinal && isSettled { return nil }
        for life in group.isOrdered ? neighbours : [self] {
            guard let new = life.deliveries(after: old.take).first(where: { $0.take.received <= ack.sent }) else {
                continue
            }
            return (3, "has a receipt that works at \(ack.confirmed), after a newer delivery of \(new.place)")
        }
        return nil
    }

    /// Shortest real time after which a node may consider `time` to have passed. Its clock may run 10 % fast, and after
    /// an election between the two deliveries, `clockError` applies, too.
    private func shortest(_ time: UInt64, from old: Delivery, to new: Delivery) -> UInt64 {
        let error = 2_000 + time / 10 + (old.take.elections.sent < new.take.elections.received ? history.clockError : 0)
        return time - min(error, time)
    }

    private func checkDueTime(of old: Delivery) -> Violation? {
        for new in deliveries where new.count > old.count && !isDeleted {
            // A share consumer loses its lock early if the leader changes or its share session ends.
            if let session = old.take.session {
                let lastUse = history.deliveries.last { $0.take.session == session }?.take.sent ?? 0
                if old.take.elections.sent < new.take.elections.received || lastUse < new.take.received { continue }
            }
            var due = old.take.sent + shortest(old.take.holdTime, from: old, to: new)
            var possible = UInt64.max
            for ack in acks where ack.delivery.take.token == old.take.token && !ack.isFinal {
                let time = ack.sent + shortest(ack.delay, from: old, to: new)
                if ack.confirmed < .max, !mayBeRetaken(old.take) { due = time } else { possible = min(possible, time) }
            }
            // An orderly POP's acknowledgement releases its message if an earlier one has failed.
            for ack in acks where old.take.isOrdered && ack.delivery.take.token == old.take.token && ack.isFinal {
                possible = min(possible, ack.sent)
            }
            guard new.take.received < min(due, possible) else { continue }
            return (3, "comes again at \(new.take.received), but is hidden until \(min(due, possible))")
        }
        return nil
    }

    /// A repeated request must get the same messages. Its answer may lack the last ones.
    private func checkRepeatedTakes(_ neighbours: [MessageLife]) -> Violation? {
        for new in deliveries where new.take.isRepeated && history.logStarts.isEmpty {
            let same = neighbours.flatMap(\.deliveries).filter { $0.take.token == new.take.token }
            guard let old = same.first(where: { !$0.take.isRepeated }),
                new.take.received < old.take.sent + shortest(old.take.holdTime, from: old, to: new),
                !same.contains(where: { $0.place == old.place && $0.take.sent == new.take.sent })
            else { continue }
            return (1, "answers a repeated request at \(new.take.received), which hides \(old.place)")
        }
        return nil
    }

    private func checkOrder(of new: Delivery, _ neighbours: [MessageLife]) -> Violation? {
        guard group.isOrdered else { return nil }
        let rule = group.isOrderedByRequests ? 15 : 5
        for earlier in neighbours where earlier.message.place.offset < message.place.offset {
            if earlier.deliveries.contains(where: { $0.take.token == new.take.token }) { continue }
            guard earlier.reasonsToBeSettled(at: new.take.received) > 0, earlier.deliveries(after: new.take).isEmpty
            else { return (rule, "overtakes \(earlier.message.place) at \(new.take.received)") }
        }
        return nil
    }
}

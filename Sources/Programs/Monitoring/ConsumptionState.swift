import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastQueues
import HoldfastReports

/// The server's verdict on the message counts of a queue or a group. The web UI and the command line only show it.
package enum ConsumptionState: String {
    case unknown, blocked, refuses, drops, missed, skipped, failing, uncommitted, retrying, behind
    case caughtUp = "caught-up"
    case atLimit = "at-limit"
    case noConsumers = "no-consumers"
    case awaitsAcks = "awaits-acks"
    case keepingUp = "keeping-up"

    /// Clients commit every five seconds by default. A reader that is less than twice that behind is keeping up.
    package static let usualDelay = Duration.seconds(10)

    /// `loss` is the kind of a loss that has an alarm. `isLate` tells whether the oldest message in the backlog is
    /// older than `usualDelay`. `isComplete` is false if members read partitions in which the group has no position.
    init(_ counts: MessageCounts, loss: RecentLosses.Kind?, isLate: Bool, isComplete: Bool) {
        switch (counts.blocker, loss) {
        case (.transaction, _), (.deadLetters, _): self = .blocked
        case (_, .refused): self = .refuses
        case (_, .missed): self = .missed
        case (_, .skipped): self = .skipped
        case (_, .undeliverable), (_, .dropped): self = .drops
        case (_, .failed): self = .failing
        case (.unacknowledged, _): self = .atLimit
        case (.full, _), (.diskQuota, _): self = .refuses
        case (.noConsumer, _): self = .noConsumers
        case _ where counts.unfinished == 0: self = isComplete ? .caughtUp : .uncommitted
        case _ where counts.retrying == counts.unfinished: self = .retrying
        case _ where counts.backlog + counts.pending == 0: self = .awaitsAcks
        default: self = isLate ? .behind : .keepingUp
        }
    }

    var text: String {
        switch self {
        case .unknown: "Not known"
        case .blocked: "Blocked"
        case .refuses: "Refusing publishes"
        case .drops: "Dropping messages"
        case .missed: "Has missed messages"
        case .skipped: "Has skipped messages"
        case .failing: "Most messages failing"
        case .uncommitted: "Has not committed yet"
        case .retrying: "Retrying"
        case .behind: "Behind"
        case .caughtUp: "Caught up"
        case .atLimit: "Retries only"
        case .noConsumers: "No consumers"
        case .awaitsAcks: "Awaiting acks"
        case .keepingUp: "Keeping up"
        }
    }

    var level: String {
        switch self {
        case .caughtUp, .keepingUp: "ok"
        case .unknown, .uncommitted, .noConsumers, .retrying, .awaitsAcks, .behind: "neutral"
        case .blocked, .refuses, .drops, .missed, .skipped, .failing, .atLimit: "warning"
        }
    }
}

extension MessageCounts.Blocker {
    /// A transactional id is left out unless the caller may describe it.
    fileprivate func document(for caller: AdminCaller) -> Report<BlockerFields> {
        switch self {
        case .transaction(let name):
            let shown = caller.sees(.transactionalID, name) ? name.abbreviated : nil
            let subject = shown.map { "The open transaction '\($0.escaped)'" } ?? "An open transaction"
            return [\.kind: "transaction", \.text: "\(subject) is holding back later messages.", \.transaction: shown]
        case .deadLetters(let reason): return [\.kind: "dead-letters", \.text: "Dead letters are pending: \(reason)."]
        case .full: return [\.kind: "full", \.text: "The queue is at its length limit."]
        case .diskQuota: return [\.kind: "disk-quota", \.text: "The queue's owner has used up its disk quota."]
        case .unacknowledged:
            return [\.kind: "unacknowledged", \.text: "A partition has too many unacknowledged messages."]
        case .noConsumer: return [\.kind: "no-consumer", \.text: "No consumer is connected."]
        }
    }
}

extension AdminHandler {
    /// The member `counts` of a queue.
    package func countsDocument(of report: QueueReport, for caller: AdminCaller) -> Report<QueueFields> {
        // A stream keeps its messages, so they say nothing about its consumers.
        let age = report.isStream ? 0 : report.oldestMilliseconds
        return [
            \.counts: countsDocument(report.counts, of: .queue(report.number), ageMilliseconds: age, for: caller)
        ]
    }

    /// The member `counts` of a queue or a group. `ageMilliseconds` is the age of the oldest message in the backlog, if
    /// that is known.
    package func countsDocument(
        _ counts: MessageCounts, of subject: RecentLosses.Subject, ageMilliseconds: Int64?, isComplete: Bool = true,
        for caller: AdminCaller
    ) -> Report<MessageCountFields> {
        let isLate = counts.unfinished > 0 && ageMilliseconds ?? .max >= ConsumptionState.usualDelay.wholeMilliseconds
        let loss = broker.losses.recent.entries(of: subject).first(where: raisesAlarm)?.kind
        let state =
            replica.isLeader ? ConsumptionState(counts, loss: loss, isLate: isLate, isComplete: isComplete) : .unknown
        let verdict: Report<MessageCountFields> = [
            \.state: state.rawValue, \.text: state.text, \.level: state.level, \.late: isLate,
            \.blocker: counts.blocker?.document(for: caller),
        ]
        let figures: Report<MessageCountFields> = [
            \.stored: counts.stored, \.done: counts.done, \.backlog: counts.backlog, \.inFlight: counts.inFlight,
            \.retrying: counts.retrying, \.deadPending: counts.deadPending, \.pending: counts.pending,
            \.dead: counts.dead, \.dropped: counts.droppedCount, \.missed: counts.missed, \.skipped: counts.skipped,
            \.unverified: counts.unverified, \.autoAcked: counts.autoAcked, \.refused: counts.refused,
            \.drops: counts.dropped.json,
        ]
        return verdict + figures
    }
}

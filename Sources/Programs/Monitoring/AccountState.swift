import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastQueues
import HoldfastReports

/// The server's verdict on the account of a queue or a group. The page and the command line only show it.
package enum AccountState: String {
    case unknown, blocked, refuses, drops, missed, skipped, failing, uncommitted, retrying, behind
    case caughtUp = "caught-up"
    case atLimit = "at-limit"
    case noConsumers = "no-consumers"
    case awaitsAcks = "awaits-acks"
    case keepingUp = "keeping-up"

    /// Clients commit every five seconds by default. A reader that is less than twice that behind is keeping up.
    package static let usualDelay = Duration.seconds(10)

    /// `loss` is the kind of a loss that has an alarm. `isLate` tells whether the oldest waiting message is older than
    /// `usualDelay`. `isComplete` is false if members read partitions in which the group has no position.
    init(_ account: MessageAccount, loss: RecentLosses.Kind?, isLate: Bool, isComplete: Bool) {
        switch (account.blocker, loss) {
        case (.transaction, _), (.deadLetters, _): self = .blocked
        case (_, .refused): self = .refuses
        case (_, .missed): self = .missed
        case (_, .skipped): self = .skipped
        case (_, .undeliverable), (_, .dropped): self = .drops
        case (_, .failed): self = .failing
        case (.unacknowledged, _): self = .atLimit
        case (.full, _), (.diskShare, _): self = .refuses
        case (.noConsumer, _): self = .noConsumers
        case _ where account.unfinished == 0: self = isComplete ? .caughtUp : .uncommitted
        case _ where account.retrying == account.unfinished: self = .retrying
        case _ where account.waiting + account.waitingForRoom == 0: self = .awaitsAcks
        default: self = isLate ? .behind : .keepingUp
        }
    }

    var text: String {
        switch self {
        case .unknown: "Not known"
        case .blocked: "Blocked"
        case .refuses: "Refuses publishes"
        case .drops: "Drops messages"
        case .missed: "Has missed messages"
        case .skipped: "Has skipped messages"
        case .failing: "Most messages fail"
        case .uncommitted: "Has not committed yet"
        case .retrying: "Retrying"
        case .behind: "Behind"
        case .caughtUp: "Caught up"
        case .atLimit: "Gets only retries"
        case .noConsumers: "No consumers"
        case .awaitsAcks: "Awaits acks"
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

extension MessageAccount.Blocker {
    /// A transactional id is left out unless the caller may describe it.
    fileprivate func document(for caller: AdminCaller) -> Report<BlockerFields> {
        switch self {
        case .transaction(let name):
            let shown = caller.sees(.transactionalID, name) ? name.abbreviated : nil
            let subject = shown.map { "The open transaction '\($0.escaped)'" } ?? "An open transaction"
            return [\.kind: "transaction", \.text: "\(subject) holds back the later messages.", \.transaction: shown]
        case .deadLetters(let reason): return [\.kind: "dead-letters", \.text: "Dead letters wait: \(reason)."]
        case .full: return [\.kind: "full", \.text: "The queue is at its length limit."]
        case .diskShare: return [\.kind: "disk-share", \.text: "The queue's owner has used up its share of the disk."]
        case .unacknowledged:
            return [\.kind: "unacknowledged", \.text: "A partition has too many unacknowledged messages."]
        case .noConsumer: return [\.kind: "no-consumer", \.text: "No consumer is connected."]
        }
    }
}

extension AdminHandler {
    /// The member `account` of a queue.
    package func accountDocument(of report: QueueReport, for caller: AdminCaller) -> Report<QueueFields> {
        // A stream keeps its messages, so they say nothing about its consumers.
        let age = report.isStream ? 0 : report.oldestMilliseconds
        return [
            \.account: accountDocument(report.account, of: .queue(report.number), ageMilliseconds: age, for: caller)
        ]
    }

    /// The member `account` of a queue or a group. `ageMilliseconds` is the age of the oldest waiting message, if that
    /// is known.
    package func accountDocument(
        _ account: MessageAccount, of subject: RecentLosses.Subject, ageMilliseconds: Int64?, isComplete: Bool = true,
        for caller: AdminCaller
    ) -> Report<MessageCountFields> {
        let isLate = account.unfinished > 0 && ageMilliseconds ?? .max >= AccountState.usualDelay.wholeMilliseconds
        let loss = broker.losses.recent.entries(of: subject).first(where: raisesAlarm)?.kind
        let state =
            replica.isLeader ? AccountState(account, loss: loss, isLate: isLate, isComplete: isComplete) : .unknown
        let verdict: Report<MessageCountFields> = [
            \.state: state.rawValue, \.text: state.text, \.level: state.level, \.late: isLate,
            \.blocker: account.blocker?.document(for: caller),
        ]
        let figures: Report<MessageCountFields> = [
            \.stored: account.stored, \.done: account.done, \.waiting: account.waiting, \.inFlight: account.inFlight,
            \.retrying: account.retrying, \.deadPending: account.deadPending, \.waitingForRoom: account.waitingForRoom,
            \.dead: account.dead, \.dropped: account.droppedCount, \.missed: account.missed, \.skipped: account.skipped,
            \.unverified: account.unverified, \.autoAcked: account.autoAcked, \.refused: account.refused,
            \.drops: account.dropped.json,
        ]
        return verdict + figures
    }
}

import HoldfastBroker
import HoldfastBytes

package struct DutySettings: Sendable {
    /// Interval between two searches for records that retention deletes (Kafka's `log.retention.check.interval.ms`).
    package var retentionCheckMilliseconds = 300_000
    /// Time that the committed offsets of a group without members are kept (`offsets.retention.minutes`).
    package var offsetRetentionMilliseconds = Duration.days(7).wholeMilliseconds
    /// Interval between two searches for expired offsets (`offsets.retention.check.interval.ms`).
    package var offsetCheckMilliseconds = 600_000
    /// Time that an idle transactional id is kept (`transactional.id.expiration.ms`).
    package var transactionExpirationMilliseconds = Duration.days(7).wholeMilliseconds
    /// Time that a producer id is kept after it was given out (`producer.id.expiration.ms`). A partition counts this
    /// time from the producer's last batch.
    package var producerExpirationMilliseconds = Duration.days(1).wholeMilliseconds
    /// Interval between two searches for expired transactional ids and idempotent producers.
    package var expirationCheckMilliseconds = Int(Duration.hours(1).wholeMilliseconds)

    package init() {}
}

/// Proposes commands that become due with time, such as the deletion of old records. The broker has no clock, so expiry
/// must be a command, and a majority of the nodes must agree on the time first. A command that fails is proposed again.
final class LeaderDuties: ProposalWaiter {
    private let settings: DutySettings
    private var clockCheck = ClockCheck()
    private var retention = RetentionRounds()
    private var expiry = Expiry()
    private var timeouts = TransactionTimeouts()
    private(set) var timedOutTransactions: UInt64 = 0

    /// Tickets that tell `proposalEnded` what was proposed. The outcome of `other` is ignored.
    private enum Ticket: UInt64 {
        case clockCheck, transactionEnd, other
    }

    init(_ settings: DutySettings) { self.settings = settings }

    /// Called about 20 times a second.
    func tick(_ replica: Replica, now: Instant) {
        guard replica.admission != nil else {
            clockCheck = ClockCheck()
            retention.stop()
            timeouts = TransactionTimeouts()
            return
        }
        if let command = clockCheck.command(replica) {
            clockCheck.isProposing = true
            propose([command], to: replica, .clockCheck)
        }
        if !replica.settings.isSpool { propose(retention.commands(replica, settings, now: now), to: replica) }
        for end in timeouts.due(replica, now: now) {
            _ = replica.endTransaction(end, waiter: self, ticket: Ticket.transactionEnd.rawValue)
        }
        propose(expiry.commands(replica, settings, now: now), to: replica)
    }

    private func propose(_ commands: [Command], to replica: Replica, _ ticket: Ticket = .other) {
        for command in commands {
            guard case .accepted = replica.propose(command, waiter: self, ticket: ticket.rawValue) else {
                return proposalEnded(ticket: ticket.rawValue, .unknown)
            }
        }
    }

    func proposalEnded(ticket: UInt64, _ outcome: ProposalOutcome) {
        switch Ticket(rawValue: ticket) {
        case .clockCheck: clockCheck.isProposing = false
        case .transactionEnd: if case .applied(.producer) = outcome { timedOutTransactions += 1 }
        case .other, nil: break
        }
    }
}

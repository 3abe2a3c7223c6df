import HoldfastBroker
import HoldfastNode
import HoldfastQueues

/// The rules by which the leader commits an AMQP transaction. They differ between applications and spools.
protocol CommitRules {
    var assurance: Assurance { get }
    /// Called before each attempt to commit.
    func prepare(_ channel: LeaderChannel)
    /// Whether the commit must wait without a timeout, for another reason than space.
    func mustWait(_ channel: LeaderChannel) -> Bool
    /// Adds the transaction to the pending log entry. A nil publication has no queue. `copies` is the number of nodes
    /// that must have the entry. Returns the position of a spool's progress message.
    func commit(
        _ publications: [Publication?], _ dispositions: [(Receipt, Disposition)], copies: inout Int,
        of session: LeaderSession
    ) throws(QueueError) -> UInt32?
}

/// The way in which a publisher learns that a queue has refused its message.
enum Assurance {
    case none, confirm, transaction
    /// A spool has confirmed the message already, so no queue may refuse it.
    case spool
}

struct ApplicationRules: CommitRules {
    let assurance = Assurance.transaction

    func prepare(_ channel: LeaderChannel) {
        guard channel.session.publisher.replica.diskQuotas.isExceeded else { return }
        let areResults = channel.session.allowance.covers(channel.stagedBytes)
        for position in channel.staged.indices { channel.staged[position].publication.isResult = areResults }
    }

    func mustWait(_ channel: LeaderChannel) -> Bool { false }

    func commit(
        _ publications: [Publication?], _ dispositions: [(Receipt, Disposition)], copies: inout Int,
        of session: LeaderSession
    ) throws(QueueError) -> UInt32? {
        guard session.manager.canStore(copies: copies) else { throw .notEnoughReplicas }
        try session.manager.commit(
            publications.compactMap { $0 }, dispositions, payer: session.publisher.currentPayer())
        return nil
    }
}

/// A spool's transaction ends with a *progress message*, in which the leader reports the outcome. Nothing refuses it:
/// full queues take its messages into their pending lists, and with too few nodes the spool keeps its own copy.
struct SpoolRules: CommitRules {
    let assurance = Assurance.spool

    /// Gives the messages the times that the progress message lists.
    func prepare(_ channel: LeaderChannel) {
        guard let last = channel.staged.indices.last else { return }
        let times = channel.session.manager.takeTimes(from: &channel.staged[last].publication)
        for (position, time) in zip(0..<last, times) { channel.staged[position].publication.time = time }
    }

    /// A spool waits for its own user's Kafka transactions without a timeout.
    func mustWait(_ channel: LeaderChannel) -> Bool {
        !channel.session.manager.hasPendingLists(for: channel.staged.lazy.map(\.publication))
            || channel.undecidedMessage(awaiting: channel.session.user) != nil
    }

    func commit(
        _ publications: [Publication?], _ dispositions: [(Receipt, Disposition)], copies: inout Int,
        of session: LeaderSession
    ) throws(QueueError) -> UInt32? {
        var publications = publications
        var progress: UInt32?
        if case var last?? = publications.last {
            publications.removeLast()
            session.manager.record(unrouted: publications.map { $0 == nil }, copies: &copies, in: &last)
            progress = UInt32(publications.count)
            publications.append(last)
        } else if !session.manager.canStore(copies: copies) {
            throw .notEnoughReplicas
        }
        try session.manager.commit(
            publications.compactMap { $0 }, dispositions, payer: session.publisher.currentPayer(),
            awaiting: session.user,
            usesPendingLists: true)
        return progress
    }
}

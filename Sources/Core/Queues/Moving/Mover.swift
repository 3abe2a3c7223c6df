import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Copies a message and settles its original in one log entry, so that a failover neither loses nor duplicates it.
/// Each kind of move (`Moving`) chooses its targets and headers, and asks the mover whether there is room.
final class Mover {
    let context: QueueContext
    let scheduler: QueueScheduler
    let monitor: QueueMonitor
    let registry: QueueRegistry
    let reader: MessageReader
    let log: QueueLog
    let lifecycle: QueueLifecycle
    let router: MessageRouter
    let writer: MessageWriter

    init(
        context: QueueContext, scheduler: QueueScheduler, monitor: QueueMonitor, registry: QueueRegistry,
        reader: MessageReader, log: QueueLog, lifecycle: QueueLifecycle, router: MessageRouter, writer: MessageWriter
    ) {
        self.context = context
        self.scheduler = scheduler
        self.monitor = monitor
        self.registry = registry
        self.reader = reader
        self.log = log
        self.lifecycle = lifecycle
        self.router = router
        self.writer = writer
    }

    /// Checks the disk space, the disk quotas of the topics `targets`, and the rate quota of `payer`, who may be empty.
    /// `sender` is the user for whom the original counts, if moving it within that user's own topics is always allowed.
    func obstacle(to targets: [UInt32], from sender: Principal? = nil, payer: ByteString = "") -> Obstacle? {
        if !log.hasSpaceForMoves { return .lowDisk }
        for topic in targets where context.isBlocked(topic) {
            if sender.map({ context.diskQuotas.allowMove(to: topic, from: $0) }) != true { return .diskQuota }
        }
        return charge(0, to: payer) > 0 ? .overRateQuota : nil
    }

    /// Reason why the partition of a topic refuses a copy; nil if it takes it.
    func refusal(of copy: Record, at key: PartitionKey) -> BrokerError? {
        let size = RecordBatchHeader.size + copy.sizeInBatch
        let limit = context.settings.maximumProposalBytes
        return size > limit ? .messageTooLarge(size: size, limit: limit) : context.broker.refusal(of: copy, at: key)
    }

    /// Charges a user's rate quota for producing. Returns the throttle time, in milliseconds.
    @discardableResult func charge(_ bytes: Int, to user: ByteString) -> Int {
        user.isEmpty ? 0 : context.environment.policy?.chargeProduce(bytes, to: user) ?? 0
    }

    /// Reads a message that is about to move. The result is `pending` while the log has no capacity for the move.
    func lookUp(_ offset: Int64, in queue: LeaderQueue) -> MessageLookUp {
        scheduler.mayPropose(for: queue) ? reader.lookUp(offset, in: queue) : .pending
    }

    /// Moves a message of a queue, which must be neither ready nor unacked. `reason` is nil unless it is a dead letter.
    /// `ids` is empty, or has the message's id for each target.
    func move(
        _ stored: StoredMessage, of queue: LeaderQueue, as publication: Publication, ids: [NewID?] = [],
        _ reason: DeadLetterReason?
    ) {
        log.ensureCapacity(for: publication.byteCount)
        writer.store(publication, ids: ids)
        log.settle(moved: queue.summary(of: stored), in: queue, to: publication.topics, reason)
    }

    /// Adds a copy for a topic or an internal queue to the pending entry. The caller has ensured the entry's capacity,
    /// and settles the original next.
    func append(_ record: Record, id: NewID? = nil, to key: PartitionKey) {
        var record = record
        record.timestamp = writer.arrivalTime
        context.charge(Steps.queue + 2 * record.headers.count + Steps.copying(record.sizeInBatch))
        log.append(record, id: id, to: key)
    }
}

/// A kind of move.
protocol Moving {
    var mover: Mover { get }
}

extension Moving {
    var context: QueueContext { mover.context }
    var scheduler: QueueScheduler { mover.scheduler }
    var registry: QueueRegistry { mover.registry }
    var log: QueueLog { mover.log }
    var router: MessageRouter { mover.router }
    var writer: MessageWriter { mover.writer }
}

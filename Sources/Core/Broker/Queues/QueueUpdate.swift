import HoldfastBytes

/// Publishes, acknowledgements and dead letters of any number of queues. They share one log entry, so they are atomic.
///
/// Layout: a `ProduceTable`, the steps, the changes of sessions, the steps of subscriptions, the batches.
package struct QueueUpdate: Equatable, Sendable {
    /// Changes of one queue's state.
    package struct Step: Equatable, Sendable {
        /// Value of `queue` in a step that only counts messages which have reached no queue.
        package static let noQueue = UInt32.max

        /// Number of the queue's topic.
        package let queue: UInt32
        package var settled = OffsetRanges()
        package var moves: [Move] = []
        /// New value of `QueueState.deliveredLimit`. It is ignored if the current value is larger.
        package var deliveredLimit: Int64 = 0
        package var marks: QueueState.Marks = []
        /// New value of `QueueState.priorities`; nil keeps the old one.
        package var priorities: PriorityIndex?
        /// New values for `QueueState.attempts`. Those of settled offsets are ignored.
        package var attempts = AttemptTable()
        /// New value of `QueueState.timing`; nil keeps the old one.
        package var timing: QueueTiming?
        /// Additions to `QueueState.losses`, without the dead letters of `moves`.
        package var losses = QueueLosses()
        /// Those of the entry's new messages for the queue that are spare. The first new message has the offset 0 here.
        package var spare = SpareMessages()

        package init(queue: UInt32) { self.queue = queue }
    }

    /// Messages that this entry copies to other topics, such as dead letters. The originals are settled only if at
    /// least one of `targets` accepts its copies. Otherwise the deletion of a dead-letter queue could lose messages.
    package struct Move: Equatable, Sendable {
        package enum Cause: UInt8, Sendable, BinaryCodable {
            /// The messages are no dead letters of a queue.
            case other
            /// The messages have expired or exceeded a length limit, or they become spare.
            case limit
            /// The messages were rejected, or could not be delivered.
            case failure
            /// The messages come from a backup, so the move has no offsets. They count for a `RestoreProgress`.
            case restore
            /// The messages are the oldest dead letters of a group, and the step names their topic instead of a queue.
            /// The entry has no other changes. Unlike other moves, this one needs all of its targets.
            case redrive
        }

        package var offsets = OffsetRanges()
        /// Numbers of the topics that get the copies: queues or ordinary topics.
        package let targets: [UInt32]
        package let cause: Cause

        package init(targets: [UInt32], cause: Cause = .other) {
            self.targets = targets
            self.cause = cause
        }
    }

    package var steps: [Step]
    package var sessions: [SessionChange] = []
    package var subscriptions: [SubscriptionStep] = []
    /// One row for each batch. `Admission.updateQueues` adds these rows.
    package internal(set) var table = ProduceTable(items: [])

    package init(steps: [Step]) { self.steps = steps }

    /// Whether the payload of a command is a `QueueUpdate`. Only its first byte is read.
    package static func isKind(of payload: ByteSlice) -> Bool {
        !payload.isEmpty && payload.uint8(at: 0) == ProduceTable.Kind.queueUpdate.rawValue
    }

    /// Encodes everything before the first batch.
    func encode() -> ByteSlice { table.encode(.queueUpdate, tail: tail) }

    var tail: ByteSlice {
        var writer = ByteWriter(capacity: 12 + 48 * (steps.count + sessions.count), level: table.level)
        writer.write(steps, sessions, subscriptions)
        return writer.finish()
    }

    /// Decodes the command. Reads only the part of `payload` before the first batch.
    init(payload: ByteSlice, at level: ClusterLevel) throws(DecodeError) {
        let (table, tail) = try ProduceTable.decode(payload, at: level)
        for item in table.items
        where item.isIdempotent || item.flags & ~ProduceItem.sharedFlag != ProduceItem.logAppendTimeFlag {
            throw .badValue("flags", Int64(item.flags))
        }
        var reader = ByteReader(tail, level: level)
        steps = try reader.read()
        sessions = try reader.read()
        subscriptions = try reader.read()
        try reader.requireEnd()
        self.table = table
    }
}

extension QueueUpdate.Step: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(queue, settled, moves, deliveredLimit, marks, priorities, attempts, timing, losses)
        writer.write(spare, since: .second)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        queue = try reader.read()
        settled = try reader.read()
        moves = try reader.read()
        deliveredLimit = try reader.read()
        marks = try reader.read()
        if marks.contains(.isInternal) { throw .badValue("marks of a queue", Int64(marks.rawValue)) }
        priorities = try reader.read()
        attempts = try reader.read()
        timing = try reader.read()
        losses = try reader.read()
        spare = try reader.read(since: .second, else: SpareMessages())
    }
}

extension QueueUpdate.Move: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(offsets, targets, cause) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        offsets = try reader.read()
        targets = try reader.read()
        cause = try reader.read()
    }
}

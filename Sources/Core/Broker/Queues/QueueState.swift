import HoldfastBytes
import HoldfastRecords

/// A queue as a client has declared it (AMQP 0-9-1, `queue.declare`).
package struct QueueDeclaration: Equatable, Sendable {
    package var name: QueueName
    /// The `durable` flag. It only matters when the queue is declared again: non-durable queues are stored, too.
    package var isDurable: Bool
    package var isAutoDelete: Bool
    private var packedArguments: PackedTable
    /// User who has declared the queue; empty for the operator.
    package let owner: ByteString

    package init(name: QueueName, isDurable: Bool, isAutoDelete: Bool, arguments: FieldTable, owner: ByteString = "") {
        self.name = name
        self.isDurable = isDurable
        self.isAutoDelete = isAutoDelete
        packedArguments = PackedTable(arguments)
        self.owner = owner
    }

    /// The arguments, which `QueueSettings` interprets. Each access decodes them.
    package var arguments: FieldTable {
        get { packedArguments.table }
        set { packedArguments = PackedTable(newValue) }
    }

    /// Size of the encoded arguments, in bytes.
    package var argumentBytes: Int { packedArguments.byteCount }
    /// Memory charged for the queue, in bytes. This includes the leader's state for the queue, but not its messages.
    package var memoryBytes: Int { 2_048 + 4 * (name.host.count + name.name.count) + argumentBytes + owner.count }
    /// Size of the queue's topic in Kafka's Metadata response, in bytes. Exclusive queues are not listed there.
    package var metadataBytes: Int { MetadataSize.ofTopic(name.topicName, partitions: 1) }

    /// Changes that give the queue's topic these `settings`, instead of those that the arguments give it.
    package func changes(to settings: [ConfigEntry]) -> [ConfigChange] {
        let declared = QueueSettings(arguments).topicSettings
        return DedupSettings.names.compactMap { name in
            let value = settings.first { $0.name == name }?.value
            return value == declared.first { $0.name == name }?.value ? nil : ConfigChange(name: name, value: value)
        }
    }
}

/// Replicated state of a queue. Its messages are the records of its topic, which has one partition. A message is
/// *settled* when it has left the queue for good. The log start of the partition is the first unsettled offset.
package struct QueueState: Equatable, Sendable {
    /// Flags that the next leader needs to know. Only `isRedeclared` is ever cleared.
    package struct Marks: OptionSet, Sendable {
        package let rawValue: UInt16

        package init(rawValue: UInt16) { self.rawValue = rawValue }

        /// The queue has had a consumer, so auto-delete applies.
        package static let wasConsumed = Marks(rawValue: 1)
        /// A message with the property `expiration` was published to the queue.
        package static let hasExpiry = Marks(rawValue: 2)
        /// `QueueCommand.declareInternal` has created the queue. No `QueueUpdate` may set this flag.
        static let isInternal = Marks(rawValue: 4)
        /// The queue has had an exclusive consumer, which must keep its place at a failover.
        package static let hadExclusiveConsumer = Marks(rawValue: 8)
        static let isStream = Marks(rawValue: 16)
        /// A Kafka transaction has ended in the queue.
        package static let hadTransaction = Marks(rawValue: 32)
        /// The auto-delete queue was declared again, and no consumer has proved to be alive since. While this is set,
        /// the queue is not auto-deleted. For example, a consumer's node dies, and the client reconnects, declares the
        /// queue and publishes. The queue must survive when the leader later ends the old consumer's session.
        package static let isRedeclared = Marks(rawValue: 64)
        /// Flag of a `QueueUpdate` that clears `isRedeclared`. No queue has it.
        package static let endsRedeclaration = Marks(rawValue: 128)
        /// Flag of a `QueueUpdate` that stores a part of an AMQP transaction in the queue. No queue has it.
        package static let storesAMQPTransaction = Marks(rawValue: 256)
        /// The leader is about to delete the queue, because it was unused for `x-expires`.
        package static let hasExpired = Marks(rawValue: 512)
        /// The queue has had `SpareMessages`.
        package static let hadSpare = Marks(rawValue: 1024)
        /// An application has declared this `DeadLetterQueue`, too.
        package static let isClaimed = Marks(rawValue: 2048)
    }

    package let declaration: QueueDeclaration
    /// Session to which the queue is exclusive; nil if all clients may use it.
    package internal(set) var session: QueueClient?
    /// No message from this offset on was ever delivered. A new leader flags earlier messages as redelivered. The limit
    /// may be above the partition's end offset.
    package internal(set) var deliveredLimit: Int64 = 0
    /// Settled offsets above the log start.
    package internal(set) var settled = OffsetRanges()
    package internal(set) var marks: Marks = []
    /// A recent copy of the leader's priority index, so that the next leader need not read all messages.
    package internal(set) var priorities: PriorityIndex?
    /// Attempts of unsettled messages.
    package internal(set) var attempts = AttemptTable()
    package internal(set) var restored = RestoredMessages()
    package internal(set) var transactions = QueueTransactions()
    /// Offset after the last message that may have been published in an AMQP transaction, or copied from a message of
    /// any transaction (as a dead letter, for example). Such messages have no transaction markers, so the repair of a
    /// damaged log uses this offset to tell whether a lost message may have belonged to a transaction.
    package internal(set) var transactionPartsEnd: Int64 = 0
    package internal(set) var losses = QueueLosses()
    package internal(set) var spare = SpareMessages()
    /// Time of the last drop that was neither a purge nor intended, in milliseconds since 1970; nil if there was none.
    package internal(set) var droppedAt: Int64?
    /// Nil until a policy changes the time to live, or a new leader pauses it.
    package internal(set) var timing: QueueTiming?
    /// Value of `VirtualHostTable.policiesChangedAt` at the last append, and the first offset stored with that value.
    var policyStart = PolicyStart()

    struct PolicyStart: Equatable, Sendable {
        var version: UInt64 = 0
        var offset: Int64 = 0
    }

    /// Whether the queue is meant to end with its clients, and so promises nothing about its messages.
    package var isTemporary: Bool {
        if session != nil || declaration.isAutoDelete { return true }
        guard let expiry else { return false }
        // nameko and oslo.messaging declare a durable reply queue for each process.
        return !declaration.isDurable || expiry <= Self.maximumExpiryOfReplyQueue && declaration.name.containsUUID
    }

    /// Whether it is no loss if the queue is deleted with its messages. A durable queue with a fixed name is often
    /// auto-delete by mistake, and then loses its backlog when its only consumer restarts.
    var mayEndWithMessages: Bool {
        isTemporary && (!declaration.isDurable || session != nil || expiry != nil || declaration.name.isGenerated)
    }

    /// In milliseconds.
    private static let maximumExpiryOfReplyQueue: Int64 = 3_600_000

    /// Value of `x-expires`, in milliseconds; nil if the queue has none.
    private var expiry: Int64? { declaration.argumentBytes > 0 ? declaration.arguments["x-expires"]?.integer : nil }

    /// Number of spans in the sets of offsets.
    var spanCount: Int { settled.spanCount + transactions.spanCount + spare.offsets.spanCount }
    /// Memory of the spans that counts in `Resource.queueGaps`, in bytes. The first 64 spans count with the queue.
    package var gapBytes: Int { marks.contains(.isInternal) ? 0 : 24 * max(spanCount - 64, 0) }

    init(_ declaration: QueueDeclaration) {
        self.declaration = declaration
        if declaration.argumentBytes > 0, QueueType(declaration.arguments) == .stream { marks = .isStream }
    }

    /// Whether the setting `name` of the queue's topic can be changed. All others are fixed.
    func takesSetting(_ name: ByteString) -> Bool {
        if marks.contains(.isInternal) { return false }
        return DedupSettings.names.contains(name)
            || marks.contains(.isStream) && ConfigCatalog.tieringNames.contains(name)
    }

    /// Applies a step, except for its moves. `stored` has the offsets from the log start to the end of the partition.
    mutating func apply(_ step: QueueUpdate.Step, stored: Range<Int64>) {
        deliveredLimit = max(deliveredLimit, step.deliveredLimit)
        marks.formUnion(step.marks)
        if marks.contains(.endsRedeclaration) { marks.subtract([.isRedeclared, .endsRedeclaration]) }
        if marks.remove(.storesAMQPTransaction) != nil { transactionPartsEnd = stored.upperBound }
        if let new = step.priorities { priorities = new }
        if let new = step.timing { timing = new }
        for var attempt in step.attempts.ranges {
            var rest = attempt.offsets.clamped(to: stored)
            while case let start = settled.firstAbsent(from: rest.lowerBound), start < rest.upperBound {
                attempt.offsets = start..<min(settled.first(from: start) ?? .max, rest.upperBound)
                attempts.set(attempt)
                rest = attempt.offsets.upperBound..<rest.upperBound
            }
        }
        settle(step.settled, stored: stored)
    }

    mutating func settle(_ offsets: OffsetRanges, stored: Range<Int64>) {
        for range in offsets.ranges {
            settled.insert(range.clamped(to: stored))
            if !attempts.isEmpty { attempts.remove(range) }
            spare.remove(range)
        }
    }
}

extension QueueState.Marks: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.uint16(rawValue) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(rawValue: try reader.uint16())
    }
}

extension QueueDeclaration: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(name, isDurable, isAutoDelete, OwnerName(owner))
        packedArguments.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        name = try reader.read()
        isDurable = try reader.read()
        isAutoDelete = try reader.read()
        owner = try OwnerName(from: &reader).name
        packedArguments = PackedTable(try FieldTable(from: &reader))
    }
}

extension QueueState: BinaryCodable {
    /// Encodes the state. Priorities leave many gaps in `settled`, so it has the more compact span format.
    package func encode(into writer: inout ByteWriter) {
        writer.write(declaration, session, deliveredLimit, marks, priorities, attempts)
        writer.write(restored == RestoredMessages() ? nil : restored)
        settled.encodeSpans(into: &writer)
        writer.write(transactions, timing, policyStart.version, policyStart.offset, losses, transactionPartsEnd)
        writer.write(droppedAt, since: .first)
        writer.write(spare, since: .second)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        declaration = try reader.read()
        session = try reader.read()
        deliveredLimit = try reader.read()
        marks = try reader.read()
        priorities = try reader.read()
        attempts = try reader.read()
        restored = try reader.read() as RestoredMessages? ?? RestoredMessages()
        settled = try OffsetRanges(spansFrom: &reader)
        transactions = try reader.read()
        timing = try reader.read()
        policyStart = PolicyStart(version: try reader.read(), offset: try reader.nonNegative())
        losses = try reader.read()
        transactionPartsEnd = try reader.nonNegative()
        droppedAt = try reader.read(since: .first, else: nil)
        spare = try reader.read(since: .second, else: SpareMessages())
    }
}

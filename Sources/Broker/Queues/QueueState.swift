import HoldfastBytes
import HoldfastRecords

/// A queue as a client has declared it (AMQP 0-9-1, `queue.declare`).
package struct QueueDeclaration: Equatable, Sendable {
    package var name: QueueName
    /// The `durable` flag. It only matters when the queue is declared again: non-durable queues are stored, too.
    package var isDurable: Bool
    package var isAutoDelete: Bool
    fileprivate var owned: OwnedArguments

    package init(name: QueueName, isDurable: Bool, isAutoDelete: Bool, arguments: FieldTable, owner: ByteString = "") {
        self.name = name
        self.isDurable = isDurable
        self.isAutoDelete = isAutoDelete
        owned = OwnedArguments(arguments, owner: owner)
    }

    /// The arguments, which `QueueSettings` interprets. Each access decodes them.
    package var arguments: FieldTable {
        get { owned.packed.table }
        set { owned.packed = PackedTable(newValue) }
    }

    /// Size of the encoded arguments, in bytes.
    package var argumentBytes: Int { owned.packed.byteCount }
    /// User who has declared the queue; empty for the operator.
    package var owner: ByteString { owned.owner }
    /// Memory charged for the queue, in bytes. This includes the leader's state for the queue, but not its messages.
    package var memoryBytes: Int { 2_048 + 4 * (name.host.count + name.name.count) + argumentBytes + owner.count }
}

/// Replicated state of a queue. Its messages are the records of its topic, which has one partition. A message is
/// *settled* when it has left the queue for good. The log start of the partition is the first unsettled offset.
package struct QueueState: Equatable, Sendable {
    /// Flags that the next leader needs to know. Once set, a flag is never cleared.
    package struct Marks: OptionSet, Sendable {
        package let rawValue: UInt8

        package init(rawValue: UInt8) { self.rawValue = rawValue }

        /// The queue has had a consumer, so auto-delete applies.
        package static let wasConsumed = Marks(rawValue: 1)
        /// A message with the property `expiration` was published to the queue.
        package static let hasExpiry = Marks(rawValue: 2)
    }

    package let declaration: QueueDeclaration
    /// No message from this offset on was ever delivered. A new leader flags earlier messages as redelivered. The limit
    /// may be above the partition's end offset.
    package internal(set) var deliveredLimit: Int64 = 0
    /// Settled offsets above the log start.
    package internal(set) var settled = OffsetRanges()
    package internal(set) var marks: Marks = []
    /// A recent copy of the leader's priority index, so that the next leader need not read all messages. It is stored
    /// only from `ClusterLevel.transactionsV2` on.
    package internal(set) var priorities: PriorityIndex?

    init(_ declaration: QueueDeclaration) { self.declaration = declaration }
}

extension QueueState.Marks {
    /// Bit in the encoded marks which says that a `PriorityIndex` follows them.
    private static let indexBit: UInt8 = 0x80

    func encode(into writer: inout ByteWriter, with priorities: PriorityIndex?) {
        writer.uint8(rawValue | (priorities == nil ? 0 : Self.indexBit))
        priorities?.encode(into: &writer)
    }

    static func read(from reader: inout ByteReader) throws(DecodeError) -> (Self, PriorityIndex?) {
        let byte = try reader.uint8()
        let marks = Self(rawValue: byte & ~indexBit)
        guard marks.isSubset(of: [.wasConsumed, .hasExpiry]) else { throw .badValue("marks of a queue", Int64(byte)) }
        return (marks, byte & indexBit == 0 ? nil : try PriorityIndex(from: &reader))
    }
}

extension QueueDeclaration: BinaryCodable {
    func encode(into writer: inout ByteWriter) { writer.write(name, isDurable, isAutoDelete, owned) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        name = try reader.read()
        isDurable = try reader.read()
        isAutoDelete = try reader.read()
        owned = try reader.read()
    }
}

extension QueueState: BinaryCodable {
    /// Encodes the state. Priorities leave many gaps in `settled`, so a queue with a priority index encodes `settled`
    /// last, in the more compact span format.
    func encode(into writer: inout ByteWriter) {
        writer.write(declaration, deliveredLimit, priorities == nil ? settled : OffsetRanges())
        marks.encode(into: &writer, with: priorities)
        if priorities != nil { settled.encodeSpans(into: &writer) }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        declaration = try reader.read()
        deliveredLimit = try reader.read()
        settled = try reader.read()
        (marks, priorities) = try Marks.read(from: &reader)
        if priorities != nil { settled = try OffsetRanges(spansFrom: &reader) }
    }
}

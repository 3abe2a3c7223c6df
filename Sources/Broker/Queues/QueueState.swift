import Bytes
import Records

/// A queue as a client has declared it (AMQP 0-9-1, `queue.declare`).
package struct QueueDeclaration: Equatable, Sendable {
    package var name: QueueName
    /// Only compared when the queue is declared again: queues that are not durable are stored, too.
    package var isDurable: Bool
    package var isAutoDelete: Bool
    /// `QueueSettings` reads these.
    package var arguments: FieldTable

    package init(name: QueueName, isDurable: Bool, isAutoDelete: Bool, arguments: FieldTable) {
        self.name = name
        self.isDurable = isDurable
        self.isAutoDelete = isAutoDelete
        self.arguments = arguments
    }
}

/// Replicated state of a queue. Its messages are the records of its topic, which has one partition. A message is
/// *settled* when it has left the queue for good. The log start of the partition is the first unsettled offset.
package struct QueueState: Equatable, Sendable {
    /// Facts that the next leader needs. They are never taken back.
    package struct Marks: OptionSet, Sendable {
        package let rawValue: UInt8

        package init(rawValue: UInt8) { self.rawValue = rawValue }

        /// The queue has had a consumer, so auto-delete applies.
        package static let wasConsumed = Marks(rawValue: 1)
        /// A message with the property `expiration` was published to the queue.
        package static let hasExpiry = Marks(rawValue: 2)
    }

    package let declaration: QueueDeclaration
    /// No message from this offset on was ever given to a consumer. It may be above the partition's end offset.
    package internal(set) var handedOut: Int64 = 0
    /// Settled offsets above the log start.
    package internal(set) var settled = OffsetRanges()
    package internal(set) var marks: Marks = []

    init(_ declaration: QueueDeclaration) { self.declaration = declaration }
}

extension QueueState.Marks: Coded {
    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(rawValue: try reader.uint8())
        guard isSubset(of: [.wasConsumed, .hasExpiry]) else { throw .badValue("marks of a queue", Int64(rawValue)) }
    }
}

extension QueueDeclaration: Coded {
    func encode(into writer: inout ByteWriter) { writer.write(name, isDurable, isAutoDelete, arguments) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(
            name: try reader.read(), isDurable: try reader.read(), isAutoDelete: try reader.read(),
            arguments: try reader.read())
    }
}

extension QueueState: Coded {
    func encode(into writer: inout ByteWriter) { writer.write(declaration, handedOut, settled, marks) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        declaration = try reader.read()
        handedOut = try reader.read()
        settled = try reader.read()
        marks = try reader.read()
    }
}

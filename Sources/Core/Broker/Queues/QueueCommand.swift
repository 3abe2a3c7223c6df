import HoldfastBytes

/// Commands for queues. `TopicCommand.delete` deletes a queue.
package enum QueueCommand: Equatable, Sendable {
    case declare(QueueDeclaration, id: TopicID)
    /// Creates a queue that only this session may use. The leader deletes it when the session has ended.
    case declareExclusive(QueueDeclaration, QueueClient)
    /// Creates an *internal queue*, in which the broker keeps messages for itself. Its name is not a topic's name, and
    /// it has no `TopicID`, so no client can refer to it. Only one of the `PendingLists` is ever deleted.
    /// Does nothing if the queue exists.
    case declareInternal(ByteString)
    /// Appends batches, which follow the command in the log entry, and settles messages.
    case update(QueueUpdate)
}

extension QueueCommand {
    enum Kind: UInt8 {
        case declare = 29
        case declareInternal = 61
        case declareExclusive = 80
    }

    func encode(into writer: inout ByteWriter) {
        switch self {
        case .declare(let declaration, let id): writer.command(Kind.declare, declaration, id)
        case .declareExclusive(let declaration, let client): writer.command(Kind.declareExclusive, declaration, client)
        case .declareInternal(let name): writer.command(Kind.declareInternal, ShortName(name))
        case .update(let update): writer.bytes(update.encode())
        }
    }

    init(_ kind: Kind, from reader: inout ByteReader) throws(DecodeError) {
        switch kind {
        case .declare: self = .declare(try reader.read(), id: try reader.read())
        case .declareExclusive: self = .declareExclusive(try reader.read(), try reader.read())
        case .declareInternal: self = .declareInternal(try reader.shortString())
        }
    }
}

import HoldfastBytes

/// Commands for queues. `TopicCommand.delete` deletes a queue.
package enum QueueCommand: Equatable, Sendable {
    case declare(QueueDeclaration, id: TopicID)
    /// Appends batches, which follow the command in the log entry, and settles messages.
    case update(QueueUpdate)
}

extension QueueCommand {
    enum Kind: UInt8 {
        case declare = 29
    }

    func encode(into writer: inout ByteWriter) {
        switch self {
        case .declare(let declaration, let id): writer.command(Kind.declare, declaration, id)
        case .update(let update): writer.bytes(update.encode())
        }
    }

    init(_ kind: Kind, from reader: inout ByteReader) throws(DecodeError) {
        self = .declare(try reader.read(), id: try reader.read())
    }
}

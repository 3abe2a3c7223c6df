import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

/// One step in the plan of a `DefinitionImport`. The log stores it. A new leader may repeat it.
package enum ImportStep: Equatable, Sendable {
    /// A change of a virtual host, of its policies, of a user or of a permission.
    case command(Command)
    case exchange(ExchangeDeclaration)
    case queue(QueueDeclaration)
    case binding(BindingRequest)

    /// Steps of one kind may run together. Others wait for them.
    var kind: UInt8 {
        switch self {
        case .command: 0
        case .exchange: 1
        case .queue: 2
        case .binding: 3
        }
    }
}

extension ImportStep: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .command(let command): writer.write(kind, command.encode())
        case .exchange(let exchange): writer.write(kind, exchange)
        case .queue(let queue): writer.write(kind, queue)
        case .binding(let binding): writer.write(kind, binding)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        switch try reader.uint8() {
        case 0: self = .command(try Command.decode(try reader.read()))
        case 1: self = .exchange(try reader.read())
        case 2: self = .queue(try reader.read())
        case 3: self = .binding(try reader.read())
        case let other: throw .badValue("kind of import step", Int64(other))
        }
    }
}

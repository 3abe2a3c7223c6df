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
    /// Settings of a queue's topic that differ from the queue's arguments.
    case settings(QueueName, [ConfigChange])

    /// Steps of one kind may run together. Others wait for them. So a step must not need another one of its kind to be
    /// applied, as a permission needs its virtual host.
    var kind: UInt8 {
        switch self {
        case .command(.virtualHosts): 4
        case .command: 0
        case .exchange: 1
        case .queue: 2
        case .binding: 3
        case .settings: 5
        }
    }
}

extension ImportStep: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .command(let command): writer.write(kind, command.encode(at: .first))
        case .exchange(let exchange): writer.write(kind, exchange)
        case .queue(let queue): writer.write(kind, queue)
        case .binding(let binding): writer.write(kind, binding)
        case .settings(let name, let changes): writer.write(kind, name, changes)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        switch try reader.uint8() {
        case 0, 4: self = .command(try Command.decode(try reader.read()))
        case 1: self = .exchange(try reader.read())
        case 2: self = .queue(try reader.read())
        case 3: self = .binding(try reader.read())
        case 5: self = .settings(try reader.read(), try reader.read())
        case let other: throw .badValue("kind of import step", Int64(other))
        }
    }
}

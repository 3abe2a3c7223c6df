import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastQueues

extension AMQPError {
    package static func unsupported(_ text: String) -> AMQPError {
        AMQPError(.preconditionFailed, text, isUnsupported: true)
    }
}

extension AMQPProperties {
    /// Reply text for `error`. If RabbitMQ has the same error, its wording is used, because some clients compare the
    /// text.
    package static func text(for error: QueueError) -> String {
        func quoted(_ value: String?) -> String { value.map { "'\($0)'" } ?? "none" }
        return switch error {
        case .notFound(let resource): "no \(resource)"
        case .locked(let name): "cannot obtain exclusive access to locked \(QueueResource.queue(name))"
        case .exclusiveConsumer(let name): "\(QueueResource.queue(name)) in exclusive use"
        case .defaultExchange: "operation not permitted on the default exchange"
        case .reservedName(let exchange): "exchange name '\(exchange.name)' contains reserved prefix 'amq.*'"
        case .standardExchange(let name): "deletion of system \(QueueResource.exchange(name)) not allowed"
        case .internalExchange(let name): "cannot publish to internal \(QueueResource.exchange(name))"
        case .inUse(let resource): "\(resource) in use"
        case .notEmpty(let name): "\(QueueResource.queue(name)) not empty"
        case .invalidArgument(let resource, let invalid):
            "invalid arg '\(invalid.argument)' for \(resource): expected \(invalid.expected)"
        case .inequivalent(let resource, let field, let received, let current):
            "inequivalent arg '\(field)' for \(resource): "
                + "received \(quoted(received)) but current is \(quoted(current))"
        default: error.text
        }
    }
}

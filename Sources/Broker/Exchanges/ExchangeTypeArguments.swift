import HoldfastBytes
import HoldfastRecords

/// The properties of a message that only the exchange types of RabbitMQ's plugins look at.
package struct RoutingProperties {
    /// Values that `hash-property` can name.
    package var hashable = FieldTable()

    package init() {}
}

/// Parsed arguments of an exchange whose type comes from a plugin of RabbitMQ.
struct ExchangeTypeArguments: Equatable, Sendable {
    /// Header or property that is hashed in place of the routing key.
    private(set) var hashed: ByteString?
    private(set) var hashesHeader = false
    /// At most one error, in an array so that the declarations of other exchanges stay small.
    private var errors: [InvalidArgumentError] = []

    /// Parses the arguments; nil for a standard type.
    init?(_ type: ExchangeType, _ arguments: @autoclosure () -> FieldTable) {
        guard type.level == .policies else { return nil }
        do { try parse(arguments()) } catch { errors = [error] }
    }

    var invalid: InvalidArgumentError? { errors.first }

    private mutating func parse(_ arguments: FieldTable) throws(InvalidArgumentError) {
        for field in arguments.fields where field.name == "hash-header" || field.name == "hash-property" {
            guard hashed == nil else { throw field.invalid(expected: "only one of hash-header and hash-property") }
            (hashed, hashesHeader) = (try field.shortText(), field.name == "hash-header")
            if !hashesHeader { _ = try field.choice(of: ["correlation_id", "message_id", "timestamp"]) }
        }
    }
}

extension ExchangeDeclaration {
    /// Reason why this exchange cannot use a binding; nil if it can.
    package func invalidArgument(of binding: Binding) -> InvalidArgumentError? {
        if type == .headers { return binding.invalidMatchArgument }
        guard type == .consistentHash, binding.weight == nil else { return nil }
        return InvalidArgumentError(argument: "routing_key", expected: "a weight from 1 to \(UInt32.max)")
    }
}

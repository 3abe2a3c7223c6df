import HoldfastBytes
import HoldfastRecords

/// The properties of a message that only the exchange types of RabbitMQ's plugins look at.
package struct RoutingProperties {
    /// Values that `hash-property` can name.
    package var hashable = FieldTable()
    /// Time for which a delayed exchange keeps the message, in milliseconds. Only a positive value has an effect.
    package var delay: Int64 = 0

    package init() {}
}

/// Parsed arguments of an exchange whose type comes from a plugin of RabbitMQ.
struct ExchangeTypeArguments: Equatable, Sendable {
    /// Header or property that is hashed in place of the routing key.
    private(set) var hashed: ByteString?
    private(set) var hashesHeader = false
    fileprivate var routingType: ExchangeType
    /// At most one error, in an array so that the declarations of other exchanges stay small.
    private var errors: [InvalidArgumentError] = []

    /// Parses the arguments; nil for a standard type.
    init?(_ type: ExchangeType, _ arguments: @autoclosure () -> FieldTable) {
        guard type == .consistentHash || type == .delayed else { return nil }
        routingType = type
        do { try parse(arguments()) } catch { errors = [error] }
    }

    var invalid: InvalidArgumentError? { errors.first }

    private mutating func parse(_ arguments: FieldTable) throws(InvalidArgumentError) {
        if routingType == .delayed {
            let types = ExchangeType.allCases.filter { $0 != .delayed }
            let field = FieldTable.Field(name: "x-delayed-type", value: arguments["x-delayed-type"] ?? .void)
            let name = try field.choice(of: types.map(\.name.description))
            routingType = types.first { $0.name == ByteString(name) } ?? routingType
        }
        guard routingType == .consistentHash else { return }
        for field in arguments.fields where field.name == "hash-header" || field.name == "hash-property" {
            guard hashed == nil else { throw field.invalid(expected: "only one of hash-header and hash-property") }
            hashed = try field.shortText()
            hashesHeader = field.name == "hash-header"
            if !hashesHeader { _ = try field.choice(of: ["correlation_id", "message_id", "timestamp"]) }
        }
    }
}

extension ExchangeDeclaration {
    /// Rule by which the exchange chooses bindings.
    package var routingType: ExchangeType { typeArguments?.routingType ?? type }

    /// Reason why this exchange cannot use a binding; nil if it can.
    package func invalidArgument(of binding: Binding) -> InvalidArgumentError? {
        if routingType == .headers { return binding.invalidMatchArgument }
        guard routingType == .consistentHash, binding.weight == nil else { return nil }
        return InvalidArgumentError(argument: "routing_key", expected: "a weight from 1 to \(UInt32.max)")
    }
}

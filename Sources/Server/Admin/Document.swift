import HoldfastBytes
import HoldfastPorts
import HoldfastSystemIO

protocol JSONConvertible {
    var jsonValue: JSONValue { get }
}

/// JSON object of a response. Its literal takes plain Swift values, and keeps their order.
struct Document: ExpressibleByDictionaryLiteral, JSONConvertible, Sendable {
    var members: [(ByteString, JSONValue)]

    init(_ members: [(ByteString, JSONValue)]) { self.members = members }

    /// The members of `value`; none if it is not an object.
    init(_ value: JSONValue?) { if case .object(let members) = value { self.init(members) } else { self.init([]) } }

    init(dictionaryLiteral elements: (ByteString, any JSONConvertible)...) {
        members = elements.map { ($0.0, $0.1.jsonValue) }
    }

    static func + (left: Document, right: Document) -> Document { Document(left.members + right.members) }

    var jsonValue: JSONValue { .object(members) }
    var response: HTTPResponse { .json(jsonValue.encoded + "\n") }
}

extension JSONConvertible where Self: BinaryInteger {
    var jsonValue: JSONValue { .integer(Int64(clamping: self)) }
}

extension Int: JSONConvertible {}
extension Int16: JSONConvertible {}
extension Int32: JSONConvertible {}
extension Int64: JSONConvertible {}
extension UInt8: JSONConvertible {}
extension UInt16: JSONConvertible {}
extension UInt32: JSONConvertible {}
extension UInt64: JSONConvertible {}
extension Bool: JSONConvertible { var jsonValue: JSONValue { .bool(self) } }
extension String: JSONConvertible { var jsonValue: JSONValue { .string(self) } }
extension ByteString: JSONConvertible { var jsonValue: JSONValue { .string(escaped) } }
extension NodeID: JSONConvertible { var jsonValue: JSONValue { rawValue.jsonValue } }
extension JSONValue: JSONConvertible { var jsonValue: JSONValue { self } }

extension Optional: JSONConvertible where Wrapped: JSONConvertible {
    var jsonValue: JSONValue { self?.jsonValue ?? .null }
}

extension Array: JSONConvertible where Element: JSONConvertible {
    var jsonValue: JSONValue { .array(map { $0.jsonValue }) }
}

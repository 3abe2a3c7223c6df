package protocol JSONConvertible {
    var jsonValue: JSONValue { get }
}

/// JSON object under construction. Its literal takes plain Swift values, and keeps their order.
package struct Document: ExpressibleByDictionaryLiteral, JSONConvertible, Sendable {
    package var members: [(ByteString, JSONValue)]

    package init(_ members: [(ByteString, JSONValue)]) { self.members = members }

    /// The members of `value`; none if it is not an object.
    package init(_ value: JSONValue?) {
        if case .object(let members) = value { self.init(members) } else { self.init([]) }
    }

    package init(dictionaryLiteral elements: (ByteString, any JSONConvertible)...) {
        members = elements.map { ($0.0, $0.1.jsonValue) }
    }

    package static func + (left: Document, right: Document) -> Document { Document(left.members + right.members) }

    package var jsonValue: JSONValue { .object(members) }
}

extension JSONConvertible where Self: BinaryInteger {
    package var jsonValue: JSONValue { .integer(Int64(clamping: self)) }
}

extension Int: JSONConvertible {}
extension Int16: JSONConvertible {}
extension Int32: JSONConvertible {}
extension Int64: JSONConvertible {}
extension UInt8: JSONConvertible {}
extension UInt16: JSONConvertible {}
extension UInt32: JSONConvertible {}
extension UInt64: JSONConvertible {}
extension Bool: JSONConvertible { package var jsonValue: JSONValue { .bool(self) } }
extension String: JSONConvertible { package var jsonValue: JSONValue { .string(self) } }
extension ByteString: JSONConvertible { package var jsonValue: JSONValue { .string(escaped) } }
extension JSONValue: JSONConvertible { package var jsonValue: JSONValue { self } }

extension Optional: JSONConvertible where Wrapped: JSONConvertible {
    package var jsonValue: JSONValue { self?.jsonValue ?? .null }
}

extension Array: JSONConvertible where Element: JSONConvertible {
    package var jsonValue: JSONValue { .array(map { $0.jsonValue }) }
}

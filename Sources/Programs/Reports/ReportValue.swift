import HoldfastBytes

/// A type that a member of a `Report` can have.
package protocol ReportValue: JSONConvertible {
    /// Value of a member that a report does not have.
    static var absent: Self { get }
    /// Fails if `value` has another type.
    init?(reading value: JSONValue)
}

extension Int64: ReportValue {
    package static var absent: Int64 { 0 }

    package init?(reading value: JSONValue) {
        guard let own = value.int else { return nil }
        self = own
    }
}

extension Bool: ReportValue {
    package static var absent: Bool { false }

    package init?(reading value: JSONValue) {
        guard let own = value.flag else { return nil }
        self = own
    }
}

extension String: ReportValue {
    package static var absent: String { "" }

    package init?(reading value: JSONValue) {
        guard let own = value.text else { return nil }
        self = own
    }
}

/// A member whose parts only the web UI reads, or whose names come from users.
extension JSONValue: ReportValue {
    package static var absent: JSONValue { .null }

    package init?(reading value: JSONValue) { self = value }
}

extension Optional: ReportValue where Wrapped: ReportValue {
    package static var absent: Wrapped? { nil }

    package init?(reading value: JSONValue) {
        let wrapped = Wrapped(reading: value)
        guard wrapped != nil || value == .null else { return nil }
        self = wrapped
    }
}

extension Array: ReportValue where Element: ReportValue {
    package static var absent: [Element] { [] }

    package init?(reading value: JSONValue) {
        guard case .array(let elements) = value else { return nil }
        self = elements.compactMap(Element.init(reading:))
        if count < elements.count { return nil }
    }
}

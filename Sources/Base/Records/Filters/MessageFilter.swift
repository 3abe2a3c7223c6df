import HoldfastBytes

/// The reason why a filter is refused, in words for its author.
package struct FilterError: Error, Equatable, Sendable, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}

/// A RocketMQ consumer's filter: a list of tags such as `a || b`, or an SQL92 condition on properties.
///
/// Properties are the record's headers; of several with one name, the last counts. `KEYS` is the record's key.
/// Two filters are equal if they differ only in spelling, or in the order of their tags.
package struct MessageFilter: Equatable, Sendable {
    package enum Language: UInt8, Sendable { case tags, sql92 }

    package static let all = MessageFilter()
    package static let maximumTagBytes = 64 << 10
    package static let maximumSQLBytes = 4 << 10
    /// Size above which a header is no property, in bytes. RocketMQ's clients cannot receive it either.
    static let maximumValueBytes = Int(Int16.max)
    /// Cost of looking at one header or one part of a condition.
    static let stepCost = 16

    package private(set) var language = Language.tags
    package private(set) var expression: ByteString = "*"
    /// The tags that pass; empty for an SQL filter, and if all messages pass.
    package private(set) var tags: Set<ByteString> = []
    private var condition: FilterCondition?
    /// Position of each property of `condition` among the values that it is given.
    private var properties: [ByteString: Int] = [:]

    private init() {}

    /// Parses a filter. `*` and a list without any tag pass all messages, as in the clients' own filters.
    package init(_ language: Language, _ expression: ByteString) throws(FilterError) {
        let size = expression.count
        let limit = language == .tags ? Self.maximumTagBytes : Self.maximumSQLBytes
        guard size <= limit else { throw FilterError("the filter is \(size) bytes; the limit is \(limit)") }
        self.language = language
        self.expression = expression
        if language == .sql92 {
            var parser = FilterParser(expression)
            condition = try parser.parse()
            properties = parser.properties
        } else if expression != "*" {
            addTags(expression.bytes)
        }
    }

    private mutating func addTags(_ bytes: [UInt8]) {
        var start = 0
        var position = 0
        while start < bytes.count {
            guard position == bytes.count || bytes[position...].starts(with: "||".utf8) else {
                position += 1
                continue
            }
            var tag = bytes[start..<position].drop { $0 <= UInt8(ascii: " ") }
            while let last = tag.last, last <= UInt8(ascii: " ") { tag.removeLast() }
            if !tag.isEmpty { tags.insert(ByteString(tag)) }
            position += 2
            start = position
        }
    }

    package static func == (left: Self, right: Self) -> Bool {
        left.tags == right.tags && left.condition == right.condition && left.properties == right.properties
    }

    /// Upper estimate of the memory of the parsed filter, in bytes.
    package var memoryBytes: Int { 48 * expression.count }

    package var matchesAll: Bool { tags.isEmpty && condition == nil }

    /// Whether the record passes. `cost` grows by about the bytes compared: one pass over the names of the headers,
    /// and less than 1 MiB besides.
    package func matches(_ record: Record, cost: inout Int) -> Bool {
        if matchesAll { return true }
        cost += Self.stepCost * (1 + record.headers.count + properties.count)
        guard let condition else {
            guard let tag = record.headers.last(where: { $0.name == "TAGS" })?.value, tag.count <= expression.count
            else { return false }
            cost += tag.count
            return tags.contains(ByteString(tag))
        }
        var values = [ByteSlice?](repeating: nil, count: properties.count)
        func set(_ name: ByteString, _ value: ByteSlice) {
            guard name.count <= expression.count else { return }
            cost += name.count
            if let position = properties[name], value.count <= Self.maximumValueBytes { values[position] = value }
        }
        for header in record.headers { set(header.name, header.value ?? .empty) }
        if let key = record.key { set("KEYS", key) }
        return condition.evaluate(values, &cost) == true
    }
}

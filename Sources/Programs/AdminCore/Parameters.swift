import HoldfastBytes

/// Parameters of a request to the admin API: the members of a JSON object. In a GET request, all values are strings.
package struct Parameters {
    /// Path of the request, without the API's prefix.
    package let path: ByteString
    package let body: ByteSlice
    package var caller = AdminCaller()
    /// Members that were not read yet.
    package private(set) var unread: [(ByteString, JSONValue)]

    /// Without `parses`, there are no members, and the handler reads `body` itself.
    package init(path: ByteString, body: ByteSlice, parses: Bool = true) throws(AdminError) {
        self.path = path
        self.body = body
        unread = parses ? try body.jsonMembers() : []
    }

    /// Throws if the request has a parameter that the handler did not read, such as an unknown or repeated one.
    package func finish() throws(AdminError) {
        if let other = unread.first { throw .badRequest("'\(other.0)' is unknown, or given twice") }
    }

    package mutating func take(_ name: ByteString) -> JSONValue? {
        unread.firstIndex { $0.0 == name }.map { unread.remove(at: $0).1 }
    }

    /// Name or routing key of at most 255 bytes. `\xNN` stands for one byte.
    package mutating func shortString(_ name: ByteString) throws(AdminError) -> ByteString? {
        guard let value = take(name) else { return nil }
        guard let bytes = value.name?.unescaped, bytes.count <= NameKind.queue.maximumBytes else {
            throw .badRequest("'\(name)' is not a string of at most 255 bytes")
        }
        return bytes
    }

    package mutating func text(_ name: ByteString, maximumBytes: Int = 255) throws(AdminError) -> ByteString? {
        guard let value = take(name) else { return nil }
        guard let text = value.text, text.utf8.count <= maximumBytes else {
            throw .badRequest("'\(name)' is not a string of at most \(maximumBytes) bytes")
        }
        return ByteString(text)
    }

    package mutating func put(_ name: ByteString, _ value: JSONValue) { unread.insert((name, value), at: 0) }

    /// Reads a string that must be present and not empty, such as the name of a topic or a group. `\xNN` stands for
    /// one byte.
    package mutating func required(_ name: ByteString) throws(AdminError) -> ByteString {
        guard let text = try text(name, maximumBytes: Int(Int16.max))?.unescaped, !text.isEmpty else {
            throw .badRequest("'\(name)' is missing")
        }
        if let refusal = NameKind.resource.refusal(of: text) { throw .badRequest("'\(name)': \(refusal)") }
        return text
    }

    /// One of `choices`; the first one if the parameter is missing.
    package mutating func choice(_ name: ByteString, _ choices: ByteString...) throws(AdminError) -> ByteString {
        let text = try text(name) ?? choices[0]
        if choices.contains(text) { return text }
        throw .badRequest("'\(name)' is not one of \(choices.joined(separator: ", "))")
    }

    /// The one of `values` that the parameter names; nil if the parameter is missing.
    package mutating func choice<Value>(
        _ name: ByteString, of values: [Value], by word: (Value) -> String
    ) throws(AdminError) -> Value? {
        guard let text = try text(name) else { return nil }
        if let found = values.first(where: { ByteString(word($0)) == text }) { return found }
        throw .badRequest("'\(name)' is not one of \(values.map(word).joined(separator: ", "))")
    }

    package mutating func flag(_ name: ByteString) throws(AdminError) -> Bool {
        guard let flag = (take(name) ?? .bool(false)).flag else { throw .badRequest("'\(name)' is not true or false") }
        return flag
    }

    package mutating func integer(_ name: ByteString, in range: ClosedRange<Int> = 0...Int.max) throws(AdminError)
        -> Int?
    {
        guard let value = take(name) else { return nil }
        guard let number = value.int.map({ Int($0) }) ?? value.text.flatMap({ Int($0) }), range.contains(number) else {
            throw .badRequest("'\(name)' is not a number from \(range.lowerBound) to \(range.upperBound)")
        }
        return number
    }

    /// An object whose members are strings or null; empty if the parameter is missing.
    package mutating func stringMap(_ name: ByteString) throws(AdminError) -> [(name: ByteString, value: ByteString?)] {
        guard case .object(let members) = take(name) ?? .object([]),
            members.allSatisfy({ $0.1 == .null || $0.1.text != nil })
        else { throw .badRequest("'\(name)' is not a JSON object of strings") }
        return members.map { ($0.0, $0.1.name) }
    }
}

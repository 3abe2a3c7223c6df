import HoldfastBytes

/// Parameters of a request to the admin port: the members of a JSON object. Those of a GET request are all texts.
struct Parameters {
    /// Members that were not read yet.
    private var rest: [(String, JSONValue)]

    init(_ body: ByteSlice) throws(AdminProblem) { rest = try body.jsonMembers() }

    /// Throws if a member was not read.
    func finish() throws(AdminProblem) {
        if let other = rest.first { throw .badRequest("'\(other.0)' is unknown, or given twice") }
    }

    mutating func take(_ name: String) -> JSONValue? {
        rest.firstIndex { $0.0 == name }.map { rest.remove(at: $0).1 }
    }

    /// Name or key of AMQP, which has at most 255 bytes. `\xNN` stands for one byte.
    mutating func shortString(_ name: String) throws(AdminProblem) -> ByteString? {
        guard let value = take(name) else { return nil }
        guard let bytes = value.text.map(ByteString.init(escaped:)), bytes.count <= 255 else {
            throw .badRequest("'\(name)' is not a text of at most 255 bytes")
        }
        return bytes
    }

    mutating func text(_ name: String, most: Int = 255) throws(AdminProblem) -> ByteString? {
        guard let value = take(name) else { return nil }
        guard let text = value.text, text.utf8.count <= most else {
            throw .badRequest("'\(name)' is not a text of at most \(most) bytes")
        }
        return ByteString(text)
    }

    mutating func put(_ name: String, _ value: JSONValue) { rest.insert((name, value), at: 0) }

    /// Name of a topic or a group.
    mutating func required(_ name: String) throws(AdminProblem) -> String {
        guard let text = try text(name, most: Int(Int16.max)), !text.isEmpty else {
            throw .badRequest("'\(name)' is missing")
        }
        return text.description
    }

    /// One of `choices`; the first one if the parameter is missing.
    mutating func choice(_ name: String, _ choices: String...) throws(AdminProblem) -> String {
        let text = try text(name)?.description ?? choices[0]
        if choices.contains(text) { return text }
        throw .badRequest("'\(name)' is not one of \(choices.joined(separator: ", "))")
    }

    mutating func flag(_ name: String) throws(AdminProblem) -> Bool {
        guard let flag = (take(name) ?? .bool(false)).flag else { throw .badRequest("'\(name)' is not true or false") }
        return flag
    }

    mutating func integer(_ name: String, in range: ClosedRange<Int> = 0...Int.max) throws(AdminProblem) -> Int? {
        guard let value = take(name) else { return nil }
        guard let number = value.int.map({ Int($0) }) ?? value.text.flatMap({ Int($0) }), range.contains(number) else {
            throw .badRequest("'\(name)' is not a number from \(range.lowerBound) to \(range.upperBound)")
        }
        return number
    }

    /// An object whose members are texts or null; empty if the parameter is missing.
    mutating func texts(_ name: String) throws(AdminProblem) -> [(name: String, value: String?)] {
        guard case .object(let members) = take(name) ?? .object([]),
            members.allSatisfy({ $0.1 == .null || $0.1.text != nil })
        else { throw .badRequest("'\(name)' is not a JSON object of texts") }
        return members.map { ($0.0, $0.1.text) }
    }
}

import Bytes
import Records

/// Identifies a queue: the number of its topic, or a number from 2^32 on for a queue in the leader's memory.
package typealias QueueID = UInt64

/// Rule of an exchange that sends messages to a queue, or to another exchange of the same virtual host.
package struct Binding: Equatable, Sendable {
    package enum Destination: Comparable, Sendable {
        case queue(QueueID)
        case exchange(ByteString)
    }

    private static let matchArgument: ByteString = "x-match"

    package let key: ByteString
    package let destination: Destination
    /// Sorted by name, so that their order does not make two bindings differ.
    package let arguments: FieldTable

    package init(key: ByteString, destination: Destination, arguments: FieldTable) {
        self.key = key
        self.destination = destination
        var sorted = arguments
        sorted.fields.sort { $0.name < $1.name }
        self.arguments = sorted
    }

    /// Reason why a headers exchange cannot use this binding; nil if it can.
    package var headersFault: ArgumentFault? {
        do throws(ArgumentFault) {
            for field in arguments.fields where field.name == Self.matchArgument {
                _ = try field.word(of: ["all", "any", "all-with-x", "any-with-x"])
            }
            return nil
        } catch {
            return error
        }
    }

    /// Rule of a headers exchange. Arguments that begin with "x-" count only with "all-with-x" and "any-with-x". An
    /// argument without a value asks only for the presence of the header.
    func matches(_ headers: FieldTable?) -> Bool {
        let mode = arguments[Self.matchArgument]?.text ?? "all"
        let needsAll = mode.hasPrefix("all")
        let countsExtensions = mode.count > 3
        for field in arguments.fields where field.name != Self.matchArgument {
            if !countsExtensions, field.name.hasPrefix("x-") { continue }
            let isMet = headers?[field.name].map { field.value == .void || $0.isEquivalent(to: field.value) } ?? false
            if isMet != needsAll { return isMet }
        }
        return needsAll
    }

    /// Rule of a topic exchange: "*" stands for one word of the routing key, and "#" for any number of words.
    ///
    /// After a mismatch only the last "#" takes one more word. So a pattern with many of them does not take long.
    func matches(topic routingKey: ByteString) -> Bool {
        // Positions are those of the first bytes of words. After the last word, they are above the length.
        var (part, word) = (key.isEmpty ? 1 : 0, routingKey.isEmpty ? 1 : 0)
        var retry: (part: Int, word: Int)?
        while word <= routingKey.count {
            let (partEnd, wordEnd) = (key.endOfWord(at: part), routingKey.endOfWord(at: word))
            if key.has("#", at: part) {
                part += 2
                retry = (part, wordEnd + 1)
            } else if part <= key.count,
                key.has("*", at: part) || key.bytes[part..<partEnd] == routingKey.bytes[word..<wordEnd]
            {
                (part, word) = (partEnd + 1, wordEnd + 1)
            } else if let next = retry {
                (part, word) = next
                retry = (part, routingKey.endOfWord(at: word) + 1)
            } else {
                return false
            }
        }
        while key.has("#", at: part) { part += 2 }
        return part > key.count
    }
}

/// Words of a routing key, which '.' separates. An empty key has none.
extension ByteString {
    fileprivate func endOfWord(at start: Int) -> Int {
        var end = start
        while end < bytes.count, bytes[end] != UInt8(ascii: ".") { end += 1 }
        return end
    }

    /// Whether the word at `start` is only this sign.
    fileprivate func has(_ sign: Unicode.Scalar, at start: Int) -> Bool {
        start < bytes.count && bytes[start] == UInt8(ascii: sign) && endOfWord(at: start) == start + 1
    }
}

/// Bindings of one exchange, sorted by key and destination.
package struct BindingList: Equatable, Sendable {
    package private(set) var all: [Binding] = []

    package init() {}

    func with(key: ByteString) -> ArraySlice<Binding> {
        all[all.lowerBound { $0.key < key }...].prefix { $0.key == key }
    }

    package func contains(_ binding: Binding) -> Bool { all[places(like: binding)].contains(binding) }

    /// Returns false if the list has this binding already.
    @discardableResult mutating func insert(_ binding: Binding) -> Bool {
        let places = places(like: binding)
        if all[places].contains(binding) { return false }
        all.insert(binding, at: places.upperBound)
        return true
    }

    /// Returns false if the list does not have this binding.
    @discardableResult mutating func remove(_ binding: Binding) -> Bool {
        guard let place = all[places(like: binding)].firstIndex(of: binding) else { return false }
        all.remove(at: place)
        return true
    }

    func leads(to destination: Binding.Destination) -> Bool { all.contains { $0.destination == destination } }

    /// Returns the number of removed bindings.
    @discardableResult mutating func removeAll(to destination: Binding.Destination) -> Int {
        let before = all.count
        all.removeAll { $0.destination == destination }
        return before - all.count
    }

    mutating func removeAll(toQueues queues: Set<QueueID>) {
        all.removeAll { if case .queue(let id) = $0.destination { queues.contains(id) } else { false } }
    }

    /// Positions of the bindings that differ from `binding` at most in their arguments.
    private func places(like binding: Binding) -> Range<Int> {
        let start = all.lowerBound { ($0.key, $0.destination) < (binding.key, binding.destination) }
        return start..<all.lowerBound { ($0.key, $0.destination) <= (binding.key, binding.destination) }
    }
}

extension Binding: Coded {
    func encode(into writer: inout ByteWriter) {
        switch destination {
        case .queue(let id): writer.write(key, false, id, arguments)
        case .exchange(let name): writer.write(key, true, name, arguments)
        }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(
            key: try reader.read(),
            destination: try reader.read() as Bool ? .exchange(try reader.read()) : .queue(try reader.read()),
            arguments: try reader.read())
    }
}

import HoldfastRocketMQWire

/// Name of a topic that RocketMQ clients can use. The cluster stores each '%' as '.'. Clients cannot write a '.', so
/// each stored name has exactly one spelling.
package struct RocketMQTopic: Hashable, Sendable {
    /// Maximum length of a name, in bytes. Most clients read the length as a signed byte.
    private static let maximumLength = 127
    private static let retryPrefix = "%RETRY%"
    private static let deadLetterPrefix = "%DLQ%"

    /// The topic whose route clients use for a topic that does not exist yet.
    static let template = RocketMQTopic(valid: "TBW102")
    /// The topic with copies of the half messages whose checks are used up.
    static let parked = RocketMQTopic(valid: "TRANS_CHECK_MAX_TIME_TOPIC")

    /// Name that RocketMQ clients use.
    package let name: String
    /// Name in the cluster, and for clients of other protocols.
    package let storedName: String

    package init(_ name: String) throws(RocketMQError) {
        try Self.check(name, of: "topic", limit: Self.maximumLength)
        self.init(valid: name)
    }

    /// Finds the name that clients use for a stored topic; nil if they have none.
    package init?(storedName: String) {
        let name = Self.replacing(".", with: "%", in: storedName)
        guard !storedName.utf8.contains(UInt8(ascii: "%")), Self.isValid(name, limit: Self.maximumLength) else {
            return nil
        }
        (self.name, self.storedName) = (name, storedName)
    }

    /// Makes the name of a retry topic. `group` must come from `GroupName.parse`.
    package init(retriesOf group: String) { self.init(valid: Self.retryPrefix + group) }

    /// Makes the name of a dead-letter topic. `group` must come from `GroupName.parse`.
    package init(deadLettersOf group: String) { self.init(valid: Self.deadLetterPrefix + group) }

    private init(valid name: String) {
        self.name = name
        storedName = Self.replacing("%", with: ".", in: name)
    }

    package var holdsRetries: Bool { has(prefix: Self.retryPrefix) }
    package var holdsDeadLetters: Bool { has(prefix: Self.deadLetterPrefix) }

    private func has(prefix: String) -> Bool {
        name.utf8.first == UInt8(ascii: "%") && name.utf8.starts(with: prefix.utf8)
    }

    /// The group whose retries or dead letters the topic holds; nil for an ordinary topic.
    package var group: String? {
        guard holdsRetries || holdsDeadLetters else { return nil }
        return String(name.dropFirst(holdsRetries ? Self.retryPrefix.count : Self.deadLetterPrefix.count))
    }

    fileprivate static func check(_ name: String, of kind: String, limit: Int) throws(RocketMQError) {
        if isValid(name, limit: limit) { return }
        let shown = String(decoding: name.utf8.prefix(limit), as: UTF8.self)
        throw RocketMQError(
            .systemError, "the \(kind) name '\(shown)' must have 1 to \(limit) letters, digits, '_', '-' or '%'")
    }

    fileprivate static func isValid(_ name: String, limit: Int) -> Bool {
        (1...limit).contains(name.utf8.count)
            && name.utf8.allSatisfy { byte in
                (byte | 0x20) &- UInt8(ascii: "a") < 26 || byte &- UInt8(ascii: "0") < 10
                    || byte == UInt8(ascii: "_") || byte == UInt8(ascii: "-") || byte == UInt8(ascii: "%")
            }
    }

    private static func replacing(_ old: Unicode.Scalar, with new: Unicode.Scalar, in name: String) -> String {
        guard name.utf8.contains(UInt8(ascii: old)) else { return name }
        return String(decoding: name.utf8.map { $0 == UInt8(ascii: old) ? UInt8(ascii: new) : $0 }, as: UTF8.self)
    }
}

/// Name of a consumer group. The cluster stores it unchanged.
package enum GroupName {
    /// Maximum length of a name, in bytes, so that the name of its retry topic is valid.
    private static let maximumLength = 120

    static func isValid(_ name: String) -> Bool { RocketMQTopic.isValid(name, limit: maximumLength) }

    @discardableResult package static func parse(_ name: String) throws(RocketMQError) -> String {
        try RocketMQTopic.check(name, of: "group", limit: maximumLength)
        return name
    }
}

import HoldfastBytes
import HoldfastRocketMQWire

/// Name of a topic that RocketMQ clients can use. The cluster stores each '%' as '.'. Clients cannot write a '.', so
/// each stored name has exactly one spelling.
package struct RocketMQTopic: Hashable, Sendable {
    private static let maximumLength = NameKind.rocketMQTopic.maximumBytes
    private static let retryPrefix: ByteString = "%RETRY%"
    private static let deadLetterPrefix: ByteString = "%DLQ%"

    /// The topic whose route clients use for a topic that does not exist yet.
    static let template = RocketMQTopic(valid: "TBW102")
    /// The topic with copies of the half messages whose checks are used up.
    static let parked = RocketMQTopic(valid: "TRANS_CHECK_MAX_TIME_TOPIC")
    /// The topic to which Java clients send their message traces by default.
    static let traces = RocketMQTopic(valid: "RMQ_SYS_TRACE_TOPIC")

    /// Name that RocketMQ clients use.
    package let name: ByteString
    /// Name in the cluster, and for clients of other protocols.
    package let storedName: ByteString
    package let holdsRetries: Bool
    package let holdsDeadLetters: Bool

    package init(_ name: ByteString) throws(RocketMQError) {
        try Self.check(name, of: "topic", limit: Self.maximumLength)
        self.init(valid: name)
    }

    /// Finds the name that clients use for a stored topic; nil if they have none.
    package init?(storedName: ByteString) {
        let name = storedName.replacing(".", with: "%")
        guard !storedName.contains(ascii: "%"), Self.isValid(name, limit: Self.maximumLength) else {
            return nil
        }
        self.init(name, storedName: storedName)
    }

    /// Makes the name of a retry topic. `group` must come from `GroupName.parse`.
    package init(retriesOf group: ByteString) { self.init(valid: "\(Self.retryPrefix)\(group)") }

    /// Makes the name of a dead-letter topic. `group` must come from `GroupName.parse`.
    package init(deadLettersOf group: ByteString) { self.init(valid: "\(Self.deadLetterPrefix)\(group)") }

    private init(valid name: ByteString) { self.init(name, storedName: name.replacing("%", with: ".")) }

    private init(_ name: ByteString, storedName: ByteString) {
        self.name = name
        self.storedName = storedName
        holdsRetries = name.hasPrefix(Self.retryPrefix)
        holdsDeadLetters = name.hasPrefix(Self.deadLetterPrefix)
    }

    /// Whether the topic holds the retries or the dead letters of a group.
    var belongsToGroup: Bool { holdsRetries || holdsDeadLetters }

    /// The group whose retries or dead letters the topic holds; nil for an ordinary topic.
    package var group: ByteString? {
        guard belongsToGroup else { return nil }
        return name.dropFirst(holdsRetries ? Self.retryPrefix.count : Self.deadLetterPrefix.count)
    }

    fileprivate static func check(_ name: ByteString, of kind: String, limit: Int) throws(RocketMQError) {
        if isValid(name, limit: limit) { return }
        let shown = name.clipped(to: limit)
        throw RocketMQError(
            .systemError, "the \(kind) name '\(shown)' must have 1 to \(limit) letters, digits, '_', '-' or '%'",
            isPermanent: true)
    }

    fileprivate static func isValid(_ name: ByteString, limit: Int) -> Bool {
        name.withUnsafeBytes { bytes in
            (1...limit).contains(bytes.count)
                && bytes.allSatisfy { byte in
                    (byte | 0x20) &- UInt8(ascii: "a") < 26 || byte &- UInt8(ascii: "0") < 10
                        || byte == UInt8(ascii: "_") || byte == UInt8(ascii: "-") || byte == UInt8(ascii: "%")
                }
        }
    }
}

/// Name of a consumer group. The cluster stores it unchanged.
package enum GroupName {
    private static let maximumLength = NameKind.rocketMQGroup.maximumBytes

    static func isValid(_ name: ByteString) -> Bool { RocketMQTopic.isValid(name, limit: maximumLength) }

    @discardableResult package static func parse(_ name: ByteString) throws(RocketMQError) -> ByteString {
        try RocketMQTopic.check(name, of: "group", limit: maximumLength)
        return name
    }
}

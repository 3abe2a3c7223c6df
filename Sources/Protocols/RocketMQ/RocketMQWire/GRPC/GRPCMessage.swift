import HoldfastBytes

/// The message `Message` of a producer, with its fields as the properties that remoting has for them. So both
/// protocols store the same records.
package struct GRPCMessage {
    /// Values of `SystemProperties.message_type`.
    package enum Kind: Int64, CaseIterable {
        case normal = 1
        case fifo, delay, transaction
    }

    /// Field numbers of `SystemProperties`.
    fileprivate enum Field {
        static let tag = 1
        static let keys = 2
        static let id = 3
        static let digest = 4
        static let encoding = 5
        static let kind = 6
        static let bornTime = 7
        static let bornHost = 8
        static let storeTime = 9
        static let dueTime = 11
        static let receipt = 12
        static let partition = 13
        static let offset = 14
        static let invisibleTime = 15
        static let attempt = 16
        static let group = 17
        static let traceContext = 18
        static let firstCheck = 19
        static let liteTopic = 21
        static let priority = 22
    }

    /// Properties that are text fields of `SystemProperties`.
    fileprivate static let texts: [(name: ByteString, field: Int)] = [
        ("TAGS", Field.tag), ("UNIQ_KEY", Field.id), ("__BORNHOST", Field.bornHost),
        ("__SHARDINGKEY", Field.group), ("TRACE_CONTEXT", Field.traceContext),
    ]
    /// Properties that gRPC clients neither send nor see as user properties.
    fileprivate static let reserved = Set<ByteString>(
        texts.map(\.name) + [
            "KEYS", "WAIT", "DELAY", "TRAN_MSG", "PGROUP", "CHECK_IMMUNITY_TIME_IN_SECONDS", "TIMER_DELAY_SEC",
            "TIMER_DELAY_MS", "TIMER_DELIVER_MS", "__STARTDELIVERTIME", "MSG_REGION", "CLUSTER", "REAL_TOPIC",
            "REAL_QID",
        ])

    /// Name of the topic, with its namespace.
    package let topic: ByteString
    package let id: ByteString
    package let body: ByteSlice
    package let isCompressed: Bool
    package let isHalf: Bool
    /// The key for order; empty if the message has none.
    package let group: ByteSlice
    /// Times in milliseconds since 1970.
    package let bornTime: Int64, dueTime: Int64?
    /// Age at which a half message is first checked, in whole seconds; nil for the node's default.
    package let firstCheck: Duration?
    package let properties: PropertyList

    /// Throws a `DecodeError` or a `GRPCStatus`.
    package init(_ message: ProtobufMessage) throws {
        let system = try message.message(3)
        topic = try Namespace.fullName(of: try message.message(1))
        id = try system.text(Field.id)
        body = message.bytes(4)
        isCompressed = system.integer(Field.encoding) == 2
        group = system.bytes(Field.group)
        isHalf = system.integer(Field.kind) == Kind.transaction.rawValue
        bornTime = try system.duration(Field.bornTime).wholeMilliseconds
        dueTime = system.has(Field.dueTime) ? try system.duration(Field.dueTime).millisecondsRoundedUp : nil
        let seconds = try system.duration(Field.firstCheck).wholeSeconds
        firstCheck = seconds > 0 ? .seconds(seconds) : nil
        guard (1...255).contains(id.count) else {
            throw GRPCStatus(.illegalMessageID, "a message id must be 1 to 255 bytes")
        }
        guard system.integer(Field.kind) <= Kind.transaction.rawValue, system.bytes(Field.liteTopic).isEmpty,
            system.integer(Field.priority) == 0, system.integer(Field.encoding) <= 2
        else {
            throw GRPCStatus(.unsupported, "lite topics, priorities and encodings other than gzip are not supported")
        }
        guard [isHalf, dueTime != nil, !group.isEmpty].count(where: { $0 }) <= 1 else {
            throw GRPCStatus(.conflictWithType, "a message can have only one of: message group, delay, transaction")
        }
        let kind = Kind(rawValue: system.integer(Field.kind))
        if kind == .delay && dueTime == nil || kind == .fifo && group.isEmpty {
            throw GRPCStatus(.conflictWithType, "a delayed message needs a time, and a FIFO message a message group")
        }
        if system.bytes(Field.tag).withUnsafeBytes({ $0.contains(UInt8(ascii: "|")) }) {
            throw GRPCStatus(.illegalTag, "a tag must not contain '|', because no filter could name it")
        }
        var pairs = Self.texts.map { ($0.name, system.bytes($0.field)) }
        pairs.append(("KEYS", ByteSlice(system.list(Field.keys).map { ByteString($0) }.joined(separator: " "))))
        pairs.removeAll { $0.1.isEmpty }
        if let dueTime { pairs.append(("TIMER_DELIVER_MS", ByteSlice(utf8: "\(dueTime)"))) }
        if isHalf { pairs.append(("TRAN_MSG", ByteSlice(utf8: "true"))) }
        if seconds > 0 { pairs.append(("CHECK_IMMUNITY_TIME_IN_SECONDS", ByteSlice(utf8: "\(seconds)"))) }
        for entry in try message.messages(2) {
            let name = try entry.text(1)
            if Self.reserved.contains(name) { throw GRPCStatus(.illegalProperty, "the property \(name) is reserved") }
            pairs.append((name, entry.bytes(2)))
        }
        var writer = PropertyWriter()
        for (name, value) in pairs where !writer.add(name, value) {
            throw GRPCStatus(
                .illegalProperty, "properties need names, cannot contain the bytes 1 and 2, and must fit into 32 KiB")
        }
        properties = writer.finish()
    }
}

extension StoredMessage {
    /// Writes the message `Message`. The properties must be UTF-8. `digest` is the SHA-1 of the body. `delivery` is nil
    /// in the check of a half message. `namespace` is that of the receiver.
    package func encode(
        into writer: inout ProtobufWriter, digest: ByteSlice, namespace: Namespace = .global,
        delivery: (receipt: ByteString, attempt: Int, invisibleTime: Duration)?
    ) {
        typealias Field = GRPCMessage.Field
        var system = ProtobufWriter()
        var kind = GRPCMessage.Kind.normal
        var hasID = false
        writer.message(1) {
            if !namespace.name.isEmpty { $0.text(1, namespace.name) }
            $0.text(2, namespace.localName(of: topic) ?? topic)
        }
        for (bytes, value) in properties {
            let name = ByteString(bytes)
            if !GRPCMessage.reserved.contains(name) {
                writer.message(2) {
                    $0.text(1, name)
                    $0.bytes(2, value)
                }
            } else if let field = GRPCMessage.texts.first(where: { $0.name == name })?.field, !value.isEmpty {
                system.bytes(field, value)
                if field == Field.id { hasID = true }
                if field == Field.group { kind = .fifo }
            } else if name == "KEYS" {
                for key in value.array.split(separator: UInt8(ascii: " ")) { system.bytes(Field.keys, ByteSlice(key)) }
            } else if name == "TIMER_DELIVER_MS", let time = value.decimal {
                system.duration(Field.dueTime, .milliseconds(time))
                kind = .delay
            } else if name == "TRAN_MSG" {
                kind = .transaction
            }
        }
        // A record of a Kafka client gets an id that is the same at each delivery, and at each node.
        if !hasID { system.text(Field.id, "\(OffsetMessageID(host: MessageHost(), locator: locator))") }
        // No form of CRC-32 suits all clients: Python wants leading zeros, Java and Go want none.
        system.message(Field.digest) {
            $0.integer(1, 3)
            $0.bytes(2, digest.upperHex)
        }
        system.integer(Field.encoding, 1)
        system.integer(Field.kind, kind.rawValue)
        system.duration(Field.bornTime, .milliseconds(bornTimestamp))
        system.duration(Field.storeTime, .milliseconds(storeTimestamp))
        system.integer(Field.partition, partition)
        system.integer(Field.offset, offset)
        if let delivery {
            system.text(Field.receipt, delivery.receipt)
            system.integer(Field.attempt, delivery.attempt)
            system.duration(Field.invisibleTime, delivery.invisibleTime)
        }
        writer.bytes(3, system.finish())
        writer.bytes(4, body)
    }
}

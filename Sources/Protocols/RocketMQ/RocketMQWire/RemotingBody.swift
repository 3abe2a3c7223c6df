import HoldfastBytes

/// A body in JSON.
package protocol RemotingBody: Equatable, Sendable {
    init(json: JSONValue) throws(RocketMQError)
    var json: JSONValue { get }
}

extension RemotingBody {
    package init(body: ByteSlice) throws(RocketMQError) { try self.init(json: try JSONValue(body: body)) }

    package var body: ByteSlice { json.body }
}

extension JSONValue {
    /// Maximum size of a received JSON body, in bytes. A heartbeat with 4,000 subscriptions fits.
    package static let maximumBodyBytes = 1 << 20
    /// Maximum number of values in a received JSON body. Real bodies have more than ten bytes for each value.
    package static let maximumBodyValues = 100_000

    package init(body: ByteSlice) throws(RocketMQError) {
        guard body.count <= Self.maximumBodyBytes else {
            throw .malformed("the JSON body is \(body.count) bytes; the limit is \(Self.maximumBodyBytes)")
        }
        // Replacing invalid bytes would make one name of two.
        guard let text = String(field: body) else { throw .malformed("the body is not UTF-8") }
        do { try self.init(parsing: text, maximumValues: Self.maximumBodyValues) } catch {
            throw .malformed("the body is \(error)")
        }
    }

    package var body: ByteSlice { ByteSlice(utf8: encoded) }

    /// The text of a member that must exist.
    package func requiredText(_ name: String) throws(RocketMQError) -> ByteString {
        guard let text = self[name]?.name else { throw .malformed("the body has no string \(name)") }
        return text
    }

    func requiredInt32(_ name: String) throws(RocketMQError) -> Int32 {
        guard let value = self[name]?.int.flatMap({ Int32(exactly: $0) }) else {
            throw .malformed("the body has no 32-bit integer \(name)")
        }
        return value
    }

    /// The elements of a member. Clients leave out an empty list, or write null.
    func list<Element: RemotingBody>(_ name: String) throws(RocketMQError) -> [Element] {
        try (self[name]?.elements ?? []).map { element throws(RocketMQError) in try Element(json: element) }
    }

    static func list(_ elements: [some RemotingBody]) -> JSONValue { .array(elements.map(\.json)) }
}

/// A partition as clients name it. RocketMQ calls it a message queue.
package struct MessageQueue: RemotingBody, Hashable {
    package var topic: ByteString
    package var brokerName: ByteString
    package var partition: Int32

    package init(topic: ByteString, brokerName: ByteString, partition: Int32) {
        self.topic = topic
        self.brokerName = brokerName
        self.partition = partition
    }

    package init(json: JSONValue) throws(RocketMQError) {
        topic = try json.requiredText("topic")
        brokerName = try json.requiredText("brokerName")
        partition = try json.requiredInt32("queueId")
    }

    package var json: JSONValue {
        .object([
            ("brokerName", .name(brokerName)), ("queueId", .integer(Int64(partition))), ("topic", .name(topic)),
        ])
    }
}

/// Body of the requests that lock (41) and unlock (42) partitions.
package struct LockRequest: RemotingBody {
    package var group: ByteString
    package var clientID: ByteString
    package var queues: [MessageQueue]

    package init(group: ByteString, clientID: ByteString, queues: [MessageQueue]) {
        self.group = group
        self.clientID = clientID
        self.queues = queues
    }

    package init(json: JSONValue) throws(RocketMQError) {
        group = try json.requiredText("consumerGroup")
        clientID = try json.requiredText("clientId")
        queues = try (json.list("mqSet") as [MessageQueue]).uniqued { $0 }
    }

    package var json: JSONValue {
        .object([("clientId", .name(clientID)), ("consumerGroup", .name(group)), ("mqSet", .list(queues))])
    }
}

/// Body of the response to a lock request.
package struct LockResponse: RemotingBody {
    /// The requested partitions that the client holds now.
    package var queues: [MessageQueue]

    package init(queues: [MessageQueue]) { self.queues = queues }
    package init(json: JSONValue) throws(RocketMQError) { queues = try json.list("lockOKMQSet") }
    package var json: JSONValue { .object([("lockOKMQSet", .list(queues))]) }
}

/// Body of the response to the request for a group's members (38).
package struct ConsumerList: RemotingBody {
    package var clientIDs: [ByteString]

    package init(clientIDs: [ByteString]) { self.clientIDs = clientIDs }
    package init(json: JSONValue) { clientIDs = json["consumerIdList"]?.elements.compactMap(\.name) ?? [] }
    package var json: JSONValue { .object([("consumerIdList", .array(clientIDs.map { .name($0) }))]) }
}

/// Body of the response to the request for a topic's route (105).
package struct TopicRoute: RemotingBody {
    /// One broker name, with the address of its master and its share of the topic.
    package struct Broker: Equatable, Sendable {
        package var name: ByteString
        /// Host and port, as "host:port".
        package var address: String
        package var partitionCount: Int32
        package var permission: Permission

        package init(name: ByteString, address: String, partitionCount: Int32, permission: Permission) {
            self.name = name
            self.address = address
            self.partitionCount = partitionCount
            self.permission = permission
        }
    }

    package struct Permission: OptionSet, Sendable {
        package let rawValue: Int32
        package init(rawValue: Int32) { self.rawValue = rawValue }

        /// The topic is a template for new topics.
        package static let inherit = Permission(rawValue: 1)
        package static let write = Permission(rawValue: 2)
        package static let read = Permission(rawValue: 4)
    }

    package var cluster: String
    package var brokers: [Broker]

    package init(cluster: String, brokers: [Broker]) {
        self.cluster = cluster
        self.brokers = brokers
    }

    /// Reads a route as `json` writes it: both lists name the brokers in the same order.
    package init(json: JSONValue) throws(RocketMQError) {
        let addresses = json["brokerDatas"]?.elements ?? []
        cluster = addresses.first?["cluster"]?.text ?? ""
        brokers = []
        for (broker, share) in zip(addresses, json["queueDatas"]?.elements ?? []) {
            brokers.append(
                Broker(
                    name: try broker.requiredText("brokerName"),
                    address: try (broker["brokerAddrs"] ?? .null).requiredText("0").description,
                    partitionCount: try share.requiredInt32("writeQueueNums"),
                    permission: Permission(rawValue: try share.requiredInt32("perm"))))
        }
    }

    package var json: JSONValue {
        let shares = brokers.map { broker -> JSONValue in
            let count = JSONValue.integer(Int64(broker.partitionCount))
            return .object([
                ("brokerName", .name(broker.name)), ("perm", .integer(Int64(broker.permission.rawValue))),
                ("readQueueNums", count), ("topicSysFlag", .integer(0)), ("writeQueueNums", count),
            ])
        }
        return .object([
            ("brokerDatas", .array(brokers.map(addresses(of:)))), ("filterServerTable", .object([])),
            ("queueDatas", .array(shares)),
        ])
    }

    /// The entry of a broker in a route. A master has the id 0.
    private func addresses(of broker: Broker) -> JSONValue {
        .object([
            ("brokerAddrs", .object([("0", .string(broker.address))])), ("brokerName", .name(broker.name)),
            ("cluster", .string(cluster)),
        ])
    }
}

/// The body of several admin requests and responses: a value for each partition. Its keys are objects, as Java's
/// library writes them, so it is not JSON.
package struct OffsetTable {
    private var rows: [(queue: MessageQueue, value: JSONValue)] = []

    package init() {}

    package var count: Int { rows.count }

    package mutating func add(_ queue: MessageQueue, _ value: JSONValue) { rows.append((queue, value)) }

    package var body: ByteSlice { body(rate: nil) }

    /// The body with a group's rate of consumption, in messages a second. Tools take a missing rate for 0.
    package func body(rate: JSONValue?) -> ByteSlice {
        let members = rows.map { "\($0.queue.json.encoded):\($0.value.encoded)" }
        let rest = rate.map { ",\"consumeTps\":\($0.encoded)" } ?? ""
        return ByteSlice(utf8: "{\"offsetTable\":{\(members.joined(separator: ","))}\(rest)}")
    }

    /// The list of offsets that C++ consumers read instead, when their offsets are reset (220).
    package var bodyForCPP: ByteSlice {
        let elements = rows.map { queue, offset -> JSONValue in
            .object([
                ("brokerName", .name(queue.brokerName)), ("offset", offset),
                ("queueId", .integer(Int64(queue.partition))), ("topic", .name(queue.topic)),
            ])
        }
        return JSONValue.object([("offsetTable", .array(elements))]).body
    }
}

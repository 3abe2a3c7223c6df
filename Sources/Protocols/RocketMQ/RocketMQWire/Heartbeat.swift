import HoldfastBytes

/// Body of a heartbeat (34): all producers and consumers of one client.
package struct Heartbeat: RemotingBody {
    package var clientID: ByteString
    package var producerGroups: [ByteString]
    package var consumers: [Consumer]
    /// True in the short form of 5.x's heartbeat V2, whose consumers list no subscriptions. A client uses that form
    /// only after a response with the field `IS_SUPPORT_HEART_BEAT_V2`.
    package var omitsSubscriptions = false

    package init(clientID: ByteString, producerGroups: [ByteString] = [], consumers: [Consumer] = []) {
        self.clientID = clientID
        self.producerGroups = producerGroups
        self.consumers = consumers
    }

    package init(json: JSONValue) throws(RocketMQError) {
        clientID = try json.requiredText("clientID")
        producerGroups = json["producerDataSet"]?.elements.compactMap { $0["groupName"]?.name } ?? []
        consumers = try json.list("consumerDataSet")
        omitsSubscriptions = json["withoutSub"]?.flag ?? false
    }

    package var json: JSONValue {
        .object([
            ("clientID", .name(clientID)), ("consumerDataSet", .list(consumers)),
            ("producerDataSet", .array(producerGroups.map { .object([("groupName", .name($0))]) })),
            ("withoutSub", .bool(omitsSubscriptions)),
        ])
    }
}

extension Heartbeat {
    /// The consumer of one group. C++ clients write a case of the enums below as its position, so their order is fixed.
    package struct Consumer: RemotingBody {
        package enum Kind: String, CaseIterable, Sendable {
            case pull = "CONSUME_ACTIVELY"
            case push = "CONSUME_PASSIVELY"
            case pop = "CONSUME_POP"
        }

        package enum Model: String, CaseIterable, Sendable {
            /// Each consumer reads all partitions, and stores its offsets itself.
            case broadcasting = "BROADCASTING"
            case clustering = "CLUSTERING"
        }

        /// The place where the consumer begins if its group has no offset. The client applies this rule itself.
        package enum Start: String, CaseIterable, Sendable {
            case lastOffset = "CONSUME_FROM_LAST_OFFSET"
            case lastOffsetOrMinimum = "CONSUME_FROM_LAST_OFFSET_AND_FROM_MIN_WHEN_BOOT_FIRST"
            case minOffset = "CONSUME_FROM_MIN_OFFSET"
            case maxOffset = "CONSUME_FROM_MAX_OFFSET"
            case firstOffset = "CONSUME_FROM_FIRST_OFFSET"
            case timestamp = "CONSUME_FROM_TIMESTAMP"
        }

        package var group: ByteString
        package var kind: Kind
        package var model: Model
        package var start: Start
        package var subscriptions: [Subscription]

        package init(
            group: ByteString, kind: Kind = .push, model: Model = .clustering, start: Start = .lastOffset,
            subscriptions: [Subscription]
        ) {
            self.group = group
            self.kind = kind
            self.model = model
            self.start = start
            self.subscriptions = subscriptions
        }

        package init(json: JSONValue) throws(RocketMQError) {
            group = try json.requiredText("groupName")
            kind = Self.choice(json["consumeType"]) ?? .push
            model = Self.choice(json["messageModel"]) ?? .clustering
            start = Self.choice(json["consumeFromWhere"]) ?? .lastOffset
            subscriptions = try json.list("subscriptionDataSet")
        }

        /// Reads a case by its position or by its name. Older Go clients write names such as "BroadCasting".
        private static func choice<Choice: CaseIterable & RawRepresentable<String>>(_ json: JSONValue?) -> Choice? {
            if let name = json?.name { return Choice(named: name.uppercased()) }
            return Choice.allCases.enumerated().first { Int64($0.offset) == json?.int }?.element
        }

        package var json: JSONValue {
            .object([
                ("consumeFromWhere", .string(start.rawValue)), ("consumeType", .string(kind.rawValue)),
                ("groupName", .name(group)), ("messageModel", .string(model.rawValue)),
                ("subscriptionDataSet", .list(subscriptions)),
            ])
        }
    }
}

/// A consumer's interest in one topic.
package struct Subscription: RemotingBody {
    /// Type of a class filter. Java sends the name of the class as a tag, and sets the flag `classFilterMode`.
    package static let classFilterType: ByteString = "CLASS"

    package var topic: ByteString
    /// The filter, such as "a || b".
    package var expression: ByteString
    /// "TAG", "SQL92" or `classFilterType`.
    package var expressionType: ByteString
    /// A number that grows when the client changes the subscription.
    package var version: Int64

    package init(
        topic: ByteString, expression: ByteString = "*", expressionType: ByteString = "TAG", version: Int64 = 0
    ) {
        self.topic = topic
        self.expression = expression
        self.expressionType = expressionType
        self.version = version
    }

    package init(json: JSONValue) throws(RocketMQError) {
        topic = try json.requiredText("topic")
        expression = json["subString"]?.name ?? "*"
        expressionType = json["expressionType"]?.name.flatMap { $0.isEmpty ? nil : $0 } ?? "TAG"
        if json["classFilterMode"]?.flag == true { expressionType = Self.classFilterType }
        // C++ clients write the version as a string.
        version = json["subVersion"].flatMap { $0.int ?? $0.name.flatMap { Int64($0) } } ?? 0
    }

    package var json: JSONValue { .object(members) }

    /// The subscription with a list of its tags, by which tools tell whether a group filters a message out.
    package func json(withTags tags: [ByteString]) -> JSONValue {
        .object(members + [("tagsSet", .array(tags.map { .name($0) }))])
    }

    private var members: [(ByteString, JSONValue)] {
        [
            ("expressionType", .name(expressionType)), ("subString", .name(expression)),
            ("subVersion", .integer(version)), ("topic", .name(topic)),
        ]
    }
}

/// Body of the request that checks whether the broker can run a filter (46). Java sends it for SQL filters.
package struct CheckClientRequest: RemotingBody {
    package var group: ByteString
    package var subscription: Subscription

    package init(json: JSONValue) throws(RocketMQError) {
        group = try json.requiredText("group")
        subscription = try Subscription(json: json["subscriptionData"] ?? .null)
    }

    package var json: JSONValue { .object([("group", .name(group)), ("subscriptionData", subscription.json)]) }
}

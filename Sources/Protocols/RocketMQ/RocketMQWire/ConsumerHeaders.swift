import HoldfastBytes

/// Header of a pull (11, 361).
package struct PullRequest: RemotingHeader {
    package struct Flags: OptionSet, Sendable {
        package var rawValue: Int32
        package init(rawValue: Int32) { self.rawValue = rawValue }

        /// `commitOffset` is the group's offset, and the broker shall store it.
        package static let commitsOffset = Flags(rawValue: 1)
        /// The broker may wait for messages.
        package static let suspends = Flags(rawValue: 2)
        /// `subscription` is valid. Without this flag, the subscription of the heartbeat counts.
        package static let hasSubscription = Flags(rawValue: 4)
        package static let hasClassFilter = Flags(rawValue: 8)
        package static let isLitePull = Flags(rawValue: 16)
    }

    package var group: ByteString = ""
    package var topic: ByteString = ""
    package var partition: Int32 = 0
    package var offset: Int64 = 0
    package var maxMessages: Int32 = 32
    /// Limit for the size of the messages, in bytes. Only 5.x clients send one.
    package var maxBytes: Int32?
    package var flags: Flags = []
    package var commitOffset: Int64 = 0
    /// Longest wait for messages. The client may send any number.
    package var suspendMilliseconds: Int64 = 0
    package var subscription: ByteString?
    package var subscriptionVersion: Int64 = 0
    /// "TAG" or "SQL92". An empty text means "TAG".
    package var expressionType: ByteString = "TAG"
    package var brokerName: ByteString?

    package init() {}

    package mutating func map(_ mapper: inout FieldMapper) {
        mapper.required("consumerGroup", &group)
        mapper.required("topic", &topic)
        mapper.required("queueId", &partition)
        mapper.required("queueOffset", &offset)
        mapper.required("maxMsgNums", &maxMessages)
        mapper.optional("maxMsgBytes", &maxBytes)
        mapper.required("sysFlag", &flags.rawValue)
        mapper.optional("commitOffset", &commitOffset)
        mapper.optional("suspendTimeoutMillis", &suspendMilliseconds)
        mapper.optional("subscription", &subscription)
        mapper.optional("subVersion", &subscriptionVersion)
        mapper.optional("expressionType", &expressionType)
        mapper.optional("bname", &brokerName)
    }
}

/// Header of the response to a pull, with the codes 0 and 19 to 21. The body is a list of `StoredMessage`.
package struct PullResponse: RemotingHeader {
    package var nextOffset: Int64 = 0
    package var minOffset: Int64 = 0
    package var maxOffset: Int64 = 0

    package init() {}

    package init(nextOffset: Int64, minOffset: Int64, maxOffset: Int64) {
        self.nextOffset = nextOffset
        self.minOffset = minOffset
        self.maxOffset = maxOffset
    }

    package mutating func map(_ mapper: inout FieldMapper) {
        var masterID = 0
        mapper.required("suggestWhichBrokerId", &masterID)
        mapper.required("nextBeginOffset", &nextOffset)
        mapper.required("minOffset", &minOffset)
        mapper.required("maxOffset", &maxOffset)
    }
}

/// Header of the request for a group's offset (14). The response is an `OffsetResponse`.
package struct QueryOffsetRequest: RemotingHeader {
    package var group: ByteString = ""
    package var topic: ByteString = ""
    package var partition: Int32 = 0
    /// False if a group without an offset must get code 22, and never the log start.
    package var allowsLogStart = true

    package init() {}

    package mutating func map(_ mapper: inout FieldMapper) {
        mapper.required("consumerGroup", &group)
        mapper.required("topic", &topic)
        mapper.required("queueId", &partition)
        mapper.optional("setZeroIfNotFound", &allowsLogStart)
    }
}

/// Header of the request that stores a group's offset (15).
package struct UpdateOffsetRequest: RemotingHeader {
    package var group: ByteString = ""
    package var topic: ByteString = ""
    package var partition: Int32 = 0
    package var offset: Int64 = 0

    package init() {}

    package mutating func map(_ mapper: inout FieldMapper) {
        mapper.required("consumerGroup", &group)
        mapper.required("topic", &topic)
        mapper.required("queueId", &partition)
        mapper.required("commitOffset", &offset)
    }
}

/// Header of the requests for a partition's end (30), its start (31), and the time of its first message (32).
package struct PartitionRequest: RemotingHeader {
    package var topic: ByteString = ""
    package var partition: Int32 = 0

    package init() {}

    package mutating func map(_ mapper: inout FieldMapper) {
        mapper.required("topic", &topic)
        mapper.required("queueId", &partition)
    }
}

/// Header of the request for the offset at a time (29). The response is an `OffsetResponse`.
package struct SearchOffsetRequest: RemotingHeader {
    package var topic: ByteString = ""
    package var partition: Int32 = 0
    /// Time in milliseconds since 1970.
    package var timestamp: Int64 = 0
    package var boundaryType: ByteString?

    package init() {}

    /// True if the client wants the last message up to the time. Otherwise it wants the first from that time on.
    package var isUpperBoundary: Bool { boundaryType?.uppercased() == "UPPER" }

    package mutating func map(_ mapper: inout FieldMapper) {
        mapper.required("topic", &topic)
        mapper.required("queueId", &partition)
        mapper.required("timestamp", &timestamp)
        mapper.optional("boundaryType", &boundaryType)
    }
}

/// Header of the responses to the requests 14 and 29 to 31.
package struct OffsetResponse: RemotingHeader {
    package var offset: Int64 = 0

    package init() {}
    package init(offset: Int64) { self.offset = offset }
    package mutating func map(_ mapper: inout FieldMapper) { mapper.required("offset", &offset) }
}

/// Header of the response to the request 32.
package struct TimestampResponse: RemotingHeader {
    /// Time in milliseconds since 1970; -1 if the partition is empty.
    package var timestamp: Int64 = 0

    package init() {}
    package init(timestamp: Int64) { self.timestamp = timestamp }
    package mutating func map(_ mapper: inout FieldMapper) { mapper.required("timestamp", &timestamp) }
}

/// Header of the request for a group's members (38), and of the notification that they have changed (40).
package struct GroupRequest: RemotingHeader {
    package var group: ByteString = ""

    package init() {}
    package init(group: ByteString) { self.group = group }
    package mutating func map(_ mapper: inout FieldMapper) { mapper.required("consumerGroup", &group) }
}

/// Header of the request for a topic's route (105). The body of the response is a `TopicRoute`.
package struct TopicRequest: RemotingHeader {
    package var topic: ByteString = ""

    package init() {}
    package init(topic: ByteString) { self.topic = topic }
    package mutating func map(_ mapper: inout FieldMapper) { mapper.required("topic", &topic) }
}

/// Header of the request with which a client leaves a group (35).
package struct UnregisterRequest: RemotingHeader {
    package var clientID: ByteString = ""
    /// The producer group that the client leaves; empty if it leaves none.
    package var producerGroup: ByteString = ""
    /// The consumer group that the client leaves; empty if it leaves none.
    package var consumerGroup: ByteString = ""

    package init() {}

    package mutating func map(_ mapper: inout FieldMapper) {
        mapper.required("clientID", &clientID)
        mapper.optional("producerGroup", &producerGroup)
        mapper.optional("consumerGroup", &consumerGroup)
    }
}

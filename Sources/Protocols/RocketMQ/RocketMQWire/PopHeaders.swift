import HoldfastBytes

/// Header of a POP request (200050).
package struct PopRequest: RemotingHeader {
    package var group: ByteString = ""
    package var topic: ByteString = ""
    /// Partition to take from; negative for all.
    package var partition: Int32 = -1
    package var maxMessages: Int32 = 32
    package var invisibleMilliseconds: Int64 = 0
    package var waitMilliseconds: Int64 = 0
    package var expressionType: ByteString = "TAG"
    package var expression: ByteString = "*"
    package var isOrdered = false
    /// Id by which an orderly consumer marks a repeated request; empty for none.
    package var attemptID = ByteSlice.empty
    private var initMode: Int32 = 1

    package init() {}

    /// Whether a group without a position wants to begin with the oldest message.
    package var startsAtOldest: Bool { initMode == 0 }

    package mutating func map(_ mapper: inout FieldMapper) {
        mapper.required("consumerGroup", &group)
        mapper.required("topic", &topic)
        mapper.required("queueId", &partition)
        mapper.required("maxMsgNums", &maxMessages)
        mapper.required("invisibleTime", &invisibleMilliseconds)
        mapper.optional("pollTime", &waitMilliseconds)
        mapper.optional("expType", &expressionType)
        mapper.optional("exp", &expression)
        mapper.optional("order", &isOrdered)
        mapper.optional("attemptId", &attemptID)
        mapper.optional("initMode", &initMode)
    }
}

/// Header of the request that waits until a POP would get a message (200054). Its fields are those of that POP.
package struct NotificationRequest: RemotingHeader {
    package var group: ByteString = ""
    package var topic: ByteString = ""
    package var partition: Int32 = -1
    package var waitMilliseconds: Int64 = 0
    package var isOrdered = false
    package var attemptID = ByteSlice.empty

    package init() {}

    package mutating func map(_ mapper: inout FieldMapper) {
        mapper.required("consumerGroup", &group)
        mapper.required("topic", &topic)
        mapper.required("queueId", &partition)
        mapper.optional("pollTime", &waitMilliseconds)
        mapper.optional("order", &isOrdered)
        mapper.optional("attemptId", &attemptID)
    }
}

/// Header of the requests that acknowledge a popped message (200051) or change its invisible time (200053).
package struct PopAckRequest: RemotingHeader {
    package var group: ByteString = ""
    package var topic: ByteString = ""
    package var partition: Int32 = 0
    package var offset: Int64 = 0
    /// The message's property `POP_CK`.
    package var receipt = ByteSlice.empty
    package var invisibleMilliseconds: Int64?

    package init() {}

    package mutating func map(_ mapper: inout FieldMapper) {
        mapper.required("consumerGroup", &group)
        mapper.required("topic", &topic)
        mapper.required("queueId", &partition)
        mapper.required("offset", &offset)
        mapper.required("extraInfo", &receipt)
        mapper.optional("invisibleTime", &invisibleMilliseconds)
    }
}

import HoldfastBytes

/// Header of a send (10, 310, 320). Read it with `init(_ command:)`, which knows the spelling of each code.
package struct SendRequest: RemotingHeader {
    /// True if the fields have names of one letter, as with the codes 310 and 320.
    package var hasShortNames = true
    package var producerGroup = ByteSlice.empty
    package var topic: ByteString = ""
    /// Template for a topic that does not exist. Clients name `TBW102`.
    package var defaultTopic = ByteSlice.empty
    package var defaultPartitionCount: Int32 = 4
    /// The partition; negative if the broker shall choose.
    package var partition: Int32 = 0
    package var systemFlags = SystemFlags()
    /// Time when the producer made the message, in milliseconds since 1970.
    package var bornTimestamp: Int64 = 0
    /// A number of the application, which the broker only stores.
    package var flag: Int32 = 0
    package var properties = PropertyList()
    /// Number of times that consumers have failed on the message.
    package var reconsumeTimes: Int32 = 0
    package var maxReconsumeTimes: Int32?
    /// True if the body is a list of `BatchMessage`.
    package var isBatch = false
    package var brokerName: ByteSlice?

    package init() {}

    package init(_ command: borrowing RemotingCommand) throws(RocketMQError) {
        hasShortNames = command.code != RequestCode.sendMessage.rawValue
        var mapper = FieldMapper(source: command.fields)
        map(&mapper)
        if let error = mapper.error {
            // Properties that are too long have a code of their own.
            _ = try PropertyList(command.fields[hasShortNames ? "i" : "properties"] ?? .empty)
            throw error
        }
        if command.code == RequestCode.sendBatchMessage.rawValue { isBatch = true }
    }

    /// The request code that fits `fields`.
    package var code: RequestCode { !hasShortNames ? .sendMessage : isBatch ? .sendBatchMessage : .sendMessageV2 }

    package mutating func map(_ mapper: inout FieldMapper) {
        let isShort = hasShortNames
        mapper.optional(isShort ? "a" : "producerGroup", &producerGroup)
        mapper.required(isShort ? "b" : "topic", &topic)
        mapper.optional(isShort ? "c" : "defaultTopic", &defaultTopic)
        mapper.optional(isShort ? "d" : "defaultTopicQueueNums", &defaultPartitionCount)
        mapper.required(isShort ? "e" : "queueId", &partition)
        mapper.required(isShort ? "f" : "sysFlag", &systemFlags.rawValue)
        mapper.required(isShort ? "g" : "bornTimestamp", &bornTimestamp)
        mapper.required(isShort ? "h" : "flag", &flag)
        mapper.optional(isShort ? "i" : "properties", &properties)
        mapper.optional(isShort ? "j" : "reconsumeTimes", &reconsumeTimes)
        mapper.optional(isShort ? "l" : "maxReconsumeTimes", &maxReconsumeTimes)
        mapper.optional(isShort ? "m" : "batch", &isBatch)
        mapper.optional(isShort ? "n" : "bname", &brokerName)
    }
}

/// Header of the response to a send.
package struct SendResponse: RemotingHeader {
    /// The id of each stored message.
    package var messageIDs = OffsetMessageIDs([])
    package var partition: Int32 = 0
    /// Offset of the first message.
    package var offset: Int64 = 0
    package var transactionID: ByteString?

    package init() {}

    package init(messageIDs: [OffsetMessageID], partition: Int32, offset: Int64, transactionID: ByteString? = nil) {
        self.messageIDs = OffsetMessageIDs(messageIDs)
        self.partition = partition
        self.offset = offset
        self.transactionID = transactionID
    }

    package mutating func map(_ mapper: inout FieldMapper) {
        mapper.required("msgId", &messageIDs)
        mapper.required("queueId", &partition)
        mapper.required("queueOffset", &offset)
        mapper.optional("transactionId", &transactionID)
    }
}

/// Header of a send-back (36), with which a consumer returns a message that it has failed on.
package struct SendBackRequest: RemotingHeader {
    package var group: ByteString = ""
    package var locator: Int64 = 0
    /// Delay level of the retry; 0 if the broker shall choose, and negative for a dead letter.
    package var delayLevel: Int32 = 0
    package var originMessageID: ByteString?
    /// The topic as the application knows it. C++ clients send none.
    package var originTopic: ByteString?
    /// Maximum number of retries; nil or negative if the client leaves that to the broker.
    package var maxReconsumeTimes: Int32?

    package init() {}

    package mutating func map(_ mapper: inout FieldMapper) {
        mapper.required("group", &group)
        mapper.required("offset", &locator)
        mapper.required("delayLevel", &delayLevel)
        mapper.optional("originMsgId", &originMessageID)
        mapper.optional("originTopic", &originTopic)
        mapper.optional("maxReconsumeTimes", &maxReconsumeTimes)
    }
}

/// Header of the request that commits or rolls back a half message (37).
package struct EndTransactionRequest: RemotingHeader {
    package var producerGroup: ByteString = ""
    /// The offset from the response to the send, or from the check.
    package var offset: Int64 = 0
    package var locator: Int64 = 0
    /// `commit`, `rollback`, or `none` if the producer does not know the outcome yet.
    package var outcome = TransactionType.none
    /// True if a check has caused this request.
    package var isFromCheck = false
    /// The message's `UNIQ_KEY`.
    package var messageID: ByteString = ""
    package var transactionID: ByteString?

    package init() {}

    package mutating func map(_ mapper: inout FieldMapper) {
        mapper.required("producerGroup", &producerGroup)
        mapper.required("tranStateTableOffset", &offset)
        mapper.required("commitLogOffset", &locator)
        mapper.required("commitOrRollback", &outcome)
        mapper.optional("fromTransactionCheck", &isFromCheck)
        mapper.optional("msgId", &messageID)
        mapper.optional("transactionId", &transactionID)
    }
}

/// Header of a check (39). The body is the half message as a `StoredMessage`, with the property `PGROUP`.
package struct CheckTransactionRequest: RemotingHeader {
    package var topic: ByteString?
    package var offset: Int64 = 0
    package var locator: Int64 = 0
    /// The message's `UNIQ_KEY`.
    package var messageID: ByteString = ""
    package var transactionID: ByteString = ""
    package var offsetMessageID: ByteString = ""

    package init() {}

    package mutating func map(_ mapper: inout FieldMapper) {
        mapper.optional("topic", &topic)
        mapper.required("tranStateTableOffset", &offset)
        mapper.required("commitLogOffset", &locator)
        mapper.optional("msgId", &messageID)
        mapper.optional("transactionId", &transactionID)
        mapper.optional("offsetMsgId", &offsetMessageID)
    }
}

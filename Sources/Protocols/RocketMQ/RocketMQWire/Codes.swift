import HoldfastBytes

/// The requests that Holdfast serves or sends. A request with another code gets `ResponseCode.requestCodeNotSupported`.
package enum RequestCode: Int32, CaseIterable, Sendable {
    case sendMessage = 10
    case pullMessage = 11
    case queryMessage = 12
    case queryConsumerOffset = 14
    case updateConsumerOffset = 15
    case updateAndCreateTopic = 17
    case getAllTopicConfig = 21
    case getBrokerConfig = 26
    case getBrokerRuntimeInfo = 28
    case searchOffsetByTimestamp = 29
    case getMaxOffset = 30
    case getMinOffset = 31
    case getEarliestMessageStoreTime = 32
    case viewMessageByID = 33
    case heartbeat = 34
    case unregisterClient = 35
    case consumerSendMessageBack = 36
    case endTransaction = 37
    case getConsumerListByGroup = 38
    /// Sent by the broker, oneway.
    case checkTransactionState = 39
    /// Sent by the broker, oneway.
    case notifyConsumerIDsChanged = 40
    case lockBatch = 41
    case unlockBatch = 42
    case checkClientConfig = 46
    case deleteKeyValueConfig = 102
    case getRouteInfoByTopic = 105
    case getBrokerClusterInfo = 106
    case updateAndCreateSubscriptionGroup = 200
    case getAllSubscriptionGroupConfig = 201
    case getTopicStatsInfo = 202
    case getConsumerConnectionList = 203
    case getProducerConnectionList = 204
    case getAllTopicList = 206
    case deleteSubscriptionGroup = 207
    case getConsumeStats = 208
    case deleteTopicInBroker = 215
    case deleteTopicInNameServer = 216
    /// Sent by the broker, oneway.
    case resetConsumerClientOffset = 220
    case invokeBrokerToResetOffset = 222
    case queryTopicConsumeByWho = 300
    case getSystemTopicList = 304
    /// Sent by a tool, and then by the broker to a consumer.
    case getConsumerRunningInfo = 307
    /// Sent by a tool, and then by the broker to a consumer.
    case consumeMessageDirectly = 309
    case sendMessageV2 = 310
    case viewBrokerStatsData = 315
    case sendBatchMessage = 320
    case getAllProducerInfo = 328
    case getTopicConfig = 351
    case getSubscriptionGroupConfig = 352
    case litePullMessage = 361
    case queryAssignment = 400
    case setMessageRequestMode = 401
    case popMessage = 200_050
    case ackMessage = 200_051
    case changeInvisibleTime = 200_053
    case notification = 200_054
    case batchAckMessage = 200_151
}

package enum ResponseCode: Int32, Sendable {
    case success = 0
    case systemError = 1
    /// Go producers do not retry after this code.
    case systemBusy = 2
    case requestCodeNotSupported = 3
    case messageIllegal = 13
    case serviceNotAvailable = 14
    case versionNotSupported = 15
    case noPermission = 16
    case topicNotExist = 17
    case pullNotFound = 19
    case pullRetryImmediately = 20
    case pullOffsetMoved = 21
    case queryNotFound = 22
    case subscriptionParseFailed = 23
    case subscriptionNotExist = 24
    case subscriptionNotLatest = 25
    case subscriptionGroupNotExist = 26
    case consumerNotOnline = 206
    case noMessage = 208
    case pollingTimeout = 210
    case flowControl = 215
    /// Java clients from 5.3.2 on retry the request on a new connection.
    case goAway = 1500
}

/// The failure of a request, as its response tells it.
package struct RocketMQError: Error, Equatable, Sendable, CustomStringConvertible {
    package var code: ResponseCode
    /// Reason for the failure. Clients show it in their exceptions.
    package var remark: String
    /// Whether the application must change, because it uses a feature, a name or a message that Holdfast never accepts.
    package let isPermanent: Bool
    /// Stored name of a topic that this node lacks, but the leader may have; nil for other errors.
    package var unverifiedTopic: ByteString?

    package init(_ code: ResponseCode, _ remark: String, isPermanent: Bool = false) {
        self.code = code
        self.remark = remark
        self.isPermanent = isPermanent || code == .messageIllegal || code == .subscriptionParseFailed
    }

    /// Error for a frame, a header or a body that does not follow its format.
    package static func malformed(_ remark: String) -> RocketMQError { RocketMQError(.systemError, remark) }

    package var description: String { "\(remark) (code \(code.rawValue))" }
}

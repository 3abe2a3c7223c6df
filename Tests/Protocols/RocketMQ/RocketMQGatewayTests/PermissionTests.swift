import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastRocketMQWire
import HoldfastTestGateways
import Testing

@testable import HoldfastRocketMQGateway

/// Permissions and rate quotas of all requests. The switches have a case for each request, so a new request needs an
/// entry.
struct PermissionTests {
    private enum Entry {
        case refused(RemotingCommand)
        /// Every user may ask. The response leaves out what the user may not see.
        case filtered
        case open(because: String)
    }

    private let cluster: RocketMQCluster
    private let root: RocketMQClient
    private let locator: Int64

    /// The topic "t" has one message of 4,000 bytes with the key "k". The group "g" has a retry topic.
    init() throws {
        cluster = try RocketMQCluster(
            count: 1, clients: { ($0.access.isEnforced, $0.access.superUsers) = (true, [.user("root")]) })
        root = try cluster.connect(user: "root")
        locator = Locator(try cluster.key(), offset: 0).rawValue
        try root.call(.send(String(repeating: "x", count: 4000), ["KEYS": "k"]))
        try root.call(request(.updateAndCreateSubscriptionGroup))
    }

    /// Allows or denies everything to "eve", or only the resources of one type.
    private func addRules(isDenial: Bool, for types: [AclResourceType] = [.topic, .group, .cluster]) throws {
        let rule = AclRule(principal: .user("eve"), host: "*", operation: .all, isDenial: isDenial)
        let resources = types.map { AclResource(type: $0, name: $0 == .cluster ? AclResource.clusterName : "*") }
        try cluster.apply(.access(.add(resources.map { AclBinding(resource: $0, rule: rule) })))
    }

    /// A request with the fields and the body that any code needs, for the topic "t" and the group "g".
    private func request(_ code: RequestCode) -> RemotingCommand {
        let fields: HeaderFields = [
            "topic": "t", "consumerGroup": "g", "group": "g", "groupName": "g", "producerGroup": "p", "queueId": 0,
            "offset": locator, "commitOffset": 0, "timestamp": 0, "delayLevel": 0, "readQueueNums": 3,
            "writeQueueNums": 3, "maxMsgNums": 1, "invisibleTime": 1000, "initMode": 0, "extraInfo": "0", "key": "k",
            "maxNum": 1, "beginTimestamp": 0, "endTimestamp": Int64.max, "statsName": "TOPIC_PUT_NUMS",
            "statsKey": "t",
        ]
        let body = #"{"topic":"t","consumerGroup":"g","groupName":"g","clientId":"c","mqSet":[]}"#
        return RemotingCommand(code, fields: fields, body: ByteSlice(utf8: body))
    }

    private func entry(_ code: RequestCode, halfOffset: Int64) -> Entry {
        switch code {
        case .sendMessage:
            let fields: HeaderFields = [
                "defaultTopic": "TBW102", "defaultTopicQueueNums": 1, "sysFlag": 0, "bornTimestamp": 1, "flag": 0,
            ]
            return .refused(RemotingCommand(code, fields: request(code).fields.appending(fields)))
        case .sendMessageV2, .sendBatchMessage:
            return .refused(RemotingCommand(code, fields: RemotingCommand.send("m").fields))
        case .pullMessage, .litePullMessage:
            return .refused(RemotingCommand(code, fields: RemotingCommand.pull(from: 0).fields))
        case .heartbeat: return .refused(.join("c"))
        case .batchAckMessage: return .refused(.batchAck(["0 1 1 0 1-1 b 0 0"], group: "g", topic: "t"))
        case .notification, .getSubscriptionGroupConfig: return .refused(request(code))
        case .getBrokerConfig, .getConsumerRunningInfo, .consumeMessageDirectly, .viewBrokerStatsData,
            .getAllProducerInfo:
            return .refused(request(code))
        case .getSystemTopicList: return .open(because: "it names at most two fixed topics, if the user may see them")
        case .endTransaction:
            var header = EndTransactionRequest()
            (header.producerGroup, header.messageID, header.outcome, header.offset) = ("p", "half", .commit, halfOffset)
            return .refused(RemotingCommand(code, fields: header.fields))
        case .queryMessage, .queryConsumerOffset, .updateConsumerOffset, .updateAndCreateTopic, .getBrokerRuntimeInfo,
            .searchOffsetByTimestamp, .getMaxOffset, .getMinOffset, .getEarliestMessageStoreTime, .viewMessageByID,
            .consumerSendMessageBack, .getConsumerListByGroup, .lockBatch, .unlockBatch, .getRouteInfoByTopic,
            .updateAndCreateSubscriptionGroup, .getTopicStatsInfo, .getConsumerConnectionList,
            .getProducerConnectionList, .deleteSubscriptionGroup, .getConsumeStats, .deleteTopicInBroker,
            .deleteTopicInNameServer, .invokeBrokerToResetOffset, .queryTopicConsumeByWho, .getTopicConfig,
            .queryAssignment, .popMessage, .ackMessage, .changeInvisibleTime:
            return .refused(request(code))
        case .getAllTopicList, .getAllTopicConfig, .getAllSubscriptionGroupConfig: return .filtered
        case .unregisterClient: return .open(because: "it ends only the connection's own registration")
        case .getBrokerClusterInfo: return .open(because: "every client needs the addresses of the nodes")
        case .checkClientConfig, .deleteKeyValueConfig, .setMessageRequestMode:
            return .open(because: "it neither reads nor changes any state")
        case .checkTransactionState, .notifyConsumerIDsChanged, .resetConsumerClientOffset:
            return .open(because: "only a node sends it")
        }
    }

    /// With `isDenied`, the client first has all permissions, and deny rules arrive while its connection is open.
    @Test(arguments: [false, true]) func everyRequestIsRefusedWithoutAPermission(isDenied: Bool) throws {
        let half = try root.call(.send("h", ["TRAN_MSG": "true", "UNIQ_KEY": "half"]))
        let halfOffset = try SendResponse(half.fields).offset
        let client = try cluster.connect(user: "eve")
        if isDenied {
            try addRules(isDenial: false)
            #expect(try client.code(.pull(from: 0)) == .success)
            try addRules(isDenial: true)
        }
        for code in RequestCode.allCases {
            switch entry(code, halfOffset: halfOffset) {
            case .refused(let command):
                let response = try client.call(command)
                #expect(response.responseCode == .noPermission, "\(code): \(response.remark)")
            case .filtered:
                let namesAny = { (asker: RocketMQClient) in
                    try asker.call(request(code)).body.text.split(separator: "\"").contains { $0 == "t" || $0 == "g" }
                }
                #expect(try namesAny(root) && !namesAny(client), "\(code)")
            case .open: break
            }
        }
    }

    /// The reason why a call needs no permission; nil if it needs one.
    private func exemption(_ method: GRPCMethod) -> String? {
        switch method {
        case .notifyClientTermination: "it ends only the connection's own registration"
        case .queryRoute, .queryAssignment, .telemetry, .heartbeat, .sendMessage, .endTransaction, .receiveMessage,
            .ackMessage, .changeInvisibleDuration, .forwardMessageToDeadLetterQueue:
            nil
        }
    }

    private func connectGRPC() throws -> RocketMQClient {
        let client = try cluster.connectGRPC()
        client.link?.acceptLogin(of: "eve")
        return client
    }

    @Test(arguments: [false, true]) func everyCallIsRefusedWithoutAPermission(isDenied: Bool) throws {
        let client = try connectGRPC()
        if isDenied {
            try addRules(isDenial: false)
            #expect(try client.code(.sendMessage) == .ok)
            try addRules(isDenial: true)
        }
        for method in GRPCMethod.allCases where exemption(method) == nil {
            #expect(try client.code(method) == .forbidden, "\(method)")
        }
    }

    @Test(arguments: [AclResourceType.topic, .group]) func aNewDenialReachesAWaitingPull(type: AclResourceType) throws {
        try addRules(isDenial: false)
        let client = try cluster.connect(user: "eve")
        let pull = client.post(.pull(from: 1, waits: true))
        try addRules(isDenial: true, for: [type])
        try root.call(.send("secret"))
        #expect(try client.response(to: pull).responseCode == .noPermission)
    }

    @Test(
        arguments: [RequestCode.pullMessage, .popMessage, .viewMessageByID, .queryMessage, .consumerSendMessageBack])
    func messagesCountTowardsTheQuotaOfAllConnections(code: RequestCode) throws {
        try addRules(isDenial: false)
        let kind: RateQuotaKind = code == .consumerSendMessageBack ? .producerByteRate : .consumerByteRate
        let change = RateQuotaChange(kind: kind, bits: 300.0.bitPattern)
        try cluster.apply(.rateQuotas(.set(RateQuotaEntity(user: .named("eve"), client: nil), changes: [change])))
        let (first, second) = (try cluster.connect(user: "eve"), try cluster.connect(user: "eve"))
        #expect(try first.code(code == .pullMessage ? .pull(from: 0) : request(code)) == .success)
        #expect(!first.isReading)
        let next = second.post(kind == .producerByteRate ? .send("m") : request(.viewMessageByID))
        cluster.run(milliseconds: 2000)
        #expect(try second.take().isEmpty)
        #expect(try second.response(to: next).responseCode == .success)
    }
}

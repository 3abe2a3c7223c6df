import HoldfastBytes
import HoldfastRocketMQWire
import HoldfastTestGateways
import Testing

/// Each request and each call of the user "eve", with the ids of the user "shop". The switches have a case for each, so
/// a new one needs an entry. `PermissionTests` sends each without the permission, and after a denial.
struct ForeignIDTests {
    private enum Entry<Request, Code> {
        /// The request carries no id, or only the names on which it needs a permission.
        case noID
        /// The request carries an id that selects nothing.
        case unusedID(because: String)
        /// Requests, each with the code of its response.
        case attacks([(request: Request, code: Code)])
    }

    private let cluster: RocketMQCluster
    private let shop: BusyUser
    private let eve: BusyUser

    init() throws {
        cluster = try BusyUser.cluster()
        (shop, eve) = (try BusyUser("shop", number: 1, in: cluster), try BusyUser("eve", number: 2, in: cluster))
    }

    private func entry(_ code: RequestCode) -> Entry<RemotingCommand, ResponseCode> {
        /// With the attacker's own names, a request passes her permissions and gets `own`.
        func attack(_ own: ResponseCode, _ make: (_ names: BusyUser) -> RemotingCommand)
            -> Entry<RemotingCommand, ResponseCode>
        {
            .attacks([(make(eve), own), (make(shop), .noPermission)])
        }
        switch code {
        case .sendMessage, .sendMessageV2:
            return attack(.success) { shop.send(to: $0, isHalf: true) { $0.hasShortNames = code == .sendMessageV2 } }
        case .sendBatchMessage:
            var body = ByteWriter()
            BatchMessage(body: ByteSlice(utf8: "m"), properties: PropertyList()).encode(into: &body)
            let batch = body.finish()
            return attack(.success) {
                RemotingCommand(code, fields: shop.send(to: $0) { $0.isBatch = true }.fields, body: batch)
            }
        case .endTransaction:
            return .attacks([(shop.end(.commit), .noPermission), (shop.end(.rollback), .noPermission)])
        case .viewMessageByID:
            return .attacks([(RemotingCommand(code, fields: ["offset": shop.locator]), .noPermission)])
        case .consumerSendMessageBack:
            return attack(.noPermission) {
                RemotingCommand(code, fields: ["group": $0.name, "offset": shop.locator, "delayLevel": -1])
            }
        case .queryMessage:
            let query: HeaderFields = [
                "key": shop.id, "_UNIQUE_KEY_QUERY": "true", "maxNum": 9, "beginTimestamp": 0,
                "endTimestamp": Int64.max,
            ]
            return attack(.queryNotFound) { RemotingCommand(code, fields: query.appending(["topic": $0.name])) }
        case .heartbeat: return attack(.success) { shop.heartbeat(in: $0) }
        case .unregisterClient:
            let fields: HeaderFields = ["clientID": shop.id, "producerGroup": shop.id, "consumerGroup": shop.name]
            return .attacks([(RemotingCommand(code, fields: fields), .success)])
        case .getProducerConnectionList:
            return .attacks([(RemotingCommand(code, fields: ["producerGroup": shop.id]), .noPermission)])
        case .lockBatch, .unlockBatch: return attack(.success) { shop.lock(code, in: $0) }
        case .queryAssignment:
            return attack(.success) {
                let body = #"{"topic":"\#($0.name)","consumerGroup":"\#($0.name)","clientId":"\#(shop.id)"}"#
                return RemotingCommand(code, body: ByteSlice(utf8: body))
            }
        case .ackMessage, .changeInvisibleTime: return attack(.noMessage) { shop.settle(code, in: $0) }
        case .batchAckMessage:
            return attack(.noMessage) { .batchAck([ByteString(shop.popReceipt)], group: $0.popGroup, topic: $0.name) }
        case .notification, .getSubscriptionGroupConfig: return .noID
        case .getBrokerConfig, .getSystemTopicList, .viewBrokerStatsData, .getAllProducerInfo: return .noID
        case .getConsumerRunningInfo:
            return .attacks([
                (RemotingCommand(code, fields: ["consumerGroup": shop.name, "clientId": shop.id]), .noPermission)
            ])
        case .consumeMessageDirectly:
            let id = OffsetMessageID(host: MessageHost(), locator: shop.locator)
            return attack(.noPermission) {
                RemotingCommand(code, fields: ["consumerGroup": $0.name, "clientId": shop.id, "msgId": id])
            }
        case .checkClientConfig: return .unusedID(because: "the node only parses the filter")
        case .checkTransactionState: return .unusedID(because: "only a node sends it")
        case .pullMessage, .litePullMessage, .popMessage, .queryConsumerOffset, .updateConsumerOffset,
            .searchOffsetByTimestamp, .getMaxOffset, .getMinOffset, .getEarliestMessageStoreTime, .updateAndCreateTopic,
            .getBrokerRuntimeInfo, .getConsumerListByGroup, .getRouteInfoByTopic, .updateAndCreateSubscriptionGroup,
            .getTopicStatsInfo, .getConsumerConnectionList, .deleteSubscriptionGroup, .getConsumeStats,
            .deleteTopicInBroker, .deleteTopicInNameServer, .invokeBrokerToResetOffset, .queryTopicConsumeByWho,
            .getTopicConfig, .getAllTopicList, .getAllTopicConfig, .getAllSubscriptionGroupConfig,
            .getBrokerClusterInfo, .deleteKeyValueConfig, .setMessageRequestMode, .notifyConsumerIDsChanged,
            .resetConsumerClientOffset:
            return .noID
        }
    }

    /// Each call also has the victim's client id in its headers.
    private func entry(_ method: GRPCMethod) -> Entry<ByteSlice, GRPCCode> {
        func attack(_ own: GRPCCode, _ make: (_ names: BusyUser) -> ByteSlice) -> Entry<ByteSlice, GRPCCode> {
            .attacks([(make(eve), own), (make(shop), .forbidden)])
        }
        switch method {
        case .sendMessage: return attack(.ok) { shop.grpcHalf(to: $0) }
        case .endTransaction: return attack(.invalidTransactionID) { shop.grpcEnd(commits: false, in: $0) }
        case .receiveMessage: return attack(.messageNotFound) { shop.receive(in: $0) }
        case .ackMessage, .changeInvisibleDuration, .forwardMessageToDeadLetterQueue:
            return attack(.invalidReceipt) { shop.settle(method, in: $0) }
        case .heartbeat: return attack(.ok) { shop.grpcHeartbeat(in: $0) }
        case .telemetry: return .attacks([(shop.producerSettings(for: shop), .ok)])
        case .notifyClientTermination: return .attacks([(shop.grpcHeartbeat(in: shop), .ok)])
        case .queryRoute, .queryAssignment: return .unusedID(because: "the client id only names the connection")
        }
    }

    /// Runs until the half messages have had several checks. Later checks go round all producers of a group.
    private func awaitChecks() throws {
        cluster.run(milliseconds: 8000)
        #expect(try shop.remoting.take { $0.requestCode == .checkTransactionState }.count > 1)
    }

    @Test func noRequestReachesAnotherUserByItsIDs() throws {
        let before = try shop.state()
        var clients: [RocketMQClient] = []
        for code in RequestCode.allCases {
            guard case .attacks(let attacks) = entry(code) else { continue }
            for (request, expected) in attacks {
                let client = try cluster.connect(user: eve.name)
                clients.append(client)
                let response = try client.call(request)
                #expect(request.requestCode == code && response.responseCode == expected, "\(code): \(response.remark)")
                #expect(request.encoded.text.contains("shop") || !response.encoded.text.contains("shop"), "\(code)")
                #expect(try shop.state() == before, "\(code)")
            }
        }
        try awaitChecks()
        for client in clients { #expect(try client.take { $0.encoded.text.contains("shop") }.isEmpty) }
        try shop.goOn()
    }

    @Test func noCallReachesAnotherUserByItsIDs() throws {
        let before = try shop.state()
        var clients: [RocketMQClient] = []
        for method in GRPCMethod.allCases {
            guard case .attacks(let attacks) = entry(method) else { continue }
            for (request, expected) in attacks {
                let client = try cluster.connectGRPC(user: eve.name)
                clients.append(client)
                let (code, messages) = try shop.call(method, request, over: client)
                #expect(code == expected, "\(method)")
                #expect(request.text.contains("shop") || !messages.contains { $0.bytes.text.contains("shop") })
                #expect(try shop.state() == before, "\(method)")
            }
        }
        try awaitChecks()
        for client in clients { #expect(try !client.takeMessages().contains { $0.bytes.text.contains("shop") }) }
        try shop.goOn()
    }
}

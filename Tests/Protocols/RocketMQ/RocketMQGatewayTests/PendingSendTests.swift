import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastQueues
import HoldfastRecords
import HoldfastRocketMQWire
import HoldfastSimulatedIO
import HoldfastTestGateways
import HoldfastTestTiers
import Testing

@testable import HoldfastRocketMQGateway

/// Delayed and half messages.
struct PendingSendTests {
    private static let heartbeat = RemotingCommand(
        .heartbeat, body: Heartbeat(clientID: "c", producerGroups: ["p"]).body)

    private static func cluster(count: Int = 3, isEnforced: Bool = false) throws -> RocketMQCluster {
        try RocketMQCluster(
            count: count,
            rocketMQ: {
                ($0.halfMessages.firstCheck, $0.halfMessages.checkInterval) = (.seconds(1), .seconds(1))
                ($0.halfMessages.maximumChecks, $0.delayLevels) = (3, [.seconds(1), .seconds(2)])
            }, clients: { $0.access.isEnforced = isEnforced })
    }

    /// Sends a half message whose body and id are `id`, and returns its offset.
    private func prepare(_ id: String, _ client: RocketMQClient, immunity: String = "-1") throws -> Int64 {
        let send = RemotingCommand.send(
            id, ["TRAN_MSG": "true", "UNIQ_KEY": id, "CHECK_IMMUNITY_TIME_IN_SECONDS": immunity])
        return try SendResponse(try client.call(send).fields).offset
    }

    private func end(_ id: String, _ offset: Int64, _ outcome: TransactionType, by: ByteString = "p") -> RemotingCommand
    {
        let header = EndTransactionRequest.with {
            ($0.messageID, $0.offset, $0.outcome, $0.producerGroup) = (ByteString(id), offset, outcome, by)
        }
        return RemotingCommand(.endTransaction, fields: header.fields)
    }

    /// The checks that a client has got, each as the message's body, its group, and the number of the check.
    private func checks(_ client: RocketMQClient) throws -> [String] {
        try client.take { $0.requestCode == .checkTransactionState }.map { check in
            let message = try #require(try StoredMessage.list(from: check.body).first)
            #expect(
                try CheckTransactionRequest(check.fields).messageID == ByteString(message.body) && message.topic == "t")
            return [message.body, message.properties["PGROUP"], message.properties["TRANSACTION_CHECK_TIMES"]]
                .compactMap { $0?.text }.joined(separator: " ")
        }
    }

    @Test(.slow) func eachKindOfDelayEndsOnTime() throws {
        let cluster = try Self.cluster()
        let client = try cluster.connect()
        let due = "\(cluster.nodes.clock.wallMilliseconds + 2000)"
        let sends: [RemotingCommand] = [
            .send("level", ["DELAY": "1", "TIMER_DELAY_SEC": "9"]), .send("highest", ["DELAY": "99"]),
            .send("seconds", ["TIMER_DELAY_SEC": "2"]), .send("milliseconds", ["TIMER_DELAY_MS": "1000"]),
            .send("time", ["TIMER_DELIVER_MS": due]), .send("old time", ["__STARTDELIVERTIME": due]),
        ]
        for send in sends { #expect(try client.code(send) == .success) }
        let refused: [RemotingCommand] = [
            .send("m", ["TIMER_DELAY_SEC": "\(Int64.max)"]), .send("m", ["TRAN_MSG": "true"]),
            .send("m", ["TRAN_MSG": "true", "UNIQ_KEY": "u", "DELAY": "1"]),
        ]
        for send in refused { #expect(try client.code(send) == .messageIllegal) }
        for count in [0, 2, 6, 6] {
            cluster.run(milliseconds: count == 6 ? 1500 : 900)
            #expect(try cluster.records().count == count)
        }
        #expect(try client.call(.pull(from: 0)).pulled.compactMap { $0.properties["DELAY"]?.text } == ["1", "99"])
    }

    @Test func theFirstEndOfAHalfMessageWins() throws {
        let cluster = try Self.cluster()
        let (client, other) = (try cluster.connect(), try cluster.connect(to: cluster.followers[1]))
        let (kept, dropped) = (try prepare("kept", client), try prepare("dropped", client))
        #expect(try client.code(end("kept", kept, .none)) == .success)
        #expect(try client.code(end("kept", kept, .commit, by: "q")) == .systemError)
        #expect(try client.code(end("kept", dropped, .commit)) == .systemError)
        #expect(try cluster.bodies().isEmpty)
        #expect(try client.code(end("kept", kept, .commit)) == .success)
        #expect(try client.code(end("dropped", dropped, .rollback)) == .success)
        cluster.nodes.crash(cluster.leader, losesPower: true)
        #expect(try other.code(end("kept", kept, .commit)) == .systemError)
        #expect(try other.code(end("dropped", dropped, .commit)) == .systemError)
        cluster.run(milliseconds: 2000)
        #expect(try cluster.bodies() == ["kept"] && checks(client).isEmpty)
        #expect(try other.call(.pull(from: 0)).pulled.map { $0.properties["TRAN_MSG"]?.text } == ["true"])
    }

    @Test func theEndsOfOneClientDoNotHoldUpThoseOfAnother() throws {
        let cluster = try Self.cluster(count: 1)
        let (busy, other) = (try cluster.connect(), try cluster.connect())
        let (late, early) = (try prepare("late", busy), try prepare("early", other))
        for _ in 0..<2 * Transactions.maximumRunningEnds { busy.post(end("wrong", late, .commit)) }
        let last = busy.post(end("late", late, .commit))
        #expect(try other.code(end("early", early, .commit)) == .success)
        #expect(try busy.response(to: last).responseCode == .success && cluster.bodies() == ["early", "late"])
        #expect(busy.gateway.heldBytes == 0)
    }

    @Test(.slow) func checksGoToTheSenderFirstAndWaitForAProducer() throws {
        let cluster = try Self.cluster()
        let (older, sender) = (try cluster.connect(), try cluster.connect())
        try older.call(Self.heartbeat)
        _ = (try prepare("m", sender), try prepare("immune", sender, immunity: "100"))
        cluster.run(milliseconds: 900)
        #expect(try checks(sender).isEmpty)
        cluster.run(milliseconds: 1600)
        #expect(try checks(sender) == ["m p 1"] && checks(older) == ["m p 2"])
        sender.disconnect()
        try older.call(RemotingCommand(.unregisterClient, fields: ["clientID": "c", "producerGroup": "p"]))
        cluster.run(milliseconds: 4000)
        let restarted = try cluster.connect(to: cluster.leader)
        try restarted.call(Self.heartbeat)
        cluster.run(milliseconds: 4000)
        #expect(try checks(restarted) == ["m p 3"] && checks(older).isEmpty)
        #expect(try cluster.bodies("TRANS_CHECK_MAX_TIME_TOPIC") == ["m"] && cluster.bodies().isEmpty)
    }

    @Test(.slow) func commitsThatALowDiskRefusesUseUpNoChecks() throws {
        let cluster = try RocketMQCluster(count: 1) {
            $0.minimumFreeBytes = 1 << 20
        } rocketMQ: {
            ($0.halfMessages.checkInterval, $0.halfMessages.maximumChecks) = (.seconds(1), 2)
        }
        let (client, disk) = (try cluster.connect(), cluster.leader.disk)
        let offset = try prepare("m", client, immunity: "2")
        disk.capacity = disk.usedBytes + 1 << 18
        cluster.run(milliseconds: 1500)
        for _ in 0..<4 {
            cluster.run(milliseconds: 1050)
            #expect(try checks(client) == ["m p 1"] && client.code(end("m", offset, .commit)) == .serviceNotAvailable)
        }
        disk.capacity = 1 << 40
        cluster.run(milliseconds: 1500)
        #expect(try client.code(end("m", offset, .commit)) == .success && cluster.bodies() == ["m"])
    }

    @Test func onlyAWriterOfTheTopicSeesOrEndsAHalfMessage() throws {
        let cluster = try Self.cluster(count: 1, isEnforced: true)
        try cluster.allow("owner", .write, .topic, "t")
        try cluster.allow("other", .write, .topic, "u")
        let (owner, other) = (try cluster.connect(user: "owner"), try cluster.connect(user: "other"))
        try other.call(Self.heartbeat)
        let offset = try prepare("m", owner)
        cluster.run(milliseconds: 2500)
        #expect(try checks(owner) == ["m p 1", "m p 2"] && checks(other).isEmpty)
        #expect(try other.code(end("m", offset, .rollback)) == .noPermission)
        #expect(try owner.code(end("m", offset, .commit)) == .success && cluster.bodies() == ["m"])
    }

    @Test(.slow) func anotherWriterOfTheTopicNeitherSeesNorEndsAHalfMessage() throws {
        let cluster = try Self.cluster(isEnforced: true)
        for user in ["shop", "eve", "root"] as [ByteString] { try cluster.allow(user, .write, .topic, "t") }
        try cluster.allow("root", .alter, .cluster, AclResource.clusterName)
        let (shop, eve) = (try cluster.connect(user: "shop"), try cluster.connect(user: "eve"))
        try eve.call(Self.heartbeat)
        let (first, second) = (try prepare("m", shop), try prepare("n", shop))
        shop.disconnect()
        cluster.run(milliseconds: 5000)
        #expect(try checks(eve).isEmpty && eve.code(end("m", first, .rollback)) == .noPermission)
        #expect(try cluster.connect(user: "shop").code(end("m", first, .commit)) == .success)
        #expect(try cluster.connect(user: "root").code(end("n", second, .commit)) == .success)
        #expect(try cluster.bodies() == ["m", "n"])
    }

    @Test(.slow) func aProducerWithoutThePermissionUsesUpNoChecks() throws {
        let cluster = try Self.cluster(isEnforced: true)
        try cluster.allow("owner", .write, .topic, "t")
        try cluster.allow("other", .write, .topic, "u")
        let (sender, other) = (try cluster.connect(user: "owner"), try cluster.connect(user: "other"))
        try other.call(Self.heartbeat)
        _ = try prepare("m", sender)
        sender.disconnect()
        cluster.run(milliseconds: 5000)
        let restarted = try cluster.connect(to: cluster.followers[1], user: "owner")
        try restarted.call(Self.heartbeat)
        cluster.run(milliseconds: 2500)
        #expect(try checks(restarted).first == "m p 1" && checks(other).isEmpty)
    }

    @Test(.slow) func aFewConnectionsCannotUseUpTheProducerGroups() throws {
        let cluster = try Self.cluster(count: 1)
        let clients = try (0...20).map { _ in try cluster.connect() }
        for (number, client) in clients.enumerated() {
            let groups = number < 20 ? (0..<1000).map { "\(number)-\($0)" } : ["p"]
            client.post(
                RemotingCommand(
                    .heartbeat, body: Heartbeat(clientID: "c", producerGroups: groups.map { ByteString($0) }).body))
        }
        #expect(clients[20].gateway.transactions.producers.sessions(of: .init("p", of: .anonymous)).count == 1)
    }

    /// A value above the three voters asks for all of them.
    @Test(arguments: ["3", "4"]) func pendingMessagesNeedTheCopiesThatTheirTopicWants(minimum: ByteString) throws {
        let cluster = try Self.cluster()
        try cluster.createTopic("all", ["min.insync.replicas": minimum])
        let client = try cluster.connect()
        let delayed = RemotingCommand.send("m", to: "all", ["DELAY": "2"])
        #expect(try client.code(delayed) == .success)
        cluster.isolate(cluster.followers[1])
        // The leader still counts the node as reachable, so this message is stored, but not acknowledged.
        #expect(try client.code(delayed) == .serviceNotAvailable)
        cluster.run(milliseconds: 1000)
        let half = RemotingCommand.send("m", to: "all", ["TRAN_MSG": "true", "UNIQ_KEY": "u"])
        #expect(try client.code(half) == .serviceNotAvailable && cluster.hub.pendingCounts.open == 0)
        #expect(try client.code(.send("m", ["DELAY": "2"])) == .success)
    }

    private func requireAllNodes(_ cluster: RocketMQCluster) throws {
        let change = ConfigChange(name: "min.insync.replicas", value: "3")
        try cluster.apply(.topics(.configure(topic: try cluster.key().topic, changes: [change], replacesAll: false)))
    }

    @Test func theCommitOfAHalfMessageNeedsTheCopiesThatItsTopicWants() throws {
        let cluster = try Self.cluster()
        let client = try cluster.connect()
        let offsets = try ["a", "b", "c"].map { try prepare($0, client, immunity: "60") }
        try requireAllNodes(cluster)
        #expect(try client.code(end("a", offsets[0], .commit)) == .success)
        cluster.isolate(cluster.followers[1])
        #expect(try client.code(end("b", offsets[1], .commit)) == .serviceNotAvailable)
        #expect(try client.code(end("c", offsets[2], .rollback)) == .success)
        #expect(try cluster.bodies() == ["a", "b"])
    }

    /// A retried commit finds no message. Before the first check, gRPC reports that as success.
    @Test(.slow) func aRetriedGRPCCommitNeedsTheCopiesToo() throws {
        let cluster = try Self.cluster()
        let client = try cluster.connect()
        let offset = try prepare("a", client)
        try requireAllNodes(cluster)
        let cut = cluster.followers[1]
        cluster.isolate(cut)
        try #require(try client.code(end("a", offset, .commit)) == .serviceNotAvailable)
        let commit = ProtobufWriter.encode { request in
            request.message(1) { $0.text(2, "t") }
            request.text(2, "a")
            request.text(3, "\(offset):\(Int64.max)")
            request.integer(4, 1)
        }
        let code = try #require(try cluster.connectGRPC().code(.endTransaction, message: commit))
        #expect(code != .ok && code != .invalidTransactionID)
        cluster.isolate(cut, false)
        cluster.run(milliseconds: 1000)
        #expect(try cluster.connectGRPC().code(.endTransaction, message: commit) == .ok)
    }

    @Test(.slow, arguments: [true, false]) func aQueueReplacesNoTopicWithAnAcknowledgedPendingMessage(isRace: Bool)
        throws
    {
        let cluster = try Self.cluster()
        let (client, hub) = (try cluster.connect(), try cluster.hub)
        try client.call(.send("makes the delay queue", ["DELAY": "1"]))
        cluster.run(milliseconds: 1500)
        try cluster.apply(
            .topics(.create(name: "auto", id: hub.topics.makeID(), partitionCount: 1, configs: [], isAutomatic: true)))
        let send = RemotingCommand.send("m", to: "auto", ["DELAY": "1"])
        if !isRace { #expect(try client.code(send) == .success) }
        let (queues, tail) = (try #require(hub.replica.leader?.queues), hub.replica.leader?.tailIndex)
        let queue = QueueDeclaration(
            name: QueueName(host: "/", name: "auto"), isDurable: true, isAutoDelete: false, arguments: FieldTable())
        queues.declare(queue, isExclusive: false, by: 0) { _ in }
        while hub.replica.leader?.tailIndex == tail, cluster.nodes.step() {}
        // The leader has proposed the topic's deletion, and the client's node does not know that yet.
        if isRace { #expect(try client.code(send) == .topicNotExist) }
        cluster.run(milliseconds: 1500)
        #expect(try cluster.bodies("auto") == (isRace ? [] : ["m"]))
        #expect(hub.broker.isQueue(topic: try cluster.key("auto").topic) == isRace)
        #expect(try client.code(send) == (isRace ? .messageIllegal : .success))
    }

    @Test func aWholeBatchCannotBeDelayedOrPrepared() throws {
        let client = try Self.cluster(count: 1).connect()
        var writer = ByteWriter()
        BatchMessage(body: ByteSlice(utf8: "m")).encode(into: &writer)
        let body = writer.finish()
        let lists: [KeyValuePairs<String, String>] = [["TRAN_MSG": "true"], ["DELAY": "1"], ["WAIT": "true"]]
        let codes = try lists.map { try client.code(.send(bytes: body, $0) { $0.isBatch = true }) }
        #expect(codes == [.messageIllegal, .messageIllegal, .success])
    }

    @Test func aReceivedMessageIsNoHalfMessageInABatchOrARetry() throws {
        let cluster = try Self.cluster(count: 1)
        let client = try cluster.connect()
        var (properties, batch) = (PropertyWriter(), ByteWriter())
        properties.add("TRAN_MSG", "true")
        properties.add("WAIT", "false")
        BatchMessage(body: ByteSlice(utf8: "m"), properties: properties.finish()).encode(into: &batch)
        try client.call(.send(bytes: batch.finish()) { $0.isBatch = true })
        #expect(try cluster.records().map { $0.headers.map(\.name) } == [["TRAN_MSG", "WAIT", "hf.rocketmq"]])
        try client.call(.send("m", to: "%RETRY%g", ["TRAN_MSG": "true", "UNIQ_KEY": "u"]) { $0.reconsumeTimes = 1 })
        #expect(try cluster.bodies(".RETRY.g") == ["m"])
    }

    /// The greedy client has more sends on their way than there is room for, and they share batches with the others.
    @Test func noUserTakesAllPlacesForHalfMessages() throws {
        let cluster = try RocketMQCluster(node: { $0.limits[.halfMessages] = 16 })
        try cluster.createTopic("u")
        let greedy = try cluster.connect(user: "greedy")
        let modest = try cluster.connect(user: "modest")
        let half = { RemotingCommand.send("m", to: $0, ["TRAN_MSG": "true", "UNIQ_KEY": "m"]) }
        let (own, shared) = (half("t"), half("t"))
        let offsets = try (0..<8).map { _ in try prepare("m", greedy) }
        let flood = (0..<20).map { _ in greedy.post(half("u")) }
        #expect(try modest.code(shared) == .success)
        #expect(try flood.allSatisfy { try greedy.response(to: $0).responseCode == .serviceNotAvailable })
        // The next leader counts again, and an end makes room.
        cluster.nodes.crash(cluster.leader, losesPower: true)
        cluster.run(milliseconds: 2000)
        #expect(try greedy.code(own) == .serviceNotAvailable)
        #expect(try greedy.code(end("m", offsets[0], .commit)) == .success)
        #expect(try [own, own].map(greedy.code) == [.success, .serviceNotAvailable])
        #expect(try modest.code(shared) == .success && cluster.hub.pendingCounts.open == 10)
    }

    @Test(.slow) func copiesOfParkedMessagesNeedTheClustersPermissionAndTheirLossLosesNoMessage() throws {
        let (cluster, copies) = (try Self.cluster(count: 1, isEnforced: true), RocketMQTopic.parked.name)
        try cluster.allow("user", .all, .topic, "*")
        try cluster.allow("user", .create, .cluster, AclResource.clusterName)
        try cluster.allow("operator", .alter, .cluster, AclResource.clusterName)
        for name in ["user", "operator"] { try cluster.allow(ByteString(name), .read, .group, "g") }
        let (user, admin) = (try cluster.connect(user: "user"), try cluster.connect(user: "operator"))
        #expect(user.link?.permissions.allowCreating(topic: copies) == false)
        try cluster.createTopic("TRANS.CHECK_MAX_TIME_TOPIC")
        _ = try prepare("copied", user)
        cluster.run(milliseconds: 5000)
        #expect(try user.code(.pull(from: 0, of: copies)) == .noPermission)
        #expect(try admin.call(.pull(from: 0, of: copies)).pulled.map(\.body.text) == ["copied"])
        // A compacted topic refuses the copy of a message without a key.
        try cluster.apply(.topics(.delete(try cluster.key(copies).topic)))
        try cluster.createTopic(copies, ["cleanup.policy": "compact"])
        _ = try prepare("refused", user)
        cluster.run(milliseconds: 5000)
        #expect(try cluster.bodies(copies).isEmpty && cluster.hub.pendingCounts.parked == 2)
        for offset: Int64 in [0, 1] {
            try cluster.hub.halfMessages.endParked(offset: offset, .commit, deadline: .distantFuture) { _ in }
        }
        cluster.settle()
        #expect(try cluster.bodies() == ["copied", "refused"])
    }
}

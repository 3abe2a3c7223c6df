import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastRecords
import HoldfastRocketMQWire
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastRocketMQGateway

extension RemotingCommand {
    static func sendBack(_ locator: Int64, level: Int32 = 0) -> RemotingCommand {
        var header = SendBackRequest()
        (header.group, header.locator, header.delayLevel) = ("g", locator, level)
        return RemotingCommand(.consumerSendMessageBack, fields: header.fields)
    }
}

extension RocketMQClient {
    fileprivate func message(at offset: Int64, of topic: ByteString = "t") throws -> StoredMessage {
        try #require(try call(.pull(from: offset, of: topic, waits: true)).pulled.first)
    }
}

struct RetryTests {
    private let cluster: RocketMQCluster
    private let client: RocketMQClient

    init() throws {
        cluster = try RocketMQCluster(rocketMQ: { $0.delayLevels = [.seconds(1), .seconds(9), .seconds(2), .zero] })
        client = try cluster.connect()
    }

    private func sendOriginal() throws -> StoredMessage {
        try client.call(.send("m", ["KEYS": "k", "TAGS": "x", "RETRY_TOPIC": "forged"]) { $0.flag = 7 })
        return try client.message(at: 0)
    }

    @Test(.slow) func aMessageIsRetried16TimesWithoutGrowingAndIsThenADeadLetter() throws {
        var message = try sendOriginal()
        let origin = OffsetMessageID(host: message.storeHost, locator: message.locator).description
        var sizes: Set<Int> = []
        for count: Int32 in 1...17 {
            let start = client.gateway.hub.now
            #expect(try client.code(.sendBack(message.locator)) == .success)
            message = try client.message(at: Int64(count - 1) % 16, of: count < 17 ? "%RETRY%g" : "%DLQ%g")
            if count == 1 { #expect((2..<4).contains((client.gateway.hub.now - start).wholeSeconds)) }
            #expect(message.reconsumeTimes == count && message.flag == 7 && message.body.text == "m")
            sizes.insert(message.properties.bytes.count)
        }
        let properties = message.properties.map { "\($0.name.text)=\($0.value.text)" }
        #expect(
            properties == [
                "TAGS=x", "RETRY_TOPIC=t", "ORIGIN_MESSAGE_ID=\(origin)", "KEYS=k", "DELAY=0", "REAL_TOPIC=%RETRY%g",
                "REAL_QID=0", "MSG_REGION=DefaultRegion", "CLUSTER=DefaultCluster",
            ])
        #expect(sizes.count == 1)
    }

    @Test func aMessageShowsHowItWasDelayed() throws {
        let summary = { (message: StoredMessage) in
            [message.properties["DELAY"], message.properties["REAL_TOPIC"], message.properties["REAL_QID"]]
                .map { $0?.text ?? "-" }.joined(separator: " ")
        }
        try client.call(.send("plain"))
        try client.call(.send("delayed", ["DELAY": "4", "REAL_TOPIC": "forwarded"]) { $0.partition = 1 })
        let delayed = try #require(try client.call(.pull(from: 0, waits: true) { $0.partition = 1 }).pulled.first)
        try client.call(.sendBack(delayed.locator, level: 1))
        let retry = try client.message(at: 0, of: "%RETRY%g")
        try client.call(.sendBack(retry.locator, level: -1))
        let messages = try [client.message(at: 0), delayed, retry, client.message(at: 0, of: "%DLQ%g")]
        #expect(messages.map(summary) == ["- - -", "4 t 1", "1 %RETRY%g 0", "0 %RETRY%g 0"])
        #expect(messages.allSatisfy { $0.properties["CLUSTER"]?.text == "DefaultCluster" })
        #expect(delayed.properties.count { $0.name.equals("REAL_TOPIC") } == 1)
    }

    @Test(.slow) func schedule5ASendBackOutlivesItsConnectionAndHoldsBackTheGroupsOffsets() throws {
        let locator = try sendOriginal().locator
        cluster.isolate(cluster.followers[0])
        client.post(.sendBack(locator, level: 4))
        cluster.run(milliseconds: 10_000)
        client.disconnect()
        cluster.isolate(cluster.followers[0], false)
        let hub = client.gateway.hub
        while hub.outage != nil { if !cluster.nodes.step() { cluster.run(milliseconds: 1) } }
        #expect(client.gateway.metrics.retries == 0)
        let second = try cluster.connect()
        second.post(.commit(1))
        #expect(cluster.nodes.run(until: { !hub.broker.offsets(ofGroup: "g").isEmpty }))
        #expect(second.gateway.metrics.retries == 1)
        #expect(try second.message(at: 0, of: "%RETRY%g").body.text == "m")
    }

    @Test func aSendBackNeedsItsOriginalButNotItsTarget() throws {
        cluster.isolate(cluster.followers[0])
        try cluster.append(kafka: .batch(["deleted", "ahead"]))
        try cluster.apply(.records(.delete(try cluster.key(), before: 1)))
        let locators = try [0, 1, 2].map { Locator(try cluster.key(), offset: $0).rawValue } + [-1, .max]
        let requests = locators.map { client.post(.sendBack($0, level: -1)) }
        cluster.isolate(cluster.followers[0], false)
        #expect(try requests.map { try client.response(to: $0).code } == [1, 0, 1, 1, 1])
        // This node still knows the dead-letter topic when the leader has deleted it.
        cluster.isolate(cluster.followers[0])
        try cluster.apply(.topics(.delete(try cluster.key(".DLQ.g").topic)))
        let again = client.post(.sendBack(locators[1], level: -1))
        cluster.isolate(cluster.followers[0], false)
        #expect(try client.response(to: again).code == 0 && cluster.bodies(".DLQ.g") == ["ahead"])
    }

    @Test(.slow) func aFloodOfTheLargestMessageTakesLimitedMemory() throws {
        try cluster.createTopic("large", ["max.message.bytes": "5242880"])
        let body = ByteSlice([UInt8](repeating: 7, count: 4 << 20))
        try client.call(.send(bytes: body, to: "large", ["p": String(repeating: "v", count: 32_760)]))
        let locator = try client.message(at: 0, of: "large").locator
        #expect(try client.code(.sendBack(locator, level: 4)) == .success)
        let retry = try client.message(at: 0, of: "%RETRY%g")
        #expect(retry.body.count == body.count && retry.properties["RETRY_TOPIC"]?.text == "large")
        cluster.isolate(cluster.followers[0])
        for _ in 0..<100 { client.post(.sendBack(locator, level: 4)) }
        cluster.settle()
        #expect(client.gateway.consumers.sendBacks.count == 100 && client.gateway.hub.proxy.pendingBytes < 50 << 20)
    }

    @Test(.slow) func aConsumersOwnCopyIsADeadLetterAfterItsLastRetryOrWithLocks() throws {
        let copy = { (body: String, count: Int32) in
            RemotingCommand.send(body, to: "%RETRY%g", ["DELAY": "1"]) {
                ($0.reconsumeTimes, $0.maxReconsumeTimes) = (count, 2)
            }
        }
        for request in [copy("again", 2), copy("last", 3), .lock("a")] { try client.call(request) }
        cluster.settle()
        try client.call(copy("orderly", 1))
        #expect(try cluster.bodies(".DLQ.g") == ["last", "orderly"])
        #expect(try client.message(at: 0, of: "%RETRY%g").reconsumeTimes == 2)
    }

    @Test(.slow) func copiesNeedThePermissionOnTheirSource() throws {
        let cluster = try RocketMQCluster(clients: { $0.access.isEnforced = true })
        try cluster.createTopic("own")
        try cluster.allow("eve", .all, .topic, "own")
        for user in ["payroll", "colleague", "eve"] as [ByteString] {
            try cluster.allow(user, .read, .group, "g")
            if user != "eve" { try cluster.allow(user, .all, .topic, "t") }
        }
        let (owner, eve) = (try cluster.connect(user: "payroll"), try cluster.connect(user: "eve"))
        let copy = RemotingCommand.send("copy", to: "%RETRY%g", ["RETRY_TOPIC": "t"])
        #expect(try eve.code(copy) == .noPermission)
        try owner.call(.send("private"))
        #expect(try owner.code(.sendBack(try owner.message(at: 0).locator, level: -1)) == .success)
        #expect(try owner.code(copy) == .success && cluster.bodies(".RETRY.g") == ["copy"])

        let colleague = try cluster.connect(user: "colleague")
        for topic in ["%DLQ%g", "%RETRY%g"] as [ByteString] {
            #expect(try eve.code(.pull(from: 0, of: topic)) == .noPermission)
            #expect(try colleague.call(.pull(from: 0, of: topic)).pulled.count == 1)
        }
        try eve.call(.send("lock out", to: "own"))
        #expect(try eve.code(.sendBack(try eve.message(at: 0, of: "own").locator, level: -1)) == .noPermission)
        // Kafka clients and the HTTP ports use the same `Permissions`.
        let (own, foreign) = (try #require(owner.link?.permissions), try #require(eve.link?.permissions))
        #expect(own.allow(.read, .topic, ".DLQ.g") && !own.allow(.write, .topic, ".RETRY.g"))
        #expect(!foreign.allow(.read, .topic, ".DLQ.g"))
    }

    private func redrive(_ limit: Int) -> String {
        var outcome = "none"
        guard let gateway = cluster.leader.rocketMQ else { return outcome }
        gateway.hub.redrives.redrive(group: "g", limit: limit, for: gateway.hub.authorizer.nodePermissions) { result in
            guard case .success(let (moved, left)) = result else {
                outcome = "failed"
                return
            }
            outcome = "\(moved) moved, \(left) left"
        }
        cluster.run(milliseconds: 300)
        return outcome
    }

    @Test func retriesAndRedrivesKeepLargeHeaders() throws {
        let large = RecordHeader(name: "n", value: ByteSlice([UInt8](repeating: 7, count: 200 << 10)))
        try cluster.append(kafka: .batch(keyed: [(nil, "m")], headers: [large]))
        let message = try client.message(at: 0)
        #expect(message.properties["HOLDFAST_OMITTED"]?.text == "properties")
        for level: Int32 in [0, -1] { try client.call(.sendBack(message.locator, level: level)) }
        #expect(try client.message(at: 0, of: "%RETRY%g").reconsumeTimes == 1 && redrive(1) == "1 moved, 0 left")
        let sizes = try [0, 1].map { try cluster.records(".RETRY.g", from: $0).first?.headers.first?.value?.count }
        #expect(sizes == [200 << 10, 200 << 10])
    }

    @Test func aRedriveStopsAtARecordWhoseHeadersAreNotDecoded() throws {
        try cluster.createTopic(".DLQ.g")
        let many = Array(repeating: RecordHeader(name: "", value: nil), count: RecordIterator.maximumHeaders + 100)
        for headers in [[], many] {
            try cluster.append(kafka: .batch(keyed: [(nil, "m")], headers: headers), to: ".DLQ.g")
        }
        #expect(try redrive(9) == "failed" && cluster.bodies(".RETRY.g") == ["m"])
        // The node cannot know the record's tag, so no filter skips it.
        let pull = RemotingCommand.pull(from: 1, of: "%DLQ%g") { ($0.flags, $0.subscription) = (.hasSubscription, "x") }
        #expect(try client.call(pull).pulled.map { $0.properties["HOLDFAST_OMITTED"]?.text } == ["properties"])
    }

    @Test func aRedriveDeletesADeadLetterOnlyAfterItsCopyIsStored() throws {
        let locator = try sendOriginal().locator
        for _ in 0..<3 { try client.call(.sendBack(locator, level: -1)) }
        try cluster.createTopic(".RETRY.g", ["max.message.bytes": "70"])
        #expect(redrive(9) == "failed")
        try cluster.apply(.topics(.delete(try cluster.key(".RETRY.g").topic)))
        #expect([2, 9].map(redrive) == ["2 moved, 1 left", "1 moved, 0 left"])
        let messages = try client.call(.pull(from: 0, of: "%RETRY%g")).pulled
        #expect(try cluster.hub.broker.sources(ofTopic: ".RETRY.g") == ["t"])
        #expect(messages.map(\.reconsumeTimes) == [0, 0, 0] && messages[2].properties["RETRY_TOPIC"]?.text == "t")
    }
}

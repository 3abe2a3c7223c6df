import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastRecords
import HoldfastTestGateways
import HoldfastTestTiers
import Testing

@testable import HoldfastGatewayCore
@testable import HoldfastQueues

/// The group "g" reads the topic "t", which begins with the messages a, b and c.
struct SubscriptionTests {
    private let nodes: ProxyCluster

    init() throws {
        nodes = try ProxyCluster { $0.tasks.retentionCheckInterval = .milliseconds(100) }
        nodes.append("a", "b", "c", at: try nodes.follower())
        try nodes.result("c")
    }

    private var hub: GatewayHub { get throws { nodes.hub(try nodes.leader()) } }
    private var manager: SubscriptionManager { get throws { try hub.subscriptionManager() } }
    private var stored: Subscription { get throws { try #require(try hub.broker.subscriptions.all.first) } }
    private var deadLetterTopic: UInt32 { get throws { try #require(try hub.broker.topicNumber(named: ".DLQ.g")) } }

    private func redeliver(_ offsets: [Int64]) throws {
        try manager.redeliver(offsets, in: manager.partition(forRedeliveryAt: nodes.key, group: "g"))
        try #require(try result { try manager.log.whenStored($0) } as Bool)
    }

    private func result<Value>(_ begin: (@escaping (Value) -> Void) throws -> Void) throws -> Value {
        var value: Value?
        try begin { value = $0 }
        _ = nodes.cluster.run(until: { value != nil })
        return try #require(value)
    }

    private func run(_ command: Command) throws {
        _ = try result { try hub.submit([command], for: hub.authorizer.nodePermissions, completion: $0) }
    }

    private func set(_ name: ByteString, _ value: ByteString) throws {
        try run(.configuration(.set(.group("g"), changes: [.init(name: name, value: value)], replacesAll: false)))
    }

    /// A follower that has just restarted may not know the topic yet, and so gets no grant before it has caught up.
    private func grant(at hub: GatewayHub, of user: Principal = .anonymous) throws -> ConsumerGrant {
        _ = nodes.cluster.run(until: { hub.broker.hasTopic(nodes.key.topic) })
        return try hub.clientPermissions(user).grantConsuming(topic: nodes.key.topic, group: "g")
    }

    /// Takes messages through a follower. The result has the text and the delivery count of each, such as "a1 b1".
    private func take(_ token: UInt64, count: Int = 9, time: Int64 = 3_600_000) throws -> String {
        let source = TakeRequest.Source(topic: nodes.key.topic)
        var request = TakeRequest(group: "g", sources: [source], token: token, invisibleTime: time)
        (request.maximumCount, request.waitMilliseconds) = (count, 300)
        let follower = nodes.hub(try nodes.follower())
        let (calls, grant) = (follower.subscriptions, try grant(at: follower))
        var words: [String] = []
        for taken in try result({ calls.take(request, with: grant, deadline: .distantFuture, completion: $0) }).get() {
            for batch in taken.batches {
                try RecordBatch.validateStored(batch)
                for record in try RecordBatch.allRecords(of: batch) {
                    let text = record.headers == [.unreadableBatch] ? "placeholder" : record.value?.text ?? ""
                    words.append("\(text)\(taken.deliveries[record.offset]?.count ?? 0)")
                }
            }
        }
        return words.joined(separator: " ")
    }

    private func settle(
        _ offset: Int64, _ token: UInt64, _ type: AckType = .accept, time: Int64 = 0, id: UInt64? = nil,
        by user: Principal = .anonymous
    ) throws -> Bool {
        let receipt = TakeReceipt(subscription: try id ?? stored.id, partition: 0, offset: offset, token: token)
        return try result {
            let follower = nodes.hub(try nodes.follower())
            follower.subscriptions.settle(
                [receipt], topic: nodes.key.topic, type, milliseconds: time, with: try grant(at: follower, of: user),
                deadline: .distantFuture, completion: $0)
        }.get() == [true]
    }

    private func changeLeader() throws {
        let old = try nodes.leader()
        nodes.cluster.crash(old, losesPower: true)
        _ = try nodes.leader()
        try nodes.restart(old)
    }

    @Test func dueTimesReceiptsAndTokensSurviveTheLeader() throws {
        #expect(try take(1, count: 2) == "a1 b1")
        try changeLeader()
        #expect(try [take(2), take(1)] == ["c1", "a1 b1"])
        #expect(try [settle(0, 2), settle(0, 1), settle(0, 1), settle(3, 1)] == [false, true, true, false])
        #expect(try [settle(1, 1, .release, time: 100), settle(1, 1, .renew, time: 9_000)] == [true, false])
        #expect(try take(3) == "b2")
        #expect(try !settle(1, 1))
        var snapshot = ByteWriter()
        for piece in try hub.broker.encodeSnapshot() { snapshot.bytes(piece) }
        let restored = try Broker(snapshot: snapshot.finish()).subscriptions
        #expect(try restored.all.first == stored && restored.unsettledCount == 2)
    }

    @Test func aFailingMessageGoesAloneAndBecomesOneDeadLetter() throws {
        try set("holdfast.delivery.limit", "2")
        #expect(try take(1, time: 50) == "a1 b1 c1")
        try changeLeader()
        #expect(try [take(2, time: 50), take(3), take(4), take(5)] == ["a2", "b2", "c2", ""])
        #expect(try hub.broker.size(ofTopic: deadLetterTopic).records == 1)
        try redeliver([0, 1])
        #expect(try take(6) == "a1")
    }

    @Test(.slow) func aRejectedMessageWaitsWhileItsDeadLetterIsRefused() throws {
        let small = [ConfigChange(name: "max.message.bytes", value: "10")]
        _ = try result {
            try hub.topics.create(
                ".DLQ.g", partitions: 1, configs: small, for: hub.authorizer.nodePermissions, completion: $0)
        }
        #expect(try take(1) == "a1 b1 c1" && settle(1, 1, .reject) && settle(1, 1))
        try changeLeader()
        #expect(try take(2) == "" && manager.counts(of: stored).deadLetterProblem != nil)
        try run(.topics(.delete(deadLetterTopic)))
        nodes.cluster.run(milliseconds: 1_500)
        #expect(try hub.broker.size(ofTopic: deadLetterTopic).records == 1 && stored[0].attempts[1] == nil)
    }

    @Test(.slow) func aDeadLetterWaitsForTheQuotaOfTheUserWhoRejects() throws {
        let rate = RateQuotaChange(kind: .producerByteRate, bits: 100.0.bitPattern)
        try run(.rateQuotas(.set(RateQuotaEntity(user: .named("eve"), client: nil), changes: [rate])))
        #expect(try take(1) == "a1 b1 c1")
        let wait = try hub.rateQuotas.charge(.producerByteRate, bytes: 1_500, to: "eve")
        #expect(try settle(0, 1, .reject, by: .user("eve")) && settle(2, 1, .reject, by: .user("eve")))
        #expect(try settle(1, 1, .reject, by: .user("bob")))
        nodes.cluster.run(milliseconds: 2_500)
        #expect(try hub.broker.size(ofTopic: deadLetterTopic).records == 1)
        // The first dead letter uses the rate quota up again.
        nodes.cluster.run(milliseconds: wait + 10_000)
        #expect(try hub.broker.size(ofTopic: deadLetterTopic).records == 3)
    }

    @Test(.slow) func retentionWaitsUntilARedrivenMessageIsADeadLetterAgain() throws {
        #expect(try take(1) == "a1 b1 c1" && settle(0, 1) && settle(1, 1))
        try redeliver([1])
        #expect(try take(2) == "b1")
        try changeLeader()
        _ = try result {
            try hub.topics.configure(
                "t", [.init(name: "retention.ms", value: "1")], for: hub.authorizer.nodePermissions, completion: $0)
        }
        nodes.cluster.run(milliseconds: 4_000)
        #expect(try hub.broker.partition(nodes.key)?.logStartOffset == 3)
        #expect(try hub.broker.size(ofTopic: deadLetterTopic).records == 1 && manager.counts(of: stored).deleted == 1)
    }

    @Test func aGroupBeginsAtItsCommittedOffsets() throws {
        try set("share.auto.offset.reset", "latest")
        try run(.offsets(.commit(group: "g", offsets: [.init(key: nodes.key, offset: 2, metadata: "")])))
        #expect(try take(1) == "c1")
    }

    @Test func noMessageOvertakesInAnOrderedGroup() throws {
        try set("holdfast.ordered", "true")
        #expect(try take(1, count: 2, time: 50) == "a1 b1" && settle(0, 1, .release, time: 500))
        #expect(try [take(2), take(3, count: 1)] == ["", "a2"])
        #expect(try !settle(1, 1) && settle(0, 3) && take(4) == "b2 c1")
    }

    @Test func aResetEndsOldReceipts() throws {
        _ = try take(1)
        let old = try stored.id
        try result { try manager.reset(group: "g", topic: nodes.key.topic, .rocketMQ, to: .timestamp(0), $0) }.get()
        #expect(try take(1) == "a1 b1 c1" && !settle(0, 1, id: old))
        try run(.groups(.delete("g")))
        #expect(try hub.broker.subscriptions.all.isEmpty && hub.broker.subscriptions.unsettledCount == 0)
    }

    @Test func unsettledMessagesAreLimitedAndDeletedOnesAreCounted() throws {
        try hub.replica.queueEnvironment.subscriptionLimits.unsettledOfPartition = 1
        #expect(try [take(1), take(2)] == ["a1", ""] && manager.counts(of: stored).isAtLimit)
        try run(.records(.delete(nodes.key, before: 2)))
        #expect(try take(3) == "c1" && manager.counts(of: stored).deleted == 2)
    }

    @Test func unsettledMessagesAreChargedAgainByTheNextLeader() throws {
        let first = try hub.replica.quotas
        #expect(try take(1) == "a1 b1 c1" && settle(0, 1))
        #expect(first.usage(of: .unsettled)[.anonymous] == 2)
        try changeLeader()
        #expect(try take(2) == "" && hub.replica.quotas.usage(of: .unsettled)[.anonymous] == 2)
    }

    @Test func aBatchThatCannotBeDecodedIsDeliveredAsAPlaceholder() throws {
        var builder = RecordBatchBuilder(capacity: 99, attributes: Int16(CompressionCodec.gzip.rawValue))
        for _ in 0..<2 { builder.append(key: nil, value: ByteSlice(utf8: "not gzip"), timestamp: -1) }
        _ = try hub.replica.leader?.admit(builder.finish(), to: nodes.key)
        #expect(try take(1, count: 3) == "a1 b1 c1" && take(2) == "placeholder1")
    }

    @Test func settingsAndNamesAreChecked() {
        let cases =
            [
                ("by_duration:P1DT2M", true), ("by_duration:PT5S", true), ("by_duration:P", false), ("none", false),
                ("by_duration:P1M", false), ("by_duration:PT99999999999H", false),
            ].map { ("share.auto.offset.reset", $0, $1) }
            + [("1ms, 12h", true), ("13h", false), ("", false), ("5", false)].map { ("holdfast.retry.delays", $0, $1) }
        for (name, value, isValid) in cases {
            #expect(
                (ConfigCatalog.ofSubscriptions.refusal(of: ByteString(name), value: ByteString(value)) == nil)
                    == isValid, "\(value)")
        }
        let groups = ["a_b", "a.b", "a%b", "%a%b", "a b", "a/b", String(repeating: "é", count: 127)]
        let names = groups.map { Subscription.deadLetterTopic(ofGroup: ByteString($0)) }
        #expect(names.prefix(3).map(Subscription.group(ofDeadLetterTopic:)) == ["a_b", "a.b", "a%b"])
        #expect(Set(names).count == 7 && names.allSatisfy { TopicName.invalidReason(of: $0) == nil })
    }
}

extension GatewayHub {
    /// The manager of the subscriptions, on the leader.
    func subscriptionManager() throws(OperationError) -> SubscriptionManager {
        guard let manager = replica.leader?.queues?.subscriptions else { throw .notLeader }
        return manager
    }
}

import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaWire
import HoldfastNode
import HoldfastOperations
import HoldfastRaft
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastAccess
@testable import HoldfastGatewayCore
@testable import HoldfastKafkaGateway

/// Client quotas. To enforce them, a node stops reading from a connection for some time.
struct RateQuotaTests {
    private static let client = KafkaQuotaEntity(entityType: "client-id", entityName: "test")

    private func set(
        _ client: TestClient, _ entity: [KafkaQuotaEntity], _ values: [(String, Double?)], validateOnly: Bool = false,
        version: Int16? = nil
    ) throws -> KafkaErrorCode {
        let operations = values.map { key, value in
            AlterClientQuotasRequest.Operation.with {
                $0.key = ByteString(key)
                $0.valueBits = (value ?? 0).bitPattern
                $0.remove = value == nil
            }
        }
        let response: AlterClientQuotasResponse = try client.call(
            AlterClientQuotasRequest.with {
                $0.entries = [
                    .with {
                        $0.entity = entity
                        $0.operations = operations
                    }
                ]
                $0.validateOnly = validateOnly
            },
            version: version)
        #expect(response.entries.map(\.entity) == [entity])
        return response.entries[0].errorCode
    }

    private func described(
        _ client: TestClient, _ components: [DescribeClientQuotasRequest.Component] = [], strict: Bool = false
    ) throws -> [String] {
        let response: DescribeClientQuotasResponse = try client.call(
            DescribeClientQuotasRequest.with {
                $0.components = components
                $0.strict = strict
            })
        guard let entries = response.entries else { throw TestError(response.errorCode.name) }
        return entries.map { entry in
            let parts = entry.entity.map { "\($0.entityType)=\($0.entityName ?? "<default>")" }
            let values = entry.values.map { "\($0.key):\(Double(bitPattern: $0.valueBits))" }
            return (parts + values).joined(separator: " ")
        }
    }

    @Test func quotasAreSetDescribedAndRemoved() throws {
        let cluster = try TestCluster.ready(nodes: 3)
        let leader = try cluster.elect()
        // Any node forwards the request to the leader.
        let client = try cluster.connect(to: (leader + 1) % 3)
        let user = KafkaQuotaEntity(entityType: "user", entityName: nil)
        for version in VersionTests.versions(.alterClientQuotas) {
            #expect(try set(client, [Self.client], [("producer_byte_rate", 1000)], version: version) == .none)
        }
        #expect(try set(client, [user], [("request_percentage", 12.5), ("consumer_byte_rate", 5)]) == .none)
        #expect(try set(client, [Self.client, user], [("consumer_byte_rate", 7)]) == .none)
        #expect(try set(client, [user], [("producer_byte_rate", 1)], validateOnly: true) == .none)
        cluster.run(milliseconds: 200)
        let all = [
            "client-id=test producer_byte_rate:1000.0",
            "user=<default> consumer_byte_rate:5.0 request_percentage:12.5",
            "user=<default> client-id=test consumer_byte_rate:7.0",
        ]
        for node in 0..<3 { #expect(try described(try cluster.connect(to: node)) == all) }
        #expect(
            try described(
                client,
                [
                    .with {
                        $0.entityType = "user"
                        $0.matchType = 2
                    }
                ]) == Array(all[1...]))
        #expect(
            try described(
                client,
                [
                    .with {
                        $0.entityType = "user"
                        $0.matchType = 1
                    }
                ], strict: true) == [all[1]])
        let named = { name in
            DescribeClientQuotasRequest.Component.with {
                $0.entityType = "client-id"
                $0.matchType = 0
                $0.match = name
            }
        }
        #expect(try described(client, [named("test")]) == [all[0], all[2]])
        #expect(try described(client, [named("other")]) == [])
        #expect(
            try described(
                client,
                [
                    .with {
                        $0.entityType = "ip"
                        $0.matchType = 2
                    }
                ]) == [])
        #expect(try set(client, [Self.client], [("producer_byte_rate", nil)]) == .none)
        #expect(try set(client, [user], [("consumer_byte_rate", nil)]) == .none)
        cluster.run(milliseconds: 200)
        #expect(try described(client) == ["user=<default> request_percentage:12.5", all[2]])
    }

    @Test func invalidQuotasAndFiltersAreRefused() throws {
        let cluster = try TestCluster.ready()
        let client = try cluster.connect()
        let last = cluster.gateways[0].node.replica.raft.lastPosition.index
        let wrong: [([KafkaQuotaEntity], [(String, Double?)])] = [
            ([], [("producer_byte_rate", 1)]), ([Self.client, Self.client], [("producer_byte_rate", 1)]),
            ([.init(entityType: "ip", entityName: "127.0.0.1")], [("connection_creation_rate", 1)]),
            ([.init(entityType: "user", entityName: "")], [("producer_byte_rate", 1)]),
            ([Self.client], [("produce_rate", 1)]), ([Self.client], [("producer_byte_rate", 0)]),
            ([Self.client], [("producer_byte_rate", 1.5)]), ([Self.client], [("producer_byte_rate", .nan)]),
            ([Self.client], [("producer_byte_rate", 1e30)]), ([Self.client], [("request_percentage", -.infinity)]),
            ([Self.client], [("producer_byte_rate", 1), ("producer_byte_rate", 2)]),
        ]
        for (entity, values) in wrong { #expect(try set(client, entity, values) == .invalidRequest, "\(values)") }
        let entry = AlterClientQuotasRequest.Entry.with {
            $0.entity = [Self.client]
            $0.operations = []
        }
        let twice: AlterClientQuotasResponse = try client.call(
            AlterClientQuotasRequest.with { $0.entries = [entry, entry] })
        #expect(twice.entries.map(\.errorCode) == [.invalidRequest, .invalidRequest])
        #expect(cluster.gateways[0].node.replica.raft.lastPosition.index == last)
        for component in [
            DescribeClientQuotasRequest.Component.with {
                $0.entityType = "user"
                $0.matchType = 0
            },
            .with {
                $0.entityType = "user"
                $0.matchType = 1
                $0.match = "x"
            },
            .with {
                $0.entityType = "user"
                $0.matchType = 3
            },
        ] {
            let response: DescribeClientQuotasResponse = try client.call(
                DescribeClientQuotasRequest.with { $0.components = [component] })
            #expect(response.errorCode == .invalidRequest && response.entries == nil)
        }
    }

    @Test func producersAreSlowedDown() throws {
        let cluster = try TestCluster.ready()
        let client = try cluster.connect()
        try client.create("t")
        #expect(try set(client, [Self.client], [("producer_byte_rate", 1000)]) == .none)
        let records = ByteSlice.batch([String(repeating: "x", count: 12_000)])
        let response: ProduceResponse = try client.call(.one(records, to: "t"))
        #expect(response.partitions[0].errorCode == .none)
        // A little over 12,000 bytes at 1,000 bytes per second, less ten seconds of unused credit.
        #expect((2000...2500).contains(response.throttleTimeMs))
        #expect(!client.connection.isReading)
        #expect(cluster.gateways[0].hub.metrics.throttledRequests == 1)
        try client.send(.one(.batch(["y"]), to: "t"))
        cluster.run(milliseconds: Int(response.throttleTimeMs) - 300)
        #expect(!client.connection.isReading && client.connection.isSilent)
        cluster.run(milliseconds: 600)
        #expect(client.connection.isReading)
        // The wait has paid for the first batch, and the second one is small.
        #expect(try client.receive(ProduceResponse.self).throttleTimeMs < 500)
        #expect(try set(client, [Self.client], [("producer_byte_rate", nil)]) == .none)
        cluster.run(milliseconds: 1000)
        let free: ProduceResponse = try client.call(.one(records, to: "t"))
        #expect(free.throttleTimeMs == 0 && client.connection.isReading)
    }

    @Test(.slow) func consumersAreSlowedDown() throws {
        let cluster = try TestCluster.ready()
        let client = try cluster.connect()
        try client.create("t")
        for _ in 0..<3 { _ = try client.produce(.batch([String(repeating: "x", count: 5_000)]), to: "t") }
        // Default for all client ids without a quota of their own.
        let everybody = KafkaQuotaEntity(entityType: "client-id", entityName: nil)
        #expect(try set(client, [everybody], [("consumer_byte_rate", 1000)]) == .none)
        let response: FetchResponse = try client.call(.one("t", from: 0))
        #expect((5000...5500).contains(response.throttleTimeMs))
        #expect(!client.connection.isReading)
        let other = try cluster.connect()
        try other.send(.one("t", from: 3))
        cluster.run(milliseconds: 4000)
        #expect(other.connection.isSilent)
        cluster.run(milliseconds: 2000)
        #expect(try other.receive(FetchResponse.self).throttleTimeMs == 0)
        #expect(client.connection.isReading && other.connection.isReading)
    }

    @Test func aNewConnectionDoesNotPassTheQuotaOfProducers() throws {
        let cluster = try TestCluster.ready()
        let (client, other) = (try cluster.connect(), try cluster.connect())
        try client.create("t")
        #expect(try set(client, [Self.client], [("producer_byte_rate", 1000)]) == .none)
        _ = try client.produce(.batch([String(repeating: "x", count: 12_000)]), to: "t")
        try other.send(.one(.batch(["y"]), to: "t"))
        cluster.run(milliseconds: 1500)
        #expect(other.connection.isSilent)
        cluster.run(milliseconds: 1500)
        #expect(try other.receive(ProduceResponse.self).partitions[0].errorCode == .none)
    }

    /// `request_percentage` limits time on the event loop. The wait is at most one second.
    @Test func eventLoopTimeIsLimited() throws {
        let cluster = try TestCluster.ready()
        let client = try cluster.connect()
        try client.create("t")
        #expect(try set(client, [Self.client], [("request_percentage", 1)]) == .none)
        var time = Instant.zero
        cluster.gateways[0].hub.turns.stopwatch = {
            time += .milliseconds(40)
            return time
        }
        // The unused credit is 1 % of ten seconds: 100 ms.
        #expect(try client.produce(.batch(["a"]), to: "t").errorCode == .none)
        let response: ProduceResponse = try client.call(.one(.batch(["b"]), to: "t"))
        #expect(response.throttleTimeMs == 1000 && !client.connection.isReading)
        cluster.run(milliseconds: 1200)
        #expect(client.connection.isReading)
    }

    @Test func theRateIsKeptOverTime() {
        let bucket = RateQuotaBucket(perSecond: 1000)
        var now = Instant(sinceStart: .seconds(50))
        let begin = now
        var bytes = 0.0
        while now < begin + .seconds(100) {
            bytes += 700
            now += .milliseconds(bucket.charge(700, now: now) + 1)
        }
        #expect(bytes <= 111_000 && bytes >= 109_000)
        #expect(!bucket.isIdle(at: now) && bucket.isIdle(at: now + .seconds(11)))
        #expect(RateQuotaBucket(perSecond: 1e-300).charge(1e300, now: now) == .max)
    }

    /// Sets the least specific quota first (KIP-55).
    @Test func onlyTheMostSpecificQuotaApplies() throws {
        let cluster = try TestCluster.ready()
        let client = try cluster.connect()
        let me = KafkaQuotaEntity(entityType: "user", entityName: "ANONYMOUS")
        let anyUser = KafkaQuotaEntity(entityType: "user", entityName: nil)
        let anyClient = KafkaQuotaEntity(entityType: "client-id", entityName: nil)
        let order: [[KafkaQuotaEntity]] = [
            [anyClient], [Self.client], [anyUser], [anyUser, anyClient], [anyUser, Self.client], [me], [me, anyClient],
            [me, Self.client],
        ]
        let quotas = cluster.gateways[0].hub.rateQuotas
        for (number, entity) in order.enumerated() {
            #expect(try set(client, entity, [("consumer_byte_rate", Double(number + 1))]) == .none)
            let bucket = try #require(quotas.bucket(.consumerByteRate, user: "ANONYMOUS", client: "test"))
            #expect(bucket.perSecond == Double(number + 1))
            #expect(quotas.bucket(.producerByteRate, user: "ANONYMOUS", client: "test") == nil)
            let isShared = entity == [anyUser] || entity == [me]
            #expect((quotas.bucket(.consumerByteRate, user: "ANONYMOUS", client: "other") === bucket) == isShared)
        }
    }
}

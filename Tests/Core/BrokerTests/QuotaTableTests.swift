import HoldfastBytes
import HoldfastRecords
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastBroker

struct QuotaTableTests {
    @Test func eachUserLeavesRoomForTheNext() {
        var (limits, usage) = (ResourceLimits(), Tally<Principal>())
        limits[.topics] = 64
        func fill(_ owner: Principal) -> Int {
            while limits.refusal(1, of: .topics, for: owner, .init(total: usage.total, own: usage[owner])) == nil {
                usage.add(1, to: owner)
            }
            return usage[owner]
        }
        #expect([.user("a"), .user("b"), .user("c"), .user("a")].map(fill) == [32, 16, 8, 32])
        limits.areRulesEnforced = true
        #expect(fill(.anonymous) == 4)
        limits.areRulesEnforced = false
        #expect(fill(.anonymous) == 8 && usage.total == 64)
    }

    /// A row of Kafka's ListTransactions has the id and at most 40 more bytes. The response may have 64 MiB.
    @Test(arguments: [1, 255, 1_000, NameKind.transaction.maximumBytes])
    func allTransactionalIDsFitIntoOneResponse(length: Int) {
        let name = ByteString(String(repeating: "a", count: length))
        #expect(ResourceLimits()[.transactions] / Transaction.baseBytes(of: name) * (length + 40) < 64 << 20)
    }

    @Test func aCountOutsideTheQuotaTableWarnsBeforeItsLimit() throws {
        var leader = Leader()
        _ = try leader.createTopic()
        let counts = leader.broker.boundedCounts
        #expect(counts.first { $0.name == "topic-numbers" }?.used == 1 && !counts.contains(where: \.isNearlyFull))
        #expect([89, 90].map { Broker.BoundedCount(name: "", used: $0, limit: 100).isNearlyFull } == [false, true])
    }

    @Test func aLongNameCountsAsSeveralSubscriptions() throws {
        var leader = Leader()
        let (topic, name) = (try leader.createTopic(), ByteString(String(repeating: "a", count: 4_096)))
        let start = Command.subscriptions(.start(group: name, topic: topic, .kafka, offsets: [0], resets: false))
        #expect(leader.broker.claims(of: start, by: .anonymous).map(\.amount) == [33, 1])
        try leader.run(start)
        #expect(leader.broker.usage(of: .subscriptions).total == 33)
        try leader.run(.groups(.delete(name)))
        #expect(leader.broker.usage(of: .subscriptions).total == 0)
    }

    /// A restored broker counts its tables anew.
    @Test(.slow, arguments: UInt64(10)..<14) func theSumsEqualTheTablesAfterEveryEntry(seed: UInt64) throws {
        var (broker, random) = (Broker(), SplitMix64(seed: seed))
        let authors: [Principal] = [.anonymous, .anonymous, .anonymous, .user("a"), .user("b")]
        for entry in try RandomLog(seed: seed, steps: 300).entries {
            var payload = entry.payload
            switch try Command.decode(payload) {
            // Later entries of the log need the producer ids that the anonymous user gets.
            case .records, .producers, .transactions: break
            case let command: payload = command.encode(by: authors[random.below(authors.count)])
            }
            _ = try broker.apply(index: entry.index, term: entry.term, timestamp: entry.timestamp, payload: payload)
            let restored = try Broker(snapshot: .joined(broker.encodeSnapshot()))
            let wrong = Resource.allCases.filter { broker.usage(of: $0) != restored.usage(of: $0) }
            try #require(wrong.isEmpty, "entry \(entry.index)")
        }
    }

    @Test func aResetClaimsThePartitionsThatItsTopicHasGot() throws {
        var leader = Leader()
        let topic = try leader.createTopic()
        let offsets = [Int64?](repeating: 0, count: 10)
        let reset = Command.subscriptions(.start(group: "g", topic: topic, .kafka, offsets: offsets, resets: true))
        try leader.run(reset)
        #expect(leader.broker.claims(of: reset, by: .anonymous).isEmpty)
        try leader.run(.topics(.addPartitions(topic: topic, total: 10)))
        let claims = leader.broker.claims(of: reset, by: .user("other"))
        #expect(claims.map(\.resource) == [.subscribedPartitions])
        #expect(claims.map(\.amount) == [9] && claims.map(\.owner) == [.anonymous])
        try leader.run(reset)
        #expect(leader.broker.usage(of: .subscribedPartitions)[.anonymous] == 10)
    }

    @Test func aSubscriptionGetsNoPositionsThatItHasNotClaimed() throws {
        var leader = Leader()
        let topic = try leader.createTopic()
        let start = Command.subscriptions(.start(group: "g", topic: topic, .kafka, offsets: [0], resets: false))
        #expect(leader.broker.claims(of: start, by: .anonymous).map(\.amount) == [1, 1])
        try leader.run(.topics(.addPartitions(topic: topic, total: 10)))
        try leader.run(start)
        #expect(leader.broker.usage(of: .subscribedPartitions).total == 1)
    }
}

import HoldfastBroker
import HoldfastBytes
import HoldfastTestCluster
import HoldfastTestTiers
import Testing

@testable import HoldfastNode

/// Idle transactional ids make room for new ones.
///
/// The user "other" has the oldest id. The user "job" has the ids "a" to "d", and no room for a fifth.
struct TransactionEvictionTests {
    private let cluster: SimulatedCluster
    private let replica: Replica

    init() throws {
        var settings = NodeSettings()
        settings.limits[.transactions] = 12_500
        let cluster = try SimulatedCluster(count: 1, seed: 1, settings: settings)
        try #require(cluster.run(until: { cluster.leader != nil }))
        self.cluster = cluster
        replica = try #require(cluster.leader?.node?.replica)
        for name in ["o", "a", "b", "c", "d"] as [ByteString] {
            try #require(initialize(name, by: name == "o" ? "other" : "job") == nil)
            cluster.run(milliseconds: 10)
        }
    }

    /// Returns the refusal, if any. Does not apply the command.
    private func propose(_ command: TransactionCommand, by user: ByteString = "job") -> BrokerError? {
        let result = replica.leader?.propose(.transactions(command), by: .user(user), waiter: nil, ticket: 0)
        return if case .refused(let error) = result { error } else { nil }
    }

    private func initialize(_ name: ByteString, by user: ByteString = "job") -> BrokerError? {
        propose(.initialize(name: name, timeoutMilliseconds: 60_000, expected: nil), by: user)
    }

    private func addition(to name: ByteString, group: ByteString = "g") throws -> TransactionCommand {
        let producer = try #require(replica.broker.transaction(named: name)).producer
        return .add(name: name, producer: producer, partitions: [], group: group)
    }

    private func remainingIDs() -> String {
        cluster.run(milliseconds: 10)
        return replica.broker.allTransactions.map(\.name.description).sorted().joined()
    }

    @Test(.slow) func theOwnersLongestIdleIDsMakeRoom() throws {
        let (bytes, late) = (replica.quotas.usage(of: .transactions), try addition(to: "b"))
        // The leader confirms its clock after its first command, which gives the ids so far the same time.
        cluster.run(milliseconds: 1_500)
        #expect(initialize("a") == nil && remainingIDs() == "abcdo")
        #expect(initialize("e") == nil && initialize("f") == nil)
        #expect(remainingIDs() == "adefo")
        #expect(replica.quotas.usage(of: .transactions) == bytes && replica.brokerMetrics.evictedTransactionalIDs == 2)
        #expect(replica.broker.preview(.transactions(late)) == .refused(.unknownTransaction))
        #expect(!replica.quotas.isQuotaUsedUp(of: .transactions))
    }

    @Test(.slow) func openTransactionsStayEvenBeforeTheyAreApplied() throws {
        for name in ["a", "b", "c", "d"] as [ByteString] { #expect(propose(try addition(to: name)) == nil) }
        let refusal = BrokerError.exhausted(.transactions, limit: 12_500, isQuota: true)
        for _ in 0..<2 { #expect(initialize("e") == refusal && remainingIDs() == "abcdo") }
        #expect(propose(.evict(names: ["a"], keeping: 9)) == nil && remainingIDs() == "abcdo")
        #expect(replica.quotas.isQuotaUsedUp(of: .transactions))
    }

    @Test(.slow) func idleIDsLeaveRoomForPartitionsThatJoinByABatch() {
        for number in 0..<20 {
            #expect(initialize(ByteString("\(number)"), by: number == 5 ? "other" : "job") == nil)
            cluster.run(milliseconds: 10)
        }
        #expect(replica.quotas.refusal(390, of: .transactions, for: .user("job")) == nil)
    }

    @Test(.slow) func anEvictedIDNeedsRoomToReturn() {
        #expect(initialize("e") == nil && initialize("a") == .concurrentTransactions && remainingIDs() == "bcdeo")
        #expect(initialize("a") == nil && remainingIDs() == "acdeo")
    }

    @Test(.slow) func aGrowingTransactionEvictsOtherIDs() throws {
        let large = try addition(to: "a", group: ByteString(String(repeating: "g", count: 3_000)))
        #expect(propose(large) == nil && remainingIDs() == "ado")
    }
}

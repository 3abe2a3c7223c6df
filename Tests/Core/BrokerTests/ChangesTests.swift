import HoldfastBytes
import HoldfastTestSupport
import Testing

@testable import HoldfastBroker

struct ChangesTests {
    private func key(_ partition: Int) -> PartitionKey { PartitionKey(topic: 0, partition: UInt32(partition)) }

    /// Applies the entries that are not applied yet, and returns their changes.
    private func apply(_ leader: inout Leader) throws -> BrokerChanges {
        var changes = BrokerChanges()
        leader.seal()
        for entry in leader.pending {
            _ = try leader.broker.apply(
                index: entry.index, term: entry.term, timestamp: entry.timestamp, payload: entry.payload,
                changes: &changes)
        }
        leader.admission.onApplied(through: leader.broker.appliedIndex)
        leader.pending = []
        return changes
    }

    @Test func producedAndDeletedRecordsChangeTheirPartitionsOnly() throws {
        var leader = Leader()
        try leader.createTopic(partitions: 4)
        for partition in [3, 1, 3] { _ = leader.admit(batch("m"), key(partition)) }
        var changes = try apply(&leader)
        #expect((0..<4).filter { changes.contains(key($0)) } == [1, 3])
        #expect(changes.parts.isEmpty && !changes.isEmpty)
        _ = leader.propose(.records(.delete(key(3), before: 1)))
        changes = try apply(&leader)
        #expect((0..<4).filter { changes.contains(key($0)) } == [3])
    }

    /// The marker may make records visible that were there before.
    @Test func theEndOfATransactionChangesItsPartitions() throws {
        var leader = Leader()
        try leader.createTopic(partitions: 3)
        let initialize = Command.transactions(.initialize(name: "x", timeoutMilliseconds: 1, expected: nil))
        guard case .producer(let producer) = try leader.run(initialize) else { throw TestError("no producer") }
        try leader.run(.transactions(.add(name: "x", producer: producer, partitions: [key(0), key(2)], group: nil)))
        try leader.end("x", commits: true)
        let changes = try apply(&leader)
        #expect((0..<3).filter { changes.contains(key($0)) } == [0, 2])
        #expect(changes.parts == [.transactions, .offsets])
    }

    @Test func eachSubMachineHasItsPart() throws {
        var leader = Leader()
        let commands: [(Command, BrokerChanges.Parts)] = [
            (.topics(.delete(0)), [.topics, .offsets]), (.offsets(.expire(before: 0)), [.offsets, .groups]),
            (.groups(.delete("g")), [.offsets, .groups]), (.access(.add([])), .access),
            (.rateQuotas(.set(RateQuotaEntity(user: .standard, client: nil), changes: [])), .rateQuotas),
            (.configuration(.set(.brokers, changes: [], replacesAll: false)), .configuration),
            (.producers(.allocate(bumping: nil)), []), (.clock(.confirm(1)), []),
        ]
        for (command, parts) in commands {
            _ = leader.propose(command)
            #expect(try apply(&leader).parts == parts, "\(command)")
        }
    }

    @Test func changesOfSeveralEntriesAddUp() {
        var (first, second) = (BrokerChanges(), BrokerChanges())
        first.merge(second)
        #expect(first.isEmpty)
        first.insert(key(5))
        second.insert(key(2))
        second.parts = .rateQuotas
        first.merge(second)
        #expect((0..<9).filter { first.contains(key($0)) } == [2, 5] && first.parts == .rateQuotas)
    }

    @Test func tooManyPartitionsCountAsAll() {
        let limit = BrokerChanges.maximumPartitions
        var (low, high) = (BrokerChanges(), BrokerChanges())
        for partition in 0..<limit {
            low.insert(key(partition))
            high.insert(key(partition + 1))
        }
        #expect(low.contains(key(limit - 1)) && !low.contains(key(limit)))
        low.merge(high)
        #expect(low.contains(key(limit)) && low.contains(key(limit * 9)))
        high.merge(.all)
        #expect(high.parts == BrokerChanges.all.parts && high.contains(key(limit * 9)))
    }
}

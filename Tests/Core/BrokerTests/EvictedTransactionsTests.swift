import HoldfastBytes
import HoldfastTestTiers
import Testing

@testable import HoldfastBroker

struct EvictedTransactionsTests {
    private func transaction(_ number: Int, owner: Int64) -> Transaction {
        Transaction(
            name: ByteString("id-\(number)"), owner: .anonymous,
            producer: ProducerIdentity(id: owner << SerialNumbers.bits | Int64(number), epoch: 3),
            timeoutMilliseconds: 9, updatedAt: Int64(number))
    }

    @Test func anIDTakes24Bytes() { #expect(MemoryLayout<EvictedTransactions.Entry>.stride == 24) }

    /// Owner 2 has every hundredth id.
    @Test(.slow) func anOwnerLosesOnlyItsOwnOldestIDs() {
        let size = EvictedTransactions.generationSize
        var table = EvictedTransactions()
        let all = (0..<3 * size).map { transaction($0, owner: $0 % 100 == 0 ? 2 : 1) }
        for one in all { table.insert(one) }
        let hasTrimmed = [table.trim(owner: 2, to: size), table.trim(owner: 1, to: size)]
        #expect(hasTrimmed == [false, true])
        let kept = all.indices.filter { table[all[$0].name]?.producerID == all[$0].producer.id }
        #expect(kept == all.indices.filter { $0 % 100 == 0 || $0 >= 2 * size } && table.counts.total == kept.count)
        let restored = table.remove(all[100].name)?.restored(name: all[100].name, owner: .anonymous, at: 100)
        #expect(restored == all[100] && table[all[100].name] == nil)
        table.expire(before: Int64(2 * size))
        #expect(table.counts.total == size)
    }
}

import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import Testing

@Suite struct EntryCacheTests {
    @Test func entriesWithoutPayloadAreDroppedToo() {
        var cache = EntryCache()
        for index in 1...5_000 as ClosedRange<UInt64> {
            cache.append(.make(after: 0, index: index, term: 1, kind: .noop, timestamp: 0, payload: []))
        }
        cache.evict(through: 100, downTo: 2_000 << 10)
        #expect(cache.firstIndex == 101)
        cache.evict(through: 5_000, downTo: 2_000 << 10)
        #expect(cache.firstIndex == 3_001)
    }

    @Test(arguments: [true, false]) func entriesOfQueuesFillAQuarter(isOfQueues: Bool) {
        let command: Command = isOfQueues ? .queues(.update(QueueUpdate(steps: []))) : .topics(.delete(1))
        let payload = [
            command.encode(at: .highest),
            ByteSlice([UInt8](repeating: 0, count: 1_000 - command.encode(at: .highest).count)),
        ]
        var cache = EntryCache(isShortLived: QueueUpdate.isKind)
        for index in 1...500 as ClosedRange<UInt64> {
            cache.append(.make(after: 0, index: index, term: 1, kind: .command, timestamp: 0, payload: payload))
            cache.evict(through: index, downTo: cache.share(of: 100_000))
        }
        #expect(cache.bytes == (isOfQueues ? 25_000 : 100_000))
        cache.truncate(after: 0)
        #expect(cache.share(of: 100_000) == 100_000)
    }
}

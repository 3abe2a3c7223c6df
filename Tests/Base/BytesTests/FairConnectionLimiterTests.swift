import HoldfastBytes
import Testing

@Suite struct FairConnectionLimiterTests {
    private func losers(_ hosts: String, limit: Int) -> [Int] {
        var limiter = FairConnectionLimiter<Int>(limit: limit)
        return hosts.enumerated().compactMap { limiter.add($0.offset, id: UInt64($0.offset), host: "\($0.element)") }
    }

    @Test func theBusiestHostLosesItsOldestItem() {
        #expect(losers("abbbbb", limit: 3) == [1, 2, 3])
        #expect(losers("bbba", limit: 3) == [0])
        #expect(losers("abcde", limit: 3) == [0, 1])
    }

    @Test func aRemovedItemLeavesItsPlace() {
        var limiter = FairConnectionLimiter<String>(limit: 1)
        #expect(limiter.add("old", id: 1, host: "a") == nil)
        #expect(limiter.remove(1) == "old")
        #expect(limiter.add("new", id: 2, host: "b") == nil)
        #expect(limiter.items() == ["new"])
    }
}

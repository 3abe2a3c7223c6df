import Testing

@testable import HoldfastSimulator

private let orders = RocketMQPartition()

struct RocketMQHistoryTests {
    private let history = RocketMQHistory()

    /// Reads the messages from offset 0 on, and audits the history.
    private func audit(_ log: [Int]) -> String? {
        zip(log, 0...).compactMap { history.read($0, at: $1, in: orders) }.first
            ?? history.audit(ends: [orders: Int64(log.count)])
    }

    @Test(arguments: [
        ([0, 1, 2, 3], nil), ([0, 3], nil), ([], "T1"), ([3, 0], "T1"), ([0, 4], "T1"), ([0, 3, 3], "T2"),
        ([0, 1], "T2"), ([0, 2, 1], "T2"), ([0, 3, 1, 2], "T2"),
    ] as [([Int], String?)])
    func sendsAreStoredOnceAndInOrder(log: [Int], violation: String?) {
        #expect(history.acknowledged(history.send(to: orders), at: 0) == nil)
        _ = (history.send(count: 2, to: orders), history.send(to: orders))
        #expect(audit(log).map { String($0.prefix(2)) } == violation)
    }

    @Test(arguments: [15, 25] as [UInt64]) func aFailedSendIsNotRepeatedAfterItsNodeWasCutOff(secondSend: UInt64) {
        history.failed(history.send(to: orders, machine: 1), at: 10)
        history.isolations.record(1, at: 20)
        _ = history.send(to: orders, connection: 1, at: secondSend)
        #expect(audit([1, 0])?.prefix(2) == (secondSend > 20 ? "T2" : nil))
    }
}

struct RocketMQGroupHistoryTests {
    private let messages = RocketMQHistory()
    private let history: RocketMQGroupHistory

    init() { history = .init(.init(name: "g", members: 1, tag: "odd"), messages: messages, offsetLifetime: 5) }

    private func store(_ offset: Int64, at time: UInt64 = 0) -> String? {
        history.commit(offset, in: orders, machine: 0, at: time).arrivedAt = time
        return history.observe(offset, in: orders)
    }

    @Test(arguments: [4, 6] as [UInt64]) func anOffsetGoesBackOnlyByARecentCommit(isolation: UInt64) {
        history.commit(3, in: orders, machine: 1, at: 0).arrivedAt = 0
        messages.isolations.record(1, at: isolation)
        #expect(store(7, at: 10) == nil)
        #expect(history.observe(3, in: orders)?.prefix(2) == (isolation > 5 ? "T8" : nil))
        expect(history.observe(9, in: orders), "T8: g has the offset 9")
    }

    @Test func aQueryGetsTheStoredOffset() {
        let first = history.beginQuery(orders)
        #expect(store(5) == nil)
        for offset in [nil, 0, 5] as [Int64?] { #expect(history.responded(to: first, offset: offset) == nil) }
        for offset in [nil, 4, 6] as [Int64?] {
            expect(history.responded(to: history.beginQuery(orders), offset: offset), "T8")
        }
        expect(history.responded(to: history.beginQuery(RocketMQPartition(index: 1)), offset: nil), "T8")
    }

    @Test func aPullLeavesOutOnlyOtherTags() {
        #expect(messages.acknowledged(messages.send(count: 4, to: orders), at: 0) == nil)
        expect(history.pulled([], from: 2, next: 0, in: orders), "T8")
        expect(history.pulled([1], from: 2, next: 3, in: orders), "T8")
        #expect(history.pulled([1], from: 0, next: 3, in: orders) == nil && history.audit() == nil)
        #expect(history.pulled([], from: 3, next: 4, in: orders) == nil)
        expect(history.audit(), "T8: g has skipped offset 3")
    }
}

import HoldfastSimulator
import Testing

@testable import HoldfastSpoolSimulator

@Suite struct SpoolRunTests {
    @Test func noConfirmedMessageIsLostThroughCrashesAndBrokenConnections() {
        var (confirmed, crashes, breaks) = (0, 0, 0)
        for seed in UInt64(1)...8 {
            let run = SpoolRun(seed: seed)
            #expect(run.run().violation == nil, "seed \(seed)")
            confirmed += run.history.confirmed.count
            (crashes, breaks) = (crashes + run.faults.crashes, breaks + run.faults.breaks)
        }
        #expect(confirmed > 1_000 && crashes > 5 && breaks > 20)
    }

    @Test func aSeedAlwaysGivesTheSameRun() {
        #expect(SpoolRun(seed: 9).run().eventHash == SpoolRun(seed: 9).run().eventHash)
    }

    /// Messages 0 and 1 are for a queue, and 2 reaches none. Message 3 is not confirmed.
    @Test(
        arguments: [
            ([0, 1], [2], nil), ([0, 1, 3], [2, 2], nil), ([0], [2], "message 1 is neither"),
            ([0, 1], [], "message 2 is neither"), ([0, 1, 1], [2], "1 follows message 1"),
            ([1, 0], [2], "0 follows message 1"), ([0, 1], [1, 2], "1 is a dead letter"),
            ([0, 1, 2], [], "not belong"),
        ] as [([Int], [Int], String?)])
    func theCheckRejectsBadHistories(stored: [Int], dead: [Int], words: String?) {
        var history = SpoolHistory()
        let queue = SpoolHistory.Destination(topic: "q")
        for destination in [queue, queue, nil] { history.confirm(history.add(for: destination)) }
        _ = history.add(for: queue)
        let violation = history.violation(stored: [(queue, stored)], deadLetters: dead)
        #expect(words.map { violation?.contains($0) == true } ?? (violation == nil))
    }
}

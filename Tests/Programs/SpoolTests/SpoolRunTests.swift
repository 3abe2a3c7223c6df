import HoldfastBytes
import HoldfastSimulator
import Testing

@testable import HoldfastSpoolSimulator

@Suite struct SpoolRunTests {
    @Test func noConfirmedMessageIsLostThroughCrashesAndBrokenConnections() {
        var (confirmed, crashes, breaks) = (0, 0, 0)
        for seed in UInt64(1)...4 {
            let run = SpoolRun(plan: SimulationPlan(seed: seed, fixing: "features = spool; workloads ="))
            #expect(run.run().violation == nil, "seed \(seed)")
            confirmed += run.history.confirmed.count
            (crashes, breaks) = (crashes + run.faults.crashes, breaks + run.faults.breaks)
        }
        #expect(confirmed > 200 && crashes > 2 && breaks > 10)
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

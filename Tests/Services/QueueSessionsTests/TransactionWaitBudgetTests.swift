import HoldfastBytes
import Testing

@testable import HoldfastQueueSessions

@Suite struct TransactionWaitBudgetTests {
    private func at(_ seconds: Int) -> Instant { Instant.zero + .seconds(seconds) }

    /// Follows the example in the type's documentation.
    @Test func waitingSpendsTheBudgetAndATimeoutSuspendsIt() {
        let limit = Duration.seconds(5)
        var budget = TransactionWaitBudget()
        #expect(budget.deadline(now: at(0), limit: limit) == at(5))
        budget.onWaitEnded(deadline: at(5), hasTimedOut: false, now: at(2), limit: limit)
        #expect(budget.deadline(now: at(3), limit: limit) == at(7))
        budget.onWaitEnded(deadline: at(7), hasTimedOut: true, now: at(7), limit: limit)
        #expect(budget.deadline(now: at(11), limit: limit) == nil)
        #expect(budget.deadline(now: at(12), limit: limit) == at(17))
    }
}

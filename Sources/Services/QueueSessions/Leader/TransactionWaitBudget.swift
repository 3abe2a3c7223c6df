import HoldfastBytes

/// Limits how long the publishes of one session wait for open Kafka transactions that have their message ids. While one
/// publish waits, all later operations of the connection wait, too. So a session waits at most half of the time.
///
/// Each second of waiting is taken from the budget, and each second without waiting gives one back. With a `limit` of
/// 5 seconds:
/// 1. Message A waits from 0:00 until its transaction commits at 0:02. That leaves 3 seconds.
/// 2. Message B arrives at 0:03. One second has come back, so B may wait for 4 seconds.
/// 3. B's transaction is still open at 0:07, and B is refused. Until 0:12, such messages are refused without waiting.
struct TransactionWaitBudget {
    /// Time at which the budget is back at `limit`.
    private var fullAt = Instant.zero
    /// Time until which no message may wait, because one has timed out.
    private var refusesUntil = Instant.zero

    /// Deadline for a message that starts to wait now; nil if it must be refused at once.
    func deadline(now: Instant, limit: Duration) -> Instant? {
        now >= refusesUntil ? now + (limit - max(fullAt - now, .zero)) : nil
    }

    mutating func onWaitEnded(deadline: Instant, hasTimedOut: Bool, now: Instant, limit: Duration) {
        if hasTimedOut { refusesUntil = now + limit }
        fullAt = now + (limit - max(deadline - now, .zero))
    }
}

import HoldfastBroker
import HoldfastNode

extension QueueManager {
    private static let holdCheckMilliseconds = 2_000

    /// Whether a restore holds back the expiry of the queue and of its messages. Ask this when something is about to
    /// expire. If the answer is true, the queue is looked at again later.
    func isExpiryHeld(_ queue: LeaderQueue) -> Bool {
        guard let key = queue.key, replica.broker.holdsExpiry(of: key) else { return false }
        schedule(queue, afterMilliseconds: Self.holdCheckMilliseconds)
        return true
    }
}

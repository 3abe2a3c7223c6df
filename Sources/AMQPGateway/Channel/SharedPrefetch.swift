import HoldfastBytes

/// The prefetch limit for all consumers of a channel (`basic.qos` with `global`). They take turns at the free room.
///
/// Without turns, the queue that has just got an ack would take the room again. So consumers that find no room wait in
/// a line, and free room is reserved for them in their order. A consumer leaves the line when its queue has nothing
/// for it.
final class SharedPrefetch {
    /// Maximum number of unacked deliveries; 0 if there is none.
    private var limit = 0
    /// Unacked deliveries of all consumers. Those of `basic.get` do not count.
    private var used = 0
    /// Sum of `Consumer.reserved`.
    private var reserved = 0
    /// Consumers that have left the line stay here until they reach its head.
    private var line = Deque<Consumer>()

    private var free: Int { limit - used - reserved }

    /// Number of deliveries that the limit allows for a consumer.
    func room(for consumer: Consumer) -> Int { limit == 0 ? .max : max(consumer.reserved + free, consumer.reserved) }

    /// Whether a consumer may get a message. If not, it waits for its turn.
    func admit(_ consumer: Consumer) -> Bool {
        if limit == 0 || consumer.reserved > 0 || free > 0 { return true }
        consumer.wantsTurn = true
        if !consumer.isInLine { line.append(consumer) }
        consumer.isInLine = true
        return false
    }

    func onDelivered(to consumer: Consumer) {
        used += 1
        guard consumer.reserved > 0 else { return }
        consumer.reserved -= 1
        reserved -= 1
    }

    func onSettled() {
        used -= 1
        if !line.isEmpty { distribute() }
    }

    /// Reserves all free room for the consumers in the line.
    private func distribute() {
        while limit == 0 || free > 0, let consumer = line.popFirst() {
            guard limit > 0, consumer.wantsTurn, consumer.queue != nil else {
                consumer.isInLine = false
                if limit == 0 { consumer.wake() }
                continue
            }
            let share = max(free / (line.count + 1), 1)
            consumer.reserved += share
            reserved += share
            line.append(consumer)
            consumer.awaitTurn()
        }
    }

    /// Frees the room that a consumer has not used in its turn.
    func endTurn(of consumer: Consumer) {
        guard consumer.reserved > 0 else { return }
        reserved -= consumer.reserved
        (consumer.reserved, consumer.wantsTurn) = (0, false)
        distribute()
    }

    /// Sets the limit. Room that was reserved under the old one is taken back.
    func change(to count: Int) {
        for consumer in line { consumer.reserved = 0 }
        (limit, reserved) = (count, 0)
        distribute()
    }

    /// Forgets consumers that have ended, if they are many. `count` is the number of the others.
    func prune(living count: Int) { if line.count > 2 * count { line.removeAll { $0.queue == nil } } }
}

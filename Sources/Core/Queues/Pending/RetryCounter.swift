import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Counts the retries of each group that wait in delay queues. Only a record names its target, so the leader reads each
/// delayed message once for this. A cluster without topics of groups has no retries, and reads nothing.
final class RetryCounter {
    private let context: QueueContext
    private lazy var reader = InternalReader(context, maximumBytes: 128 << 10) { [unowned self] in isDue = true }
    /// Number of pending messages for each retry topic.
    private var counts: [UInt32: Int64] = [:]
    /// For each delay queue, the offset below which its messages are counted.
    private var countedEnd: [UInt32: Int64] = [:]
    /// Delay queues with messages to count. Each turn has a fixed end, so that a busy queue holds up no other.
    private var turns = Deque<(queue: InternalQueue, end: Int64)>()
    private var listed: Set<UInt32> = []
    /// Time before which a failed read is not retried.
    private var retryAt = Instant.zero
    /// Whether the count may be able to go on.
    private(set) var isDue = false

    init(context: QueueContext) { self.context = context }

    subscript(topic: UInt32) -> Int64 { counts[topic] ?? 0 }

    /// Gives a delay queue a turn if it has messages that are not counted.
    func list(_ queue: InternalQueue) {
        guard context.broker.hasTopicsOfGroups, context.now >= retryAt, firstUncounted(in: queue) != nil,
            listed.insert(queue.key.topic).inserted
        else { return }
        turns.append((queue, queue.end))
        isDue = true
    }

    private func firstUncounted(in queue: InternalQueue) -> Int64? {
        queue.ready.first(from: countedEnd[queue.key.topic] ?? 0)
    }

    func serve(_ mover: PendingMover) {
        isDue = false
        mover.beginWork()
        while let (queue, end) = turns.first {
            guard mover.mayContinue else {
                isDue = true
                return
            }
            guard context.now >= retryAt, let offset = firstUncounted(in: queue), offset < end else {
                listed.remove(queue.key.topic)
                _ = turns.popFirst()
                continue
            }
            switch reader.lookUp(offset, in: queue) {
            case .pending: return
            case .failed:
                retryAt = context.now + QueueContext.retryInterval
                continue
            case .gap, .invalid: break
            case .message(let message):
                let target = message.envelope.target.topic
                if context.broker.owner(ofRetryTopic: target) != nil { counts[target, default: 0] += 1 }
            }
            countedEnd[queue.key.topic] = offset + 1
        }
        reader.evict()
    }

    /// Notes that a message has left its queue, for its target or for another delay queue.
    func onMoved(_ message: PendingMessage, from queue: InternalQueue) {
        let target = message.envelope.target.topic
        guard let count = counts[target], message.record.offset < countedEnd[queue.key.topic] ?? 0 else { return }
        counts[target] = count > 1 ? count - 1 : nil
    }

    func forget(deletedTopic topic: UInt32) { counts[topic] = nil }
}

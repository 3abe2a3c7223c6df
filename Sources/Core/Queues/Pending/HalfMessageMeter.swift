import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Counts the size of open and parked half messages for their senders' disk quotas. All users share these two
/// queues, so the meter reads each message once. It does that only while the disk is short.
final class HalfMessageMeter {
    private let context: QueueContext
    private let mover: PendingMover
    private lazy var reader = InternalReader(context, maximumBytes: 128 << 10) { [unowned self] in isDue = true }
    /// For each queue, the offset below which all ready messages are counted.
    private var countedEnds: [PartitionKey: Int64] = [:]
    /// Whether there may be messages to count.
    var isDue = false

    init(_ context: QueueContext, _ mover: PendingMover) {
        self.context = context
        self.mover = mover
    }

    func serve(_ queues: [InternalQueue]) {
        isDue = false
        mover.beginWork()
        for queue in queues {
            while let offset = queue.ready.first(from: countedEnds[queue.key] ?? 0) {
                guard mover.mayContinue else {
                    isDue = true
                    return
                }
                switch reader.lookUp(offset, in: queue) {
                case .pending, .failed: return
                case .gap, .invalid: break
                case .message(let message): count(message, sign: 1)
                }
                countedEnds[queue.key] = offset + 1
            }
        }
        reader.evict()
    }

    /// Call this once for each message that has left its queue.
    func onEnded(_ message: PendingMessage, of queue: InternalQueue) {
        if message.record.offset < countedEnds[queue.key] ?? 0 { count(message, sign: -1) }
    }

    func close() { context.diskQuotas.halfMessageBytes = Tally() }

    private func count(_ message: PendingMessage, sign: Int) {
        guard context.isOpen, case .end(let origin) = message.envelope.event else { return }
        context.diskQuotas.halfMessageBytes.add(sign * message.record.sizeInBatch, to: origin.owner)
    }
}

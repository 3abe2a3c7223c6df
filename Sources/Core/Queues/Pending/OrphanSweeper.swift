import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Drops the pending messages of deleted topics while disks are low on space, so that deleting a topic makes room.
/// It does the same for the senders that the disk quotas block.
///
/// Such a message is otherwise dropped at its next move, but that may be days later. A sweep reads all
/// internal queues, which is too much work for each deletion of a topic.
final class OrphanSweeper {
    private let context: QueueContext
    private let mover: PendingMover
    private let delays: DelayScheduler
    private let store: HalfMessageStore
    private lazy var reader = InternalReader(context, maximumBytes: 128 << 10) { [unowned self] in isDue = true }
    /// Queues that the current sweep has not finished. It works on the last one.
    private var remaining: [InternalQueue] = []
    /// Next offset to look at in that queue.
    private var next: Int64 = 0
    /// Whether a topic may have been deleted since the last sweep began.
    var needsSweep = true
    /// `RoutingTable.changedAt` when the last sweep began. A later change may have deleted a delayed exchange.
    private var routingChangedAt: UInt64 = 0
    /// Owners whose delay queues are swept; nil for all.
    private var owners: Set<Principal>? = []
    /// Whether the sweep may be able to go on.
    var isDue = false

    init(context: QueueContext, mover: PendingMover, delays: DelayScheduler, store: HalfMessageStore) {
        self.context = context
        self.mover = mover
        self.delays = delays
        self.store = store
    }

    func serve() {
        isDue = false
        let blocked = context.areWritesBlocked ? nil : context.diskQuotas.blockedSenders
        if blocked != owners {
            owners = blocked
            remaining = []
            next = 0
            needsSweep = true
        }
        if blocked != [], remaining.isEmpty, needsSweep || routingChangedAt != context.broker.routing.changedAt {
            routingChangedAt = context.broker.routing.changedAt
            needsSweep = false
            remaining = delays.messages.filter { blocked == nil || context.isBlocked($0.key.topic) } + store.allQueues
        }
        if remaining.isEmpty { return reader.evict() }
        mover.beginWork()
        while let queue = remaining.last {
            guard mover.mayContinue else {
                isDue = true
                return
            }
            if next == 0 { queue.refresh(context.broker) }
            guard let offset = queue.ready.first(from: next) else {
                remaining.removeLast()
                next = 0
                continue
            }
            switch reader.lookUp(offset, in: queue) {
            case .pending: return
            case .gap, .invalid, .failed: break
            case .message(let message):
                if mover.dropIfOrphaned(message, of: queue, isDue: false) { store.recount(message, of: queue) }
            }
            next = offset + 1
        }
    }
}

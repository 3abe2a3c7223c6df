import HoldfastBroker
import HoldfastBytes

/// Adds up the metrics of all queues, a few at a time, so that 100,000 queues do not block the event loop.
///
/// The scan counts the queues that existed when it began, including those that are deleted meanwhile. So no counter is
/// missed or counted twice, and the sums never decrease.
package struct QueueTotalsScan {
    private let manager: QueueManager
    private let loaded: [QueueID: LeaderQueue]
    private var topics: ArraySlice<UInt32>
    private var totals: QueueTotals

    package init(_ manager: QueueManager) {
        self.manager = manager
        loaded = manager.registry.loaded
        topics = manager.context.broker.queueCandidates[...]
        totals = QueueTotals(counters: manager.monitor.otherCounters, losses: manager.context.broker.losses.queues)
    }

    /// Scans up to `limit` topics. Returns the sums once the scan is complete; otherwise nil.
    package mutating func proceed(limit: Int) -> QueueTotals? {
        var left = limit
        while left > 0, let number = topics.popFirst() {
            left -= 1
            guard let queue = loaded[QueueID(number)] ?? manager.registry.restored(number) else { continue }
            // Large arguments count extra, because decoding them takes as long as scanning several queues.
            left -= queue.declaration.argumentBytes / 128
            add(queue)
        }
        return topics.isEmpty ? totals : nil
    }

    private mutating func add(_ queue: LeaderQueue) {
        let report = manager.report(of: queue, reads: false)
        totals.queues += 1
        totals.ready += report.ready
        totals.unacked += report.unacked
        if queue.settings.isStream { totals.unackedInStreams += report.unacked }
        totals.deadLettersPending += report.deadLettersPending
        totals.pending += report.pending
        totals.spare += report.spare
        if manager.context.broker.isUnclaimed(report.number) {
            totals.unclaimed = (totals.unclaimed.queues + 1, totals.unclaimed.ready + report.ready)
        }
        totals.consumers += report.consumers
        totals.counters += report.counters
        totals.publishedPerSecond += report.publishedPerSecond
        totals.deliveredPerSecond += report.deliveredPerSecond
        if let age = report.oldestMilliseconds { totals.oldestMilliseconds = max(totals.oldestMilliseconds ?? 0, age) }
    }
}

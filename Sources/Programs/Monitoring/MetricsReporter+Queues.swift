import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastConfiguration
import HoldfastGatewayCore
import HoldfastNode
import HoldfastQueues

extension MetricsReporter {
    /// Adds the queue metrics, on the leader only. The sums cover all queues. Only the first `metrics-max-queues`
    /// queues get their own series.
    func addQueueMetrics(_ totals: QueueTotals?, to page: inout MetricsPage) {
        guard let totals, let manager = replica.leader?.queues else { return }
        page.gauge("holdfast_queues", "queues in all virtual hosts", totals.queues)
        page.gauge("holdfast_vhosts", "virtual hosts", broker.virtualHosts.all.count)
        page.gauge("holdfast_policies", "policies in all virtual hosts", broker.virtualHosts.policyCount)
        page.gauge("holdfast_permissions", "permissions of users in virtual hosts", broker.accounts.permissions.count)
        page.gauge("holdfast_import_remaining", "definitions not yet imported", Int(broker.lastImport.remaining))
        page.gauge(
            "holdfast_import_failed", "definitions that failed in the last import", Int(broker.lastImport.failed))
        let isHeld = broker.backups.expiryHold != nil
        page.gauge("holdfast_expiry_held", "1 while queue expiry is paused after a restore", isHeld ? 1 : 0)
        page.add(queues: [("", totals)], prefix: "holdfast_queues")
        // Leave out exclusive queues: with their random names and short lives, they would fill Prometheus with series.
        let reports = manager.reports(
            host: nil, from: "", limit: context.configuration.queuesInMetrics, withExclusive: false)
        let series = reports.map { report -> (labels: String, report: QueueReport) in
            let name = report.declaration.name
            let host = MetricsPage.escaped(name.host)
            let queue = MetricsPage.escaped(name.name)
            return ("vhost=\"\(host)\",queue=\"\(queue)\"", report)
        }
        page.add(queues: series.map { ($0.labels, $0.report) }, prefix: "holdfast_queue")
        page.add(losses: series.map { ($0.labels, $0.report.losses) }, prefix: "holdfast_queue")
        for (labels, report) in series {
            page.gauge(
                "holdfast_queue_stored", "messages stored since queue creation", report.counts.stored, labels: labels)
        }
        for (labels, report) in series {
            page.gauge("holdfast_queue_done", "messages processed successfully", report.counts.done, labels: labels)
        }
    }
}

extension MetricsPage {
    fileprivate mutating func add(queues: [(labels: String, statistics: any QueueStatistics)], prefix: String) {
        func gauges(_ name: String, _ help: String, _ value: (any QueueStatistics) -> Int) {
            for queue in queues { gauge("\(prefix)_\(name)", help, value(queue.statistics), labels: queue.labels) }
        }
        func counters(_ name: String, _ help: String, _ value: (QueueCounters) -> UInt64) {
            for queue in queues {
                counter("\(prefix)_\(name)_total", help, value(queue.statistics.counters), labels: queue.labels)
            }
        }
        gauges("ready", "messages ready for delivery") { $0.ready }
        gauges("unacked", "messages held by consumers, or pending dead-lettering") { $0.unacked }
        gauges("dead_letters_pending", "messages pending dead-lettering") { $0.deadLettersPending }
        gauges("pending", "confirmed messages that do not fit into a full queue yet") { $0.pending }
        gauges("spare", "messages kept for up to seven days while there is room") { $0.spare }
        gauges("consumers", "subscribed consumers") { $0.consumers }
        gauges("oldest_unacked_seconds", "age of the oldest unacked message") {
            Int(clamping: ($0.oldestMilliseconds ?? 0).converted(from: .milliseconds, to: .seconds))
        }
        counters("published", "messages stored under this leader") { $0.published }
        counters("delivered", "deliveries by this leader") { $0.delivered }
        counters("acked", "messages acked under this leader") { $0.acked }
        counters("redelivered", "deliveries with the redelivered flag") { $0.redelivered }
    }

    /// Adds the losses of single queues, or the sums if the labels are empty.
    package mutating func add(losses queues: [(labels: String, losses: QueueLosses)], prefix: String) {
        func counters(_ name: String, _ help: String, _ value: (QueueLosses) -> Int64) {
            for queue in queues {
                counter("\(prefix)_\(name)_total", help, UInt64(clamping: value(queue.losses)), labels: queue.labels)
            }
        }
        counters("dead_lettered", "messages dead-lettered") { $0.dead }
        counters("auto_acked", "messages delivered to consumers with auto-ack") { $0.autoAcked }
        counters("refused", "publishes, transactions and batches rejected by a full queue") { $0.refused }
        counters("dropped", "messages removed without an ack, for any reason") { $0.droppedCount }
        for queue in queues {
            // For the sums, report every reason even at zero, so that an alert sees the increase at the first drop.
            let drops = queue.losses.dropped
            for reason in DropReason.allCases where queue.labels.isEmpty || drops[reason] != nil {
                counter(
                    "\(prefix)_drops_total", "messages removed without an ack, by reason",
                    UInt64(clamping: drops[reason] ?? 0),
                    labels: (queue.labels.isEmpty ? "" : queue.labels + ",") + "reason=\"\(reason.rawValue)\"")
            }
        }
    }
}

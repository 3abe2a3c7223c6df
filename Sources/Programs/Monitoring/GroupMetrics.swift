import HoldfastBroker
import HoldfastBytes
import HoldfastConfiguration
import HoldfastGatewayCore
import HoldfastNode
import HoldfastQueues

/// Metrics of consumer groups. A worker thread formats them, because there may be very many.
struct GroupMetrics: Sendable {
    typealias PartitionLag = (topic: ByteString, partition: UInt32, lag: GroupLag)

    /// Maximum number of series for single partitions. Above it, large groups have only the sums of their topics.
    private static let maximumPartitions = 50_000

    /// Measured groups. In `lags`, the partitions of a topic are adjacent.
    var groups: [(name: ByteString, members: Int, report: GroupReport?, lags: [PartitionLag])] = []

    func add(to page: inout MetricsPage) {
        let labels = groups.map { "group=\"\(MetricsPage.escaped(ByteString($0.name)))\"" }
        for (group, labels) in zip(groups, labels) {
            page.gauge("holdfast_group_members", "members of a consumer group", group.members, labels: labels)
        }
        let reports = zip(groups, labels).compactMap { group, labels in group.report.map { ($0, labels) } }
        for (report, labels) in reports {
            page.gauge("holdfast_group_retries", "due retries not yet committed", report.retries, labels: labels)
        }
        for (report, labels) in reports {
            page.gauge(
                "holdfast_group_dead_letters", "dead letters not yet redriven", report.deadLetters,
                labels: labels)
        }
        let total = groups.reduce(0) { $0 + $1.lags.count }
        let share = total <= Self.maximumPartitions ? total : Self.maximumPartitions / groups.count
        var sums: [(labels: String, lag: GroupLag)] = []
        for (group, labels) in zip(groups, labels) {
            var last: ByteString?
            for (topic, partition, lag) in group.lags {
                if topic == last {
                    sums[sums.count - 1].lag = sums[sums.count - 1].lag + lag
                } else {
                    sums.append(("\(labels),topic=\"\(topic)\"", lag))
                }
                last = topic
                guard group.lags.count <= share else { continue }
                page.gauge(
                    "holdfast_group_lag", "consumer lag: records in a partition not yet committed", lag.records,
                    labels: "\(sums[sums.count - 1].labels),partition=\"\(partition)\"")
            }
        }
        for (labels, lag) in sums {
            page.gauge("holdfast_group_topic_lag", "total lag of a group in a topic", lag.records, labels: labels)
        }
        for (labels, lag) in sums {
            page.counter(
                "holdfast_group_missed_total", "offsets deleted before the group consumed them",
                UInt64(clamping: lag.counts.missed), labels: labels)
        }
        for (labels, lag) in sums {
            guard let counts = lag.shared else { continue }
            for (state, count) in [
                ("backlog", counts.backlog), ("in_flight", counts.inFlight), ("retrying", counts.retrying),
                ("dead_pending", counts.deadPending),
            ] {
                let labels = "\(labels),state=\"\(state)\""
                page.gauge("holdfast_group_messages", "unsettled messages of a share group", count, labels: labels)
            }
        }
        for (labels, lag) in sums {
            guard let age = lag.milliseconds else { continue }
            let seconds = age.converted(from: .milliseconds, to: .seconds)
            page.gauge("holdfast_group_topic_lag_seconds", "age of the oldest unread batch", seconds, labels: labels)
        }
    }
}

extension GroupLagReader {
    /// Collects the metrics of the first `metrics-max-groups` groups in name order. Only the leader reports groups,
    /// because the state of other nodes may be stale.
    func measureGroups(_ completion: @escaping (GroupMetrics) -> Void) {
        guard replica.isLeader else { return completion(GroupMetrics()) }
        sortGroupNames { [self] all in
            // Skip groups with long names: a name can have 4 KiB, and the metrics repeat it for each partition.
            let names = all.lazy.filter { $0.count <= 255 }.prefix(context.configuration.groupsInMetrics)
            var metrics = GroupMetrics()
            metrics.groups = Array(names).compactMap(group(named:)).map {
                ($0.name, $0.memberCount, $0.report, [])
            }
            scanPositions(ofGroups: metrics.groups.map(\.name)) { [self] group, position in
                guard position.isKnown, let lag = lag(of: position),
                    let topic = broker.name(ofTopic: position.key.topic)
                else { return }
                metrics.groups[group].lags.append((topic, position.key.partition, lag))
            } then: {
                completion(metrics)
            }
        }
    }
}

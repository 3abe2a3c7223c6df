import HoldfastBroker
import HoldfastBytes
import HoldfastConfiguration
import HoldfastGatewayCore
import HoldfastNode

extension MetricsReporter {
    /// Adds the total traffic, and series for the first `metrics-max-topics` topics in name order. A follower adds only
    /// the traffic of the topics that its clients have used.
    func addTopicMetrics(to page: inout MetricsPage) {
        page.add(traffic: [("", totalTraffic)], prefix: "holdfast")
        let broker = broker
        let topics = firstTopics(limit: context.configuration.topicsInMetrics).map {
            (labels: "topic=\"\(broker.name(ofTopic: $0) ?? "")\"", number: $0, size: broker.size(ofTopic: $0))
        }
        let counted = topics.map { (labels: $0.labels, counts: traffic(ofTopic: $0.number)) }
            .filter { replica.isLeader || $0.counts.recordsIn > 0 || $0.counts.recordsOut > 0 }
        page.add(traffic: counted, prefix: "holdfast_topic")
        guard replica.isLeader else { return }
        for (labels, number, _) in topics {
            let count = broker.partitionCount(ofTopic: number) ?? 0
            page.gauge("holdfast_topic_partitions", "partitions of a topic", count, labels: labels)
        }
        for (labels, _, size) in topics {
            page.gauge("holdfast_topic_records", "records in a topic, counted in offsets", size.records, labels: labels)
        }
        for (labels, _, size) in topics {
            page.gauge("holdfast_topic_bytes", "size of a topic on each node's disk", size.bytes, labels: labels)
        }
        for (labels, number, _) in topics {
            guard let bytes = remoteBytes(ofTopic: number) else { continue }
            page.gauge("holdfast_topic_remote_bytes", "size of a topic in tiered storage", bytes, labels: labels)
        }
    }
}

extension MetricsPage {
    fileprivate mutating func add(traffic: [(labels: String, counts: Traffic)], prefix: String) {
        func counters(_ name: String, _ help: String, _ value: (Traffic) -> UInt64) {
            for (labels, counts) in traffic { counter("\(prefix)_\(name)_total", help, value(counts), labels: labels) }
        }
        counters("in_records", "records produced by clients") { $0.recordsIn }
        counters("in_bytes", "bytes produced by clients") { $0.bytesIn }
        counters("out_records", "records consumed by clients") { $0.recordsOut }
        counters("out_bytes", "bytes consumed by clients") { $0.bytesOut }
    }
}

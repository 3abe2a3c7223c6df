import KafkaGateway

extension HoldfastServer {
    /// Traffic of all clients of this node, in both protocols.
    var traffic: Traffic {
        var sum = kafka.traffic.total
        sum.recordsIn &+= amqp.metrics.published
        sum.bytesIn &+= amqp.metrics.publishedBytes
        sum.recordsOut &+= amqp.metrics.delivered
        sum.bytesOut &+= amqp.metrics.deliveredBytes
        return sum
    }

    /// Adds the sums of the traffic. The leader also adds series for the first topics by name.
    func topicMetrics(into page: inout MetricsPage) {
        page.add(traffic: [("", traffic)], prefix: "holdfast")
        guard node.replica.isLeader else { return }
        let broker = node.replica.broker
        var topics: [(labels: String, number: UInt32, size: (records: Int64, bytes: Int64))] = []
        for number in broker.topicNumbers where broker.isQueue(topic: number) == false {
            if topics.count == configuration.topicsInMetrics { break }
            topics.append(("topic=\"\(broker.name(ofTopic: number) ?? "")\"", number, broker.size(ofTopic: number)))
        }
        for (labels, number, _) in topics {
            let count = broker.partitionCount(ofTopic: number) ?? 0
            page.gauge("holdfast_topic_partitions", "partitions of a topic", count, labels: labels)
        }
        for (labels, _, size) in topics {
            page.gauge("holdfast_topic_records", "offsets from start to end", size.records, labels: labels)
        }
        for (labels, _, size) in topics {
            page.gauge("holdfast_topic_bytes", "stored size", size.bytes, labels: labels)
        }
        page.add(traffic: topics.map { ($0.labels, kafka.traffic[$0.number]) }, prefix: "holdfast_topic")
    }
}

extension MetricsPage {
    fileprivate mutating func add(traffic: [(labels: String, counts: Traffic)], prefix: String) {
        func counters(_ name: String, _ help: String, _ value: (Traffic) -> UInt64) {
            for (labels, counts) in traffic { counter("\(prefix)_\(name)_total", help, value(counts), labels: labels) }
        }
        counters("in_records", "records that clients have written") { $0.recordsIn }
        counters("in_bytes", "bytes that clients have written") { $0.bytesIn }
        counters("out_records", "records that clients have read") { $0.recordsOut }
        counters("out_bytes", "bytes that clients have read") { $0.bytesOut }
    }
}

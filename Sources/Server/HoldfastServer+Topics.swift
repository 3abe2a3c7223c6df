import HoldfastAMQPGateway
import HoldfastBroker
import HoldfastKafkaGateway
import HoldfastNode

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

    /// Numbers of the first topics by name, without queues.
    func firstTopics(limit: Int) -> [UInt32] {
        let broker = node.replica.broker
        let wanted = min(limit, broker.topicCount - broker.queueCount)
        var numbers: [UInt32] = []
        for number in broker.topicNumbers {
            if numbers.count == wanted { break }
            if broker.isQueue(topic: number) == false { numbers.append(number) }
        }
        return numbers
    }

    /// Adds the sums of the traffic. The leader also adds series for the first topics by name.
    func topicMetrics(into page: inout MetricsPage) {
        page.add(traffic: [("", traffic)], prefix: "holdfast")
        guard node.replica.isLeader else { return }
        let broker = node.replica.broker
        let topics = firstTopics(limit: configuration.topicsInMetrics).map {
            (labels: "topic=\"\(broker.name(ofTopic: $0) ?? "")\"", number: $0, size: broker.size(ofTopic: $0))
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

import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastRecords

/// `Traffic` of Kafka clients, for each topic and for all together. Only the event loop uses it.
package final class TopicTraffic {
    /// Sum over all topics, including deleted ones.
    package private(set) var total = Traffic()
    private var topics: [UInt32: Traffic] = [:]

    package subscript(topic: UInt32) -> Traffic { topics[topic] ?? Traffic() }

    /// Counts the records and bytes that a client has produced. `batches` must be valid record batches.
    func countIn(_ batches: ByteSlice, topic: UInt32) {
        var (position, count) = (0, UInt64(0))
        while position < batches.count {
            let batch = RecordBatchFields(batches, at: position)
            count &+= UInt64(batch.recordCount)
            position += batch.totalLength
        }
        change(topic) {
            $0.recordsIn &+= count
            $0.bytesIn &+= UInt64(batches.count)
        }
    }

    func countOut(_ count: Int64, bytes: Int, topic: UInt32) {
        change(topic) {
            $0.recordsOut &+= UInt64(clamping: count)
            $0.bytesOut &+= UInt64(bytes)
        }
    }

    private func change(_ topic: UInt32, _ change: (inout Traffic) -> Void) {
        change(&total)
        change(&topics[topic, default: Traffic()])
    }

    /// Drops the counters of deleted topics, once there are more than twice as many counters as topics.
    func removeDeleted(in broker: Broker) {
        if topics.count > 2 * broker.topicCount { topics = topics.filter { broker.hasTopic($0.key) } }
    }
}

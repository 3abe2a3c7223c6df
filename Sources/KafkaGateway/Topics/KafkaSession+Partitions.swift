import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastPorts

extension KafkaSession {
    /// DescribeTopicPartitions (KIP-966). Only the leader reports a topic as missing: other nodes may not have it yet.
    func describeTopicPartitions(
        _ header: KafkaRequestHeader, _ request: DescribeTopicPartitionsRequest, frame: ByteSlice
    ) {
        let page = { [unowned self] (isAuthoritative: Bool) in
            var pages = PartitionPages(for: self, request, isAuthoritative: isAuthoritative)
            return pages.page()
        }
        guard mayBeStale(request), replica.leaderID != nil else { return respond(header, page(false)) }
        runOnLeader(
            header, frame: frame, timeoutMs: nil, execute: { $0.respond(page(true)) },
            refusal: { $0.respond(page(false)) })
    }

    private func mayBeStale(_ request: DescribeTopicPartitionsRequest) -> Bool {
        if request.topics.isEmpty { return !replica.isLeader }
        return request.topics.contains { isUnknownHere($0.name) }
    }

    /// DescribeLogDirs (key 35). All partitions share one directory. Deleted batches count towards a partition's size
    /// until all its batches in the same log segment are deleted.
    func describeLogDirs(_ header: KafkaRequestHeader, _ request: DescribeLogDirsRequest) {
        if let refusal = rights.refusal(.describe) {
            return respond(header, DescribeLogDirsResponse(errorCode: refusal, results: []))
        }
        let broker = gateway.broker
        var seen: Set<ByteString> = []
        let topics: [DescribeLogDirsResponse.Topic]
        if let requested = request.topics {
            topics = requested.compactMap { requested in
                // Describe each topic once, as Kafka does. A request that repeats a large topic would cost too much.
                guard seen.insert(requested.name).inserted, let topic = broker.topic(named: requested.name) else {
                    return nil
                }
                let numbers = Set(requested.partitions).filter { $0 >= 0 && Int($0) < topic.partitions.count }
                return numbers.isEmpty ? nil : .init(topic, numbers.sorted().map(Int.init))
            }
        } else {
            topics = broker.topics.map { .init($0, Array($0.partitions.indices)) }
        }
        let space = replica.diskSpace.lastReading?.space
        respond(
            header,
            DescribeLogDirsResponse(results: [
                .init(
                    logDir: gateway.settings.dataDirectory, topics: topics,
                    totalBytes: space.map { Int64(clamping: $0.total) } ?? -1,
                    usableBytes: space.map { Int64(clamping: $0.free) } ?? -1)
            ]))
    }
}

extension DescribeLogDirsResponse.Topic {
    fileprivate init(_ topic: Topic, _ numbers: [Int]) {
        self.init(
            name: topic.name,
            partitions: numbers.map {
                .init(partitionIndex: Int32(clamping: $0), partitionSize: topic.partitions[$0].byteCount)
            })
    }
}

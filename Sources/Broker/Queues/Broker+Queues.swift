import HoldfastBytes

extension PartitionKey {
    /// The only partition of the queue whose topic has this number.
    package init(queue: UInt32) { self.init(topic: queue, partition: 0) }
}

extension Broker {
    package var queueCount: Int { directory.queueCount }
    /// Memory of the queues, by the user who has declared them.
    package var queueUsage: SharedUsage<ByteString> { directory.queueUsage }
    package var routing: RoutingTable { _read { yield state.routing } }

    /// State of the queue whose topic has this number; nil for other topics. Release the result before `apply`, to
    /// avoid a copy-on-write.
    package func queue(ofTopic number: UInt32) -> QueueState? {
        directory.slot(number).flatMap { directory.topics[$0].queue }
    }

    /// Timestamp of the partition's first record, in milliseconds since 1970; nil if it has none. If the result is not
    /// exact, it is the timestamp of a later record in the same log segment.
    package func firstTimestamp(of key: PartitionKey) -> (time: Int64, isExact: Bool)? {
        guard let run = partition(key)?.run(0) else { return nil }
        return run.checkpoints.first.map { ($0.maxTimestamp, false) } ?? run.first.map { ($0.maxTimestamp, true) }
    }

    /// Offsets above the log start whose records need not be kept: the settled messages of a queue. Abort markers are
    /// kept. Without them, Kafka consumers would treat later records of the same producer as aborted.
    package func disposable(in key: PartitionKey) -> OffsetRanges {
        guard var settled = queue(ofTopic: key.topic)?.settled, !settled.isEmpty else { return OffsetRanges() }
        for aborted in partition(key)?.transactions.aborted ?? [] {
            settled.remove(aborted.lastOffset..<aborted.lastOffset + 1)
        }
        return settled
    }
}

import HoldfastBytes

extension PartitionKey {
    /// The only partition of the queue whose topic has this number.
    package init(queue: UInt32) { self.init(topic: queue, partition: 0) }
}

extension Broker {
    /// Number of queues, without the internal and exclusive ones.
    package var queueCount: Int { directory.queueCount - directory.hiddenQueueCount }
    /// Number of ranges in the attempt tables of all queues. The leader limits it.
    package var attemptCount: Int { directory.attemptTotal }
    /// Topic numbers of the internal queues, ascending, without the pending lists.
    package var internalQueues: [UInt32] { directory.internalQueues }
    package var exclusiveQueues: ExclusiveQueues { _read { yield directory.exclusiveQueues } }
    /// Numbers of all topics that may be queues of clients. The exclusive queues come last.
    package var queueCandidates: [UInt32] { (queueCount > 0 ? topicNumbers : []) + exclusiveQueues.numbers }
    package var routing: RoutingTable { _read { yield state.routing } }

    /// Topic number of a client's queue, which may be exclusive; nil if there is no such queue.
    package func number(ofQueue name: QueueName) -> UInt32? {
        let topic = name.topicName
        return exclusiveQueues.number(named: topic) ?? topicNumber(named: topic).flatMap { storesQueue($0) ? $0 : nil }
    }

    /// Partition of the internal queue with this name; nil if that queue was not declared yet.
    package func internalQueue(named name: ByteString) -> PartitionKey? {
        directory.number(ofInternalQueue: name).map(PartitionKey.init(queue:))
    }

    /// Whether the topic stores the messages of a queue, which may be internal.
    package func storesQueue(_ number: UInt32) -> Bool {
        directory.queueCount > 0 && directory.slot(number).map { directory.topics[$0].settings.isQueue } ?? false
    }

    /// State of the queue whose topic has this number, which may be internal; nil for other topics. Release the result
    /// before `apply`, to avoid a copy-on-write.
    package func queue(ofTopic number: UInt32) -> QueueState? {
        directory.slot(number).flatMap { directory.topics[$0].queue }
    }

    /// Offset of a queue's first message that was stored after the last change of any policy. It may be the end offset.
    /// Nil if there is no such queue.
    package func offsetAfterPolicyChange(in key: PartitionKey) -> Int64? {
        guard let start = queue(ofTopic: key.topic)?.policyStart else { return nil }
        return start.version == virtualHosts.policiesChangedAt ? start.offset : partition(key)?.endOffset
    }

    /// Timestamp of the partition's first record, in milliseconds since 1970; nil if it has none. If the result is not
    /// exact, it is the timestamp of a later record in the same log segment.
    package func firstTimestamp(of key: PartitionKey) -> (time: Int64, isExact: Bool)? {
        guard let partition = partition(key) else { return nil }
        if let segment = partition.remoteSegments.first { return (segment.maxTimestamp, false) }
        let run = partition.run(0)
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

extension TopicDirectory {
    func hasPartition(_ key: PartitionKey) -> Bool {
        slot(key.topic).map { Int(key.partition) < topics[$0].partitions.count } ?? false
    }

    /// Whether a partition has records of the producer's open transaction.
    func hasOpenRecords(of producer: Int64, in key: PartitionKey) -> Bool {
        guard let slot = slot(key.topic), Int(key.partition) < topics[slot].partitions.count else { return false }
        return topics[slot].partitions[Int(key.partition)].transactions.open.contains { $0.producer == producer }
    }

    /// Changes a partition. Returns the result of `change`; nil if there is no such partition.
    mutating func update<Result>(_ key: PartitionKey, _ change: (inout PartitionState) -> Result) -> Result? {
        let partition = Int(key.partition)
        guard let slot = slot(key.topic), partition < topics[slot].partitions.count else { return nil }
        let result = change(&topics[slot].partitions[partition])
        if !topics[slot].partitions[partition].isInUnsealedList { list(key, slot: slot) }
        return result
    }

    mutating func append(_ item: ProduceItem, index: UInt64, epoch: Int32, now: Int64) -> BrokerError? {
        updateProducer(of: item) { $0.append(item, index: index, epoch: epoch, now: now) } ?? .unknownPartition
    }

    /// Like `update`, for a change that may give the item's producer a state in the partition.
    private mutating func updateProducer<Result>(of item: ProduceItem, _ change: (inout PartitionState) -> Result)
        -> Result?
    {
        var added = 0
        let result = update(item.key) { partition in
            let before = partition.producers.memoryBytes
            defer { added = partition.producers.memoryBytes - before }
            return change(&partition)
        }
        producerStates.add(added, to: ProducerRegistry.ownerNumber(of: item.producerId))
        return result
    }

    /// Appends the marker that ends a transaction. Does nothing if the partition was deleted during the transaction.
    mutating func appendMarker(_ item: ProduceItem, index: UInt64, epoch: Int32, commits: Bool) {
        _ = updateProducer(of: item) { $0.appendMarker(item, index: index, epoch: epoch, commits: commits) }
    }

    mutating func deleteRecords(_ key: PartitionKey, before offset: Int64) -> ApplyResult {
        update(key) { partition in
            partition.trim(before: offset).map { .recordsDeleted(logStartOffset: $0) }
                ?? .refused(.offsetOutOfRange(logStart: partition.logStartOffset, end: partition.endOffset))
        } ?? .refused(.unknownPartition)
    }

    /// Replaces batches of several partitions. Returns the partitions that have refused the new batches.
    mutating func replace(_ replacement: Replacement, index: UInt64) -> [PartitionKey] {
        var refused: [PartitionKey] = []
        for (part, rows) in replacement.replaced {
            let refusal = update(part.key) { $0.replace(part, rows, index: index) } ?? .unknownPartition
            if refusal != nil { refused.append(part.key) }
        }
        return refused
    }
}

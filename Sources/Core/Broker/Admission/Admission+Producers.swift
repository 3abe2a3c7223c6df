import HoldfastRecords

/// Compares batches of idempotent producers with their earlier batches, including those that are not applied yet.
extension Admission {
    enum SequenceCheck {
        /// The batch can be appended. The value is the producer's state so far; nil if the producer is new in the
        /// partition.
        case next(ProducerState?)
        case decided(AdmissionOutcome)
    }

    func checkSequence(
        _ header: RecordBatchHeader, _ key: PartitionKey, pendingIndex: Int?, broker: Broker, slot: Int,
        _ earlier: EarlierBatches
    ) -> SequenceCheck {
        let partition = Int(key.partition)
        let stored = stored(header.producerId, in: broker.directory.topics[slot].partitions[partition].producers)
        let pendingState = pendingIndex.flatMap { pending[$0].producer(header.producerId) }
        if let known = pendingState ?? stored {
            switch known.checkSequence(of: header) {
            case .next: break
            case .duplicate(let batch):
                return .decided(
                    outcome(
                        ofDuplicate: batch, pendingIndex: pendingIndex,
                        broker.directory.topics[slot].partitions[partition]))
            case .refused(.duplicateSequence) where pendingState != nil:
                return .decided(
                    outcomeOfOldDuplicate(
                        header, stored: stored, pendingIndex: pendingIndex,
                        broker.directory.topics[slot].partitions[partition]))
            // The missing batch may have gone to the previous leader, and the client is about to send it here.
            case .refused(.outOfOrderSequence) where pendingState == nil && known.lastIndex <= inheritedIndex:
                return .decided(.rejected(.outOfOrderSequence(expected: nil)))
            case .refused(let error): return .decided(.rejected(error))
            }
        }
        let registered = broker.state.producers.entry(of: header.producerId)
        if let registered, header.producerEpoch < registered.epoch {
            return .decided(.rejected(.invalidProducerEpoch(current: registered.epoch)))
        }
        if pendingState == nil, stored == nil, header.baseSequence != 0,
            case let remembered = broker.state.producers.entry(ofRemembered: header.producerId),
            !allowsAnySequence(behind: earlier, remembered, broker.directory.topics[slot])
        {
            return .decided(.rejected(.outOfOrderSequence(expected: nil)))
        }
        return .next(pendingState ?? stored)
    }

    /// True if a producer that the partition does not know may begin with another sequence than 0.
    ///
    /// Kafka always allows this since KIP-360, because a partition forgets a producer when its records are deleted. But
    /// a batch that is still on its way could then be lost:
    ///
    /// 1. A client sends batch 1 to node 1, which does not lead any more, and batch 2 to node 2, the new leader.
    /// 2. Node 2 accepts batch 2 as the first batch of the producer. Node 1 refuses batch 1.
    /// 3. The client sends batch 1 to node 2, which refuses it, too: its sequence is now out of order.
    ///
    /// So all earlier batches must have been refused permanently. If the gateway does not know that, any sequence is
    /// allowed only if the partition may have forgotten the producer. That is so if its id has expired, if its state
    /// was evicted somewhere, or if the topic was recreated after the id was assigned.
    private func allowsAnySequence(
        behind earlier: EarlierBatches, _ remembered: ProducerRegistry.Entry?, _ topic: Topic
    ) -> Bool {
        switch earlier {
        case .missing: false
        case .refused(from: 0): true
        case .refused, .unknown: remembered.map { $0.allocatedAt <= topic.recreatedAt } ?? true
        }
    }

    private func stored(_ id: Int64, in table: ProducerTable) -> ProducerState? {
        return table.state(of: id)
    }

    private func outcome(
        ofDuplicate batch: ProducerState.Batch, pendingIndex: Int?, _ partition: PartitionState
    ) -> AdmissionOutcome {
        if batch.baseOffset < partition.endOffset {
            return .duplicate(
                baseOffset: batch.baseOffset, logAppendTime: batch.appendTime,
                logStartOffset: partition.logStartOffset)
        }
        return .pendingDuplicate(
            baseOffset: batch.baseOffset, logAppendTime: batch.appendTime, logStartOffset: partition.logStartOffset,
            index: pendingIndex.flatMap { pending[$0].entry(holding: batch.baseOffset) })
    }

    /// Decides the outcome of a duplicate batch that is older than its producer's last five. Clients treat the error
    /// `duplicateSequence` as success, so the original batch must be applied first. Its log entry is unknown, so the
    /// response waits until all accepted batches of the partition are applied.
    private func outcomeOfOldDuplicate(
        _ header: RecordBatchHeader, stored: ProducerState?, pendingIndex: Int?, _ partition: PartitionState
    ) -> AdmissionOutcome {
        switch stored?.checkSequence(of: header) {
        case .duplicate(let batch): outcome(ofDuplicate: batch, pendingIndex: pendingIndex, partition)
        case .refused(.duplicateSequence): .rejected(.duplicateSequence)
        case .next, .refused, nil:
            .pendingDuplicate(
                baseOffset: -1, logAppendTime: -1, logStartOffset: partition.logStartOffset,
                index: pendingIndex.flatMap { pending[$0].lastEntry })
        }
    }
}

extension ResourceLimits {
    /// Checks the memory limits of the producer's owner for a batch that needs new state: the producer's first batch in
    /// the partition (`isNew`), or one that adds the partition to a transaction. Only applied state is counted. The
    /// limit on uncommitted bytes bounds how far batches in flight can overshoot.
    func refusal(of producer: Int64, isNew: Bool, _ broker: Broker) -> BrokerError? {
        let owner = broker.owner(ofProducer: producer) ?? .anonymous
        // The nodes' own producers carry the RocketMQ sends of all users, so they are never refused.
        if owner == .cluster { return nil }
        if isNew {
            let states = broker.use(of: .producerStates, by: owner)
            if let error = refusal(ProducerTable.singleBytes, of: .producerStates, for: owner, states) { return error }
        }
        guard let open = broker.transaction(ofProducer: producer),
            open.memoryBytes > Transaction.baseBytes(of: open.name)
        else { return nil }
        return refusal(
            MemoryLayout<PartitionKey>.stride, of: .transactions, for: owner, broker.use(of: .transactions, by: owner))
    }
}

extension ProducerState {
    func checkSequence(of header: RecordBatchHeader) -> SequenceCheckResult {
        checkSequence(epoch: header.producerEpoch, firstSequence: header.baseSequence, recordCount: header.recordCount)
    }
}

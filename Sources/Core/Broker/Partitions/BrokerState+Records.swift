import HoldfastBytes

extension BrokerState {
    mutating func apply(_ command: RecordCommand, _ changes: inout BrokerChanges) -> ApplyResult {
        switch command {
        case .produce(let table):
            let rejected = produce(table, &changes)
            if rejected.isEmpty { countDeadLetters(in: table) }
            return .produced(rejected: rejected)
        case .delete(let key, let offset):
            changes.insert(key)
            let start = partition(key)?.logStartOffset
            defer { if partition(key)?.logStartOffset != start { noteRemoval(ofTopic: key.topic, isDeletion: false) } }
            return deleteRecords(key, before: offset)
        case .expire(let key, let offset):
            // A group may have appeared or gone back since the proposal, or the topic may have got the setting.
            changes.insert(key)
            return deleteRecords(key, before: deletableEnd(of: key, before: offset))
        case .replace(let replacement):
            let refused = directory.replace(replacement, index: appliedIndex)
            for part in replacement.parts where part.lastRemovedEarly >= 0 && !refused.contains(part.key) {
                countEarlyCompaction(in: part.key, through: part.lastRemovedEarly)
            }
            return .replaced(refused: refused)
        case .expireIDs(let stamp):
            dedup.expire(stamp)
            return .done
        case .addRemoteSegment(let key, let segment, let generation):
            return add(segment, to: key, generation: generation)
        case .checkpointImport(let checkpoints):
            store(checkpoints)
            return .done
        }
    }

    mutating func produce(_ table: ProduceTable, _ changes: inout BrokerChanges) -> [RejectedItem] {
        let epoch = LeaderEpochs.epoch(of: appliedTerm)
        var rejected: [RejectedItem] = []
        for item in table.items {
            changes.insert(item.key)
            var refusal: BrokerError?
            if item.isTransactional {
                let producer = ProducerIdentity(id: item.producerId, epoch: item.producerEpoch)
                if item.flags & ProduceItem.joinsTransactionFlag != 0 {
                    transactions.join(item.key, of: producer, index: appliedIndex, now: clock)
                }
                if directory.hasPartition(item.key) { refusal = transactions.refusal(of: producer, in: item.key) }
            }
            refusal = refusal ?? directory.append(item, index: appliedIndex, epoch: epoch, now: clock)
            if let refusal {
                rejected.append(
                    RejectedItem(
                        key: item.key, baseOffset: item.baseOffset, recordCount: item.recordCount, error: refusal))
            } else if item.isTransactional || virtualHosts.policiesChangedAt > 0 {
                directory.onAppended(item, policyVersion: virtualHosts.policiesChangedAt, now: clock)
                if item.isTransactional, isForwarder(item.producerId) {
                    _ = directory.update(item.key) { $0.transactions.markForwarded(item.producerId) }
                }
            }
        }
        if let ids = table.ids { apply(ids, rejected: rejected) }
        return rejected
    }

    private func isForwarder(_ producer: Int64) -> Bool {
        guard level.rules.hidesUndelivered, let slot = transactions.slot(producer: producer) else { return false }
        return transactions[slot].name.hasPrefix(TopicName.forwarderPrefix)
    }
}

import HoldfastBytes

extension BrokerState {
    mutating func apply(_ command: QueueCommand, _ changes: inout BrokerChanges) -> ApplyResult {
        switch command {
        case .declare(let declaration, let id):
            return onDeclared(declaration, directory.declare(declaration, id: id, index: appliedIndex))
        case .declareExclusive(let declaration, let client):
            return onDeclared(declaration, directory.declare(declaration, exclusiveTo: client))
        case .declareInternal(let name): return directory.declareInternal(name)
        case .update(let update):
            let rejected = produce(update.table, &changes)
            let refusing = Set(rejected.map(\.key.topic))
            for step in update.steps {
                if let move = step.moves.first, move.cause == .redrive {
                    let isStored = move.targets.allSatisfy { hasTaken($0, refusing) }
                    if isStored, update.subscriptions.allSatisfy(canRedeliver) {
                        deleteRedriven(move.offsets, in: PartitionKey(topic: step.queue, partition: 0), &changes)
                    }
                    continue
                }
                let done = step.moves.filter { $0.targets.contains { hasTaken($0, refusing) } }
                let streamStart = logStart(ofStreamWithGroups: step.queue)
                if step.queue != QueueUpdate.Step.noQueue { changes.insert(PartitionKey(queue: step.queue)) }
                let formerSegments = remoteSegments(of: PartitionKey(queue: step.queue))
                if !step.spare.offsets.isEmpty, !refusing.contains(step.queue),
                    let first = update.table.items.first(where: { $0.key.topic == step.queue })
                {
                    directory.addSpare(step.spare, from: first.baseOffset, toQueue: step.queue)
                }
                directory.apply(step, moved: done.map(\.offsets))
                retireRemoteSegments(formerSegments, of: PartitionKey(queue: step.queue))
                countLosses(of: step, moves: done)
                if done.first?.cause == .restore { countRestored(update.table, inQueue: step.queue) }
                if let streamStart { countMissed(in: PartitionKey(queue: step.queue), from: streamStart) }
            }
            if !update.table.items.isEmpty, update.steps.contains(where: copiesTransactionParts) {
                directory.markTransactionParts(in: update.table)
            }
            for step in update.subscriptions {
                let done = step.moves.filter { $0.targets.contains { hasTaken($0, refusing) } }
                subscriptions.apply(step, moved: done.map(\.offsets))
                countLosses(of: step, moved: done.map(\.offsets))
            }
            for change in update.sessions { sessions.apply(change) }
            return .produced(rejected: rejected)
        }
    }

    /// Creates a delayed exchange, and its owner's missing delay queues. They take the dead letters that cannot
    /// wait for a new delay queue.
    mutating func declare(delayed exchange: ExchangeDeclaration) -> ApplyResult {
        for wait in DelayQueueName.allWaits {
            let name = directory.delayQueue(milliseconds: wait, of: Principal(declaredBy: exchange.owner))
            if case .refused(let error) = directory.declareInternal(name) { return .refused(error) }
        }
        return routing.apply(.declare(exchange), directory, index: appliedIndex)
    }

    /// Whether the originals of a redrive will reach their group. A reset, a deletion of records or a change to
    /// compaction may have come first in the log.
    private func canRedeliver(_ step: SubscriptionStep) -> Bool {
        guard let topic = subscriptions[step.subscription]?.topic, let slot = directory.slot(topic),
            let start = partition(PartitionKey(topic: topic, partition: step.partition))?.logStartOffset
        else { return false }
        return !directory.topics[slot].settings.compacts
            && step.attempts.ranges.first?.offsets.lowerBound ?? .max >= start
    }

    /// Deletes dead letters, unless older ones are left because an operator has dropped the entry that moved those.
    private mutating func deleteRedriven(_ offsets: OffsetRanges, in key: PartitionKey, _ changes: inout BrokerChanges)
    {
        guard let start = partition(key)?.logStartOffset else { return }
        let end = offsets.firstAbsent(from: start)
        guard end > start, !subscriptions.hasRedriven(in: key, before: end) else { return }
        _ = apply(RecordCommand.delete(key, before: end), &changes)
    }

    private func copiesTransactionParts(_ step: QueueUpdate.Step) -> Bool {
        if step.moves.isEmpty, !directory.mayHaveTransactionParts(at: step.settled, in: step.queue) { return false }
        return directory.copiedOffsets(of: step).contains { directory.mayHaveTransactionParts(at: $0, in: step.queue) }
    }

    private func hasTaken(_ topic: UInt32, _ refusing: Set<UInt32>) -> Bool {
        directory.slot(topic) != nil && !refusing.contains(topic)
    }
}

import HoldfastBytes

extension BrokerState {
    mutating func apply(_ command: TransactionCommand, by author: Principal, _ changes: inout BrokerChanges)
        -> ApplyResult
    {
        switch command {
        case .initialize(let name, let timeout, let expected):
            return initialize(name, for: author, timeoutMilliseconds: timeout, expected: expected)
        case .add(let name, let producer, let partitions, let group):
            return transactions.change(name, of: producer) { [appliedIndex, clock] transaction in
                transaction.add(partitions, group: group, index: appliedIndex, now: clock)
            }
        case .addOffsets(let name, let producer, let group, let offsets):
            let known = offsets.filter { directory.hasPartition($0.key) }
            let result = transactions.add(known, group: group, to: name, producer)
            guard case .done = result else { return result }
            return .offsetsCommitted(unknown: offsets.map(\.key).filter { !directory.hasPartition($0) })
        case .end(let end): return self.end(end, &changes)
        case .expire(let time, let slots):
            transactions.expire(before: confirmed(time), in: slots)
            return .done
        case .evict(let names, let keeping):
            if transactions.evict(names, keeping: Int(keeping)) { losses.forgotTransactionalIDsAt = clock }
            return .done
        case .restore(let name):
            restore(name)
            return .done
        }
    }

    private mutating func restore(_ name: ByteString) {
        guard transactions.slot(named: name) == nil, let entry = transactions.evicted.remove(name),
            transactions.slot(producer: entry.producerID) == nil, let owner = producers.owner(of: entry.producerID)
        else { return }
        transactions.insert(entry.restored(name: name, owner: owner, at: clock))
    }

    private mutating func initialize(
        _ name: ByteString, for owner: Principal, timeoutMilliseconds: Int32, expected: ProducerIdentity?
    ) -> ApplyResult {
        if let refusal = producers.refusal(of: owner) { return .refused(refusal) }
        restore(name)
        guard let slot = transactions.slot(named: name) else {
            let producer = producers.allocate(bumping: nil, for: owner, index: appliedIndex)
            transactions.insert(
                Transaction(
                    name: name, owner: owner, producer: producer, timeoutMilliseconds: timeoutMilliseconds,
                    updatedAt: clock))
            return .producer(producer)
        }
        if let refusal = transactions[slot].validateEpochBump(expected) { return .refused(refusal) }
        if transactions[slot].isOngoing { return .refused(.concurrentTransactions) }
        let isOwn = transactions[slot].owner == owner
        renew(slot, timeoutMilliseconds: timeoutMilliseconds, expected: isOwn ? expected : nil)
        if !isOwn {
            let producer = producers.allocate(bumping: nil, for: owner, index: appliedIndex)
            transactions.update(slot) {
                $0.owner = owner
                $0.producer = producer
            }
        }
        return .producer(transactions[slot].producer)
    }

    /// Gives the next epoch of the transactional id to a new producer, or to the producer with the identity `expected`.
    private mutating func renew(_ slot: Int, timeoutMilliseconds: Int32, expected: ProducerIdentity?) {
        // If `expected` is the previous identity, the request is a retry after a lost response. The epoch then stays.
        let isRetry = expected.map { $0 != transactions[slot].producer } ?? false
        if !isRetry { bump(slot, keepsProducer: expected != nil) }
        transactions.update(slot) { [clock] transaction in
            transaction.timeoutMilliseconds = timeoutMilliseconds
            transaction.clear(.empty, at: clock)
        }
    }

    /// Gives the transactional id its next epoch, or a new producer id if no epoch is left. With `keepsProducer`, the
    /// old identity is remembered, so that its producer can request the new identity.
    private mutating func bump(_ slot: Int, keepsProducer: Bool) {
        let old = transactions[slot].producer
        let owner = transactions[slot].owner
        let isEpochExhausted = old.epoch >= Int16.max - 1
        let new =
            isEpochExhausted
            ? producers.allocate(bumping: nil, for: owner, index: appliedIndex)
            : ProducerIdentity(id: old.id, epoch: old.epoch + 1)
        producers.record(new)
        transactions.update(slot) { transaction in
            transaction.producer = new
            transaction.previous = keepsProducer ? old : nil
        }
    }

    /// Ends a transaction: appends the markers to all its partitions and, if it commits, also commits its offsets.
    private mutating func end(_ end: TransactionEnd, _ changes: inout BrokerChanges) -> ApplyResult {
        guard let slot = transactions.slot(named: end.name) else { return .refused(.unknownTransaction) }
        if let refusal = transactions[slot].refusal(of: end.producer) { return .refused(refusal) }
        guard transactions[slot].isOngoing || end.next == .bump && !end.commits else {
            return .refused(.invalidTransactionState)
        }
        if case .initialize(_, let expected) = end.next, let refusal = transactions[slot].validateEpochBump(expected) {
            return .refused(refusal)
        }
        if end.commits {
            let topics = countedTopics(of: transactions[slot])
            transactions.update(slot) { [appliedIndex] in
                $0.committedTopics = topics
                $0.commitIndex = appliedIndex
            }
        }
        countAbort(of: transactions[slot], by: end.initiator)
        for marker in end.table.items {
            changes.insert(marker.key)
            let stable = directory.stableOffset(ofQueueBefore: marker)
            directory.appendMarker(
                marker, index: appliedIndex, epoch: LeaderEpochs.epoch(of: appliedTerm), commits: end.commits)
            if let stable { directory.onMarker(marker, commits: end.commits, stable: stable, now: clock) }
        }
        dedup.apply(end)
        if end.commits {
            let owner = transactions[slot].owner
            for group in transactions[slot].groups { _ = commit(group.offsets, of: group.group, by: owner) }
        }
        transactions.end(slot, end.commits ? .committed : .aborted, at: clock)
        switch end.next {
        case .keep: break
        case .bump: bump(slot, keepsProducer: true)
        case .initialize(let timeout, let expected):
            renew(slot, timeoutMilliseconds: timeout, expected: expected)
        }
        return .producer(transactions[slot].producer)
    }

    /// Topics in which an open transaction has records, sorted. A topic that has refused its records must not hold up
    /// the commit. A transaction without any record counts all its topics: forwarders request copies that way.
    private func countedTopics(of transaction: Transaction) -> [UInt32] {
        let written = transaction.partitions.filter { directory.hasOpenRecords(of: transaction.producer.id, in: $0) }
        var topics: [UInt32] = []
        for key in written.isEmpty ? transaction.partitions : written where key.topic != topics.last {
            topics.append(key.topic)
        }
        return topics
    }
}

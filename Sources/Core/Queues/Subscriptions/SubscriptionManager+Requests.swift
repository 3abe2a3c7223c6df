import HoldfastBroker
import HoldfastBytes
import HoldfastNode

extension SubscriptionManager {
    // MARK: Consumers

    /// Accepts, releases, rejects or renews the messages of `receipts`. `milliseconds` is the time until the next
    /// delivery, for `release` and `renew`. The reply tells for each receipt whether it was valid. Accepting or
    /// rejecting a settled message succeeds, so the call can be repeated. Receipts of the group's retries are valid
    /// with any topic.
    package func settle(
        _ receipts: [TakeReceipt], group: ByteString, topic: UInt32, _ type: AckType, milliseconds: Int64,
        by user: Principal, _ reply: @escaping SubscriptionReply<[Bool]>
    ) {
        guard context.isOpen else { return reply(.failure(.notLeading)) }
        context.charge(Steps.request + receipts.count)
        let owner = find(group: group, topic: topic)
        let hasOthers = receipts.contains { $0.subscription != owner?.id }
        let retries =
            hasOthers ? context.broker.retryTopic(ofGroup: group).flatMap { find(group: group, topic: $0) } : nil
        let results = receipts.map { receipt in
            let owner = receipt.subscription == retries?.id ? retries : owner
            guard let owner, owner.id == receipt.subscription,
                let partition = agenda.partition(receipt.partition, of: owner), 0..<partition.next ~= receipt.offset
            else { return false }
            return settle(receipt, in: partition, type, milliseconds, by: user)
        }
        log.whenStored { [context] isStored in
            guard isStored else { return reply(.failure(.notLeading)) }
            let isCurrent = owner.map { context.broker.subscriptions.has($0.id) } ?? false
            let hasRetries = retries.map { context.broker.subscriptions.has($0.id) } ?? false
            reply(
                .success(zip(results, receipts).map { $0 && ($1.subscription == retries?.id ? hasRetries : isCurrent) })
            )
        }
    }

    private func settle(
        _ receipt: TakeReceipt, in partition: SubscribedPartition, _ type: AckType, _ milliseconds: Int64,
        by user: Principal
    ) -> Bool {
        let offsets = receipt.offset..<receipt.offset + 1
        let isFinal = type == .accept || type == .reject
        guard var attempt = partition.attempts[receipt.offset]?.clamped(to: offsets), attempt.mark != .rejected else {
            return isFinal
        }
        guard attempt.token == receipt.token, receipt.token != 0, attempt.phase != .locked else { return false }
        if type == .accept, receipt.isOrdered, followsFailure(attempt, in: partition) {
            _ = settle(receipt, in: partition, .release, 0, by: user)
            return false
        }
        if isFinal {
            finish(attempt, in: partition, type, by: user)
            return true
        }
        if attempt.phase == .moving || type == .renew && attempt.mark == .postponed { return false }
        attempt.phase = .invisible
        attempt.due = ledger.dueTime(after: milliseconds)
        if type == .release { attempt.mark = .postponed }
        ledger.record(attempt, in: partition)
        return true
    }

    /// Whether the partition's oldest message was released, and this later one can come again after it. Accepting the
    /// later one would let the oldest be processed last.
    private func followsFailure(_ attempt: Attempt, in partition: SubscribedPartition) -> Bool {
        guard let oldest = partition.attempts.ranges.first, oldest.mark == .postponed else { return false }
        return oldest.offsets.lowerBound < attempt.offsets.lowerBound
            && max(oldest.count, attempt.count) < partition.owner.settings.deliveryLimit
    }

    /// Accepts or rejects messages. A rejection is logged at once, because its dead letter may have to wait.
    private func finish(_ attempt: Attempt, in partition: SubscribedPartition, _ type: AckType, by user: Principal) {
        if type == .accept {
            context.environment.subscriptionEvents.accepted += attempt.offsets.count
            return ledger.settle(attempt.offsets, in: partition)
        }
        if attempt.phase == .moving { return }
        var rejected = Attempt(attempt.offsets, count: attempt.count)
        rejected.mark = .rejected
        rejected.phase = .dead
        ledger.record(rejected, in: partition)
        partition.noteRejection(of: attempt.offsets, by: user)
    }

    /// Applies a session's acknowledgements to the records that it has locked. If it does not hold all of them, this
    /// changes nothing and returns false. The ranges must ascend. The client may learn of success only after
    /// `QueueManager.whenStored`.
    package func acknowledge(
        _ ranges: [(offsets: Range<Int64>, type: AckType)], group: ByteString, at key: PartitionKey,
        token: UInt64, by user: Principal
    ) -> Bool {
        context.charge(Steps.request + ranges.count)
        guard context.isOpen, let owner = find(group: group, topic: key.topic),
            let partition = agenda.partition(key.partition, of: owner),
            var start = context.broker.partition(key)?.logStartOffset
        else { return false }
        var held: [(Attempt, AckType)] = []
        for (offsets, type) in ranges {
            start = max(start, offsets.lowerBound)
            while start < offsets.upperBound {
                context.charge(2)
                guard let attempt = partition.attempts[start]?.clamped(to: start..<offsets.upperBound),
                    attempt.phase == .locked, attempt.token == token
                else { return false }
                held.append((attempt, type))
                start = attempt.offsets.upperBound
            }
        }
        for (var attempt, type) in held {
            switch type {
            case .accept, .reject: finish(attempt, in: partition, type, by: user)
            case .release: ledger.expire(attempt, in: partition)
            case .renew:
                attempt.due = ledger.lockEnd(for: owner)
                ledger.set(attempt, in: partition)
            }
        }
        return true
    }

    // MARK: Operators

    /// Makes a subscription unless it exists. `start` is the `wish` of `GroupRecord.start`.
    package func subscribe(
        group: ByteString, topic: UInt32, _ kind: Subscription.Kind, at start: SubscriptionStart? = nil,
        by user: Principal, _ reply: @escaping SubscriptionReply<Void>
    ) {
        guard context.isOpen, context.broker.subscriptions.id(group: group, topic: topic) == nil else {
            return log.whenStored { reply($0 ? .success(()) : .failure(.notLeading)) }
        }
        starter.start(group: group, topic: topic, kind, at: start, resets: false, by: user, reply)
    }

    /// Lets a subscription begin again at `start`, or makes it. All its receipts and locks become invalid.
    package func reset(
        group: ByteString, topic: UInt32, _ kind: Subscription.Kind, to start: SubscriptionStart,
        by user: Principal = .anonymous, _ reply: @escaping SubscriptionReply<Void>
    ) {
        starter.start(group: group, topic: topic, kind, at: start, resets: true, by: user, reply)
    }

    /// Returns dead letters to their group; see `GroupRedrive`. The error is `unknownTopic` if the group never had any,
    /// and `entryFull` if the request should be retried later. At a record whose copy would lack its headers, the
    /// redrive stops with `unreadableRecords`.
    package func redrive(_ request: any RedriveRequest, _ reply: @escaping SubscriptionReply<RedriveCounts>) {
        guard context.isOpen else { return reply(.failure(.notLeading)) }
        guard let topic = context.broker.topicNumber(named: Subscription.deadLetterTopic(ofGroup: request.group)),
            context.broker.isQueue(topic: topic) == false
        else { return reply(.failure(.refused(.unknownTopic))) }
        guard redrives[request.group] == nil else { return reply(.failure(.refused(.entryFull))) }
        let redrive = GroupRedrive(request, from: PartitionKey(topic: topic, partition: 0), self, reply)
        redrives[request.group] = redrive
        redrive.advance()
    }

    /// Whether a redrive has proposed retries of the group that are not applied yet.
    package func isStoringRetries(of group: ByteString) -> Bool { redrives[group]?.isStoringRetries == true }

    /// The error is `entryFull` if the partition has too many unsettled messages.
    func partition(forRedeliveryAt key: PartitionKey, group: ByteString) throws(SubscriptionError)
        -> SubscribedPartition
    {
        guard let owner = find(group: group, topic: key.topic), let stored = context.broker.subscriptions[owner.id],
            let partition = agenda.partition(key.partition, of: owner)
        else { throw .refused(.unknownPartition) }
        refresh(owner, stored)
        if partition.attempts.messageCount >= ledger.partitionLimit(for: owner.quotaUsage) {
            throw .refused(.entryFull)
        }
        return partition
    }

    /// Delivers settled messages to the group again, with a new delivery count.
    func redeliver(_ offsets: [Int64], in partition: SubscribedPartition) {
        redriven[partition.key.topic, default: []].insert(partition.owner.id)
        for offset in offsets where offset < partition.next {
            // The log recognizes a redrive by the count 0, which a delivery in the same entry would overwrite. So hide
            // the message until the entry is stored.
            var attempt = Attempt(offset..<offset + 1, count: 0, due: ledger.dueTime(after: 500))
            attempt.phase = .invisible
            partition.redrivenEnd = max(partition.redrivenEnd, offset + 1)
            // A message that is still unsettled comes again, or gets another dead letter.
            if partition.attempts[offset]?.phase ?? .moving == .moving { ledger.record(attempt, in: partition) }
        }
        log.whenStored { [context, ledger] _ in
            for offset in offsets where context.isOpen {
                guard let attempt = partition.attempts[offset], attempt.awaitsRedrive else { continue }
                ledger.expire(attempt.clamped(to: offset..<offset + 1), in: partition)
            }
        }
    }

    /// A redrive has deleted dead letters, which never expire. So retention must wait until their unsettled originals
    /// are dead letters again. Returns the offset up to which it may delete now.
    func prepareRetention(at key: PartitionKey, before offset: Int64) -> Int64 {
        var allowed = offset
        let ids = context.broker.subscriptions.redriven(inTopic: key.topic).union(redriven[key.topic] ?? []).sorted()
        for id in ids {
            guard let partition = agenda.subscription(id)?.partitions[key.partition],
                let first = partition.attempts.ranges.first?.offsets.lowerBound,
                first < min(offset, partition.redrivenEnd)
            else { continue }
            partition.expiring = first..<min(offset, partition.redrivenEnd)
            agenda.markDue(partition)
            allowed = min(allowed, first)
        }
        return allowed
    }

    /// Counts the messages of a subscription in one partition, or in all if `partition` is nil.
    package func counts(of stored: Subscription, partition: UInt32? = nil) -> SubscriptionCounts {
        let broker = context.broker
        let owner = agenda.loaded[stored.id]
        let limit = ledger.partitionLimit(for: owner?.quotaUsage ?? context.quotas.quotaUsage(of: stored.owner))
        var sum = SubscriptionCounts()
        let count = UInt32(broker.partitionCount(ofTopic: stored.topic) ?? 0)
        for number in partition.map({ min($0, count)..<min($0, count) + 1 }) ?? 0..<count {
            guard let state = broker.partition(PartitionKey(topic: stored.topic, partition: number)) else { continue }
            let view = owner?.partitions[number]
            let unsettled = view?.attempts.messageCount ?? stored[number].attempts.messageCount
            let counts = view?.counts ?? SubscriptionCounts()
            sum.backlog += Int(max(state.endOffset - max(view?.next ?? stored[number].next, state.logStartOffset), 0))
            sum.inFlight += unsettled - counts.retrying - counts.deadPending
            sum.retrying += counts.retrying
            sum.deadPending += counts.deadPending
            sum.deleted += Int(stored[number].missed)
            sum.filtered += counts.filtered
            sum.isAtLimit = sum.isAtLimit || unsettled >= limit
            sum.deadLetterProblem = sum.deadLetterProblem ?? counts.deadLetterProblem
        }
        return sum
    }
}

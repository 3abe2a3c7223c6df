import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Names of the headers that a subscription adds to a dead letter. All values are texts. See KIP-1191.
package enum DeadLetterHeader {
    /// Beginning of all names but that of `topicNumber`.
    package static let prefix: ByteString = "__dlq.errors."
    package static let topic: ByteString = "__dlq.errors.topic"
    package static let partition: ByteString = "__dlq.errors.partition"
    package static let offset: ByteString = "__dlq.errors.offset"
    package static let group: ByteString = "__dlq.errors.group"
    package static let deliveryCount: ByteString = "__dlq.errors.delivery.count"
    package static let reason: ByteString = "__dlq.errors.message"
    /// Timestamp of the original, in milliseconds since 1970.
    package static let timestamp: ByteString = "__dlq.errors.timestamp"
    /// Number of the topic that the subscription has read. Only the dead letters of subscriptions have this header.
    package static let topicNumber: ByteString = "hf.topic"
}

/// Moves dead messages to `.DLQ.<group>`. A message that cannot be moved stays unsettled, and is tried again.
final class SubscriptionDeadLetters: Moving {
    /// Number of headers above which the copy is a placeholder. A redrive could not read many more.
    private static let maximumHeaders = 32_000

    let mover: Mover
    private let agenda: SubscriptionAgenda
    private let ledger: AttemptLedger
    private let cache: BatchCache
    /// Topics whose creation or new source is in the log and not applied yet.
    private var changing: Set<ByteString> = []

    init(_ mover: Mover, agenda: SubscriptionAgenda, ledger: AttemptLedger, cache: BatchCache) {
        self.mover = mover
        self.agenda = agenda
        self.ledger = ledger
        self.cache = cache
    }

    private var topics: GroupTopics { GroupTopics(context: context, log: log) }

    func serve(_ partition: SubscribedPartition) {
        if partition.dead.isEmpty {
            partition.deadRetry = nil
            partition.counts.deadLetterProblem = nil
            partition.rejections = []
            return
        }
        if let retry = partition.deadRetry {
            // A pass ends before the next one begins, so that refused messages cannot hide the later ones.
            guard partition.dead.first(from: retry.offset) == nil else { return moveAll(of: partition) }
            guard retry.hold.retryAt <= context.now else { return agenda.wake(partition, at: retry.hold.retryAt) }
            partition.deadRetry?.offset = 0
        }
        moveAll(of: partition)
    }

    private func moveAll(of partition: SubscribedPartition) {
        // Retention may be the only way to more space, so the messages that it waits for are moved in any case.
        let topic = context.broker.topicNumber(named: Subscription.deadLetterTopic(ofGroup: partition.owner.group))
        let lack = mover.obstacle(to: topic.map { [$0] } ?? [])
        let end = lack == nil ? .max : partition.expiring.upperBound
        if let lack, partition.dead.first(from: partition.deadRetry?.offset ?? 0) ?? 0 >= end {
            return postpone(before: .max, in: partition, lack)
        }
        guard let target = target(for: partition) else { return }
        var moved = OffsetRanges()
        while let offset = partition.dead.first(from: partition.deadRetry?.offset ?? 0), offset < end {
            // Dead letters must not fill the log ahead of the clients' writes.
            guard !context.replica.isCongested,
                context.leader.uncommittedBytes < context.leader.windowBytes + (4 << 20),
                log.hasSpaceForMoves || offset < partition.expiring.upperBound
            else {
                agenda.wake(partition, at: context.now)
                break
            }
            // Retention must not wait for one user's rate quota.
            if offset >= partition.expiring.upperBound, charge(0, at: offset, in: partition) > 0 {
                context.charge(Steps.message)
                postpone(before: offset + 1, in: partition, .overRateQuota)
            } else {
                guard let batch = cache.batch(at: offset, for: partition) else { break }
                if move(offset, in: batch, of: partition, to: target) { moved.insert(offset..<offset + 1) }
            }
            agenda.markDue(partition)
            guard agenda.mayContinue else { break }
        }
        if moved.isEmpty { return }
        log.whenStored { [self, moved] _ in if context.isOpen { finish(moved, of: partition) } }
    }

    /// Finds the dead-letter topic. If it is missing or lacks the partition's topic as a source, begins to change that,
    /// and returns nil.
    private func target(for partition: SubscribedPartition) -> PartitionKey? {
        let name = Subscription.deadLetterTopic(ofGroup: partition.owner.group)
        guard let origin = context.broker.name(ofTopic: partition.key.topic) else { return nil }
        if let target = topics.target(name, forCopyFrom: origin) { return target }
        agenda.wake(partition, at: context.now + QueueContext.retryInterval)
        guard changing.insert(name).inserted else { return nil }
        let user = partition.payer(of: partition.dead.first ?? 0)
        topics.prepare(name, forCopyFrom: origin, group: partition.owner.group, by: user) { [self] result in
            changing.remove(name)
            if case .success = result { agenda.markDue(partition) }
            if case .failure(.objection(let reason)) = result {
                postpone(before: .max, in: partition, .objection(reason))
            }
            if case .failure(.refused(let error)) = result { postpone(before: .max, in: partition, .refused(error)) }
        }
        return nil
    }

    @discardableResult private func charge(_ bytes: Int, at offset: Int64, in partition: SubscribedPartition) -> Int {
        let user = partition.payer(of: offset)
        return mover.charge(bytes, to: user == .cluster ? "" : user.name)
    }

    private func postpone(before offset: Int64, in partition: SubscribedPartition, _ obstacle: Obstacle) {
        // Each pass reads all dead messages, so many of them lengthen the backoff.
        var hold = Hold(obstacle, after: partition.deadRetry?.hold, now: context.now)
        hold.retryAt = hold.retryAt + .microseconds(100 * partition.dead.count)
        partition.deadRetry = (offset, hold)
        partition.counts.deadLetterProblem = obstacle.text
        agenda.wake(partition, at: hold.retryAt)
        agenda.warn(partition.owner, "dead letters are pending because they cannot be stored: \(obstacle.text)")
    }

    /// Adds the copy of a message to the log. Returns false if there is nothing to copy, or the target refuses it.
    private func move(
        _ offset: Int64, in batch: IndexedBatch, of partition: SubscribedPartition, to target: PartitionKey
    ) -> Bool {
        let position = batch.position(from: offset)
        guard var attempt = partition.attempts[offset]?.clamped(to: offset..<offset + 1) else {
            fatalError("\(partition.key): dead offset \(offset) has no attempt")
        }
        guard batch.offset(at: position) == offset else {
            // Compaction has removed the record.
            ledger.settle(attempt.offsets, in: partition)
            return false
        }
        let record = copy(position, of: batch, attempt, partition)
        let size = RecordBatchHeader.size + record.sizeInBatch
        context.charge(Steps.queue + 2 * record.headers.count + Steps.copying(size))
        if let error = mover.refusal(of: record, at: target) {
            postpone(before: offset + 1, in: partition, .refused(error))
            return false
        }
        charge(size, at: offset, in: partition)
        for index in partition.rejections.indices { partition.rejections[index].offsets.remove(offset) }
        log.ensureCapacity(for: size)
        mover.append(record, to: target)
        log.update(partition) { step in
            if step.moves.last?.targets != [target.topic] { step.moves.append(.init(targets: [target.topic])) }
            step.moves[step.moves.count - 1].offsets.insert(attempt.offsets)
        }
        attempt.phase = .moving
        ledger.set(attempt, in: partition)
        return true
    }

    private func copy(
        _ position: Int, of batch: IndexedBatch, _ attempt: Attempt, _ partition: SubscribedPartition
    ) -> Record {
        let key = partition.key
        let offset = attempt.offsets.lowerBound
        let compressed = batch.size(of: position..<position + 1) > 31 << 20 ? batch.compressed : nil
        let decoded = compressed == nil ? batch.record(at: position) : nil
        var record =
            decoded.flatMap { $0.headers.count <= Self.maximumHeaders ? $0 : nil }
            ?? Record(
                offset: offset, timestamp: batch.header.maxTimestamp, key: nil,
                value: compressed ?? batch.excerpt([position..<position + 1]), headers: [.unreadableBatch])
        var cause: ByteString = "delivery limit"
        if offset < partition.redrivenEnd, attempt.count < partition.owner.settings.deliveryLimit {
            cause = "commit or compaction after a redrive"
        }
        if offset < partition.expiring.upperBound { cause = "retention after a redrive" }
        let retried = partition.owner.holdsRetries ? record.headers.last { $0.name == "RETRY_TOPIC" }?.value : nil
        let origin = retried.map { ByteString($0).replacing("%", with: ".") }
        var added: [(ByteString, ByteString)] = [
            (DeadLetterHeader.topic, origin ?? context.broker.name(ofTopic: key.topic) ?? ""),
            (DeadLetterHeader.partition, "\(key.partition)"), (DeadLetterHeader.offset, "\(offset)"),
            (DeadLetterHeader.group, partition.owner.group), (DeadLetterHeader.deliveryCount, "\(attempt.count)"),
            (DeadLetterHeader.reason, attempt.mark == .rejected ? "rejected" : cause),
            (DeadLetterHeader.timestamp, "\(record.timestamp)"), (DeadLetterHeader.topicNumber, "\(key.topic)"),
        ]
        // The dead letter of a retry names the place of its original, if the retry knows it.
        let place = [DeadLetterHeader.partition, DeadLetterHeader.offset, DeadLetterHeader.timestamp]
        if origin != nil { added.removeAll { place.contains($0.0) } }
        record.headers.removeAll { header in added.contains { $0.0 == header.name } }
        record.headers += added.map { RecordHeader(name: $0, value: ByteSlice($1)) }
        return record
    }

    /// Completes the moves of an applied entry. If the target was deleted meanwhile, the messages are still unsettled.
    private func finish(_ moved: OffsetRanges, of partition: SubscribedPartition) {
        guard let stored = context.broker.subscriptions[partition.owner.id]?[partition.key.partition] else { return }
        for var attempt in moved.ranges.flatMap({ partition.attempts.parts(in: $0) }) where attempt.phase == .moving {
            ledger.forget(attempt.offsets, in: partition)
            var count = attempt.offsets.count
            attempt.phase = .dead
            for left in stored.attempts.parts(in: attempt.offsets) {
                ledger.set(attempt.clamped(to: left.offsets), in: partition)
                count -= left.offsets.count
            }
            context.environment.subscriptionEvents.deadLettered += count
        }
    }
}

import HoldfastBroker
import HoldfastBytes
import HoldfastCompression
import HoldfastOperations
import HoldfastRecords

/// Writes this node's appends to one partition, once and in order, as numbered batches of an idempotent producer.
///
/// A batch is sent only once. If its connection ends, the writer requests its outcome from the next leader. The appends
/// of a batch that is not stored return to the queue, and get a new epoch. The module's page has the failure schedules.
final class PartitionWriter {
    private struct Batch {
        enum State: Equatable {
            /// The batch is sent, and its outcome will arrive on the current connection.
            case sent
            /// The outcome must be requested.
            case unknown
            case stored(AppendedRecords)
        }

        let id: BatchID
        let appends: [PendingAppend]
        var state = State.sent
    }

    /// Size above which a batch takes no further append, in bytes.
    private static let batchBytes = 128 << 10
    /// Wait before a batch that the leader could not take is sent again.
    private static let retryDelay = Duration.milliseconds(100)
    /// When a batch has timed out at the leader, queued appends with less than this time to their deadline fail.
    private static let minimumTimeLeft = Duration.seconds(1)
    /// Sequence above which the writer takes a new epoch, so that sequences never wrap around.
    private static let maximumSequence: Int32 = 1 << 30

    let key: PartitionKey
    /// Whether the writer is in the list of those that may have something to send.
    var isListed = false
    /// Appends that are in no batch, oldest first.
    private var queue = Deque<PendingAppend>()
    /// Batches whose appends wait for their result, oldest first. There are at most `ProducerState.windowSize`, because
    /// a partition remembers only that many batches of a producer.
    private var batches = Deque<Batch>()
    /// Id and epoch for the next batch; nil if it needs a new epoch.
    private var producer: ProducerIdentity?
    private var nextSequence: Int32 = 0
    private var pausedUntil = Instant.zero
    /// Lower bound of the deadlines of all appends.
    private var earliestDeadline = Instant.distantFuture
    /// Whether an append has arrived since `PartitionWriters` last looked for idle writers.
    var isRecent = true

    init(_ key: PartitionKey) { self.key = key }

    var isIdle: Bool { queue.isEmpty && batches.isEmpty }

    func add(_ append: PendingAppend) {
        queue.append(append)
        earliestDeadline = min(earliestDeadline, append.deadline)
        isRecent = true
    }

    // MARK: Sending

    /// Returns the next message for the leader; nil if the writer must wait. `newEpoch` returns nil while the node has
    /// no producer id. For `clockOffset`, see `ProxyPipe`.
    func nextMessage(_ broker: Broker, now: Instant, clockOffset: Duration, newEpoch: () -> ProducerIdentity?)
        -> ProxyMessage?
    {
        if let position = batches.firstIndex(where: { $0.state == .unknown }) {
            batches[position].state = .sent
            return .find(batches[position].id)
        }
        guard !queue.isEmpty, batches.count < ProducerState.windowSize, now >= pausedUntil else { return nil }
        // The first batch of a new epoch makes the partition forget the earlier batches, so those must be resolved.
        if producer == nil, batches.isEmpty {
            producer = newEpoch()
            nextSequence = 0
        }
        guard let producer else { return nil }
        let limit = min(Self.batchBytes, broker.settings(ofTopic: key.topic).maximumMessageBytes)
        let (appends, size) = takeAppends(limit: limit, now: now)
        if appends.isEmpty { return nil }
        var builder = RecordBatchBuilder(
            producerId: producer.id, producerEpoch: producer.epoch, baseSequence: nextSequence, capacity: size)
        var compressed: [Int: DeflateBlocks] = [:]
        for append in appends {
            if let value = append.records?.compressedValue { compressed[builder.recordCount] = value }
            append.records?.append(to: &builder)
        }
        let id = BatchID(key: key, producer: producer, sequence: nextSequence, recordCount: Int32(builder.recordCount))
        if let last = batches.last?.id, last.producer != producer || last.sequence + last.recordCount != id.sequence {
            fatalError("batch \(id) does not follow the undecided batch \(last)")
        }
        // `completeStored` computes the offset of each append from these counts.
        guard builder.recordCount == appends.reduce(0, { $0 + $1.recordCount }) else {
            fatalError("batch \(id) lacks records of its \(appends.count) appends")
        }
        batches.append(Batch(id: id, appends: appends))
        nextSequence += id.recordCount
        if nextSequence > Self.maximumSequence { self.producer = nil }
        let deadline = appends.reduce(Instant.distantFuture) { min($0, $1.deadline) }
        var logins: [Login] = []
        for append in appends {
            if let login = append.permit.login, login != logins.last { logins.append(login) }
        }
        let batch = splice(compressed, into: builder.finish(), broker)
        return .append(id, deadline: deadline + clockOffset, logins, payload: batch)
    }

    /// Puts compressed values into a batch, unless the leader's event loop would have to decompress it for a check.
    private func splice(_ values: [Int: DeflateBlocks], into batch: ByteSlice, _ broker: Broker) -> ByteSlice {
        guard !values.isEmpty, !broker.hasRecordRules(topic: key.topic),
            batch.count <= broker.settings(ofTopic: key.topic).maximumMessageBytes
        else { return batch }
        do {
            return try SplicedBatch.make(batch, values: values)
        } catch {
            fatalError("a new batch for \(key) cannot be read: \(error)")
        }
    }

    /// Takes the appends for one batch from the queue. Only a single append may exceed `limit` bytes.
    private func takeAppends(limit: Int, now: Instant) -> (appends: [PendingAppend], size: Int) {
        var appends: [PendingAppend] = []
        var size: Int = RecordBatchHeader.size
        while let next = queue.first {
            if let first = appends.first, first.isSuspect || next.isSuspect || size + next.size > limit { break }
            queue.removeFirst()
            if next.deadline <= now { next.complete(.failure(.timedOut)) }
            // The rules may have changed while the append has waited.
            if !next.isComplete, let error = next.permit.refusal { next.complete(.failure(error)) }
            if next.isComplete { continue }
            appends.append(next)
            size += next.size
        }
        return (appends, size)
    }

    func onDisconnected() {
        for position in batches.indices where batches[position].state == .sent { batches[position].state = .unknown }
    }

    /// Fails the appends whose senders have gone or lost their permission, so that no new connection carries them.
    func failAbandoned() {
        for append in batches.flatMap(\.appends) + Array(queue) where append.sender?.isOpen == false {
            append.complete(.failure(.timedOut))
        }
        // A batch may be stored already, so its appends get no refusal.
        for append in batches.flatMap(\.appends) where !append.isComplete && append.permit.refusal != nil {
            append.complete(.failure(.timedOut))
        }
    }

    // MARK: Outcomes

    func onOutcome(_ outcome: BatchOutcome, of id: BatchID, now: Instant) {
        guard let position = batches.firstIndex(where: { $0.id == id }) else { return }
        let appends = batches[position].appends
        switch outcome {
        case .stored(let records): batches[position].state = .stored(records)
        case .unconfirmed(let error):
            batches[position].state = .unknown
            if error != .notLeader { for append in appends { append.failUnlessPatient(error) } }
        case .notStored(let error):
            requeue(from: position)
            if let error { onRefused(appends, error, now: now) }
        case .exceedsQuota(let owner):
            requeue(from: position)
            // All pending appends of the owner fail. Otherwise each would cost the others a round trip.
            let refused = queue.filter { $0.owner == owner }
            for append in refused { append.complete(.failure(.refused(.queueFull))) }
        }
        completeStored()
    }

    /// Returns the appends of a batch that is not stored to the queue. The later batches cannot be stored either,
    /// because their sequences follow a gap.
    private func requeue(from position: Int) {
        while batches.count > position, let batch = batches.popLast() {
            for append in batch.appends.reversed() where !append.isComplete { queue.prepend(append) }
        }
        producer = nil
    }

    /// Decides which appends of a refused batch fail. The others are in the queue again.
    private func onRefused(_ appends: [PendingAppend], _ error: OperationError, now: Instant) {
        switch error {
        // The partition has forgotten the producer, or the id was misused. The next batch has another identity.
        case .refused(.outOfOrderSequence), .refused(.invalidProducerEpoch), .refused(.duplicateSequence): break
        case .notLeader, .refused(.entryFull): pausedUntil = now + Self.retryDelay
        // Under a steady load, the oldest append is always about to expire. It would make every further batch late.
        case .timedOut:
            let expiring = queue.filter { $0.deadline < now + Self.minimumTimeLeft }
            for append in expiring { append.complete(.failure(.timedOut)) }
        case .writesBlocked, .notEnoughReplicas, .refused(.queueFull):
            pausedUntil = appends.contains { $0.deadline == .distantFuture } ? now + Self.retryDelay : now
            for append in appends { append.failUnlessPatient(error) }
        case .refused(.unknownPartition), .reservedTopic: for append in appends { append.complete(.failure(error)) }
        default:
            if appends.count == 1 { return appends[0].complete(.failure(error)) }
            for append in appends { append.isSuspect = true }
        }
    }

    /// Completes the appends of the oldest batches that are stored, and drops batches that nobody waits for.
    private func completeStored() {
        while let batch = batches.first {
            guard case .stored(let stored) = batch.state else {
                guard batch.state == .unknown, batch.appends.allSatisfy(\.isComplete) else { return }
                batches.removeFirst()
                continue
            }
            batches.removeFirst()
            var offset = stored.baseOffset
            for append in batch.appends {
                let records = AppendedRecords(
                    baseOffset: offset, logAppendTime: stored.logAppendTime, logStartOffset: stored.logStartOffset,
                    isDuplicate: false)
                offset &+= Int64(append.recordCount)
                append.complete(.success(records))
            }
        }
    }

    /// Fails the appends whose deadline has passed. Their batches stay, because other appends depend on the outcome.
    func expire(now: Instant) {
        guard earliestDeadline <= now else { return }
        earliestDeadline = .distantFuture
        for append in batches.flatMap(\.appends) + Array(queue) where !append.isComplete {
            if append.deadline <= now {
                append.complete(.failure(.timedOut))
            } else {
                earliestDeadline = min(earliestDeadline, append.deadline)
            }
        }
        queue.removeAll { $0.isComplete }
    }
}

import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

/// The `QueueUpdate` that is being filled. It has a part for each queue that has changed.
struct PendingQueueUpdate {
    struct Part {
        let queue: LeaderQueue
        var step: QueueUpdate.Step
        /// Messages that `step` moves to other topics, kept so that they can be routed again if their targets are
        /// deleted. `reason` is nil unless the message is a dead letter.
        var moved: [(message: ReadyMessages.Summary, reason: DeadLetterReason?)] = []
        /// New messages of the queue.
        var added = MessageVolume()
        /// Priority of the new messages; nil if their priorities differ.
        var priority: UInt8?
        fileprivate var batches: [QueueBatch] = []
        fileprivate var builder: RecordBatchBuilder?
        /// Number of the shared batch that has the queue's latest messages, in place of `builder`.
        fileprivate var sharedNumber: Int?
        /// Message ids of the records in `builder` or in that shared batch.
        fileprivate var ids: [RecordID] = []

        fileprivate mutating func count(_ publication: Publication) {
            let own = queue.hasPriorities ? queue.settings.priority(of: publication.priority) : 0
            priority = added.count == 0 || priority == own ? own : nil
            added.add(bytes: publication.message.body.count)
        }
    }

    /// A queue that gets a message, and the message's id in that queue.
    typealias Target = (queue: LeaderQueue, id: NewID?)

    /// Maximum size of a settled range or a move in the entry, in bytes.
    static let settleBytes = 32
    /// Maximum size of the losses of one step, in bytes.
    private static let lossBytes = 128

    private(set) var parts: [Part] = []
    /// Batches that several queues share, by number. Each of these queues gets all messages of the batch.
    private var sharedBatches: [(builder: RecordBatchBuilder, queueCount: Int)] = []
    /// Batches for partitions of ordinary topics.
    private var topicBatches: [QueueBatch] = []
    /// Batches that are being filled with the records that leave internal queues.
    private var openBatches: [PartitionKey: RecordBatchBuilder] = [:]
    /// Message ids of the records in `openBatches`.
    private var openIDs: [PartitionKey: [RecordID]] = [:]
    /// Changes of internal queues.
    private var internalSteps: [QueueUpdate.Step] = []
    private var stepOutsideQueues = QueueUpdate.Step(queue: QueueUpdate.Step.noQueue)
    private(set) var sessions: [SessionChange] = []
    private(set) var subscriptions: [SubscriptionStep] = []
    /// Positions in `subscriptions`, by `SubscribedPartition.number`.
    private var subscriptionSlots: [UInt64: Int] = [:]
    /// Latest operation, and the outcomes of its session that are not in `sessions` yet.
    private var lastOperation: OperationID?
    private var outcomes: [OperationOutcome] = []
    /// Approximate size of the entry, in bytes.
    private(set) var byteCount = 0
    /// Whether clients wait for this entry. Otherwise it has only acknowledgements, and can wait to collect more.
    private(set) var isUrgent = false
    /// Timestamp that all new queue messages in this entry share, in milliseconds since 1970; nil before the first.
    private(set) var timestamp: Int64?

    /// Bytes that the entry's first batch reserves. A batch that grows step by step is copied at each step.
    private var reservedBytes: Int

    /// `expectedBytes` is the size of the first batch of the entry before.
    init(expectedBytes: Int = 0) { reservedBytes = min(expectedBytes + expectedBytes / 2, PartitionIndex.mergedBytes) }

    var isEmpty: Bool { byteCount == 0 }

    func changesSession(of client: QueueClient) -> Bool {
        lastOperation?.client == client || sessions.contains { $0.client == client }
    }

    /// Index of the queue's part in `parts`. The part is added if it is missing.
    private mutating func index(of queue: LeaderQueue) -> Int {
        if let index = queue.pendingPart { return index }
        queue.pendingPart = parts.count
        parts.append(Part(queue: queue, step: QueueUpdate.Step(queue: UInt32(queue.id))))
        byteCount += Self.settleBytes
        return parts.count - 1
    }

    /// Adds a copy of a message for `queue`. Batches are limited to 128 KiB, or one larger message: a whole batch stays
    /// on disk while any of its messages is unsettled.
    mutating func append(
        _ publication: Publication, headers: [RecordHeader], id: NewID?, timestamp: Int64, to queue: LeaderQueue
    ) {
        let index = index(of: queue)
        let size = publication.size
        self.timestamp = timestamp
        if parts[index].sharedNumber != nil { finishBatch(index) }
        if let filled = parts[index].builder?.byteCount, filled + size > PartitionIndex.mergedBytes {
            finishBatch(index)
        }
        if parts[index].builder == nil {
            let followsFullBatch = parts[index].batches.last.map { $0.sharedNumber == nil } ?? false
            let capacity = max(size, followsFullBatch ? PartitionIndex.mergedBytes : reservedBytes)
            reservedBytes = 0
            parts[index].builder = RecordBatchBuilder(capacity: capacity, attributes: RecordBatch.logAppendTimeBit)
        }
        if let id, let position = parts[index].builder?.recordCount {
            parts[index].ids.append(RecordID(id, position: UInt32(position)))
        }
        let body = publication.message.body
        parts[index].builder?.append(key: publication.key, value: body, headers: headers, timestamp: timestamp)
        parts[index].count(publication)
        byteCount += size
        isUrgent = true
    }

    /// Adds a message for several queues. Consecutive messages for the same queues go into one shared batch. Starting a
    /// shared batch closes the open batches of those queues, and many tiny batches are slow to read. So in that case a
    /// small message is copied to each queue instead.
    mutating func append(_ publication: Publication, headers: [RecordHeader], timestamp: Int64, to targets: [Target]) {
        let indexes = targets.map { index(of: $0.queue) }
        let size = publication.size
        let open = sharedBatch(of: indexes)
        if targets.count == 1 || publication.isSmall && open == nil && indexes.contains(where: hasMessages) {
            for (queue, id) in targets {
                append(publication, headers: headers, id: id, timestamp: timestamp, to: queue)
            }
            return
        }
        let room = PartitionIndex.mergedBytes - size
        let fitting = open.flatMap { sharedBatches[$0].builder.byteCount <= room ? $0 : nil }
        let number = fitting ?? beginSharedBatch(of: indexes, capacity: size)
        let position = UInt32(sharedBatches[number].builder.recordCount)
        sharedBatches[number].builder.append(
            key: publication.key, value: publication.message.body, headers: headers, timestamp: timestamp)
        for (index, target) in zip(indexes, targets) {
            parts[index].count(publication)
            guard let id = target.id else { continue }
            parts[index].ids.append(RecordID(id, position: position))
            byteCount += 2 * Self.settleBytes
        }
        byteCount = byteCount + size
        isUrgent = true
        self.timestamp = timestamp
    }

    private func hasMessages(_ index: Int) -> Bool { parts[index].added.count > 0 }

    /// Number of the shared batch that has the latest messages of these parts, and belongs to no other part.
    private func sharedBatch(of indexes: [Int]) -> Int? {
        guard let number = parts[indexes[0]].sharedNumber else { return nil }
        guard sharedBatches[number].queueCount == indexes.count else { return nil }
        return indexes.allSatisfy { parts[$0].sharedNumber == number } ? number : nil
    }

    private mutating func beginSharedBatch(of indexes: [Int], capacity: Int) -> Int {
        for index in indexes {
            finishBatch(index)
            parts[index].sharedNumber = sharedBatches.count
        }
        let builder = RecordBatchBuilder(capacity: capacity, attributes: RecordBatch.logAppendTimeBit)
        sharedBatches.append((builder, indexes.count))
        byteCount += indexes.count * ProduceItem.encodedSize
        return sharedBatches.count - 1
    }

    mutating func addDuplicate() {
        byteCount += Self.settleBytes
        isUrgent = true
    }

    /// Adds a record to the partition's open batch. A batch has at most `batchLimit` bytes, or one larger record. Its
    /// records share the latest of their timestamps.
    mutating func append(_ record: Record, id: NewID?, to key: PartitionKey, batchLimit: Int) {
        let size = record.sizeInBatch
        if openBatches[key]?.byteCount ?? 0 > batchLimit - size { finishOpenBatch(of: key) }
        if openBatches[key] == nil {
            openBatches[key] = RecordBatchBuilder(capacity: size, attributes: RecordBatch.logAppendTimeBit)
            byteCount += RecordBatchHeader.size + 2 * Self.settleBytes
        }
        if let id, let position = openBatches[key]?.recordCount {
            openIDs[key, default: []].append(RecordID(id, position: UInt32(position)))
        }
        openBatches[key]?.append(
            key: record.key, value: record.value, headers: record.headers, timestamp: record.timestamp)
        byteCount += size
        isUrgent = true
    }

    private mutating func finishOpenBatch(of key: PartitionKey) {
        guard var open = openBatches.removeValue(forKey: key) else { return }
        topicBatches.append(QueueBatch(key, bytes: open.finish(), ids: openIDs.removeValue(forKey: key) ?? []))
    }

    mutating func update(internal queue: UInt32, _ change: (inout QueueUpdate.Step) -> Void) {
        let index = internalSteps.lowerBound { $0.queue < queue }
        if index == internalSteps.count || internalSteps[index].queue != queue {
            internalSteps.insert(QueueUpdate.Step(queue: queue), at: index)
        }
        change(&internalSteps[index])
        byteCount += Self.settleBytes
        isUrgent = true
    }

    mutating func update(_ partition: SubscribedPartition, _ change: (inout SubscriptionStep) -> Void) {
        let slot = subscriptionSlots[partition.number] ?? subscriptions.count
        if slot == subscriptions.count {
            subscriptionSlots[partition.number] = slot
            subscriptions.append(
                .init(subscription: partition.owner.id, partition: partition.key.partition, next: partition.next))
            byteCount += 2 * Self.settleBytes
        }
        change(&subscriptions[slot])
        byteCount += 2 * Self.settleBytes
    }

    mutating func save(_ attempt: Attempt, of queue: LeaderQueue) {
        let index = index(of: queue)
        parts[index].step.attempts.set(attempt)
        byteCount += Self.settleBytes
    }

    mutating func settle(_ offsets: Range<Int64>, in queue: LeaderQueue) {
        let index = index(of: queue)
        let isNewRange = !parts[index].step.settled.contains(offsets.lowerBound - 1)
        if isNewRange { byteCount += Self.settleBytes }
        parts[index].step.settled.insert(offsets)
    }

    mutating func count(in queue: LeaderQueue, _ change: (inout QueueLosses) -> Void) {
        let index = index(of: queue)
        if parts[index].step.losses.isEmpty { byteCount += Self.lossBytes }
        change(&parts[index].step.losses)
    }

    mutating func countDropOutsideQueues(_ reason: DropReason) {
        if stepOutsideQueues.losses.isEmpty { byteCount += Self.settleBytes + Self.lossBytes }
        stepOutsideQueues.losses.drop(1, reason)
    }

    mutating func move(
        _ message: ReadyMessages.Summary, of queue: LeaderQueue, to targets: [UInt32], _ reason: DeadLetterReason?
    ) {
        let index = index(of: queue)
        let cause: QueueUpdate.Move.Cause =
            reason.map { queue.backlogKind(for: $0) == .failures ? .failure : .limit } ?? .other
        if parts[index].step.moves.last?.targets != targets || parts[index].step.moves.last?.cause != cause {
            parts[index].step.moves.append(QueueUpdate.Move(targets: targets, cause: cause))
        }
        let last = parts[index].step.moves.count - 1
        parts[index].step.moves[last].offsets.insert(message.offset..<message.offset + 1)
        parts[index].moved.append((message, reason))
    }

    mutating func markLastAsSpare(bytes: Int, in queue: LeaderQueue) {
        let index = index(of: queue)
        parts[index].step.spare.insert(parts[index].added.count - 1, bytes: bytes)
    }

    mutating func add(_ mark: QueueState.Marks, to queue: LeaderQueue) {
        let index = index(of: queue)
        parts[index].step.marks.insert(mark)
    }

    mutating func setRedeclared(_ isRedeclared: Bool, of queue: LeaderQueue) {
        let index = index(of: queue)
        parts[index].step.marks.remove(.endsRedeclaration)
        parts[index].step.marks.insert(isRedeclared ? .isRedeclared : .endsRedeclaration)
    }

    mutating func setDeliveredLimit(_ limit: Int64, of queue: LeaderQueue) {
        let index = index(of: queue)
        parts[index].step.deliveredLimit = limit
        isUrgent = true
    }

    mutating func save(_ priorities: PriorityIndex, of queue: LeaderQueue) {
        let index = index(of: queue)
        parts[index].step.priorities = priorities
        byteCount += priorities.byteCount
    }

    mutating func saveTiming(of queue: LeaderQueue) {
        let index = index(of: queue)
        parts[index].step.timing = queue.timing
        byteCount += queue.timing.byteCount
        isUrgent = true
    }

    mutating func add(_ change: SessionChange) {
        finishProgress()
        sessions.append(change)
        byteCount += Self.settleBytes
    }

    /// Records an operation. Consecutive operations of one session share a `SessionChange`.
    mutating func record(_ operation: OperationID, _ outcome: OperationOutcome.Kind?) {
        if lastOperation?.client != operation.client {
            finishProgress()
            byteCount += Self.settleBytes
        }
        // A purge or a deletion may take effect after later publishes of other channels.
        if operation.number >= lastOperation?.number ?? 0 { lastOperation = operation }
        guard let outcome else { return }
        outcomes.add(OperationOutcome(operation.number, outcome))
        byteCount += Self.settleBytes
        if case .failed(let refusal) = outcome { byteCount += refusal.text.utf8.count }
        if case .committed(let unrouted) = outcome { byteCount += 4 * unrouted.count }
        if case .commitNeedsCopies(_, let unrouted, _) = outcome { byteCount += 4 * unrouted.count + 5 }
    }

    private mutating func finishProgress() {
        guard let last = lastOperation.take() else { return }
        sessions.append(SessionChange(last.client, .progress(last.number, outcomes)))
        outcomes = []
    }

    private mutating func finishBatch(_ index: Int) {
        let key = PartitionKey(queue: parts[index].step.queue)
        let number = parts[index].sharedNumber.take()
        // A shared batch gets its bytes in `finish`.
        guard let bytes = number == nil ? parts[index].builder?.finish() : ByteSlice.empty else { return }
        let batch = QueueBatch(key, bytes: bytes, ids: parts[index].ids, sharedNumber: number.map { UInt32($0) })
        parts[index].batches.append(batch)
        parts[index].builder = nil
        parts[index].ids = []
    }

    /// Ends the entry. Returns its batches, grouped by partition, and the steps that change something.
    mutating func finish() -> (batches: [QueueBatch], steps: [QueueUpdate.Step]) {
        finishProgress()
        var batches: [QueueBatch] = []
        var steps = internalSteps
        if !stepOutsideQueues.losses.isEmpty { steps.append(stepOutsideQueues) }
        for index in parts.indices {
            finishBatch(index)
            let step = parts[index].step
            batches += parts[index].batches
            if step != QueueUpdate.Step(queue: step.queue) { steps.append(step) }
            parts[index].queue.pendingPart = nil
        }
        let shared = sharedBatches.indices.map { sharedBatches[$0].builder.finish() }
        for index in batches.indices {
            if let number = batches[index].sharedNumber { batches[index].bytes = shared[Int(number)] }
        }
        for key in openBatches.keys.sorted() { finishOpenBatch(of: key) }
        // The sort is stable, so the batches of a partition keep their order.
        if !topicBatches.isEmpty { batches += topicBatches.sorted { $0.key < $1.key } }
        return (batches, steps)
    }
}

import HoldfastBytes
import HoldfastRecords

extension Topic {
    /// Fixed settings of every queue's topic. They turn off retention and compaction, so only settling removes
    /// messages.
    static let queueOverrides = [
        ConfigEntry(name: "cleanup.policy", value: "delete"),
        ConfigEntry(name: "max.message.bytes", value: "\(16 << 20)"),
        ConfigEntry(name: "message.timestamp.type", value: "LogAppendTime"),
        ConfigEntry(name: "retention.bytes", value: "-1"),
        ConfigEntry(name: "retention.ms", value: "-1"),
    ]
    private static let queueSettings = {
        var settings = TopicSettings(queueOverrides)
        settings.isQueue = true
        return settings
    }()

    fileprivate init(
        _ queue: QueueState, number: UInt32, id: TopicID, recreatedAt: UInt64, _ partition: PartitionState
    ) {
        self.init(
            number: number, id: id, name: queue.declaration.name.topicName,
            owner: Principal(declaredBy: queue.declaration.owner), recreatedAt: recreatedAt, isAutomatic: false,
            overrides: Self.queueOverrides, settings: Self.queueSettings, partitions: [partition],
            queue: queue)
        settings.isHidden = queue.marks.contains(.isInternal) || queue.session != nil
    }
}

extension TopicDirectory {
    private func validate(_ declaration: QueueDeclaration, topicName name: ByteString) -> BrokerError? {
        if declaration.name.name.isEmpty { return .invalidTopicName(name, .empty) }
        if number(named: name) ?? exclusiveQueues.number(named: name) != nil { return .topicExists(name: name) }
        return hasRoomForQueues(1) ? nil : .tooMany("queues", limit: limits.queues)
    }

    func hasRoomForQueues(_ added: Int) -> Bool {
        declaredQueueCount + added <= limits.queues && nextNumber < Self.maximumNumbers
    }

    /// Number of queues, without the internal ones and the pending lists.
    var declaredQueueCount: Int { queueCount - internalQueues.count - pendingLists.numbers.count }

    mutating func declare(_ declaration: QueueDeclaration, exclusiveTo client: QueueClient) -> ApplyResult {
        if let error = validate(declaration, topicName: declaration.name.topicName) { return .refused(error) }
        var queue = QueueState(declaration)
        var number = UInt32.zero
        queue.session = client
        repeat {
            number = ExclusiveQueues.firstNumber | exclusiveQueues.declarations
            exclusiveQueues.declarations &+= 1
        } while slot(number) != nil || number == QueueUpdate.Step.noQueue
        register(Topic(queue, number: number, id: .zero, recreatedAt: 0, PartitionState()))
        return .topicCreated(number: number)
    }

    mutating func declare(_ declaration: QueueDeclaration, id: TopicID, index: UInt64) -> ApplyResult {
        let name = declaration.name.topicName
        if let error = validate(declaration, topicName: name) { return .refused(error) }
        if id == .zero || id == .metadata || number(id: id) != nil { return .refused(.invalidTopicID) }
        let number = nextNumber
        let recreatedAt = hasDeletedTopic(name) ? index : 0
        insert(Topic(QueueState(declaration), number: number, id: id, recreatedAt: recreatedAt, PartitionState()))
        return .topicCreated(number: number)
    }

    mutating func declareInternal(_ name: ByteString) -> ApplyResult {
        if number(ofInternalQueue: name) != nil { return .done }
        let target = PendingLists.target(named: name)
        if let target, slot(target).flatMap({ topics[$0].queue })?.marks.contains(.isInternal) != false {
            return .refused(.unknownTopic)
        }
        // The limit of queues also bounds their pending lists.
        if target == nil && internalQueues.count >= limits.internalQueues || nextNumber >= Self.maximumNumbers {
            return .refused(.tooMany("internal queues", limit: limits.internalQueues))
        }
        var queue = QueueState(
            QueueDeclaration(
                name: QueueName(host: "", name: name), isDurable: true, isAutoDelete: false, arguments: FieldTable()))
        queue.marks = .isInternal
        insert(Topic(queue, number: nextNumber, id: .zero, recreatedAt: 0, PartitionState()))
        return .done
    }

    /// Applies one queue's changes from a `QueueUpdate`. `moved` has the offsets of messages that were copied to other
    /// topics; they are settled, too. Does nothing if the queue was deleted meanwhile.
    mutating func apply(_ step: QueueUpdate.Step, moved: [OffsetRanges]) {
        guard let slot = slot(step.queue), let before = topics[slot].queue?.attempts.ranges.count else { return }
        let stored = topics[slot].partitions[0].logStartOffset..<topics[slot].partitions[0].endOffset
        let gapBytes = topics[slot].queue?.gapBytes ?? 0
        topics[slot].queue?.apply(step, stored: stored)
        for offsets in moved { topics[slot].queue?.settle(offsets, stored: stored) }
        attemptTotal += (topics[slot].queue?.attempts.ranges.count ?? 0) - before
        countGaps(in: slot, replacing: gapBytes)
        dropSettled(of: step.queue)
    }

    /// Marks those of the messages from `offset` on as spare that have these positions among them.
    mutating func addSpare(_ new: SpareMessages, from offset: Int64, toQueue number: UInt32) {
        guard let slot = slot(number), let gapBytes = topics[slot].queue?.gapBytes else { return }
        let end = topics[slot].partitions[0].endOffset
        topics[slot].queue?.spare.insert(new, at: min(offset, end)..<end)
        topics[slot].queue?.marks.insert(.hadSpare)
        countGaps(in: slot, replacing: gapBytes)
    }

    /// Whether some of a queue's `offsets` may be parts of a transaction, of either protocol.
    func mayHaveTransactionParts(at offsets: OffsetRanges, in queue: UInt32) -> Bool {
        guard let first = offsets.first(from: 0), let slot = slot(queue) else { return false }
        return first < topics[slot].queue?.transactionPartsEnd ?? 0
            || first < topics[slot].partitions[0].transactions.lastMarkers.upperBound
    }

    /// The messages that a step may copy elsewhere. An internal queue releases its messages without a `Move`.
    func copiedOffsets(of step: QueueUpdate.Step) -> [OffsetRanges] {
        let isInternal = slot(step.queue).flatMap { topics[$0].queue?.marks.contains(.isInternal) } ?? false
        return step.moves.map(\.offsets) + (isInternal ? [step.settled] : [])
    }

    /// Raises `QueueState.transactionPartsEnd` of all queues in `table`.
    mutating func markTransactionParts(in table: ProduceTable) {
        for slot in table.items.compactMap({ slot($0.key.topic) }) {
            let end = topics[slot].partitions[0].endOffset
            topics[slot].queue?.transactionPartsEnd = end
        }
    }

    mutating func add(_ losses: QueueLosses, toQueueAt slot: Int) { topics[slot].queue?.losses.add(losses) }

    mutating func setDropTime(_ time: Int64, ofQueueAt slot: Int) { topics[slot].queue?.droppedAt = time }

    /// Does nothing for an ordinary topic.
    mutating func setRestored(_ restored: RestoredMessages, ofQueue number: UInt32) {
        if let slot = slot(number) { topics[slot].queue?.restored = restored }
    }

    /// Tells a queue of batches that were just appended. Does nothing for other topics.
    mutating func onAppended(_ item: ProduceItem, policyVersion: UInt64, now: Int64) {
        guard let slot = slot(item.key.topic), topics[slot].settings.isQueue else { return }
        if topics[slot].queue?.policyStart.version != policyVersion {
            topics[slot].queue?.policyStart = .init(version: policyVersion, offset: item.baseOffset)
        }
        guard item.isTransactional, let gapBytes = topics[slot].queue?.gapBytes else { return }
        topics[slot].queue?.addOpen(item, now: now)
        countGaps(in: slot, replacing: gapBytes)
    }

    /// Last stable offset of a queue that `marker` is about to be appended to; nil for other topics.
    func stableOffset(ofQueueBefore marker: ProduceItem) -> Int64? {
        guard let slot = slot(marker.key.topic), topics[slot].settings.isQueue, marker.key.partition == 0,
            topics[slot].partitions[0].endOffset == marker.baseOffset
        else { return nil }
        return topics[slot].partitions[0].lastStableOffset
    }

    /// Tells a queue of a marker that was just appended. `stable` is the last stable offset before that.
    mutating func onMarker(_ marker: ProduceItem, commits: Bool, stable: Int64, now: Int64) {
        guard let slot = slot(marker.key.topic), let gapBytes = topics[slot].queue?.gapBytes else { return }
        let stored = topics[slot].partitions[0].logStartOffset..<topics[slot].partitions[0].endOffset
        let released = stable..<max(topics[slot].partitions[0].lastStableOffset, stable)
        topics[slot].queue?.endTransaction(marker, commits: commits, released: released, stored: stored, now: now)
        countGaps(in: slot, replacing: gapBytes)
        dropSettled(of: marker.key.topic)
    }

    private mutating func countGaps(in slot: Int, replacing old: Int) {
        let growth = (topics[slot].queue?.gapBytes ?? 0) - old
        if growth != 0 { gapUsage.add(growth, to: topics[slot].owner) }
    }

    /// Moves the log start of a queue to its first unsettled offset. Does nothing for other topics.
    mutating func dropSettled(of number: UInt32) {
        guard let slot = slot(number) else { return }
        let logStart = topics[slot].partitions[0].logStartOffset
        guard let start = topics[slot].queue?.settled.firstAbsent(from: logStart) else { return }
        let gapBytes = topics[slot].queue?.gapBytes ?? 0
        topics[slot].queue?.settled.remove(0..<start)
        topics[slot].queue?.spare.remove(0..<start)
        countGaps(in: slot, replacing: gapBytes)
        if let before = topics[slot].queue?.attempts.ranges.count, before > 0 {
            topics[slot].queue?.attempts.remove(0..<start)
            attemptTotal += (topics[slot].queue?.attempts.ranges.count ?? 0) - before
        }
        if topics[slot].queue?.priorities?.end ?? .max <= start { topics[slot].queue?.priorities = nil }
        _ = topics[slot].partitions[0].trim(before: start)
    }

    /// Encodes all queues. Their topic names and their fixed settings are left out.
    func encodeQueues(into snapshot: inout SnapshotWriter) {
        snapshot.writer.write(exclusiveQueues.declarations, UInt32(queueCount))
        slots.forEach { slot in
            guard let queue = topics[slot].queue else { return }
            snapshot.writer.write(queue, topics[slot].number, topics[slot].id, topics[slot].recreatedAt)
            topics[slot].partitions[0].encode(into: &snapshot)
            snapshot.writer.write(topics[slot].overrides.filter { queue.takesSetting($0.name) })
        }
    }

    mutating func restoreQueues(from reader: inout ByteReader) throws(DecodeError) {
        exclusiveQueues.declarations = try reader.read()
        for _ in 0..<(try reader.uint32()) {
            let queue: QueueState = try reader.read()
            let topic = Topic(
                queue, number: try reader.read(), id: try reader.read(), recreatedAt: try reader.read(),
                try PartitionState(from: &reader))
            let above = topic.partitions[0].logStartOffset..<topic.partitions[0].endOffset
            guard queue.settled.count(in: above.dropFirst()) == queue.settled.count, restore(topic) else {
                throw .badValue("queue", Int64(topic.number))
            }
            let changes = (try reader.read() as [ConfigEntry]).map { ConfigChange(name: $0.name, value: $0.value) }
            let command = TopicCommand.configure(topic: topic.number, changes: changes, replacesAll: false)
            guard changes.isEmpty || apply(command, index: 0, defaults: []) == .done else {
                throw .badValue("settings of a queue", Int64(topic.number))
            }
        }
    }
}

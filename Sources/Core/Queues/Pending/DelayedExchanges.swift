import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Routes the due messages of delayed exchanges, with the limits, permissions and rate quota of a publish. The copy for
/// a full queue goes to its pending list. Any other message that a client would get back with a nack or an error is
/// postponed.
struct DelayedExchanges: Moving {
    let mover: Mover
    let lists: PendingListMover
    let spares: SpareKeeper

    /// Adds a message to its queues, and leaves room for `record` in the entry. Returns the reason if some queues must
    /// get the message later. Updates `envelope.fullQueues`.
    func store(_ record: Record, by name: QueueName, _ envelope: inout PendingEnvelope) throws(DecodeError)
        -> Obstacle?
    {
        let full = envelope.fullQueues
        let sender = context.broker.owner(ofRecordsIn: envelope.target.topic) ?? .cluster
        let isGone = { [self] in registry.queue($0) == nil || router.isBeingDeleted($0) }
        var message = QueueMessage.empty
        _ = try message.replace(envelope: record.headers.first?.value ?? .empty, body: record.value ?? .empty)
        let stored = record.headers.last?.value ?? .empty
        var history = try MessageHistory(stored)
        var properties = try context.environment.format.init(message.properties)
        properties.endDelay()
        message.properties = properties.encoded
        var publication = Publication(message, properties.attributes, key: properties.recordKey, to: full)
        publication.time = IDTime(acknowledgedAt: envelope.acknowledgedAt)
        context.charge(Steps.request + 3 * Steps.coding(properties.attributes, bytes: message.properties.count))
        context.charge(Steps.decoding(bytes: stored.count) / 4 + Steps.message * full.count)
        if full.isEmpty, let exchange = context.broker.routing[name] {
            let extraKeys = history.ignoresExtraKeys ? [] : properties.extraRoutingKeys ?? []
            let found = router.targets(
                of: exchange, keys: [message.routingKey] + extraKeys + history.hiddenKeys, properties: properties,
                host: name.host, isAllowed: { _ in !history.keysAreDenied })
            guard let found else { return .tooCostly }
            if found.isInImport { return .noRoute }
            // A dead letter or a mandatory message waits for a route, because it can no longer go back.
            if history.origin != nil || envelope.isMandatory, found.queues.allSatisfy(isGone) {
                return found.isDenied ? .denied : .noRoute
            }
            publication.queues = found.queues
        }
        publication.queues.removeAll(where: isGone)
        guard !publication.queues.isEmpty else {
            guard full.isEmpty else {
                log.countUnroutable(message, at: name, from: nil)
                return nil
            }
            // An exchange before the delayed one has routed the message already.
            publication.message.exchange = name.name
            publication.history = stored
            guard
                let copy = spares.copy(
                    ofUnroutable: publication.message, in: name.host, from: sender)
            else { return .noDeadLetterQueue }
            spares.keep(publication, as: copy, in: name.host, from: nil)
            return nil
        }
        let copies = Int(history.copies)
        let count = publication.queues.count
        let limits = context.settings
        let passingOn = publication.queues.count { registry.queue($0)?.settings.deadLetterExchange != nil }
        history.copies = UInt32(clamping: copies * max(passingOn, 1))
        publication.history = history == MessageHistory() ? nil : history.encode()
        if publication.byteCount > limits.maximumQueueEntryBytes { return .tooLarge }
        if count > 1 {
            let isExcessive = router.excessiveWork(for: publication, copies: copies) != nil
            if isExcessive || copies * count > limits.maximumQueuesPerMessage { return .tooCostly }
            if mover.charge(0, to: history.payer) > 0 { return .overRateQuota }
        }
        let bytes = record.sizeInBatch + 8 * count
        return store(publication, history, from: sender, besides: bytes, full: &envelope.fullQueues)
    }

    private func store(
        _ given: Publication, _ history: MessageHistory, from sender: Principal, besides bytes: Int,
        full: inout [QueueID]
    ) -> Obstacle? {
        var publication = given
        var filter = DuplicateFilter()
        var ids = [NewID?]()
        var duplicates = [QueueID]()
        var waiting = [QueueID]()
        var obstacle = Obstacle.undecidedID
        publication.queues = []
        for queue in given.queues.compactMap(registry.queue) {
            // A dead letter is never a duplicate.
            switch history.origin == nil ? filter.check(given, in: queue.id, context) : .new(nil) {
            case .duplicate: duplicates.append(queue.id)
            case .undecided: waiting.append(queue.id)
            case .new(.some) where !context.leader.hasRoomForIDs(in: UInt32(queue.id)): waiting.append(queue.id)
            case .new where !context.diskQuotas.allowMove(to: UInt32(queue.id), from: sender):
                waiting.append(queue.id)
                obstacle = .diskQuota
            case .new(let id):
                guard let entrance = lists.entrance(to: queue, bytes: given.message.body.count) else {
                    return .noPendingList
                }
                publication.queues.append(entrance.id)
                ids.append(id)
            }
        }
        let total = publication.byteCount + (waiting.isEmpty ? 0 : bytes)
        if total > context.settings.maximumQueueEntryBytes { return waiting.isEmpty ? .tooLarge : obstacle }
        log.ensureCapacity(for: total)
        for queue in duplicates { log.addDuplicate(in: UInt32(queue)) }
        writer.store(publication, ids: ids)
        // The publish has paid for the last copy.
        mover.charge(max(publication.chargedBytes - (waiting.isEmpty ? publication.size : 0), 0), to: history.payer)
        full = waiting
        return waiting.isEmpty ? nil : obstacle
    }
}

import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Carries out the moves, redrives and deletions of single messages that operators ask for.
struct TransferMover: Moving {
    let mover: Mover
    let pending: PendingMover
    let spares: SpareKeeper

    private enum Plan {
        case store(Publication)
        case stay(Obstacle)
    }

    /// A publisher who is not known to be allowed to write to the queues that its routing keys name. A redrive gives it
    /// no more.
    private struct DeniedPublisher: Publisher {
        let payer: ByteString?

        func mayWrite(to queue: QueueName) -> Bool { false }
    }

    /// Handles the next message of a transfer, which must be the queue's first request. Returns false if it must wait.
    func advance(_ transfer: RunningTransfer, of queue: LeaderQueue) -> Bool {
        transfer.result.next = nextOffset(of: transfer, in: queue)
        guard let offset = transfer.result.next, transfer.result.moved < transfer.request.limit else {
            return finish(transfer, of: queue)
        }
        switch mover.lookUp(offset, in: queue) {
        case .pending: return false
        case .gap(let offsets): log.skip(offsets, in: queue)
        case .message(let stored):
            switch move(stored, of: queue, transfer) {
            case nil: transfer.result.moved += 1
            case .noDelayQueue?: return false
            case .overRateQuota?: return finish(transfer, of: queue)
            case let obstacle?:
                transfer.result.obstacle = obstacle
                // Later messages would overtake this one in a common target.
                if transfer.request.destination != .origin || obstacle == .lowDisk {
                    transfer.result.next = nil
                    return finish(transfer, of: queue)
                }
            }
            transfer.result.next = offset + 1
        }
        return true
    }

    private func nextOffset(of transfer: RunningTransfer, in queue: LeaderQueue) -> Int64? {
        var next = transfer.result.next ?? .max
        while let chosen = transfer.request.offsets.first(from: next),
            let ready = queue.messages.ready.first(from: chosen),
            ready < transfer.result.end
        {
            if ready == chosen { return ready }
            context.charge(1)
            next = ready
        }
        return nil
    }

    private func finish(_ transfer: RunningTransfer, of queue: LeaderQueue) -> Bool {
        queue.waiters.requests.removeFirst()
        // Another request would not know the blocked queues.
        if !transfer.blocked.isEmpty { transfer.result.next = nil }
        log.whenStored {
            transfer.result.left = queue.counts.ready
            transfer.result.held = queue.unacked.count
            transfer.reply($0 ? .success(transfer.result) : .failure(.notLeading))
        }
        return true
    }

    /// Moves or deletes a ready message. Returns the reason if it stays.
    private func move(_ stored: StoredMessage, of queue: LeaderQueue, _ transfer: RunningTransfer) -> Obstacle? {
        let request = transfer.request
        if request.destination == .nowhere {
            log.ensureCapacity(for: PendingQueueUpdate.settleBytes)
            take(stored, from: queue)
            log.settle(stored.offset, in: queue)
            log.countDrop(.purged, in: queue)
            return nil
        }
        var letter = DeadLetter(stored.message, history: stored.history, format: context.environment.format)
        context.charge(Steps.request + letter.codingSteps)
        // A message that has never been in its queue may be a duplicate there.
        let isNew = request.destination == .origin && letter.history.origin?.queue.isEmpty == true
        switch plan(&letter, of: queue, request) {
        case .stay(let obstacle): return obstacle
        case .store(let publication):
            let isBehind = !transfer.blocked.isDisjoint(with: publication.queues)
            let obstacle =
                isBehind ? transfer.result.obstacle : store(stored, of: queue, as: publication, isNew: isNew, request)
            if obstacle != nil, obstacle != .overRateQuota { transfer.blocked.formUnion(publication.queues) }
            return obstacle
        }
    }

    private func store(
        _ stored: StoredMessage, of queue: LeaderQueue, as given: Publication, isNew: Bool, _ request: Transfer
    ) -> Obstacle? {
        var publication = given
        var ids = [NewID?]()
        var filter = DuplicateFilter()
        for id in exchange(&publication.queues, with: []) {
            guard let target = registry.queue(id), target !== queue, !router.isBeingDeleted(id) else {
                return .missingTarget
            }
            guard writer.fitsLimit(of: target, count: 1, bytes: stored.message.body.count) else { return .targetFull }
            switch isNew ? filter.check(publication, in: id, context) : .new(nil) {
            case .duplicate: continue
            case .undecided: return .undecidedID
            case .new(let new):
                if new != nil, !context.leader.hasRoomForIDs(in: target.key.topic) { return .undecidedID }
                publication.queues.append(id)
                ids.append(new)
            }
        }
        if publication.byteCount > context.settings.maximumQueueEntryBytes { return .tooLarge }
        let payer = request.client?.payer ?? ""
        if let obstacle = mover.obstacle(to: publication.topics, payer: payer) { return obstacle }
        mover.charge(publication.chargedBytes, to: payer)
        take(stored, from: queue)
        if publication.isUnroutable {
            log.settle(stored.offset, in: queue)
        } else {
            mover.move(stored, of: queue, as: publication, ids: ids, nil)
        }
        if request.isDisplacement, spares.isSpare(stored.offset, in: queue),
            let target = registry.queue(given.queues[0])
        {
            spares.onStored(publication, in: target)
        }
        return nil
    }

    private func take(_ stored: StoredMessage, from queue: LeaderQueue) {
        queue.messages.take(queue.summary(of: stored))
        queue.assigned.offsets.remove(stored.offset)
        queue.alarm.onRemoved(stored.offset..<stored.offset + 1)
    }

    /// Addresses a message to its destination, with the caller's permissions.
    private func plan(_ letter: inout DeadLetter, of queue: LeaderQueue, _ request: Transfer) -> Plan {
        let name: QueueName
        if case .queue(let target) = request.destination {
            name = target
            if !request.isDisplacement { letter.redirect(to: target.name) }
            // The keys may lead to other queues when the message becomes a dead letter of its new queue.
            if let client = request.client, !letter.history.keysAreDenied {
                let keys = letter.keys + letter.history.hiddenKeys
                context.charge(Steps.request * keys.count)
                letter.history.keysAreDenied = !keys.allSatisfy { client.mayWrite(to: target.sibling($0)) }
            }
        } else {
            guard let origin = letter.restoreOrigin() else { return .stay(.noOrigin) }
            if origin.isEmpty { return route(letter, in: queue, request.client) }
            name = queue.name.sibling(origin)
        }
        if request.client?.mayPublish(to: name, isExchange: false) == false { return .stay(.forbiddenTarget) }
        guard let target = registry.queue(named: name), target.owner == nil else { return .stay(.missingTarget) }
        return .store(letter.publication(to: [target.id]))
    }

    private func route(_ letter: DeadLetter, in queue: LeaderQueue, _ client: (any TransferClient)?) -> Plan {
        let message = letter.routable
        let exchange = queue.name.sibling(message.message.exchange)
        let names = exchange.name.isEmpty ? message.allKeys.map(exchange.sibling) : [exchange]
        guard names.allSatisfy({ client?.mayPublish(to: $0, isExchange: !exchange.name.isEmpty) ?? true }) else {
            return .stay(.forbiddenTarget)
        }
        let isDenied = letter.history.keysAreDenied && !exchange.name.isEmpty
        let publisher: (any Publisher)? = isDenied ? DeniedPublisher(payer: client?.payer) : client
        do {
            let publication = try router.route(
                message, host: exchange.host, by: publisher, sender: nil, isMandatory: true)
            return publication.isUnroutable ? .stay(.noBinding) : .store(publication)
        } catch {
            guard case .missingDelayQueue(let name) = error else { return .stay(.objection(error.text)) }
            _ = pending.key(of: name)
            return .stay(.noDelayQueue)
        }
    }
}

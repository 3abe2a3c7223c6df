import Broker
import Bytes
import Records

/// Progress of `QueueDesk.redrive`.
final class Redrive {
    /// Number of messages that may still move, and offset of the next one to look at.
    var left: Int
    var next: Int64 = 0
    /// Offset at which the run ends. Messages that die again while it runs are not moved again.
    let end: Int64
    var moved = 0
    let answer: QueueAnswer<(moved: Int, left: Int)>

    init(limit: Int, end: Int64, _ answer: @escaping QueueAnswer<(moved: Int, left: Int)>) {
        left = limit
        self.end = end
        self.answer = answer
    }
}

/// Moves messages from one queue to others. The copies and the settling of the original are in one log entry.
extension QueueDesk {
    /// Makes a dead letter of a message that is neither ready nor held any more.
    func kill(_ offset: Int64, of queue: LiveQueue, _ reason: DeathReason) {
        if queue.settings.deadLetterExchange != nil || reason == .deliveryLimit {
            return queue.dying.append((offset, reason))
        }
        queue.traffic.counters.dropped += 1
        remove(offset..<offset + 1, from: queue)
    }

    /// Lets the queues that had to stop moving dead letters go on, one after the other, before all others.
    ///
    /// The limit is for all queues together, because dead letters can multiply: eleven full queues that pass theirs to
    /// each other make 40 million of one message.
    func resumeMoves() {
        while movesLeft > 0, !movers.isEmpty {
            let queue = movers.removeFirst()
            queue.awaitsMoves = false
            guard isOpen, !queue.isGone else { continue }
            moveDying(of: queue)
            markDue(queue)
        }
    }

    func moveDying(of queue: LiveQueue) {
        while let (offset, reason) = queue.dying.first {
            if replica.isCongested { return schedule(queue, afterMilliseconds: 0) }
            guard movesLeft > 0 else {
                if !queue.awaitsMoves { movers.append(queue) }
                return queue.awaitsMoves = true
            }
            switch lookUp(offset, in: queue) {
            case .pending: return
            case .gap: break
            case .message(let stored):
                guard let publication = route(dead: stored.message, of: queue, reason) else {
                    return schedule(queue, afterMilliseconds: Self.retryMilliseconds)
                }
                if publication.queues.isEmpty { queue.traffic.counters.dropped += 1 }
                if !publication.queues.isEmpty { queue.traffic.counters.deadLettered += 1 }
                move(stored, of: queue, as: publication, reason)
            }
            queue.dying.removeFirst()
        }
    }

    /// Dead-letters a message that a full queue has refused. Its publisher is told, so the dead letter is only a copy.
    func deadLetter(refused message: QueueMessage, by queue: LiveQueue) {
        guard queue.settings.deadLetterExchange != nil,
            let publication = route(dead: message, of: queue, .maximumLength),
            open.byteCount + publication.byteCount <= replica.settings.maximumQueueEntryBytes
        else { return }
        queue.traffic.counters.deadLettered += 1
        store(publication)
    }

    /// Finds the queues for a dead letter. None means that it is dropped; nil, that its queue must be made first.
    private func route(dead message: QueueMessage, of queue: LiveQueue, _ reason: DeathReason) -> Publication? {
        var letter = DeadLetter(message)
        letter.die(in: queue, reason, time: replica.clock.wallMilliseconds)
        var routed: [QueueID] = []
        if let name = queue.settings.deadLetterExchange {
            let exchange = replica.broker.routing[queue.name.sibling(name)]
            if exchange != nil || name.isEmpty {
                routed = targets(
                    of: exchange, keys: letter.keys, headers: letter.properties.headers, host: queue.name.host) ?? []
            }
        }
        movesLeft -= max(routed.count, 1)
        var publication = Publication(letter.message, letter.properties, to: [])
        let circle = letter.circle
        let open = routed.compactMap(self.queue).filter { !circle.contains($0.name.name) }
        if open.isEmpty, !routed.isEmpty, reason != .deliveryLimit { return publication }
        // A dead letter exceeds length limits rather than being lost. Only the limit for memory holds.
        let hasMemory = exclusiveBytes + letter.message.memoryBytes * open.count <= replica.settings.exclusiveQueueBytes
        publication.queues = open.filter { $0.owner == nil || hasMemory }.map(\.id)
        // While disks are low, a dead letter must not become several.
        let limit = replica.isIntakeStopped ? publication.size : replica.settings.maximumQueueEntryBytes
        if publication.queues.isEmpty || publication.byteCount > limit {
            guard let shelter = shelter(for: queue) else { return nil }
            publication.queues = [shelter.id]
        }
        return publication
    }

    /// The queue `dlq.<queue>`, for dead letters that have no other place. If it is missing, its declaration begins.
    private func shelter(for queue: LiveQueue) -> LiveQueue? {
        let name = queue.name.sibling(ByteString(Array(("dlq.".utf8 + queue.name.name.bytes).prefix(255))))
        if changing.contains(name) { return nil }
        if let found = self.queue(named: name) { return found.owner == nil && found !== queue ? found : nil }
        // If a Kafka topic has this name, the dead letters wait in their queue until it is deleted.
        guard replica.broker.topicNumber(named: name.topicName) == nil else { return nil }
        let declaration = QueueDeclaration(name: name, isDurable: true, isAutoDelete: false, arguments: [:])
        create(declaration) { [self] result in
            if case .success = result { markDue(queue) }
        }
        return nil
    }

    private func move(
        _ stored: StoredMessage, of queue: LiveQueue, as publication: Publication, _ reason: DeathReason?
    ) {
        let offset = stored.offset
        makeRoom(for: publication.byteCount)
        store(publication)
        let targets = publication.queues.compactMap { UInt32(exactly: $0) }
        // An exclusive queue has its copy already, and is not in the log.
        guard queue.owner == nil, !targets.isEmpty, targets.count == publication.queues.count else {
            return remove(offset..<offset + 1, from: queue)
        }
        let place = open.place(of: queue)
        if open.parts[place].step.moves.last?.targets != targets {
            open.parts[place].step.moves.append(Delivery.Move(targets: targets))
        }
        let last = open.parts[place].step.moves.count - 1
        open.parts[place].step.moves[last].offsets.insert(offset..<offset + 1)
        open.parts[place].moved.append((queue.summary(of: stored), reason))
    }

    // MARK: Redrive

    /// Moves at most `limit` ready dead letters back to the queues in which they died last. Messages stay where they
    /// are if they name no such queue, or if it is deleted or full. The answer comes when the moves are committed.
    package func redrive(_ name: QueueName, limit: Int, _ answer: @escaping QueueAnswer<(moved: Int, left: Int)>) {
        perform(on: [name], answer) { desk throws(QueueRefusal) in
            let queue = try desk.existing(queue: name, for: 0)
            desk.request(.redrive(Redrive(limit: limit, end: queue.dispatch.end, answer)), of: queue)
        }
    }

    /// Looks at the next message of a redrive. Returns false if the redrive must wait.
    func advance(_ redrive: Redrive, of queue: LiveQueue) -> Bool {
        guard redrive.left > 0, let offset = queue.dispatch.ready.first(from: redrive.next), offset < redrive.end else {
            queue.requests.removeFirst()
            whenStored { redrive.answer($0 ? .success((redrive.moved, queue.counts.ready)) : .failure(.notLeading)) }
            return true
        }
        if replica.isCongested {
            schedule(queue, afterMilliseconds: 0)
            return false
        }
        switch lookUp(offset, in: queue) {
        case .pending: return false
        case .gap(let offsets): skip(offsets, of: queue)
        case .message(let stored):
            redrive.next = offset + 1
            var letter = DeadLetter(stored.message)
            guard let target = letter.revive().flatMap({ self.queue(named: queue.name.sibling($0)) }),
                target !== queue, target.owner == nil,
                hasRoom(in: target, for: 1, bytes: stored.message.body.count, memory: 0)
            else { return true }
            queue.dispatch.take(queue.summary(of: stored))
            move(stored, of: queue, as: Publication(letter.message, letter.properties, to: [target.id]), nil)
            redrive.left -= 1
            redrive.moved += 1
        }
        return true
    }
}

import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Moves dead letters to other queues.
final class DeadLetterMover: Moving {
    /// Maximum number of times that a message is dead-lettered in a row without a consumer rejecting it.
    private static let maximumHops = 100
    /// Maximum number of full queues in a row that pass a refused message on. All that happens in one turn.
    private static let maximumRefusals = 4

    private enum Decision {
        /// Store the dead letter in these queues. The `Obstacle` is nil unless the target is `dlq.<queue>`.
        case store(DeadLetter, in: [LeaderQueue], Obstacle?)
        case drop(DropReason)
        case wait(Obstacle)
    }

    let mover: Mover
    private let pending: PendingMover
    private let lists: PendingListMover
    private let spares: SpareKeeper

    init(_ mover: Mover, pending: PendingMover, lists: PendingListMover, spares: SpareKeeper) {
        self.spares = spares
        self.mover = mover
        self.pending = pending
        self.lists = lists
    }

    /// Queues a message for dead-lettering, which `moveBacklogs` then does. The message must be neither ready nor
    /// unacked. Without a dead-letter exchange, an expired or overflowing message is dropped instead.
    /// `payer` is charged for the dead letter, instead of the publisher.
    func add(
        _ message: ReadyMessages.Summary, of queue: LeaderQueue, _ reason: DeadLetterReason, payer: ByteString? = nil
    ) {
        queue.alarm.onRemoved(message.offset..<message.offset + 1)
        let drop: DropReason? =
            switch reason {
            case .rejected: .rejected
            case .expired: .expired
            case .maximumLength: .maximumLength
            case .deliveryLimit, .undeliverable: nil
            }
        let isSpare = spares.isSpare(message.offset, in: queue)
        guard let drop, queue.settings.deadLetterExchange == nil,
            drop != .rejected || isSpare || !spares.keeps(from: queue)
        else {
            return queue.backlog(for: reason).append(message.offset, bytes: Int(message.size), reason, payer: payer)
        }
        log.countDrop(drop, in: queue)
        if queue.alarm.copiedOffsets.remove(message.offset) != nil || isSpare {
            log.count(in: queue) { $0.intended += 1 }
        }
        log.settle(message.offset, in: queue)
    }

    func moveBacklogs(of queue: LeaderQueue) {
        guard !queue.backlogs.isEmpty else { return }
        for backlog in queue.backlogs { while moveFirst(of: backlog, queue) {} }
        queue.backlogs.removeAll { $0.count == 0 }
    }

    /// Tries to move the backlog's first message. Returns false if there is nothing to do now.
    private func moveFirst(of backlog: DeadLetterBacklog, _ queue: LeaderQueue) -> Bool {
        guard let (offset, reason) = backlog.first else { return false }
        if let time = backlog.hold?.retryAt, time > context.now {
            scheduler.schedule(queue, within: time - context.now)
            return false
        }
        switch mover.lookUp(offset, in: queue) {
        case .pending: return false
        case .gap: backlog.removeFirst(bytes: 0)
        case .message(let stored):
            var letter = DeadLetter(stored.message, history: stored.history, format: context.environment.format)
            if let payer = backlog.firstPayer { letter.history.payer = payer }
            switch decide(letter, of: queue, reason, isConverted: !stored.isUnreadable, isSpare: backlog.kind == .spare)
            {
            case .wait(let unrouted):
                backlog.hold = Hold(unrouted, after: backlog.hold, now: context.now)
                return true
            case .drop(let drop):
                log.countDrop(drop, in: queue)
                if drop == .rejected, queue.alarm.copiedOffsets.contains(offset) {
                    log.count(in: queue) { $0.intended += 1 }
                }
                log.settle(offset, in: queue)
            case .store(let letter, let targets, nil) where !letter.refusedBy.isEmpty:
                passOn(stored, of: queue, as: letter, besides: targets, reason)
            case .store(let letter, let targets, let unrouted):
                let publication = accept(letter, of: queue, for: targets, unrouted)
                mover.move(stored, of: queue, as: publication, reason)
                // The copy is only a guess from the end of a body, so the original is kept, but without a notice.
                let isCopied = letter.isSpare && queue.alarm.copiedOffsets.contains(offset)
                if letter.isSpare { spares.onStored(publication, in: targets[0], isReported: !isCopied) }
                if isCopied { targets[0].alarm.hasGotCopiedMessages = true }
                if !reason.isLimit, !isCopied { for target in targets { target.alarm.hasGotFailures = true } }
            }
            queue.alarm.copiedOffsets.remove(offset)
            backlog.removeFirst(bytes: stored.message.body.count)
        }
        return true
    }

    /// Stores a dead letter in `targets`, and lets the queues that have refused it dead-letter it in the same entry.
    private func passOn(
        _ stored: StoredMessage, of queue: LeaderQueue, as letter: DeadLetter, besides targets: [LeaderQueue],
        _ reason: DeadLetterReason
    ) {
        let publication = accept(letter, of: queue, for: targets, nil)
        var refused = address(letter, to: letter.refusedBy)
        refused.history = publication.history
        // The factor leaves room for the headers that are added when a full queue dead-letters the message again.
        log.ensureCapacity(for: publication.byteCount + 2 * refused.byteCount)
        if targets.isEmpty, letter.delayed == nil {
            log.settle(queue.summary(of: stored).offset, in: queue)
            log.count(in: queue) { $0.dead += 1 }
        } else {
            mover.move(stored, of: queue, as: publication, reason)
        }
        for full in letter.refusedBy { add(refused: refused, by: full) }
    }

    /// Dead-letters a message that a full queue has refused (`reject-publish-dlx`). The message has no place in which
    /// to wait, so the dead letter is dropped if it cannot be stored at once. Returns whether some queue has stored it.
    /// This never seals the pending entry.
    @discardableResult func add(refused publication: Publication, by queue: LeaderQueue, refusals: Int = 1) -> Bool {
        let letter = DeadLetter(publication.message, history: publication.history, format: context.environment.format)
        log.count(in: queue) { $0.passedOn += 1 }
        guard refusals <= Self.maximumRefusals, !context.isBudgetSpent || publication.queues.count == 1,
            case .store(let letter, let targets, nil) =
                decide(letter, of: queue, .maximumLength, isConverted: true, mayWait: false),
            log.pendingBytes + address(letter, to: targets).byteCount <= context.settings.maximumQueueEntryBytes
        else {
            log.countDrop(.maximumLength, in: queue)
            return false
        }
        let accepted = accept(letter, of: queue, for: targets, nil)
        writer.store(accepted)
        log.count(in: queue) { $0.dead += 1 }
        var refused = accepted
        refused.queues = letter.refusedBy.map(\.id)
        refused.delayed = nil
        let passedOn = letter.refusedBy.count { add(refused: refused, by: $0, refusals: refusals + 1) }
        return !targets.isEmpty || letter.delayed != nil || passedOn > 0
    }

    // MARK: Deciding

    /// Decides where a dead letter goes. The only change this may make is to begin creating `dlq.<queue>`, a delay
    /// queue or a pending list.
    private func decide(
        _ original: DeadLetter, of queue: LeaderQueue, _ reason: DeadLetterReason, isConverted: Bool,
        isSpare: Bool = false, mayWait: Bool = true
    ) -> Decision {
        var letter = original
        letter.leave(queue, reason, time: context.agreedMilliseconds)
        context.charge(Steps.command + 3 * letter.codingSteps)
        func spare(_ obstacle: Obstacle, or drop: DropReason) -> Decision {
            // A length limit must bound the disk usage.
            mayWait && reason != .maximumLength ? keepAsSpare(letter, of: queue, obstacle) ?? .drop(drop) : .drop(drop)
        }
        if isSpare, queue.settings.deadLetterExchange == nil { return spare(.rejected, or: .rejected) }
        if let key = queue.settings.deadLetterKey {
            letter.history.keysAreDenied = !context.mayWrite(queue.user, to: queue.name.sibling(key))
        }
        var targets = [LeaderQueue]()
        var unrouted = isConverted ? Obstacle.headersTooLarge : .unreadable
        if reason != .undeliverable, letter.isAnnotated {
            (targets, unrouted) = route(&letter, of: queue, reason, mayWait: mayWait)
        }
        if unrouted == .noDelayQueue || unrouted == .noPendingList { return .wait(unrouted) }
        // A running import may still add the binding.
        if unrouted == .noRoute, letter.delayed == nil, context.broker.isImportRunning { return .wait(unrouted) }
        if targets.isEmpty, unrouted == .tooCostly { letter.delayed = nil }
        guard targets.isEmpty, letter.delayed == nil else { return admit(letter, of: queue, to: targets, nil) }
        if !letter.refusedBy.isEmpty, reason.isLimit || !queue.usesFallbackQueue(for: reason) {
            return admit(letter, of: queue, to: [], nil)
        }
        if reason.isLimit {
            switch (unrouted, queue.settings.isAtLeastOnce) {
            case (.missingExchange, true), (.noRoute, true), (.targetFull, true): return .wait(unrouted)
            // A missing exchange is probably a mistake, so expired messages then stay in `dlq.<queue>` without a bound.
            case (.missingExchange, false) where reason == .maximumLength, (.noRoute, false):
                return spare(unrouted, or: .noRoute)
            case (.targetFull, false): return spare(unrouted, or: .targetFull)
            case (.cycle, false): return spare(unrouted, or: .cycle)
            default: break
            }
        }
        guard mayWait, queue.usesFallbackQueue(for: reason) else {
            return spare(unrouted, or: unrouted == .targetFull ? .targetFull : .noRoute)
        }
        letter.divert(unrouted)
        let found = spares.fallbacks.queue(
            for: queue.name, owner: queue.declaration.owner, .deadLetters, onCreated: retry(queue))
        guard case .found(let fallback) = found, writer.hasCapacity(in: fallback, for: letter.message) else {
            return .wait(log.hasSpaceForMoves ? .noDeadLetterQueue : .lowDisk)
        }
        return admit(letter, of: queue, to: [fallback], unrouted)
    }

    /// Finds the queues that accept a dead letter. If the list is empty, the `Obstacle` says why.
    private func route(
        _ letter: inout DeadLetter, of queue: LeaderQueue, _ reason: DeadLetterReason, mayWait: Bool
    ) -> ([LeaderQueue], Obstacle) {
        guard let name = queue.settings.deadLetterExchange, !queue.restored.isCopy else { return ([], .noExchange) }
        if context.broker.isImporting(exchange: queue.name.sibling(name)) { return ([], .noRoute) }
        let exchange = context.broker.routing[queue.name.sibling(name)]
        guard exchange != nil || name.isEmpty else { return ([], .missingExchange) }
        if let exchange, context.environment.policy?.isDenied(queue.user, exchange: exchange.name) == true {
            return ([], .denied)
        }
        let keys = letter.keys + letter.history.hiddenKeys
        let found = router.targets(of: exchange, keys: keys, properties: letter.properties, host: queue.name.host) {
            !letter.history.keysAreDenied && context.mayWrite(queue.user, to: $0)
        }
        guard let found, letter.history.visited.count <= Self.maximumHops else { return ([], .tooCostly) }
        if found.isInImport { return ([], .noRoute) }
        if !found.delaying.isEmpty {
            var history = letter.history
            if history.payer.isEmpty { history.payer = queue.user }
            context.charge(Steps.request * keys.count)
            for key in keys where !context.mayWrite(queue.user, to: queue.name.sibling(key)) {
                history.keysAreDenied = true
            }
            do {
                letter.delayed = try delay(by: found.delay, in: found.delaying, of: queue, history, mayWait: mayWait)
            } catch {
                return ([], error == .excessiveDelay ? .tooCostly : .noDelayQueue)
            }
            let bytes = address(letter, to: found.queues.compactMap(registry.queue)).byteCount
            if bytes > context.settings.maximumQueueEntryBytes { return ([], .tooCostly) }
        }
        if found.queues.isEmpty { return ([], found.isDenied ? .denied : .noRoute) }
        // All dead letters that descend from one message share the limits of one publish. Otherwise, 11 full queues
        // that dead-letter to each other would make 40 million copies.
        let visited = Set(letter.history.visited)
        let unvisited = found.queues.compactMap(registry.queue).filter { !visited.contains($0.name.name) }
        let copies = Int(letter.history.copies) * unvisited.count
        let publication = address(letter, to: unvisited)
        let fitting = context.settings.maximumQueueEntryBytes / publication.size
        let isTooLarge =
            publication.isShared ? publication.byteCount > context.settings.maximumQueueEntryBytes : copies > fitting
        let isExcessive = router.excessiveWork(for: publication, copies: Int(letter.history.copies)) != nil
        if unvisited.count > 1, copies > context.settings.maximumQueuesPerMessage || isTooLarge || isExcessive {
            return ([], .tooCostly)
        }
        if fitting == 0 { return ([], .tooCostly) }
        if unvisited.isEmpty { return ([], .cycle) }
        guard mayWait, reason.isLimit, queue.settings.isAtLeastOnce else {
            let message = letter.message
            letter.refusedBy = unvisited.filter { $0.passesRefusedOn && !takes(message, in: $0) }
            return (unvisited.filter { takes(message, in: $0) }, .targetFull)
        }
        let entrances = unvisited.compactMap { lists.entrance(to: $0, bytes: letter.message.body.count) }
        return entrances.count == unvisited.count ? (entrances, .targetFull) : ([], .noPendingList)
    }

    /// Whether a queue accepts a dead letter. No publisher can retry a refused one. So a queue also accepts it if it is
    /// full only because the broker has held messages back, during a failover or behind an open Kafka transaction.
    private func takes(_ message: QueueMessage, in queue: LeaderQueue) -> Bool {
        writer.hasCapacity(in: queue, for: message) || queue.hasRoomWithoutPileUp
    }

    /// Makes a dead letter's copies for delayed exchanges. They wait in a delay queue of the queue's user, which is
    /// created if it is missing. A dead letter that cannot wait for that uses the one of the exchange's owner.
    private func delay(
        by milliseconds: Int64, in exchanges: [QueueName], of queue: LeaderQueue, _ history: MessageHistory,
        mayWait: Bool
    ) throws(QueueError) -> DelayedCopies {
        do {
            let user = Principal(declaredBy: queue.user)
            return try DelayedCopies(exchanges, delay: milliseconds, of: user, history, context)
        } catch {
            guard case .missingDelayQueue(let name) = error else { throw error }
            // A command would seal the pending entry, which may have only a part of a publish.
            log.whenStored { [pending] in if $0 { _ = pending.key(of: name) } }
            if mayWait { throw error }
            return try DelayedCopies(exchanges, delay: milliseconds, of: nil, history, context)
        }
    }

    private func address(_ letter: DeadLetter, to targets: [LeaderQueue]) -> Publication {
        letter.publication(to: targets.map(\.id))
    }

    /// Checks a dead letter like a client's publish: its size, the free disk space and the rate quota.
    private func admit(
        _ letter: DeadLetter, of queue: LeaderQueue, to targets: [LeaderQueue], _ unrouted: Obstacle?
    ) -> Decision {
        if letter.size > context.settings.maximumQueueEntryBytes { return .wait(.tooLarge) }
        let topics = targets.map(\.key.topic) + (letter.delayed.map { [$0.queue.topic] } ?? [])
        return mover.obstacle(to: topics, payer: letter.payer(in: queue)).map(Decision.wait)
            ?? .store(letter, in: targets, unrouted)
    }

    /// Counts a dead letter that is about to be stored, and charges it to a rate quota. Returns its publication.
    private func accept(
        _ letter: DeadLetter, of queue: LeaderQueue, for targets: [LeaderQueue], _ unrouted: Obstacle?
    ) -> Publication {
        var letter = letter
        letter.history.copies *= UInt32(targets.count + letter.refusedBy.count)
        let publication = address(letter, to: targets)
        if !letter.isSpare { mover.charge(publication.chargedBytes, to: letter.payer(in: queue)) }
        queue.traffic.counters.deadLettered += 1
        lists.onDeadLetter(of: queue, bytes: letter.message.body.count, to: targets)
        if let unrouted { mover.monitor.onDiverted(from: queue.name, to: targets[0], unrouted) }
        return publication
    }

    /// Decides to keep a dead letter as spare; nil if it cannot be kept.
    private func keepAsSpare(_ original: DeadLetter, of queue: LeaderQueue, _ obstacle: Obstacle) -> Decision? {
        switch spares.fallback(for: queue, onCreated: retry(queue)) {
        case .creating: return .wait(.noDeadLetterQueue)
        case .unavailable: return nil
        case .found(let fallback):
            var letter = original
            letter.divert(obstacle)
            letter.isSpare = true
            let size = letter.message.body.count + 2 * letter.message.properties.count
            return size < context.settings.maximumQueueEntryBytes ? .store(letter, in: [fallback], obstacle) : nil
        }
    }

    /// Makes a callback that ends the backoff of a queue's dead letters.
    private func retry(_ queue: LeaderQueue) -> () -> Void {
        { [scheduler] in
            for backlog in queue.backlogs { backlog.hold?.retryAt = .zero }
            scheduler.markDue(queue)
        }
    }
}

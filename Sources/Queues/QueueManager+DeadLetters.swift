import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastRecords

/// Moves messages from one queue to others. The copies and the settling of the original are in one log entry.
extension QueueManager {
    /// Maximum number of queues in which a message may die in a row, without a consumer that rejects it.
    private static let maximumDeaths = 100

    private enum Decision {
        /// The problem is nil unless the message goes to `dlq.<queue>`.
        case store(DeadLetter, in: [LeaderQueue], UnroutedReason?)
        case drop(DropReason)
        case wait(UnroutedReason)
    }

    /// Makes a dead letter of a message that is neither ready nor held any more.
    func kill(_ message: ReadyMessages.Summary, of queue: LeaderQueue, _ reason: DeadLetterReason) {
        if queue.failing == message.offset { queue.failing = nil }
        let drop: DropReason? =
            switch reason {
            case .rejected: .rejected
            case .expired: .expired
            case .maximumLength: .maximumLength
            case .deliveryLimit, .undeliverable: nil
            }
        guard let drop, queue.settings.deadLetterExchange == nil else {
            return queue.backlog(for: reason).append(message.offset, bytes: Int(message.size), reason)
        }
        countDrop(drop, in: queue)
        remove(message.offset..<message.offset + 1, from: queue)
    }

    func moveDeadLetters(of queue: LeaderQueue) {
        guard !queue.backlogs.isEmpty else { return }
        for backlog in queue.backlogs { while moveFirst(of: backlog, queue) {} }
        queue.backlogs.removeAll { $0.count == 0 }
    }

    /// Returns false if there is nothing to do now.
    private func moveFirst(of backlog: DeadLetterBacklog, _ queue: LeaderQueue) -> Bool {
        guard let (offset, reason) = backlog.first else { return false }
        guard backlog.retryAt <= now else {
            schedule(queue, afterMilliseconds: (backlog.retryAt - now).wholeMilliseconds)
            return false
        }
        guard mayWrite(for: queue) else { return false }
        switch lookUp(offset, in: queue) {
        case .pending: return false
        case .gap: backlog.removeFirst(bytes: 0)
        case .message(let stored):
            let letter = DeadLetter(stored.message, history: stored.history)
            switch decide(letter, of: queue, reason, isConverted: !stored.isUnreadable) {
            case .wait(let problem):
                backlog.pause(for: problem, now: now)
                return true
            case .drop(let drop):
                countDrop(drop, in: queue)
                remove(offset..<offset + 1, from: queue)
            case .store(let letter, let targets, let problem):
                move(stored, of: queue, as: accept(letter, of: queue, for: targets, problem), reason)
            }
            backlog.removeFirst(bytes: stored.message.body.count)
        }
        return true
    }

    /// Dead-letters a message that a full queue has refused. Its publisher is told, so the dead letter is only a copy,
    /// and is left out if it would have to wait.
    func deadLetter(refused publication: Publication, by queue: LeaderQueue) {
        guard queue.settings.deadLetterExchange != nil else { return }
        let letter = DeadLetter(publication.message, history: publication.history)
        guard !work.isSpent || publication.queues.count == 1,
            case .store(let letter, let targets, nil) = decide(letter, of: queue, .maximumLength, isConverted: true),
            open.byteCount + targets.count * letter.publication(to: []).size <= replica.settings.maximumQueueEntryBytes
        else { return countDrop(.maximumLength, in: queue) }
        store(accept(letter, of: queue, for: targets, nil))
    }

    // MARK: Deciding

    /// Decides where a message goes. It changes nothing, but may begin to create `dlq.<queue>`.
    private func decide(
        _ original: DeadLetter, of queue: LeaderQueue, _ reason: DeadLetterReason, isConverted: Bool
    ) -> Decision {
        var letter = original
        letter.die(in: queue, reason, time: environment.clock.wallMilliseconds)
        work.charge(Steps.command + 3 * Steps.coding(letter.properties, bytes: letter.message.properties.count))
        if let key = queue.settings.deadLetterKey {
            letter.history.keysAreDenied = !mayWrite(queue.user, to: queue.name.sibling(key))
        }
        var (targets, problem) = ([LeaderQueue](), isConverted ? UnroutedReason.headersTooLarge : .unreadable)
        if reason != .undeliverable, letter.hasAllHeaders { (targets, problem) = route(letter, of: queue, reason) }
        guard targets.isEmpty else { return admit(letter, of: queue, to: targets, nil) }
        if reason.isLimit {
            switch (problem, queue.settings.isAtLeastOnce) {
            case (.missingExchange, true), (.noRoute, true), (.targetFull, true): return .wait(problem)
            // A missing exchange is probably a mistake, so expired messages are kept. A length limit bounds the disk.
            case (.missingExchange, false) where reason == .maximumLength, (.noRoute, false): return .drop(.noRoute)
            case (.targetFull, false): return .drop(.targetFull)
            case (.cycle, false): return .drop(.cycle)
            default: break
            }
        }
        if !queue.hasDeadLetterQueue(for: reason) { return .drop(problem == .targetFull ? .targetFull : .noRoute) }
        letter.explain(problem)
        guard let fallback = deadLetterQueue(for: queue), hasRoom(in: fallback, for: letter.message) else {
            return .wait(replica.diskSpace.isIntakeStopped ? .lowDisk : .noDeadLetterQueue)
        }
        return admit(letter, of: queue, to: [fallback], problem)
    }

    /// Finds the queues that take a dead letter. The problem has a meaning only if there are none.
    private func route(
        _ letter: DeadLetter, of queue: LeaderQueue, _ reason: DeadLetterReason
    ) -> ([LeaderQueue], UnroutedReason) {
        guard let name = queue.settings.deadLetterExchange else { return ([], .noExchange) }
        let exchange = replica.broker.routing[queue.name.sibling(name)]
        guard exchange != nil || name.isEmpty else { return ([], .missingExchange) }
        if let exchange, environment.policy?.isDenied(queue.user, exchange: exchange.name) == true {
            return ([], .denied)
        }
        let (keys, headers) = (letter.keys + letter.history.hiddenKeys, letter.properties.headers)
        let found = targets(of: exchange, keys: keys, headers: headers, host: queue.name.host) {
            !letter.history.keysAreDenied && mayWrite(queue.user, to: $0)
        }
        guard let found, letter.history.visited.count <= Self.maximumDeaths else { return ([], .tooCostly) }
        if found.queues.isEmpty { return ([], found.isDenied ? .denied : .noRoute) }
        // All dead letters that come from one message have the limits of one publish. Eleven full queues that pass
        // theirs to each other would otherwise make 40 million.
        let visited = Set(letter.history.visited)
        let unvisited = found.queues.compactMap(self.queue).filter { !visited.contains($0.name.name) }
        let copies = Int(letter.history.copies) * unvisited.count
        let fitting = replica.settings.maximumQueueEntryBytes / letter.publication(to: []).size
        if unvisited.count > 1, copies > min(replica.settings.maximumQueuesPerMessage, fitting) {
            return ([], .tooCostly)
        }
        if fitting == 0 { return ([], .tooCostly) }
        if unvisited.isEmpty { return ([], .cycle) }
        let takers = unvisited.filter { hasRoom(in: $0, for: letter.message) }
        let needsAll = reason.isLimit && queue.settings.isAtLeastOnce
        return (needsAll && takers.count < unvisited.count ? [] : takers, .targetFull)
    }

    /// Makes the checks that a client's publish must pass: size, disks and quota.
    private func admit(
        _ letter: DeadLetter, of queue: LeaderQueue, to targets: [LeaderQueue], _ problem: UnroutedReason?
    ) -> Decision {
        if targets.contains(where: { $0.owner == nil }) {
            if letter.publication(to: []).size > replica.settings.maximumQueueEntryBytes { return .wait(.tooLarge) }
            if replica.diskSpace.isIntakeStopped { return .wait(.lowDisk) }
        }
        if charge(bytes: 0, for: letter, of: queue) > 0 { return .wait(.overQuota) }
        return .store(letter, in: targets, problem)
    }

    /// Counts and charges a dead letter that is about to be stored.
    private func accept(
        _ letter: DeadLetter, of queue: LeaderQueue, for targets: [LeaderQueue], _ problem: UnroutedReason?
    ) -> Publication {
        var letter = letter
        letter.history.copies *= UInt32(targets.count)
        let publication = letter.publication(to: targets.map(\.id))
        _ = charge(bytes: publication.byteCount, for: letter, of: queue)
        queue.traffic.counters.deadLettered += 1
        if let problem { notices.add(.diverted(to: targets[0].name.name, problem), of: queue.name, count: 1) }
        return publication
    }

    /// Charges the publisher's quota, or else that of the queue's user. Returns the time to wait, in milliseconds.
    private func charge(bytes: Int, for letter: DeadLetter, of queue: LeaderQueue) -> Int {
        let user = letter.history.payer.isEmpty ? queue.user : letter.history.payer
        return user.isEmpty ? 0 : environment.policy?.chargeProduce(bytes, to: user) ?? 0
    }

    /// The queue `dlq.<queue>`, for dead letters that have no other place. If it is missing, its declaration begins.
    private func deadLetterQueue(for queue: LeaderQueue) -> LeaderQueue? {
        for attempt in DeadLetterQueue.attempts {
            work.charge(Steps.request)
            let declaration = DeadLetterQueue.declaration(for: queue.declaration, attempt: attempt)
            let name = declaration.name
            if changing.contains(name) { return nil }
            if let found = self.queue(named: name) {
                if found.owner == nil { return found }
            } else if !isTakenByTopic(name) {
                guard !replica.diskSpace.isIntakeStopped, hasRoom(for: declaration) else { return nil }
                ownCommands += 1
                create(declaration) { [self] result in
                    ownCommands -= 1
                    guard case .success = result else { return }
                    for backlog in queue.backlogs { backlog.retryAt = .zero }
                    markDue(queue)
                }
                return nil
            }
        }
        return nil
    }

    // MARK: Moving

    /// Stores the copies of a message, and settles the original. `reason` is nil for a redrive.
    func move(_ stored: StoredMessage, of queue: LeaderQueue, as publication: Publication, _ reason: DeadLetterReason?)
    {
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
            open.parts[place].step.moves.append(QueueUpdate.Move(targets: targets))
        }
        let last = open.parts[place].step.moves.count - 1
        open.parts[place].step.moves[last].offsets.insert(offset..<offset + 1)
        open.parts[place].moved.append((queue.summary(of: stored), reason))
    }
}

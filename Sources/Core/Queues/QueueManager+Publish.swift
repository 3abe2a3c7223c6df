import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

extension NodeSettings {
    /// Maximum size of the body of a queue's message, in bytes.
    package var maximumBodyBytes: Int { min(maximumQueueMessageBytes, maximumQueueEntryBytes / 2) }
}

/// Publishes and transactions.
extension QueueManager {
    /// Finds the queues for a message that a client publishes. `publisher` is nil if the client has all permissions and
    /// no rate quota. A delayed message waits in a delay queue of `sender`; if that is nil, in one of its exchange's
    /// owner.
    package func route(
        _ message: RoutableMessage, host: ByteString, by publisher: (any Publisher)? = nil, sender: Principal? = nil,
        isMandatory: Bool = false
    ) throws(QueueError) -> Publication {
        guard isOpen else { throw .notLeading }
        context.charge(Steps.message)
        do {
            return try router.route(message, host: host, by: publisher, sender: sender, isMandatory: isMandatory)
        } catch {
            if case .missingDelayQueue(let name) = error { _ = pending.key(of: name) }
            throw error
        }
    }

    /// False if `route` cannot throw `missingDelayQueue`.
    package var mayLackDelayQueues: Bool { !context.broker.internalQueues.isEmpty }
    /// False if `route` cannot throw `exchangeInImport`.
    package var isImporting: Bool { context.broker.isImportRunning }

    /// Addresses a message to one queue, without routing. The message's time to live and priority are ignored. `key`
    /// becomes the key of its record, which has no `PlainHeaders`.
    package func address(_ message: QueueMessage, key: ByteSlice, to name: QueueName) throws(QueueError) -> Publication
    {
        guard isOpen else { throw .notLeading }
        let queue = try registry.existing(queue: name, for: 0)
        var publication = Publication(message, MessageAttributes(), key: key, to: [queue.id])
        publication.omitPlainHeaders()
        return publication
    }

    /// False if `awaitsTransaction` is false for every message.
    package var mayAwaitTransactions: Bool { context.broker.hasDedupWindows && context.leader.hasOpenTransactions }

    /// Whether an open transaction has the message's id in one of its queues. The message must wait for the end of that
    /// transaction, which decides whether it is a duplicate. With a `user`, only that user's transactions count.
    package func awaitsTransaction(_ publication: Publication, of user: Principal? = nil) -> Bool {
        var filter = DuplicateFilter()
        filter.awaitedUser = user
        return publication.queues.contains {
            if case .undecided = filter.check(publication, in: $0, context) { true } else { false }
        }
    }

    /// A queue in which the message has a new id, and whose window has no room for that; nil if there is none.
    package func queueWithoutRoom(forIDOf publication: Publication) -> UInt32? {
        guard context.broker.hasDedupWindows else { return nil }
        var filter = DuplicateFilter()
        for queue in publication.queues {
            guard let topic = UInt32(exactly: queue), !context.leader.hasRoomForIDs(in: topic) else { continue }
            if case .new(.some) = filter.check(publication, in: queue, context) { return topic }
        }
        return nil
    }

    /// Adds a message to its queues, in one log entry. Returns false if a queue is full, `awaitsTransaction` or is one
    /// of the `blockedQueues`; the other queues get their copies. Otherwise `success` is logged for `operation`.
    /// `onRefused` gets the outcome that is logged instead.
    package func publish(
        _ publication: Publication, as operation: OperationID? = nil, success: OperationOutcome.Kind? = nil,
        onRefused: (OperationOutcome.Kind) -> Void = { _ in }
    ) -> Bool {
        guard isOpen else { return false }
        if context.diskQuotas.isExceeded, let rest = withoutBlockedQueues(publication) {
            context.diskQuotas.refusals += 1
            for number in blockedQueues(of: publication) { registry.queue(QueueID(number)).map(countRefusal) }
            let refusal: OperationOutcome.Kind = rest.isUnroutable ? .refused : .partlyRefused
            if publish(rest, as: operation, success: refusal, onRefused: onRefused) { onRefused(refusal) }
            return false
        }
        log.ensureCapacity(for: publication.byteCount)
        var full = [LeaderQueue]()
        var undecided = 0
        var found = 0
        var copies = MessageWriter.Copies()
        var filter = DuplicateFilter()
        for id in publication.queues {
            guard let queue = registry.queue(id) else { continue }
            found += 1
            switch filter.check(publication, in: id, context) {
            case .duplicate: log.addDuplicate(in: UInt32(id))
            case .undecided: undecided += 1
            case .new where !writer.hasCapacity(in: queue, for: publication.message): full.append(queue)
            case .new(let messageID): writer.store(publication, &copies, in: queue, id: messageID)
            }
        }
        writer.finish(publication, &copies)
        if full.isEmpty, undecided == 0 {
            log.record(operation, success)
            return true
        }
        for queue in full { countRefusal(by: queue) }
        // The dead letters come last, because they get only the space that is left in the entry.
        let passedOn = full.count { $0.passesRefusedOn && deadLetters.add(refused: publication, by: $0) }
        let isKept = full.count + undecided < found || publication.delayed != nil || passedOn > 0
        let refusal: OperationOutcome.Kind = isKept ? .partlyRefused : .refused
        log.record(operation, refusal)
        onRefused(refusal)
        return false
    }

    /// Chooses where an unroutable message is kept if it does not return to its publisher. The result is nil while a
    /// queue is being created, which seals the pending entry.
    package func spareCopy(
        ofUnroutable publication: Publication, in host: ByteString, from sender: Principal
    ) -> SpareCopy? {
        spares.copy(ofUnroutable: publication.message, in: host, from: sender)
    }

    /// Like `spareCopy(ofUnroutable:)`, for each of the message's queues that a disk quota blocks.
    package func spareCopies(forBlockedQueuesOf publication: Publication) -> [SpareCopy]? {
        let copies = blockedQueues(of: publication).compactMap { registry.queue(QueueID($0)) }.map {
            spares.copy(missing: $0)
        }
        return copies.allSatisfy { $0 != nil } ? copies.compactMap { $0 } : nil
    }

    /// Starts a new log entry unless the pending one has room for `bytes`.
    package func ensureCapacity(for bytes: Int) { log.ensureCapacity(for: bytes) }

    /// Keeps or drops a published message that has missed its queues, in the pending entry.
    package func keep(
        _ publication: Publication, as copy: SpareCopy, in host: ByteString, from client: UnroutableDrops.Publisher
    ) {
        if isOpen { spares.keep(publication, as: copy, in: host, from: client) }
    }

    /// Whether all queues of a transaction's message are deleted, or it had none.
    package func isUnroutableNow(_ publication: Publication) -> Bool {
        publication.delayed == nil
            && publication.queues.allSatisfy { registry.queue($0) == nil || router.isBeingDeleted($0) }
    }

    /// Notes a mandatory message that has reached no queue.
    package func countReturn(_ returned: Publication, in host: ByteString, to client: UnroutableDrops.Publisher) {
        monitor.onReturned(returned.message, at: QueueName(host: host, name: returned.exchange), to: client)
    }

    /// Counts a direct reply whose receiver is gone.
    package func countLostReply(in host: ByteString) { log.countDrop(.replyLost, at: QueueName(host: host, name: "")) }

    /// Counts a client's write for which a queue has no room.
    func countRefusal(by queue: LeaderQueue) { log.count(in: queue) { $0.refused += 1 } }

    // MARK: Copies

    /// Finds a policy that applies to some queue, and whose `min-insync-replicas` passes the test. Of several,
    /// it returns the first by name.
    package func policy(whereMinimumCopies isWanted: (Int) -> Bool) -> Policy? {
        guard registry.policies.highestMinimumCopies.map(isWanted) == true else { return nil }
        // Each queue with a policy is loaded.
        var found: Policy?
        for queue in registry.loaded.values where queue.owner == nil {
            guard let policy = queue.policy.match.policy, policy.minimumCopies.map(isWanted) == true else { continue }
            if found.map({ policy.name < $0.name }) ?? true { found = policy }
        }
        return found
    }

    private var highestMinimumCopies: Int {
        max(context.broker.configs.minimumInsyncReplicas, registry.policies.highestMinimumCopies ?? 1)
    }

    /// The `min.insync.replicas` of a queue: that of its policy, or else that of the cluster. An exclusive queue ends
    /// with its connection, so a majority is always enough for it.
    package func minimumCopies(ofQueue id: QueueID) -> Int {
        let usual = context.broker.configs.minimumInsyncReplicas
        let highest = highestMinimumCopies
        guard highest > 1, let queue = registry.queue(id), queue.owner == nil else { return 1 }
        // If this turn has no budget left to find the queue's policy, assume the strictest.
        return registry.hasOldPolicy(queue) ? highest : queue.policy.match.policy?.minimumCopies ?? usual
    }

    /// Number of nodes that must have these messages before they are confirmed; 0 if the commit is enough. A delayed
    /// message has no queue yet, so the cluster's setting applies.
    package func neededCopies(of publications: some Swift.Sequence<Publication>) -> Int {
        guard highestMinimumCopies > 1 else { return 0 }
        // Some policies are looked up beyond the turn's budget. Otherwise a busy leader would assume the strictest, and
        // refuse messages for ordinary queues while a node is down.
        var minimum = 1
        var lookups = 64
        for publication in publications {
            if publication.delayed != nil { minimum = max(minimum, context.broker.configs.minimumInsyncReplicas) }
            for id in publication.queues {
                if lookups > 0, let queue = registry.queue(id), registry.hasOldPolicy(queue) {
                    lookups -= 1
                    registry.updatePolicy(of: queue)
                }
                minimum = max(minimum, minimumCopies(ofQueue: id))
            }
        }
        return context.replica.membership.copiesBeyondMajority(minimum)
    }

    package func neededCopies(of publication: Publication) -> Int {
        highestMinimumCopies > 1 ? neededCopies(of: [publication]) : 0
    }

    /// Whether enough voters answer to store `copies` copies.
    package func canStore(copies: Int) -> Bool { copies == 0 || context.leader.availableVoterCount >= copies }

    // MARK: Transactions

    /// Maximum number of `PlainHeaders` in a transaction, which builds them all in one turn.
    private static let maximumPlainHeaders = 300_000

    /// Returns the size of a transaction's messages in the log. First omits their `PlainHeaders`, if these are too many
    /// or would exceed `room`.
    private func fit(_ publications: inout [Publication], into room: Int) -> Int {
        let bytes = publications.reduce(0) { $0 + $1.byteCount }
        let headers = publications.reduce(0) { $0 + $1.plainHeaders.count }
        if bytes <= room, headers <= Self.maximumPlainHeaders { return bytes }
        for position in publications.indices { publications[position].omitPlainHeaders() }
        return publications.reduce(0) { $0 + $1.byteCount }
    }

    private func requireFitting(copies: Int) throws(QueueError) {
        let limit = 5 * context.settings.maximumQueuesPerMessage
        if copies > limit { throw .tooManyMessagesInTransaction(limit: limit) }
    }

    /// Removes deleted queues from a transaction's publications before its commit. A publication without queues becomes
    /// nil.
    package func withoutDeletedQueues(_ publications: [Publication?]) throws(QueueError) -> [Publication?] {
        try requireFitting(copies: publications.reduce(0) { $0 + ($1?.queues.count ?? 0) })
        return publications.map { given in
            var publication = given
            publication?.queues.removeAll { registry.queue($0) == nil || router.isBeingDeleted($0) }
            return publication?.isUnroutable == true ? nil : publication
        }
    }

    /// Removes the times at which a forwarder has acknowledged the messages of a transaction from its progress message.
    /// A second call returns none.
    package func takeTimes(from progress: inout Publication) -> [IDTime] {
        let format = context.environment.format
        guard case .success(var properties) = Result(catching: { try format.init(progress.message.properties) }) else {
            return []
        }
        let times = properties.takeAcknowledgementTimes()
        context.charge(Steps.message + times.count)
        progress.message.properties = properties.encoded
        return times.map(IDTime.init(acknowledgedAt:))
    }

    /// Fills in the headers of a forwarder's progress message: which messages of its transaction are `unrouted`, and
    /// how many `copies` they need. Raises `copies` to the number that the forwarder's earlier transactions still need.
    package func record(unrouted: [Bool], copies: inout Int, in progress: inout Publication) {
        let format = context.environment.format
        guard case .success(var properties) = Result(catching: { try format.init(progress.message.properties) }) else {
            return
        }
        // Earlier transactions need no more copies than the highest `min.insync.replicas` that is still configured.
        let earlier = min(properties.neededCopies, highestMinimumCopies)
        copies = max(copies, context.replica.membership.copiesBeyondMajority(earlier))
        properties.record(unrouted: unrouted, neededCopies: copies)
        progress.message.properties = properties.encoded
        progress.omitPlainHeaders()
    }

    /// Whether each queue of a forwarder's messages that may be full has its pending list. Begins to create the others.
    package func hasPendingLists(for publications: some Swift.Sequence<Publication>) -> Bool {
        var isComplete = true
        for publication in publications {
            for case let queue? in publication.queues.lazy.map(registry.queue) {
                // The new policy may have a limit.
                if registry.hasOldPolicy(queue) { return false }
                if queue.mayRefuse, lists.list(of: queue) == nil { isComplete = false }
            }
        }
        return isComplete
    }

    /// Carries out a transaction in one log entry, or throws and changes nothing. Rejected messages become dead letters
    /// in a later entry, because they must be read first. `payer` is charged for them.
    ///
    /// With a `user` to await, a message is stored although another user's open transaction has its id. With
    /// `usesPendingLists`, a full queue refuses nothing; check `hasPendingLists` first.
    package func commit(
        _ publications: [Publication], _ dispositions: [(Receipt, Disposition)], payer: ByteString? = nil,
        awaiting user: Principal? = nil, usesPendingLists: Bool = false
    ) throws(QueueError) {
        guard isOpen else { throw .notLeading }
        var publications = publications
        let maximumBytes = context.settings.maximumQueueEntryBytes
        let maximumQueues = context.settings.maximumQueuesPerMessage / 2
        let settleBytes = dispositions.count * PendingQueueUpdate.settleBytes
        let bytes = settleBytes + fit(&publications, into: maximumBytes - settleBytes)
        if bytes > maximumBytes { throw .transactionTooLarge(bytes: bytes, limit: maximumBytes) }
        try requireFitting(copies: publications.reduce(0) { $0 + $1.copyCount })
        let (duplicates, ids) = try DuplicateFilter.apply(to: &publications, awaiting: user, context)
        var added: [QueueID: MessageVolume] = [:]
        for publication in publications {
            let size = publication.message.body.count
            for id in publication.queues { added[id, default: MessageVolume()].add(bytes: size) }
        }
        if added.count > maximumQueues { throw .tooManyQueuesInTransaction(limit: maximumQueues) }
        var listOfQueue: [QueueID: QueueID] = [:]
        for (id, sum) in added.sorted(by: { $0.key < $1.key }) {
            guard let queue = registry.queue(id) else { continue }
            if context.isBlocked(UInt32(id), forResult: publications.first?.isResult == true) {
                context.diskQuotas.refusals += 1
                countRefusal(by: queue)
                throw .full(queue.name)
            }
            if usesPendingLists, let entrance = lists.entrance(to: queue, count: Int(sum.count), bytes: Int(sum.bytes))
            {
                if entrance !== queue { listOfQueue[id] = entrance.id }
                continue
            }
            guard writer.hasCapacity(in: queue, for: Int(sum.count), bytes: Int(sum.bytes)) else {
                countRefusal(by: queue)
                throw .full(queue.name)
            }
        }
        for position in publications.indices where !listOfQueue.isEmpty {
            publications[position].queues = publications[position].queues.map { listOfQueue[$0] ?? $0 }
        }
        log.ensureCapacity(for: bytes)
        for queue in duplicates { log.addDuplicate(in: UInt32(queue)) }
        for (publication, ids) in zip(publications, ids) { writer.store(publication, ids: ids) }
        if publications.count + dispositions.count > 1 || publications.first?.copyCount ?? 0 > 1 {
            log.markTransaction(
                in: added.keys.sorted().compactMap { registry.queue(listOfQueue[$0] ?? $0) },
                delayQueues: Set(publications.compactMap { $0.delayed?.queue }).sorted())
        }
        for (receipt, disposition) in dispositions { dispatcher.apply(disposition, to: receipt, payer: payer) }
    }
}

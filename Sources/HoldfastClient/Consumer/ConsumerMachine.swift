import HoldfastBytes
import HoldfastKafkaWire
import Synchronization

/// The next thing that the application's `for try await` loop over records must do.
package enum ConsumerStep: Sendable {
    /// Add these batches to the loop's `RecordCursor`, and continue reading from it.
    case records([FetchedBatch])
    case assigned([TopicPartition])
    /// The partitions are committed and released when the loop asks again.
    case revoked([TopicPartition])
    case end
}

/// State machine behind one consumer. *The loop* is the application's `for try await` loop, which calls `next` for each
/// step. The machine creates a `PartitionClaim` for each partition to read, and gives the loop the records and the
/// changes of its assignment in order.
package final class ConsumerMachine: ClientService, @unchecked Sendable {
    package enum Source: Sendable {
        /// Nil reads all partitions.
        case topic(String, partitions: [Int32]?)
        case group(String, topics: [String], CommitMode)
    }

    /// The loop's request for its next step. A tuple would not do: a debug build wraps a tuple's closure again in each
    /// `take`, so the call after a long wait would overflow the stack.
    private struct Waiter {
        let hasRecords: Bool
        let completion: Completion<ConsumerStep>
    }

    let engine: ClientEngine
    let settings: ConsumerSettings
    private let source: Source, topics: [String], from: ReadStart, until: ReadEnd
    /// Time between automatic commits; nil if there are none.
    let commitInterval: Duration?
    private let attention = Atomic(false)
    private let fetcher: Fetcher
    private var member: GroupMember?, offsets: GroupOffsets?
    /// Claims that are read or being released.
    private(set) var claims: [PartitionClaim] = []
    /// Topics as they were at the start; nil before that.
    private var initial: [String: ClusterMetadata.Topic]?
    /// `announced` has the partitions that the loop was told are assigned to it. `lost` has those that the group has
    /// taken away without an orderly release, until the loop is told.
    private var announced: Set<TopicPartition> = [], lost: Set<TopicPartition> = []
    /// Claims whose revocation the loop is handling.
    private var revoked: [PartitionClaim] = []
    private var waiter: Waiter?
    private var failure: HoldfastError?
    private var lookup: RetryLoop?, timer: ClientTimer?
    private var isEnding = false, isClosed = false
    private var closing: (result: Result<Void, HoldfastError>?, completion: Completion<Void>)?

    package init(
        _ engine: ClientEngine, _ source: Source, from: ReadStart, until: ReadEnd, _ settings: ConsumerSettings
    ) {
        self.engine = engine
        self.source = source
        self.from = from
        self.until = until
        self.settings = settings
        switch source {
        case .topic(let name, _):
            topics = [name]
            commitInterval = nil
            fetcher = Fetcher(engine, settings, until: until, isInGroup: false)
        case .group(_, let names, let mode):
            topics = Set(names).sorted()
            commitInterval = mode.interval.map(Duration.init)
            fetcher = Fetcher(engine, settings, until: until, isInGroup: true)
        }
    }

    /// Whether the loop must call `next` before its next record. Any thread may ask.
    package var needsAttention: Bool { attention.load(ordering: .relaxed) }

    package func start() {
        fetcher.onChange = serve
        fetcher.onRewind = { self.restart($0, at: $1) }
        engine.add(self)
        guard !isEnding else { return }
        do throws(HoldfastError) {
            for topic in topics { try checkName(topic, "the topic's name") }
            if case .group(let name, _, _) = source {
                try checkName(name, "the group's name")
                if name.isEmpty || topics.isEmpty { throw .init(.invalidArgument, "a group needs a name and a topic") }
            }
        } catch { return fail(error) }
        var misses = 0
        lookup = RetryLoop(engine, "looking up topic '\(topics.joined(separator: "', '"))'") { [self] loop, done in
            engine.lookups.refresh(topics: topics, failures: max(misses, min(loop.failures, 1))) { [self] result in
                if result.error?.code == .notFound { misses += 1 }
                let isKnown = topics.allSatisfy { engine.metadata.topics[$0]?.partitions.isEmpty == false }
                done(result.flatMap { isKnown ? result : .failure(.noLeader) })
            }
        } completion: { [self] (result: Result<Void, HoldfastError>) in
            result.then({ (failed: Result<Void, _>) in failed.error.map(fail) }, begin)
        }
    }

    private func begin() throws(HoldfastError) {
        initial = engine.metadata.topics.filter { topics.contains($0.key) }
        switch source {
        case .topic(let name, let numbers?):
            let keys = Set(numbers).sorted().map { TopicPartition(topic: name, partition: $0) }
            for key in keys { try engine.metadata.requirePartition(key) }
            for key in keys { claim(key, initial?[name]?.id ?? .zero) }
        case .topic(let name, nil): claimAll(of: name)
        case .group(let name, _, _):
            let member = GroupMember(self, group: name, topics: topics)
            self.member = member
            offsets = GroupOffsets(member)
            member.join()
            scheduleCommit()
        }
        serve()
    }

    /// Returns true if the caller should retry after `error`: it is temporary, the loop has no end offset, and this
    /// member has joined its group before. Otherwise fails the loop, and returns false.
    func survives(_ error: HoldfastError) -> Bool {
        if error.isRetriable, until == .never, member?.hasJoined == true { return true }
        fail(error)
        return false
    }

    private func fail(_ error: HoldfastError) {
        failure = failure ?? error.with(mayBeStored: false)
        interrupt()
    }

    // MARK: The loop

    /// Waits for the next step. The loop has finished its last step, record or batch.
    /// - Parameter hasRecords: whether its cursor has more records.
    package func next(hasRecords: Bool, _ completion: @escaping Completion<ConsumerStep>) {
        if !revoked.isEmpty, !isEnding { release(exchange(&revoked, with: [])) }
        waiter = Waiter(hasRecords: hasRecords, completion: completion)
        serve()
    }

    private func interrupt() {
        attention.store(true, ordering: .relaxed)
        serve()
    }

    private func serve() {
        guard let waiter = waiter.take() else { return }
        if let step = step(waiter.hasRecords) { waiter.completion(step) } else { self.waiter = waiter }
    }

    private func step(_ hasRecords: Bool) -> Result<ConsumerStep, HoldfastError>? {
        if needsAttention, failure == nil, !isEnding, let change = nextChange() { return .success(change) }
        if let failure { return .failure(failure) }
        if isEnding { return .success(.end) }
        attention.store(false, ordering: .relaxed)
        if hasRecords { return .success(.records([])) }
        if fetcher.buffer.isFull { fetcher.wake() }
        let batches = fetcher.buffer.take()
        if !batches.isEmpty { return .success(.records(batches)) }
        guard fetcher.buffer.isEmpty else { return nil }
        return fetcher.failure.map { .failure($0) } ?? (isAtEnd ? .success(.end) : nil)
    }

    private var isAtEnd: Bool {
        guard let initial, until != .never, claims.allSatisfy(\.isAtEnd) else { return false }
        guard let member else { return true }
        let assigned = member.target.values.reduce(0) { $0 + $1.count }
        guard fetcher.claims.count == assigned, claims.count == assigned else { return false }
        // Partitions of other members need a few heartbeats to arrive.
        return member.quietBeats > 3 || claims.count >= initial.values.reduce(0) { $0 + $1.partitions.count }
    }

    private func nextChange() -> ConsumerStep? {
        guard let member else { return nil }
        revoked = fetcher.claims.filter { !member.isAssigned($0) }
        fetcher.remove(revoked)
        let gone = announced.intersection(exchange(&lost, with: []).union(revoked.map(\.key)))
        announced.subtract(gone)
        if !gone.isEmpty { return .revoked(report(gone, "gives up", member)) }
        if !revoked.isEmpty { release(exchange(&revoked, with: [])) }
        // A fenced member rejoins only here, when its loop asks for the next step. So a member whose loop is stuck
        // stays out of the group, and the other members keep its partitions.
        if member.isFenced { member.join() }
        for claim in fetcher.claims where claim.abortedEnd > max(claim.committed, claim.staged) { restart(claim) }
        let added = Set(fetcher.claims.map(\.key)).subtracting(announced)
        announced.formUnion(added)
        return added.isEmpty ? nil : .assigned(report(added, "gets", member))
    }

    private func report(_ keys: Set<TopicPartition>, _ verb: String, _ member: GroupMember) -> [TopicPartition] {
        let names = keys.sorted().map { "\($0.topic)-\($0.partition)" }.joined(separator: ", ")
        engine.emit(.rebalance, "this member of \(member.subject) \(verb) \(names)", ["group": member.group])
        return keys.sorted()
    }

    // MARK: Claims

    @discardableResult
    private func claim(_ key: TopicPartition, _ id: KafkaUUID) -> PartitionClaim {
        let claim = PartitionClaim(key, id)
        // `from` applies only to partitions that existed when the loop started. Later ones are read from the beginning.
        if let known = initial?[key.topic], known.id == id, key.partition < known.partitions.count {
            claim.fallback = from[key.partition]
        }
        if member == nil { claim.start = claim.fallback }
        claims.append(claim)
        fetcher.add(claim)
        return claim
    }

    /// Claims the partitions of a topic. A loop without an end also gets those that are added later.
    private func claimAll(of name: String) {
        guard !isEnding else { return }
        if let topic = engine.metadata.topics[name], topic.id == initial?[name]?.id {
            for number in topic.partitions.indices.dropFirst(claims.count) {
                claim(TopicPartition(topic: name, partition: Int32(number)), topic.id)
            }
        }
        guard until == .never else { return }
        timer = engine.after(.seconds(30)) { [self] in
            // The fetcher meets the same errors, and reports them.
            engine.lookups.refresh(topics: [name], failures: 0) { _ in self.claimAll(of: name) }
        }
    }

    func onAssignment(isNewEpoch: Bool) {
        guard let member else { return }
        // The member's epoch does not change while the coordinator waits for it to release a partition. So with a new
        // epoch, a partition that is no longer assigned may already belong to another member.
        if isNewEpoch {
            let taken = claims.filter { !member.isAssigned($0) }
            lost.formUnion(taken.map(\.key))
            drop(taken, isLost: true)
        }
        if !claimAssigned(), lookup?.isActive != true {
            lookup = RetryLoop(engine, "looking up the topics of \(member.subject)") { [self] loop, done in
                engine.lookups.refresh(topics: topics, failures: min(loop.failures, 1)) { result in
                    done(self.claimAssigned() ? .success(()) : .failure(result.error ?? .noLeader))
                }
            } completion: { (result: Result<Void, HoldfastError>) in
                // The next heartbeat repeats the lookup.
                _ = result.error.map(self.survives)
            }
        }
        member.quietBeats == 0 ? interrupt() : serve()
    }

    /// Claims the assigned partitions that have no claim. Returns false if the name of a topic is unknown.
    @discardableResult
    private func claimAssigned() -> Bool {
        guard let member, !isEnding else { return true }
        let before = claims.count
        let held = Dictionary(grouping: claims, by: \.key.topic)
        var unknown = member.target
        for name in topics {
            // If a topic was deleted and created again, keep using the old id until all claims with that id have ended.
            guard let id = held[name]?.first?.topicID ?? engine.metadata.topics[name]?.id else { continue }
            let numbers = unknown.removeValue(forKey: id)?.subtracting(held[name]?.map(\.key.partition) ?? []) ?? []
            for number in numbers.sorted() { claim(TopicPartition(topic: name, partition: number), id) }
        }
        if claims.count > before {
            readOffsets()
            interrupt()
        }
        return unknown.isEmpty
    }

    private func readOffsets() {
        offsets?.read(fetcher.claims.filter { $0.start == nil }, onProgress: { self.fetcher.wake() }) { [self] result in
            if let error = result.error, survives(error) { readOffsets() }
        }
    }

    private func release(_ released: [PartitionClaim]) {
        commitDone(of: released) { [self] _ in
            drop(released, isLost: false)
            member?.beat()
        }
    }

    private func drop(_ dropped: [PartitionClaim], isLost: Bool) {
        fetcher.remove(dropped)
        for claim in dropped where exchange(&claim.isOwned, with: false) {
            // The partition's next owner waits for an open transaction only if the coordinator already has its offset.
            // An offset that is still in flight could arrive after that owner has started, so fail the transaction.
            if let offsets, isLost || claim.unconfirmedOffsets > 0 { claim.transaction?.fail(offsets.loss(of: claim)) }
        }
        claims.removeAll { !$0.isOwned }
    }

    /// Reads a partition again, from `offset` or else from the group's offset.
    private func restart(_ old: PartitionClaim, at offset: Int64? = nil) {
        let wasRead = old.isActive
        drop([old], isLost: true)
        guard wasRead else { return }
        let new = claim(old.key, old.topicID)
        new.fallback = old.firstPosition.map { .offset($0) } ?? old.fallback
        new.end = old.end
        new.start = offset.map { .offset($0) }
        readOffsets()
    }

    // MARK: Commits

    package func commit(_ claim: PartitionClaim, before offset: Int64, _ completion: @escaping Completion<Void>) {
        guard let offsets, !isClosed else { return completion(.failure(Self.ended)) }
        guard claims.contains(where: { $0 === claim }) else { return completion(.failure(offsets.loss(of: claim))) }
        offsets.commit([(claim, offset)], completion)
    }

    /// Adds a batch to an open transaction, which must not end before `completion`. An error fails the transaction.
    package func commit(
        _ batch: ConsumedBatch, in transaction: TransactionMachine, _ completion: @escaping Completion<Void>
    ) {
        let claim = batch.claim
        var isOpen = true
        let done: Completion<Void> = { result in
            if isOpen { result.error.map(transaction.fail) }
            completion(result.mapError { $0.with(mayBeStored: false) })
        }
        guard let offsets, !isClosed else { return done(.failure(Self.ended)) }
        guard claims.contains(where: { $0 === claim }) else { return done(.failure(offsets.loss(of: claim))) }
        transaction.outcomeObservers.append { [self] error in
            isOpen = false
            if claim.transaction === transaction {
                claim.staged = -1
                claim.transaction = nil
            }
            guard let error else {
                claim.committed = max(claim.committed, batch.nextOffset)
                return
            }
            claim.abortedEnd = max(claim.abortedEnd, batch.nextOffset)
            // The transaction may have committed after all. Restart from the group's offset, which shows whether it
            // did.
            if error.mayBeStored { restart(claim) }
            interrupt()
        }
        offsets.add(batch, to: transaction, done)
    }

    private func scheduleCommit() {
        guard let commitInterval, !isEnding else { return }
        timer = engine.after(commitInterval) { [self] in commitDone(of: claims) { _ in self.scheduleCommit() } }
    }

    /// Commits the records that the loop has finished, if commits are automatic. Only a permanent error fails the loop.
    private func commitDone(of claims: [PartitionClaim], _ completion: @escaping Completion<Void>) {
        guard let offsets else { return completion(.success(())) }
        offsets.commit(commitInterval == nil ? [] : claims.map { ($0, $0.committable) }) { result in
            if let error = result.error, !error.isRetriable, ![.fenced, .notFound, .shutDown].contains(error.code) {
                self.fail(error)
            }
            completion(result)
        }
    }

    // MARK: The end

    private static let ended = HoldfastError(.invalidArgument, "the consumer has ended")

    /// Commits and leaves the group. The result is that of the commit.
    package func close(_ completion: @escaping Completion<Void>) {
        guard !isClosed else { return completion(.success(())) }
        stopReading()
        closing = (nil, completion)
        timer = engine.after(Duration(settings.closeTimeout)) { [self] in
            abort(.timedOut("committing the last offsets", cause: offsets?.lastError))
        }
        commitDone(of: claims) { [self] result in
            closing?.result = result
            drop(claims, isLost: false)
            guard let member, !isClosed, member.hasJoined || failure == nil else { return abort(.shutDown) }
            member.leave { self.abort(.shutDown) }
        }
    }

    private func stopReading() {
        isEnding = true
        lookup?.cancel()
        timer?.cancel()
        fetcher.close()
        interrupt()
    }

    package func beginShutdown() {
        guard !isEnding else { return }
        guard member != nil else { return abort(.shutDown) }
        // The loop may not finish its record before the deadline. `close` repeats a commit that fails.
        commitDone(of: claims) { _ in }
        stopReading()
    }

    package func abort(_ error: HoldfastError) {
        guard !exchange(&isClosed, with: true) else { return }
        stopReading()
        member?.stop()
        offsets?.close(error)
        drop(claims, isLost: false)
        member?.kafka.close()
        engine.remove(self)
        if let (result, completion) = closing.take() { completion(result ?? .failure(error)) }
    }

    package func report(to statistics: inout Statistics) {
        statistics.bufferedBytes += fetcher.buffer.bytes
        for claim in fetcher.claims where claim.available >= 0 && claim.firstPosition != nil {
            let lag = claim.available - max(claim.committable, 0)
            statistics.lag[claim.key] = max(statistics.lag[claim.key] ?? 0, lag)
        }
    }
}

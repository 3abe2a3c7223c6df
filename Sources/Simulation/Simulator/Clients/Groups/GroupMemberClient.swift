import HoldfastBytes
import HoldfastKafkaWire
import HoldfastSimulatedIO

/// Process that is a member of a consumer group. The subclasses implement the two group protocols.
class GroupMemberClient: KafkaClient {
    unowned let group: SimulatedGroup
    /// Instance id of a static member; nil for a dynamic one.
    let instance: ByteString?
    /// Separate client for fetches. As in real consumers, a fetch does not wait for a coordinator request to finish.
    private let fetcher: KafkaClient
    private var transactions: OffsetTransactions?
    private var coordinator: Int?
    var memberId: ByteString = ""
    /// Generation, or member epoch (KIP-848).
    var generation: Int32 = -1
    private(set) var isEnded = false
    private var isLeaving = false
    private var pausedUntil: UInt64 = 0
    /// Counter that identifies the current step, such as a join or a heartbeat. Responses and timers of earlier steps
    /// are ignored.
    private var stepNumber = 0
    /// State of each partition; nil if the member does not read it.
    private(set) var partitionStates: [PartitionState?]
    /// Offset commit from an earlier generation or epoch. The member sends it late, and the coordinator must refuse it.
    private var staleCommit: (identity: GroupHistory.MemberIdentity, partition: Int, offset: Int64, ownership: Int)?

    struct PartitionState {
        let ownership: Int
        /// Next offset to read; nil until the committed offset is known.
        var position: Int64?
        var committed: Int64 = -1
        /// End offset of the partition, from the last fetch.
        var end: Int64?

        /// Whether the member has read the partition to its end and committed that offset.
        var isDone: Bool { position != nil && position == end && (committed == position || position == 0) }
    }

    init(name: String, random: SimulationRandom, group: SimulatedGroup, instance: ByteString?) {
        self.group = group
        self.instance = instance
        var random = random
        fetcher = KafkaClient(name: "\(name)'s fetcher", simulation: group.simulation, random: random.fork())
        partitionStates = Array(repeating: nil, count: group.plan.partitions)
        super.init(name: name, simulation: group.simulation, random: random)
        if self.random.chance(perMille: group.plan.transactionalPerMille) {
            transactions = OffsetTransactions(self, random: self.random.fork())
        }
    }

    var history: GroupHistory { simulation.groupHistory }
    var isClassic: Bool { true }
    /// Whether the member has its assignment, and knows of no rebalance.
    var isStable: Bool { false }
    var identity: GroupHistory.MemberIdentity {
        .init(
            group: group.number, isClassic: isClassic, member: memberId, instance: instance, generation: generation)
    }
    var ownedPartitions: [Int] { partitionStates.indices.filter { partitionStates[$0] != nil } }

    func begin() {
        join()
        work()
    }

    func join() { fatalError("\(self) does not override join()") }

    /// Called when a request is refused because the member's id, generation or epoch is outdated.
    func onFenced(_ code: KafkaErrorCode) { fatalError("\(self) does not override onFenced(_:): \(code)") }

    /// Leaves the group and exits. A fencing error no longer makes the member rejoin.
    final func leave() {
        isLeaving = true
        sendLeave()
    }

    /// Sends the request to leave, if the coordinator expects one, and exits.
    func sendLeave() { fatalError("\(self) does not override sendLeave()") }

    private func handleFencing(_ code: KafkaErrorCode) { if !isLeaving { onFenced(code) } }

    func end() {
        isEnded = true
        stepNumber += 1
        reconnect()
    }

    /// Closes all connections, because a fault may have broken some of them silently.
    func reconnect() {
        closeAll()
        fetcher.closeAll()
        transactions?.closeAll()
    }

    func pause(until time: UInt64) { pausedUntil = max(pausedUntil, time) }

    var isPaused: Bool { simulation.now < pausedUntil }

    // MARK: Time

    /// Calls `body` after `delay` microseconds, unless the process has exited. A pause of the process delays the call.
    func schedule(_ delay: UInt64, _ body: @escaping () -> Void) {
        simulation.after(delay) { [unowned self] in self.whenResumed(body) }
    }

    func whenResumed(_ body: @escaping () -> Void) {
        if isEnded { return }
        if !isPaused { return body() }
        schedule(pausedUntil - simulation.now, body)
    }

    /// Begins the member's next step with the coordinator: calls `body` after `delay` microseconds. Responses and
    /// timers of earlier steps are ignored from now on.
    func beginStep(after delay: UInt64 = 0, to body: @escaping () -> Void) {
        stepNumber += 1
        let stepNumber = stepNumber
        schedule(delay) { [unowned self] in if stepNumber == self.stepNumber { body() } }
    }

    /// Commits the offsets, and then calls `body` as the next step, unless another step has begun meanwhile.
    func commitAndBeginStep(to body: @escaping () -> Void) {
        stepNumber += 1
        let stepNumber = stepNumber
        commit { [unowned self] in if stepNumber == self.stepNumber { body() } }
    }

    var retryBackoff: UInt64 { random.between(20_000...100_000) }

    // MARK: The coordinator

    func forgetCoordinator() { coordinator = nil }

    /// Sends a membership request to the coordinator. Ignores the response if the member has begun another step.
    func sendRequest<Response: KafkaResponseBody>(
        _ request: some KafkaRequestBody, extraTime: UInt64 = 0, as type: Response.Type,
        then: @escaping (Response?) -> Void
    ) {
        let stepNumber = stepNumber
        withCoordinator { [unowned self] machine in
            guard stepNumber == self.stepNumber else { return }
            self.call(request, to: machine, extraTime: extraTime, as: type) { [unowned self] response in
                self.whenResumed { [unowned self] in if stepNumber == self.stepNumber { then(response) } }
            }
        }
    }

    /// Finds the coordinator, and calls `then` with its machine index. Tries the machines in order, because random
    /// choices could keep hitting stopped machines.
    private func withCoordinator(startingAt first: Int? = nil, _ then: @escaping (Int) -> Void) {
        if let coordinator { return then(coordinator) }
        let count = simulation.machines.count
        let machine = first ?? random.below(count)
        call(FindCoordinatorRequest(coordinatorKeys: [group.name]), to: machine, as: FindCoordinatorResponse.self) {
            [unowned self] response in
            self.whenResumed { [unowned self] in
                guard let found = response?.coordinators.first, found.errorCode == .none,
                    (1...count).contains(Int(found.nodeId))
                else {
                    return self.schedule(self.retryBackoff) { [unowned self] in
                        self.withCoordinator(startingAt: (machine + 1) % count, then)
                    }
                }
                self.coordinator = Int(found.nodeId) - 1
                then(Int(found.nodeId) - 1)
            }
        }
    }

    // MARK: Partitions

    func take(_ partitions: [Int]) {
        for partition in partitions where partitionStates[partition] == nil {
            partitionStates[partition] = PartitionState(ownership: history.newOwnership())
        }
    }

    func release(_ partitions: [Int]) {
        for partition in partitions {
            if let state = partitionStates[partition], let position = state.position, position > 0 {
                staleCommit = (identity, partition, position, state.ownership)
            }
            partitionStates[partition] = nil
        }
    }

    func releaseAll() { release(ownedPartitions) }

    /// Main loop: finds the start positions, reads, commits.
    private func work() {
        if ownedPartitions.contains(where: { partitionStates[$0]?.position == nil }) { return findPositions() }
        let readable = ownedPartitions.filter { partitionStates[$0]?.position != nil }
        if readable.isEmpty { return schedule(50_000) { [unowned self] in self.work() } }
        fetcher.findLeader { [unowned self] in
            self.whenResumed { [unowned self] in
                self.fetch(readable.filter { self.partitionStates[$0]?.position != nil })
            }
        }
    }

    private func scheduleWork(_ delay: UInt64) { schedule(delay) { [unowned self] in self.work() } }

    private func findPositions() {
        withCoordinator { [unowned self] machine in
            let partitions = self.ownedPartitions.filter { self.partitionStates[$0]?.position == nil }
            if partitions.isEmpty { return self.scheduleWork(0) }
            let ownerships = partitions.map { self.partitionStates[$0]?.ownership }
            let requestedAt = self.history.nextTimestamp()
            let thresholds = partitions.map { self.history.threshold(self.group.number, $0) }
            let topic = OffsetFetchRequest.Topic(
                name: self.group.topic, partitions: partitions.map(Int32.init))
            // Classic members do not identify themselves in this request.
            let request = OffsetFetchRequest(
                groups: [
                    .init(
                        groupId: self.group.name, memberId: self.isClassic ? nil : self.memberId,
                        memberEpoch: self.isClassic ? -1 : self.generation, topics: [topic])
                ], requireStable: true)
            self.call(request, to: machine, as: OffsetFetchResponse.self) { [unowned self] response in
                self.whenResumed { [unowned self] in
                    let group = response?.groups.first
                    let code = group?.errorCode ?? .networkException
                    guard code == .none else { return self.positionsRefused(code) }
                    for found in group?.topics.first?.partitions ?? [] {
                        guard let index = partitions.firstIndex(of: Int(found.partitionIndex)) else { continue }
                        self.found(
                            found, threshold: thresholds[index], requestedAt: requestedAt, ownership: ownerships[index])
                    }
                    self.scheduleWork(
                        self.ownedPartitions.contains { self.partitionStates[$0]?.position == nil }
                            ? self.retryBackoff : 0)
                }
            }
        }
    }

    /// Requests the committed offsets, as some applications do.
    private func fetchCommitted() {
        withCoordinator { [unowned self] machine in
            self.group.offsets.sendRequest(by: self.fetcher, at: machine) { [unowned self] _ in self.scheduleWork(0) }
        }
    }

    private func positionsRefused(_ code: KafkaErrorCode) {
        switch code {
        case .staleMemberEpoch, .unknownMemberId, .fencedMemberEpoch: handleFencing(code)
        case _ where code.isRetriable: forgetCoordinator()
        default: simulation.fail("\(name): OffsetFetch was refused with \(code.name)")
        }
        scheduleWork(retryBackoff)
    }

    private func found(_ result: OffsetFetchResponse.Partition, threshold: Int64, requestedAt: Int, ownership: Int?) {
        let partition = Int(result.partitionIndex)
        guard result.errorCode == .none else {
            if !result.errorCode.isRetriable {
                simulation.fail("\(name): OffsetFetch of \(partition): \(result.errorCode.name)")
            }
            return
        }
        let offset = result.committedOffset
        if let wrong = history.fetched(group.number, partition, offset, threshold: threshold, requestedAt: requestedAt)
        {
            return fail(wrong)
        }
        guard partitionStates[partition]?.ownership == ownership, partitionStates[partition]?.position == nil else {
            return
        }
        partitionStates[partition]?.position = max(offset, 0)
        partitionStates[partition]?.committed = offset
    }

    // MARK: Reading

    private func fetch(_ partitions: [Int]) {
        guard let leader = fetcher.leader, !partitions.isEmpty else { return scheduleWork(retryBackoff) }
        let ownerships = partitions.map { partitionStates[$0]?.ownership }
        let maximum = Int32(256 << random.below(8))
        var request = FetchRequest(maxWaitMs: Int32(random.below(200)), minBytes: 1, maxBytes: maximum)
        request.append(
            topic: ByteSlice(group.topic),
            partitions: partitions.map {
                .init(index: Int32($0), fetchOffset: partitionStates[$0]?.position ?? 0, maxBytes: maximum)
            })
        fetcher.fetches.fetch(request, leader: leader, extraTime: 200_000) { [unowned self] response in
            self.whenResumed { [unowned self] in
                var isGood = response?.errorCode == KafkaErrorCode.none
                for result in response?.partitions ?? [] {
                    let index = partitions.firstIndex(of: Int(result.index))
                    if !self.handle(result, ownership: index.flatMap { ownerships[$0] }) { isGood = false }
                }
                if !isGood { self.fetcher.forgetLeader() }
                let pause = self.group.plan.processingTime
                self.schedule(isGood ? self.random.between(pause / 2...pause * 3 / 2) : self.retryBackoff) {
                    [unowned self] in
                    self.maybeCommit()
                }
            }
        }
    }

    private func handle(_ result: FetchResponse.Partition, ownership: Int?) -> Bool {
        let partition = Int(result.index)
        guard result.errorCode == .none else {
            if !result.errorCode.isRetriable {
                simulation.fail("\(name): fetch of \(group.topic) partition \(partition): \(result.errorCode.name)")
            }
            return false
        }
        guard let ownership, let state = partitionStates[partition], state.ownership == ownership,
            let from = state.position
        else { return true }
        do {
            let values = try FetchedValues.decode(result, from: from)
            for (offset, value) in values {
                if let wrong = group.values.read(value, at: offset, in: .init(topic: 0, partition: partition)) {
                    throw ViolationError(wrong)
                }
            }
            let end = from + Int64(values.count)
            if let wrong = history.processed(group.number, partition, from: from, to: end) {
                throw ViolationError(wrong)
            }
            partitionStates[partition]?.position = end
            partitionStates[partition]?.end = result.highWatermark
        } catch {
            fail("partition \(partition): \(error)")
        }
        return true
    }

    // MARK: Committing

    private func maybeCommit() {
        if random.chance(perMille: 80) { return fetchCommitted() }
        guard random.chance(perMille: group.isClosing ? 1000 : 400) else { return work() }
        commit { [unowned self] in self.work() }
    }

    /// Commits the current positions. Calls `then` afterwards, also if there was no response or nothing to commit.
    func commit(_ then: @escaping () -> Void) {
        let isBehind = ownedPartitions.contains {
            partitionStates[$0].map { $0.position ?? 0 > max($0.committed, 0) } ?? false
        }
        guard isBehind else { return then() }
        if let transactions { return transactions.commit(then) }
        withCoordinator { [unowned self] machine in
            let attempts = self.attempts(inTransaction: false)
            if attempts.isEmpty { return then() }
            self.send(attempts, by: self, to: machine) { [unowned self] code in
                self.whenResumed { [unowned self] in
                    self.committed(attempts, code)
                    then()
                }
            }
        }
    }

    /// Returns a commit for each partition whose position is not committed yet.
    func attempts(inTransaction: Bool) -> [GroupHistory.CommitAttempt] {
        ownedPartitions.compactMap { partition in
            guard let state = partitionStates[partition], let position = state.position,
                position > max(state.committed, 0)
            else { return nil }
            return history.attemptCommit(
                identity, partition, position, ownership: state.ownership, inTransaction: inTransaction)
        }
    }

    /// Sends an OffsetCommit request through `client`. Calls `then` with the first error code, or with `.none`.
    private func send(
        _ attempts: [GroupHistory.CommitAttempt], by client: KafkaClient, to machine: Int,
        then: @escaping (KafkaErrorCode) -> Void
    ) {
        let identity = attempts[0].identity
        let request = OffsetCommitRequest(
            groupId: group.name, generationIdOrMemberEpoch: identity.generation, memberId: identity.member,
            groupInstanceId: identity.instance,
            topics: [
                .init(
                    name: group.topic,
                    partitions: attempts.map {
                        .init(partitionIndex: Int32($0.partition), committedOffset: $0.offset)
                    })
            ])
        client.call(request, to: machine, as: OffsetCommitResponse.self) { [unowned self] response in
            let results = response?.topics.first?.partitions ?? []
            for attempt in attempts {
                let code = results.first { Int($0.partitionIndex) == attempt.partition }?.errorCode
                if let wrong = self.history.onResponse(attempt, GroupHistory.Outcome(code)) { return self.fail(wrong) }
                if attempt.fencingReason != nil, GroupHistory.Outcome(code) == .refused {
                    self.simulation.coverage[.staleCommitRefused] += 1
                }
            }
            let codes = results.map(\.errorCode)
            then(codes.first { $0.isError } ?? (codes.isEmpty ? .networkException : .none))
        }
    }

    private func committed(_ attempts: [GroupHistory.CommitAttempt], _ code: KafkaErrorCode) {
        switch code {
        case .none: committed(attempts)
        case .rebalanceInProgress: break
        case .illegalGeneration, .unknownMemberId, .fencedInstanceId, .staleMemberEpoch, .fencedMemberEpoch:
            // Ignore the error if the member has rejoined since it sent the commit.
            if attempts[0].identity == identity { handleFencing(code) }
        case _ where code.isRetriable: forgetCoordinator()
        default: simulation.fail("\(name): OffsetCommit was refused with \(code.name)")
        }
    }

    func committed(_ attempts: [GroupHistory.CommitAttempt]) {
        for attempt in attempts where partitionStates[attempt.partition]?.ownership == attempt.ownership {
            let before = partitionStates[attempt.partition]?.committed ?? -1
            partitionStates[attempt.partition]?.committed = max(before, attempt.offset)
        }
    }

    /// Reads the partitions of `attempts` again, from their committed offsets.
    func rewind(_ attempts: [GroupHistory.CommitAttempt]) {
        for attempt in attempts where partitionStates[attempt.partition]?.ownership == attempt.ownership {
            partitionStates[attempt.partition] = PartitionState(ownership: history.newOwnership())
        }
    }

    func fail(_ wrong: String) { simulation.fail("\(name) of \(group.name): \(wrong)") }

    /// Sends a commit of an earlier generation or epoch, like a slow thread of the process. It must be refused.
    func sendStaleCommit() {
        guard let staleCommit, history.fencingReason(staleCommit.identity, staleCommit.partition) != nil,
            random.chance(perMille: 300),
            let coordinator
        else { return }
        self.staleCommit = nil
        let attempt = history.attemptCommit(
            staleCommit.identity, staleCommit.partition, staleCommit.offset, ownership: staleCommit.ownership)
        send([attempt], by: fetcher, to: coordinator) { _ in }
    }
}

extension GroupHistory.Outcome {
    /// Classifies the result of a commit. `code` is nil if there is no response.
    fileprivate init(_ code: KafkaErrorCode?) {
        switch code {
        case .some(.none): self = .acknowledged
        case .illegalGeneration, .unknownMemberId, .fencedInstanceId, .rebalanceInProgress, .staleMemberEpoch,
            .fencedMemberEpoch:
            self = .refused
        default: self = .unknown
        }
    }
}

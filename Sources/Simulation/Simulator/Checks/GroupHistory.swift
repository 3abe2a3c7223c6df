import HoldfastBytes

/// Records the requests of consumer group members, and checks the responses. Call the methods in the order of events.
/// Methods that return a `String?` return the violation, or nil.
package final class GroupHistory {
    /// Identity that a member sends with its requests.
    package struct MemberIdentity: Equatable {
        package let group: Int
        package let isClassic: Bool
        package let member: ByteString
        /// Instance id of a static member (KIP-345); else nil.
        package let instance: ByteString?
        /// Generation of a classic member, or epoch of a KIP-848 member.
        package let generation: Int32

        /// Stable name of the member: the instance id of a static member, otherwise the member id.
        var owner: String { instance.map { "instance \($0)" } ?? member.description }
    }

    /// One request to commit an offset. `sent` is the logical time of sending, and `threshold` is the highest offset
    /// that was known to be committed at that time.
    package struct CommitAttempt {
        let identity: MemberIdentity
        let partition: Int
        let offset: Int64
        let ownership: Int
        let sent: Int
        let threshold: Int64
        let inTransaction: Bool
        /// Reason why the coordinator must refuse the commit; nil if it may accept it.
        package let fencingReason: String?

        var description: String {
            "partition \(partition): the commit of \(offset) by \(identity.owner) in generation \(identity.generation)"
        }
    }

    package enum Outcome {
        case acknowledged
        /// The commit did not happen, and never will.
        case refused
        /// The commit may have happened, or may still happen.
        case unknown
    }

    struct Assignment: Equatable {
        let owner: String
        let partitions: [Int]
    }

    private struct Commit {
        let ownership: Int
        let sent: Int
        let acknowledged: Int
    }

    /// Offset in a transaction that is not committed or aborted yet.
    private struct PendingOffset {
        /// Logical time at which the offset commit was sent. The time is unique, so it identifies the request.
        let sent: Int
        let accepted: Int
        var isEnding = false
        /// Committed offset that the coordinator returned to a client while this transaction was open; nil if none.
        /// That response is a violation if the transaction commits, because the coordinator must wait for the outcome.
        var received: Int64?
    }

    private struct Partition {
        /// Highest committed offset that any client has seen; -1 if none. Later responses must not be lower.
        var threshold: Int64 = -1
        /// For each offset, the number of requests that may have committed it.
        var possibleOffsets: [Int64: Int] = [:]
        /// Members have processed all records below this offset.
        var processed: Int64 = 0
        var commits: [Commit] = []
        var open: [PendingOffset] = []
    }

    private struct Generation {
        let number: Int32
        /// Assignments that the group leader has sent to the coordinator for this generation.
        var proposed: [Assignment] = []
        /// Partitions that each member has received from the coordinator.
        var received: [Assignment] = []
    }

    /// Join of a process as a static member, with the timestamps of its request and of the response.
    private struct StaticJoin {
        let instance: ByteString
        let member: ByteString
        let requestedAt: Int
        let received: Int
        /// True for the first join of the process. Only the response to that join proves that the previous process was
        /// replaced, because later responses may come from a former coordinator.
        let isNew: Bool
    }

    private struct Group {
        var partitions: [Partition]
        var generations: [Generation] = []
        /// Newest generation (classic protocol) that any member has received; -1 if none.
        var newestGeneration: Int32 = -1
        /// Newest epoch (KIP-848) that any member has received; -1 if none.
        var newestEpoch: Int32 = -1
        /// Newest epoch that each member has received, by member id.
        var epochs: [ByteString: Int32] = [:]
        /// Last epoch in which a partition was revoked from a member, by member id and partition.
        var revocations: [ByteString: [Int: Int32]] = [:]
        var staticJoins: [StaticJoin] = []
    }

    private var groups: [Group] = []
    private var clock = 0
    private var ownerships = 0

    package init() {}

    package func addGroup(partitions: Int) -> Int {
        groups.append(Group(partitions: Array(repeating: Partition(), count: partitions)))
        return groups.count - 1
    }

    package func nextTimestamp() -> Int {
        clock += 1
        return clock
    }

    /// Returns the id of a new ownership: the period in which a member owns a partition without interruption.
    package func newOwnership() -> Int {
        ownerships += 1
        return ownerships
    }

    package func newest(_ group: Int) -> Int32 { max(groups[group].newestGeneration, groups[group].newestEpoch) }

    package func processed(_ group: Int, _ partition: Int) -> Int64 { groups[group].partitions[partition].processed }

    // MARK: Assignments

    /// Records the assignment that a group leader sends (classic protocol).
    package func recordProposal(_ identity: MemberIdentity, _ shares: [(owner: MemberIdentity, partitions: [Int])]) {
        let position = generation(identity)
        for share in shares {
            groups[identity.group].generations[position].proposed.append(
                Assignment(owner: share.owner.owner, partitions: share.partitions))
        }
    }

    private func generation(_ identity: MemberIdentity) -> Int {
        let number = identity.generation
        if let found = groups[identity.group].generations.lastIndex(where: { $0.number == number }) { return found }
        groups[identity.group].generations.append(Generation(number: number))
        return groups[identity.group].generations.count - 1
    }

    /// Records the partitions that a classic member has received. `requestedAt`: timestamp of its join request.
    package func assigned(_ identity: MemberIdentity, _ partitions: [Int], requestedAt: Int) -> String? {
        let share = Assignment(owner: identity.owner, partitions: partitions)
        let position = generation(identity)
        let known = groups[identity.group].generations[position]
        let name = "generation \(identity.generation)"
        if !known.proposed.contains(share) {
            return "assignment: \(identity.owner) was given \(partitions) of \(name), which nobody assigned to it"
        }
        for other in known.received where other.owner != share.owner {
            guard let both = partitions.first(where: other.partitions.contains) else { continue }
            return "two owners: \(other.owner) and \(share.owner) were given partition \(both) of \(name)"
        }
        if let before = known.received.first(where: { $0.owner == share.owner }), before != share {
            return "assignment: \(share.owner) was given \(before.partitions) and then \(partitions) of \(name)"
        }
        groups[identity.group].generations[position].received.append(share)
        groups[identity.group].newestGeneration = max(groups[identity.group].newestGeneration, identity.generation)
        if let instance = identity.instance {
            groups[identity.group].staticJoins.append(
                StaticJoin(
                    instance: instance, member: identity.member, requestedAt: requestedAt, received: nextTimestamp(),
                    isNew: true))
        }
        return nil
    }

    /// Checks the epoch in a response to a member. `sent` is the epoch in its request (0 to join).
    package func checkResponse(_ identity: MemberIdentity, sent: Int32, requestedAt: Int) -> String? {
        if sent > 0, identity.generation < sent {
            return "epoch: \(identity.owner) was at \(sent), and was told \(identity.generation)"
        }
        let before = groups[identity.group].epochs[identity.member]
        groups[identity.group].epochs[identity.member] = max(before ?? 0, identity.generation)
        groups[identity.group].newestEpoch = max(groups[identity.group].newestEpoch, identity.generation)
        if let instance = identity.instance, before == nil || sent == 0 {
            groups[identity.group].staticJoins.append(
                StaticJoin(
                    instance: instance, member: identity.member, requestedAt: requestedAt, received: nextTimestamp(),
                    isNew: before == nil))
        }
        return nil
    }

    /// Records that partitions were revoked from a member of the consumer protocol.
    package func revoked(_ identity: MemberIdentity, _ partitions: [Int]) {
        for partition in partitions {
            groups[identity.group].revocations[identity.member, default: [:]][partition] = identity.generation
        }
    }

    // MARK: Reading

    /// Records that a member has processed the records at `from..<to`.
    package func processed(_ group: Int, _ partition: Int, from: Int64, to: Int64) -> String? {
        let before = groups[group].partitions[partition].processed
        if from > before {
            return "skipped: partition \(partition) was read from \(from), but only up to \(before) before"
        }
        groups[group].partitions[partition].processed = max(before, to)
        return nil
    }

    // MARK: Committing

    package func attemptCommit(
        _ identity: MemberIdentity, _ partition: Int, _ offset: Int64, ownership: Int, inTransaction: Bool = false
    ) -> CommitAttempt {
        let fencingReason = fencingReason(identity, partition)
        if fencingReason == nil, !inTransaction {
            groups[identity.group].partitions[partition].possibleOffsets[offset, default: 0] += 1
        }
        return CommitAttempt(
            identity: identity, partition: partition, offset: offset, ownership: ownership, sent: nextTimestamp(),
            threshold: groups[identity.group].partitions[partition].threshold, inTransaction: inTransaction,
            fencingReason: fencingReason)
    }

    /// Returns why a commit that is sent now must be refused; nil if it may be accepted.
    package func fencingReason(_ identity: MemberIdentity, _ partition: Int) -> String? {
        let group = groups[identity.group]
        // An old epoch is valid for a partition that the member has kept (KIP-1251).
        if let newest = group.epochs[identity.member], let revoked = group.revocations[identity.member]?[partition],
            identity.generation <= revoked, revoked < newest
        {
            return "\(identity.member) had given up the partition, and was already in \(newest)"
        }
        if identity.generation < group.newestGeneration {
            return "classic generation \(group.newestGeneration) had begun"
        }
        guard let instance = identity.instance else { return nil }
        let own = group.staticJoins.last { $0.member == identity.member }
        let other = group.staticJoins.last { other in
            other.isNew && other.instance == instance && other.member != identity.member
                && other.requestedAt > own?.received ?? .max
        }
        return other.map { "\($0.member) had taken its place as \(instance)" }
    }

    package func onResponse(_ attempt: CommitAttempt, _ outcome: Outcome) -> String? {
        switch outcome {
        case .unknown: nil
        case .refused: refused(attempt)
        case .acknowledged: accepted(attempt) ?? ended(attempt)
        }
    }

    private func refused(_ attempt: CommitAttempt) -> String? {
        if attempt.fencingReason == nil {
            groups[attempt.identity.group].partitions[attempt.partition].possibleOffsets[attempt.offset, default: 0] -=
                1
        }
        return nil
    }

    /// Records an offset that the coordinator has accepted. In a transaction, it counts only if the transaction
    /// commits.
    package func accepted(_ attempt: CommitAttempt) -> String? {
        let what = attempt.description
        if let fencingReason = attempt.fencingReason { return "stale: \(what) was acknowledged, but \(fencingReason)" }
        let commit = Commit(ownership: attempt.ownership, sent: attempt.sent, acknowledged: nextTimestamp())
        let group = attempt.identity.group
        if isInterrupted(commit, groups[group].partitions[attempt.partition].commits) {
            return "two owners: \(what) was acknowledged, but another member has committed in between"
        }
        groups[group].partitions[attempt.partition].commits.append(commit)
        if attempt.inTransaction {
            groups[group].partitions[attempt.partition].open.append(
                PendingOffset(sent: attempt.sent, accepted: nextTimestamp()))
        }
        return nil
    }

    /// Records that a client is about to commit the transaction that contains this offset.
    package func willCommit(_ attempt: CommitAttempt) {
        updatePending(attempt) { $0.isEnding = true }
        groups[attempt.identity.group].partitions[attempt.partition].possibleOffsets[attempt.offset, default: 0] += 1
    }

    /// Records that an offset is committed, either by an acknowledged request or by a committed transaction.
    package func ended(_ attempt: CommitAttempt) -> String? {
        if attempt.offset < attempt.threshold {
            return "went back: \(attempt.description) was acknowledged, but \(attempt.threshold) was committed before"
        }
        var received: Int64?
        updatePending(attempt) { received = $0.received }
        if let received {
            return
                "unstable: \(received) was given for partition \(attempt.partition) while a transaction was open that "
                + "committed \(attempt.offset)"
        }
        raiseFloor(attempt.identity.group, attempt.partition, to: attempt.offset)
        return nil
    }

    private func updatePending(_ attempt: CommitAttempt, _ change: (inout PendingOffset) -> Void) {
        let group = attempt.identity.group
        let open = groups[group].partitions[attempt.partition].open
        guard let position = open.lastIndex(where: { $0.sent == attempt.sent }) else { return }
        change(&groups[group].partitions[attempt.partition].open[position])
    }

    private func raiseFloor(_ group: Int, _ partition: Int, to offset: Int64) {
        groups[group].partitions[partition].threshold = max(groups[group].partitions[partition].threshold, offset)
    }

    /// Whether another member committed an offset between two commits of the same, uninterrupted ownership.
    private func isInterrupted(_ commit: Commit, _ before: [Commit]) -> Bool {
        guard let first = before.first(where: { $0.ownership == commit.ownership }) else { return false }
        return before.contains {
            $0.ownership != commit.ownership && $0.sent > first.acknowledged && $0.acknowledged < commit.sent
        }
    }

    // MARK: Committed offsets

    /// Lowest committed offset that a request sent now may return; -1 if no offset is known to be committed.
    package func threshold(_ group: Int, _ partition: Int) -> Int64 { groups[group].partitions[partition].threshold }

    /// Checks the committed offset in an OffsetFetch response (-1 means none). `threshold` and `requestedAt` are the
    /// results of `threshold` and `nextTimestamp` just before the request was sent.
    package func fetched(_ group: Int, _ partition: Int, _ offset: Int64, threshold: Int64, requestedAt: Int) -> String?
    {
        if offset < 0, threshold >= 0 {
            return "lost: partition \(partition) was committed to \(threshold), now to nothing"
        }
        if offset < threshold {
            return "went back: partition \(partition) was committed to \(threshold), now to \(offset)"
        }
        let isCommitted = groups[group].partitions[partition].possibleOffsets[offset] ?? 0 > 0
        // After a commit in another partition, the group may begin here at the oldest record. That sets no threshold.
        let mayBeStart =
            offset == 0
            && groups[group].partitions.enumerated().contains { $0 != partition && !$1.possibleOffsets.isEmpty }
        if offset >= 0, !isCommitted, !mayBeStart {
            return "phantom: \(offset) of partition \(partition) was never committed"
        }
        // Remember the response in each open transaction. The coordinator should have waited for the transaction, so
        // `ended` reports a violation if it commits.
        for (position, open) in groups[group].partitions[partition].open.enumerated()
        where open.accepted < requestedAt && !open.isEnding {
            groups[group].partitions[partition].open[position].received = offset
        }
        if !mayBeStart { raiseFloor(group, partition, to: offset) }
        return nil
    }
}

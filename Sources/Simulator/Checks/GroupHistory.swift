/// Records the requests of consumer group members, and checks the answers. Call its methods in the order of events. A
/// `String?` result is the violation, or nil.
package final class GroupHistory {
    /// Identity that a member sends with its requests.
    package struct Claim: Equatable {
        package let group: Int
        package let isClassic: Bool
        package let member: String
        /// Instance id of a static member (KIP-345); else nil.
        package let instance: String?
        /// Generation of a classic member, or epoch of a KIP-848 member.
        package let generation: Int32

        package init(group: Int, isClassic: Bool, member: String, instance: String?, generation: Int32) {
            self.group = group
            self.isClassic = isClassic
            self.member = member
            self.instance = instance
            self.generation = generation
        }

        /// Name that identifies the member. For a static member, it stays the same when another process takes over.
        var holder: String { instance.map { "instance \($0)" } ?? member }
    }

    /// Request to commit an offset. `sent`: time stamp. `floor`: highest offset known to be committed at that time.
    package struct Attempt {
        let claim: Claim
        let partition: Int
        let offset: Int64
        let tenure: Int
        let sent: Int
        let floor: Int64
        let inTransaction: Bool
        /// Reason why the coordinator must refuse the commit; nil if it may accept it.
        package let objection: String?

        var description: String {
            "partition \(partition): the commit of \(offset) by \(claim.holder) in generation \(claim.generation)"
        }
    }

    package enum Answer {
        case acknowledged
        /// The commit did not happen, and never will.
        case refused
        /// The commit may have happened, or may still happen.
        case unknown
    }

    struct Share: Equatable {
        let holder: String
        let partitions: [Int]
    }

    private struct Commit {
        let tenure: Int
        let sent: Int
        let acknowledged: Int
    }

    /// Offset in a transaction that is not committed or aborted yet.
    private struct Open {
        /// Time stamp of the request to commit this offset. It identifies the request.
        let sent: Int
        let accepted: Int
        var isEnding = false
        /// Committed offset that the coordinator has told a client while the transaction was open; nil for none. If
        /// the transaction is committed later, this was a violation: the coordinator must wait for its end.
        var told: Int64?
    }

    private struct Partition {
        /// Highest committed offset that any client knows of; -1: none. Later answers must not be lower.
        var floor: Int64 = -1
        /// Number of requests that may have committed each offset.
        var possible: [Int64: Int] = [:]
        /// Members have processed all records below this offset.
        var processed: Int64 = 0
        var commits: [Commit] = []
        var open: [Open] = []
    }

    private struct Generation {
        let number: Int32
        /// Partitions for each member, as group leaders have sent them to the coordinator.
        var proposed: [Share] = []
        /// Partitions that each member has received from the coordinator.
        var told: [Share] = []
    }

    /// Process that has joined as a static member. `asked`, `told`: time stamps of its request and of the answer.
    private struct Succession {
        let instance: String
        let member: String
        let asked: Int
        let told: Int
        /// True for the first join of the process. Only the answer to this join proves that the previous process was
        /// replaced: later answers may come from a former coordinator.
        let isNew: Bool
    }

    private struct Group {
        var partitions: [Partition]
        var generations: [Generation] = []
        /// Newest generation (classic protocol) and newest epoch (KIP-848) that any member has received.
        var newestGeneration: Int32 = -1
        var newestEpoch: Int32 = -1
        /// Newest epoch that each member has received, by member id.
        var epochs: [String: Int32] = [:]
        /// For each member, the last epoch in which it was told to give up a partition, by partition.
        var revocations: [String: [Int: Int32]] = [:]
        var successions: [Succession] = []
    }

    private var groups: [Group] = []
    private var clock = 0
    private var tenures = 0

    package init() {}

    package func addGroup(partitions: Int) -> Int {
        groups.append(Group(partitions: Array(repeating: Partition(), count: partitions)))
        return groups.count - 1
    }

    package func stamp() -> Int {
        clock += 1
        return clock
    }

    /// Returns a number for a new *tenure*: the time during which a member keeps a partition without interruption.
    package func newTenure() -> Int {
        tenures += 1
        return tenures
    }

    package func newest(_ group: Int) -> Int32 { max(groups[group].newestGeneration, groups[group].newestEpoch) }

    package func processed(_ group: Int, _ partition: Int) -> Int64 { groups[group].partitions[partition].processed }

    // MARK: Assignments

    /// Notes the assignment that a group leader sends (classic protocol).
    package func proposes(_ claim: Claim, _ shares: [(holder: Claim, partitions: [Int])]) {
        let position = generation(claim)
        for share in shares {
            groups[claim.group].generations[position].proposed.append(
                Share(holder: share.holder.holder, partitions: share.partitions))
        }
    }

    private func generation(_ claim: Claim) -> Int {
        let number = claim.generation
        if let found = groups[claim.group].generations.lastIndex(where: { $0.number == number }) { return found }
        groups[claim.group].generations.append(Generation(number: number))
        return groups[claim.group].generations.count - 1
    }

    /// Notes the partitions that a classic member has received. `asked`: time stamp of its join request.
    package func assigned(_ claim: Claim, _ partitions: [Int], asked: Int) -> String? {
        let share = Share(holder: claim.holder, partitions: partitions)
        let position = generation(claim)
        let known = groups[claim.group].generations[position]
        let name = "generation \(claim.generation)"
        if !known.proposed.contains(share) {
            return "assignment: \(claim.holder) was given \(partitions) of \(name), which nobody assigned to it"
        }
        for other in known.told where other.holder != share.holder {
            guard let both = partitions.first(where: other.partitions.contains) else { continue }
            return "two owners: \(other.holder) and \(share.holder) were given partition \(both) of \(name)"
        }
        if let before = known.told.first(where: { $0.holder == share.holder }), before != share {
            return "assignment: \(share.holder) was given \(before.partitions) and then \(partitions) of \(name)"
        }
        groups[claim.group].generations[position].told.append(share)
        groups[claim.group].newestGeneration = max(groups[claim.group].newestGeneration, claim.generation)
        if let instance = claim.instance {
            groups[claim.group].successions.append(
                Succession(instance: instance, member: claim.member, asked: asked, told: stamp(), isNew: true))
        }
        return nil
    }

    /// Notes the epoch in an answer to a member. `sent`, `asked`: epoch (0 to join) and time stamp of the request.
    package func told(_ claim: Claim, sent: Int32, asked: Int) -> String? {
        if sent > 0, claim.generation < sent {
            return "epoch: \(claim.holder) was at \(sent), and was told \(claim.generation)"
        }
        let before = groups[claim.group].epochs[claim.member]
        groups[claim.group].epochs[claim.member] = max(before ?? 0, claim.generation)
        groups[claim.group].newestEpoch = max(groups[claim.group].newestEpoch, claim.generation)
        if let instance = claim.instance, before == nil || sent == 0 {
            groups[claim.group].successions.append(
                Succession(
                    instance: instance, member: claim.member, asked: asked, told: stamp(), isNew: before == nil))
        }
        return nil
    }

    /// Notes that a member of the consumer protocol was told to give up partitions.
    package func revoked(_ claim: Claim, _ partitions: [Int]) {
        for partition in partitions {
            groups[claim.group].revocations[claim.member, default: [:]][partition] = claim.generation
        }
    }

    // MARK: Reading

    /// Notes that a member has processed the records at `from..<to`.
    package func processed(_ group: Int, _ partition: Int, from: Int64, to: Int64) -> String? {
        let before = groups[group].partitions[partition].processed
        if from > before {
            return "skipped: partition \(partition) was read from \(from), but only up to \(before) before"
        }
        groups[group].partitions[partition].processed = max(before, to)
        return nil
    }

    // MARK: Committing

    package func commits(
        _ claim: Claim, _ partition: Int, _ offset: Int64, tenure: Int, inTransaction: Bool = false
    ) -> Attempt {
        let objection = objection(claim, partition)
        if objection == nil, !inTransaction {
            groups[claim.group].partitions[partition].possible[offset, default: 0] += 1
        }
        return Attempt(
            claim: claim, partition: partition, offset: offset, tenure: tenure, sent: stamp(),
            floor: groups[claim.group].partitions[partition].floor, inTransaction: inTransaction, objection: objection)
    }

    /// Returns why a commit that is sent now must be refused; nil if it may be accepted.
    package func objection(_ claim: Claim, _ partition: Int) -> String? {
        let group = groups[claim.group]
        // An old epoch is valid for a partition that the member has kept (KIP-1251).
        if let newest = group.epochs[claim.member], let revoked = group.revocations[claim.member]?[partition],
            claim.generation <= revoked, revoked < newest
        {
            return "\(claim.member) had given up the partition, and was already in \(newest)"
        }
        if claim.generation < group.newestGeneration {
            return "classic generation \(group.newestGeneration) had begun"
        }
        guard let instance = claim.instance else { return nil }
        let own = group.successions.last { $0.member == claim.member }
        let other = group.successions.last { other in
            other.isNew && other.instance == instance && other.member != claim.member
                && other.asked > own?.told ?? .max
        }
        return other.map { "\($0.member) had taken its place as \(instance)" }
    }

    package func answered(_ attempt: Attempt, _ answer: Answer) -> String? {
        switch answer {
        case .unknown: nil
        case .refused: refused(attempt)
        case .acknowledged: accepted(attempt) ?? ended(attempt)
        }
    }

    private func refused(_ attempt: Attempt) -> String? {
        if attempt.objection == nil {
            groups[attempt.claim.group].partitions[attempt.partition].possible[attempt.offset, default: 0] -= 1
        }
        return nil
    }

    /// Notes an offset that the coordinator has accepted. In a transaction, it counts only if the transaction commits.
    package func accepted(_ attempt: Attempt) -> String? {
        let what = attempt.description
        if let objection = attempt.objection { return "stale: \(what) was acknowledged, but \(objection)" }
        let commit = Commit(tenure: attempt.tenure, sent: attempt.sent, acknowledged: stamp())
        let group = attempt.claim.group
        if isInterrupted(commit, groups[group].partitions[attempt.partition].commits) {
            return "two owners: \(what) was acknowledged, but another member has committed in between"
        }
        groups[group].partitions[attempt.partition].commits.append(commit)
        if attempt.inTransaction {
            groups[group].partitions[attempt.partition].open.append(Open(sent: attempt.sent, accepted: stamp()))
        }
        return nil
    }

    /// Notes that a client is about to commit a transaction with this offset.
    package func asked(_ attempt: Attempt) {
        changeOpen(attempt) { $0.isEnding = true }
        groups[attempt.claim.group].partitions[attempt.partition].possible[attempt.offset, default: 0] += 1
    }

    /// Notes that an offset is committed: its request was acknowledged, or the transaction with it was committed.
    package func ended(_ attempt: Attempt) -> String? {
        if attempt.offset < attempt.floor {
            return "went back: \(attempt.description) was acknowledged, but \(attempt.floor) was committed before"
        }
        var told: Int64?
        changeOpen(attempt) { told = $0.told }
        if let told {
            return "unstable: \(told) was given for partition \(attempt.partition) while a transaction was open that "
                + "committed \(attempt.offset)"
        }
        raise(attempt.claim.group, attempt.partition, to: attempt.offset)
        return nil
    }

    private func changeOpen(_ attempt: Attempt, _ change: (inout Open) -> Void) {
        let group = attempt.claim.group
        let open = groups[group].partitions[attempt.partition].open
        guard let position = open.lastIndex(where: { $0.sent == attempt.sent }) else { return }
        change(&groups[group].partitions[attempt.partition].open[position])
    }

    private func raise(_ group: Int, _ partition: Int, to offset: Int64) {
        groups[group].partitions[partition].floor = max(groups[group].partitions[partition].floor, offset)
    }

    /// Whether another member has committed an offset while the member of `commit` kept the partition.
    private func isInterrupted(_ commit: Commit, _ before: [Commit]) -> Bool {
        guard let first = before.first(where: { $0.tenure == commit.tenure }) else { return false }
        return before.contains {
            $0.tenure != commit.tenure && $0.sent > first.acknowledged && $0.acknowledged < commit.sent
        }
    }

    // MARK: Committed offsets

    /// Lowest committed offset that a request sent now may return; -1: none.
    package func floor(_ group: Int, _ partition: Int) -> Int64 { groups[group].partitions[partition].floor }

    /// Checks the committed offset in an answer; -1 if none. Call `floor` and `stamp` before the request, and pass
    /// their results as `floor` and `asked`.
    package func fetched(_ group: Int, _ partition: Int, _ offset: Int64, floor: Int64, asked: Int) -> String? {
        if offset < 0, floor >= 0 { return "lost: partition \(partition) was committed to \(floor), now to nothing" }
        if offset < floor { return "went back: partition \(partition) was committed to \(floor), now to \(offset)" }
        if offset >= 0, groups[group].partitions[partition].possible[offset] ?? 0 <= 0 {
            return "phantom: \(offset) of partition \(partition) was never committed"
        }
        // If a transaction could still change the offset, the coordinator should not have answered. `ended` reports
        // this answer as a violation if the transaction is committed later.
        for (position, open) in groups[group].partitions[partition].open.enumerated()
        where open.accepted < asked && !open.isEnding {
            groups[group].partitions[partition].open[position].told = offset
        }
        raise(group, partition, to: offset)
        return nil
    }
}

import HoldfastBroker
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Leaves out damaged entries that the other members have deleted: no copies will come, and no partition needs them.
/// The log then begins after the damaged segment, or right after the damage if the rest of the segment is needed.
extension Replica {
    private static let fetchPauseMilliseconds = 5_000

    /// Tries to leave out the damaged `range`. Called when the members were asked for copies, and too few have come.
    func passDeletedDamage(_ range: DamagedRange) {
        let segmentEnd = log.sealedEnd(of: range.first)
        let point = log.pointAfter(range)
        let facts = DamageFacts(
            isLeader: isLeader, copies: isLeader ? copiesForLeader() : copiesForFollower(),
            deadSegmentEnd: segmentEnd.flatMap { isAppliedAndDead(through: $0) ? $0 : nil },
            sharedBase: isLeader ? nil : sharedBase(behind: range),
            deadPoint: point.flatMap { isAppliedAndDead(through: $0.index) ? $0 : nil },
            end: point?.index ?? segmentEnd)
        switch RepairTable.decide(facts) {
        case .askAgain: break
        case .giveUpLeadership: giveUpLeadership(because: range)
        case .deleteSegment(let end): deleteApplied(through: end)
        case .beginLog(let point): beginApplied(after: point)
        case .fetchState(let end, let peer, let base):
            guard ticks >= replacement.nextFetch, !isReplacingLog, !download.isActive else { return }
            perform(download.begin(.passDamage(through: end, base: base), from: peer))
        }
    }

    // MARK: Facts

    /// For a leader: `.deleted` if all members that have answered lack the entries. A leader does not wait for members
    /// that are down: until it can apply its log, it serves nobody.
    private func copiesForLeader() -> DamageFacts.Copies {
        let answers = otherMembers.compactMap { member in repair.answer(of: member).map { (member, $0) } }
        guard case .absent(let base)? = answers.first?.1, answers.allSatisfy({ isAbsent(at: $0.0) }) else {
            return .possible
        }
        return .deleted(peer: answers[0].0, base: base)
    }

    /// For a follower: `.deleted` if its leader lacks the entries. If there is no leader, any member that lacks them is
    /// enough: this log may be the longest one left, and then no other node can be elected.
    private func copiesForFollower() -> DamageFacts.Copies {
        guard let peer = leader ?? nextSource(of: otherMembers.filter(isAbsent)),
            case .absent(let base) = repair.answer(of: peer)
        else { return .possible }
        return .deleted(peer: peer, base: base)
    }

    private func isAbsent(at member: NodeID) -> Bool {
        if case .absent = repair.answer(of: member) { true } else { false }
    }

    private func isAppliedAndDead(through index: UInt64) -> Bool {
        appliedIndex >= index && isDead(through: index, in: broker)
    }

    private func isDead(through index: UInt64, in state: Broker) -> Bool {
        state.lowestLiveIndex.map { $0 > index } ?? true
    }

    /// Finds `DamageFacts.sharedBase`. If a peer has deleted the damaged entries, no partition needs them, even if this
    /// node's own broker state does not show that yet.
    private func sharedBase(behind range: DamagedRange) -> LogPoint? {
        for member in otherMembers {
            guard case .absent(let base) = repair.answer(of: member), base.index >= range.last,
                base.index <= appliedIndex, base.index < log.lastIndex, isOurs(base)
            else { continue }
            return base
        }
        return nil
    }

    /// Whether this log has entry `base`. Without its checksum, the index is enough: all nodes apply the same entry.
    private func isOurs(_ base: LogPoint) -> Bool {
        if let chain = log.chain(at: base.index) { return chain == base.chain }
        return log.releasedSegment(of: base.index) != nil || log.damagedRanges.contains { $0.last == base.index }
    }

    // MARK: With this node's own state

    /// Deletes the log through `end`, the last entry of the damaged segment. A snapshot must cover that entry first.
    private func deleteApplied(through end: UInt64) {
        if let snapshot = log.newestSnapshot, snapshot.index >= end { return deleteObsoleteSegments(damaged: end) }
        if canTakeSnapshot { takeSnapshot() }
    }

    private func beginApplied(after point: LogPoint) {
        if isReplacingLog { return }
        if let snapshot = log.newestSnapshot, snapshot.index >= point.index {
            beginAgain(.damagePassed(through: point.index), after: log.begin(amid: point, with: snapshot))
        } else if canTakeSnapshot {
            takeSnapshot()
        }
    }

    /// Hands leadership to the member with the longest log. But if that log ends within the damage, the member would
    /// wait for entries that this node cannot send. Then this node only steps down, and the others elect a leader.
    private func giveUpLeadership(because range: DamagedRange) {
        let voters = raft.membership.voters.filter { $0 != node.rawValue }
        let matched = { (member: MemberID) in self.raft.progress(of: member)?.matched ?? 0 }
        guard let successor = voters.max(by: { matched($0) < matched($1) }) else { return }
        if matched(successor) >= range.last {
            transferLeadership(to: NodeID(successor))
        } else {
            sealTurn()
            raft.stepDown()
            drain()
        }
    }

    // MARK: With the state of a peer

    /// Decides what to do with a peer's snapshot. It should cover entry `end`. The peer's log begins after `base`.
    func stateFetched(
        _ snapshot: SnapshotMetadata, _ state: Broker, from peer: NodeID, through end: UInt64, base: LogPoint
    ) {
        let range = log.damagedRanges.first
        let coversDamage = range != nil && snapshot.index >= end && isDead(through: end, in: state)
        if !coversDamage { replacement.nextFetch = tick(in: Self.fetchPauseMilliseconds) }
        guard let range else { return replacement.awaited = nil }
        let facts = FetchedStateFacts(
            coversDamage: coversDamage, isFromLeader: peer == leader, isAllDeleted: base.index >= end,
            hasWaited: replacement.awaited == range,
            history: history(before: snapshot) ?? (range.last < log.lastIndex ? .provable : .unprovable))
        switch RepairTable.decide(facts) {
        case .ignore: break
        case .adopt: beginLog(candidate(snapshot, state, from: peer, behind: range))
        case .askForProof: askForProof(of: candidate(snapshot, state, from: peer, behind: range))
        case .awaitNext: replacement.awaited = range
        case .beginAnew: beginAnew(after: base, with: snapshot)
        }
    }

    private func candidate(
        _ snapshot: SnapshotMetadata, _ state: Broker, from peer: NodeID, behind range: DamagedRange
    ) -> StateReplacement.Candidate {
        let end = log.sealedEnd(of: range.first)
        let isSegmentDead = end.map { snapshot.index >= $0 && isDead(through: $0, in: state) } ?? false
        return StateReplacement.Candidate(
            range: range, segmentEnd: isSegmentDead ? end : nil, snapshot: snapshot, peer: peer)
    }

    /// Compares the last entry of `snapshot` with this log. Nil if that entry is damaged or missing here.
    func history(before snapshot: SnapshotMetadata) -> FetchedStateFacts.History? {
        guard snapshot.index <= log.lastIndex else { return nil }
        // Both the snapshot and a released segment hold committed entries only.
        if log.releasedSegment(of: snapshot.index) != nil { return .same }
        return log.chain(at: snapshot.index).map { $0 == snapshot.chain ? .same : .other }
    }

    /// Asks the sender of the snapshot for this log's last entry. If the sender has the same one, both logs are equal
    /// up to it. The entries that the snapshot covers are then committed in this log, too.
    func askForProof(of candidate: StateReplacement.Candidate) {
        replacement.candidate = candidate
        send(.repairRead(first: log.lastIndex, last: log.lastIndex), to: candidate.peer)
    }

    /// Whether `answer` is the reply to `askForProof`. If it has this log's last entry, the snapshot is adopted.
    func isProof(_ answer: PeerFrame.RepairAnswer, first: UInt64, from peer: NodeID) -> Bool {
        guard case .entries(let entries) = answer, let candidate = replacement.candidate, candidate.peer == peer,
            first == log.lastIndex, let entry = entries.first
        else { return false }
        replacement.candidate = nil
        if entry.chain == log.lastChain { beginLog(candidate) }
        return true
    }

    private func beginLog(_ candidate: StateReplacement.Candidate) {
        let snapshot = candidate.snapshot
        if isReplacingLog { return }
        guard let range = candidate.range else { return adoptState(snapshot) }
        guard log.damagedRanges.first == range, snapshot.index > appliedIndex else { return }
        if let end = candidate.segmentEnd {
            guard log.sealedEnd(of: range.first) == end else { return }
            let operations = log.begin(after: end, with: snapshot)
            if !operations.isEmpty { beginAgain(.damagePassed(through: end), after: operations) }
        } else if let point = log.pointAfter(range), point.index <= snapshot.index {
            beginAgain(.damagePassed(through: point.index), after: log.begin(amid: point, with: snapshot))
        }
    }

    // MARK: Beginning anew

    /// Deletes the log, and begins a new one where the leader's log begins. This node then lacks entries that it has
    /// acknowledged. Until the leader has sent them again, this node's vote counts less (`Raft+Rejoin.swift`).
    private func beginAnew(after base: LogPoint, with snapshot: SnapshotMetadata) {
        guard !repair.isWriting, !isReplacingLog, case .notNeeded = restart, base.index <= snapshot.index,
            isNeeded(base)
        else { return }
        restart = .waiting(base: base, snapshot: snapshot)
        beginAnewIfPossible()
    }

    private func isNeeded(_ base: LogPoint) -> Bool { log.damagedRanges.first.map { $0.first <= base.index } ?? false }

    /// Replaces the log, unless a write is under way. If there is no free file for a new log, the old one stays.
    func beginAnewIfPossible() {
        guard case .waiting(let base, let snapshot) = restart, diskWork.isIdle else { return }
        restart = .notNeeded
        guard isNeeded(base), let operations = log.reset(to: snapshot, base: base) else { return }
        beginAgain(.damagePassed(through: base.index), after: operations, replacesLog: true)
    }
}

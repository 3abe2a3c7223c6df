import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Recovers from disk damage that `Repair` cannot fix by copying entries from another member. There are two cases.
///
/// Damaged entries that the other members have deleted:
/// 1. Entry 150 is damaged on node 3, in the segment with the entries 101 to 200.
/// 2. Nodes 1 and 2 have no copy. Retention has removed those records, and their logs start at entry 201.
/// 3. Node 3 needs a snapshot that shows that no partition needs entry 150. It takes one if it has applied that far.
///    Otherwise it fetches one from a peer.
/// 4. Node 3 lets its log start at 201. If a partition still needs entry 180, the log starts right after the damage.
///
/// A damaged snapshot:
/// 1. Node 3 starts with a log from entry 201 on, but its only snapshot is damaged. It lacks the state up to entry 200.
/// 2. It votes and acknowledges entries, but applies nothing, does not lead and serves no client.
/// 3. It fetches a snapshot from any peer, because a snapshot holds only committed entries. It saves it, and restarts.
///
/// `RepairTable` makes the decisions. This class collects their inputs, and carries them out.
final class StateRecovery {
    private static let fetchBackoff = Duration.seconds(5)
    private static let missingStateBackoff = Duration.milliseconds(200)

    /// A peer's snapshot that this node wants to adopt. It may have to wait for `requestProof` first.
    private struct Candidate {
        /// The damaged entries after which the log is to begin; nil if only the state was lost.
        let range: DamagedRange?
        /// Last entry of the damaged segment; nil if entries of the segment may still be needed.
        let segmentEnd: UInt64?
        let snapshot: SnapshotMetadata
        let peer: NodeID
    }

    private var candidate: Candidate?
    /// Earliest tick at which another snapshot may be fetched.
    private var nextFetch = 0

    private let context: ReplicaContext
    private let storage: Storage
    private let consensus: Consensus
    private let machine: any StateMachine
    private let transfer: LeadershipTransfer
    private let snapshots: Snapshotter
    private let transfers: SnapshotTransfers

    init(
        context: ReplicaContext, storage: Storage, consensus: Consensus, machine: any StateMachine,
        transfer: LeadershipTransfer, snapshots: Snapshotter, transfers: SnapshotTransfers
    ) {
        self.context = context
        self.storage = storage
        self.consensus = consensus
        self.machine = machine
        self.transfer = transfer
        self.snapshots = snapshots
        self.transfers = transfers
    }

    /// Tries to drop the damaged `range` from the log. Called when the other members have not sent copies of all of it.
    func skipDeletedDamage(_ range: DamagedRange, _ repair: Repair) {
        let segmentEnd = storage.log.sealedEnd(of: range.first)
        let point = storage.log.pointAfter(range)
        let facts = DamageState(
            isLeader: consensus.isLeader,
            copies: consensus.isLeader ? copiesForLeader(repair) : copiesForFollower(repair),
            obsoleteSegmentEnd: segmentEnd.flatMap { isAppliedAndObsolete(through: $0) ? $0 : nil },
            sharedBase: consensus.isLeader ? nil : sharedBase(after: range, repair),
            obsoletePoint: point.flatMap { isAppliedAndObsolete(through: $0.index) ? $0 : nil },
            end: [point?.index, segmentEnd].compactMap { $0 }.min())
        switch RepairTable.decide(facts) {
        case .retry: break
        case .resignLeadership: resignLeadership(because: range)
        case .deleteSegment(let end): deleteApplied(through: end)
        case .beginLog(let point): beginApplied(after: point)
        case .fetchState(let end, let peer, let base):
            guard context.ticks >= nextFetch, !transfers.isReplacingLog, !transfers.isActive else { return }
            // Say the damage covers 150 to 200, and the commit index is 170. Ask only for a snapshot as of 170: the
            // cluster may be unable to commit 200 until this node acknowledges entries again.
            let commit = consensus.raft.commitIndex
            let asOf = range.first <= commit ? min(end, commit) : end
            transfers.fetch(.skipDamage(through: end, base: base, asOf: asOf), from: peer)
        }
    }

    // MARK: Inputs of the decision

    /// For a leader: `.deleted` if all members that have answered lack the entries. A leader does not wait for members
    /// that are down: until it can apply its log, it serves nobody.
    private func copiesForLeader(_ repair: Repair) -> DamageState.Copies {
        let replies = consensus.otherMembers.compactMap { member in repair.reply(of: member).map { (member, $0) } }
        guard case .absent(let base)? = replies.first?.1, replies.allSatisfy({ repair.isAbsent(at: $0.0) }) else {
            return .possible
        }
        return .deleted(peer: replies[0].0, base: base)
    }

    /// For a follower: `.deleted` if its leader lacks the entries. If there is no leader, any member that lacks them is
    /// enough: this log may be the longest one left, and then no other node can be elected.
    private func copiesForFollower(_ repair: Repair) -> DamageState.Copies {
        guard let peer = consensus.leaderID ?? nextSource(of: consensus.otherMembers.filter(repair.isAbsent)),
            case .absent(let base) = repair.reply(of: peer)
        else { return .possible }
        return .deleted(peer: peer, base: base)
    }

    /// Whether this node has applied entry `index`, and no partition needs records from it or from earlier entries.
    private func isAppliedAndObsolete(through index: UInt64) -> Bool {
        machine.appliedIndex >= index && machine.state.lowestLiveIndex ?? .max > index
    }

    /// Finds the entry after which a peer's log starts, if this log can start there, too, and so lose the damage. With
    /// damage at 150 and a peer's log from 201 on, that is entry 200, once it is applied and obsolete here.
    private func sharedBase(after range: DamagedRange, _ repair: Repair) -> LogPoint? {
        for member in consensus.otherMembers {
            guard case .absent(let base) = repair.reply(of: member), base.index >= range.last,
                isAppliedAndObsolete(through: base.index), base.index < storage.log.lastIndex, isInLocalLog(base)
            else { continue }
            return base
        }
        return nil
    }

    /// Whether this log has entry `base`. If the local chain checksum is unavailable, the index is enough: the entry is
    /// committed, so it is the same on all nodes.
    private func isInLocalLog(_ base: LogPoint) -> Bool {
        if let chain = storage.log.chain(at: base.index) { return chain == base.chain }
        return storage.log.releasedSegment(of: base.index) != nil
            || storage.log.damagedRanges.contains { $0.last == base.index }
    }

    // MARK: With this node's own state

    /// Deletes the log through `end`, the last entry of the damaged segment. If the newest snapshot still needs that
    /// entry, takes a new snapshot instead, and a later call deletes the log.
    private func deleteApplied(through end: UInt64) {
        if end < storage.log.firstNeededIndex { return snapshots.deleteObsoleteSegments(damaged: end) }
        if snapshots.canTake { snapshots.take() }
    }

    /// Lets the log start after `point`, in the middle of a segment, and restarts the process. Like `deleteApplied`, it
    /// may have to take a snapshot first.
    private func beginApplied(after point: LogPoint) {
        if transfers.isReplacingLog { return }
        if let snapshot = storage.log.newestSnapshot, point.index < snapshot.firstNeededIndex {
            let operations = storage.log.begin(insideSegmentAfter: point, with: snapshot)
            storage.restartProcess(.damageSkipped(through: point.index), after: operations)
        } else if snapshots.canTake {
            snapshots.take()
        }
    }

    /// Transfers leadership to a voter that has stored the damaged entries: this node could never send them to a
    /// follower that lacks them. If all other voters lack them, this node only steps down, and they elect a leader.
    private func resignLeadership(because range: DamagedRange) {
        let voters = consensus.raft.membership.voters.filter { $0 != context.node.rawValue }
        let hasEntries = { (member: MemberID) in self.consensus.raft.progress(of: member)?.matched ?? 0 >= range.last }
        if let successor = consensus.raft.successor(where: hasEntries) {
            transfer.begin(to: NodeID(successor))
        } else if !voters.isEmpty, !voters.contains(where: hasEntries) {
            transfer.stepDown()
        }
    }

    // MARK: With the state of a peer

    /// Handles a snapshot that `skipDeletedDamage` or `fetchMissingState` has requested.
    func onFetched(_ fetched: FetchedSnapshot, mayReplaceLog: Bool) {
        guard case .skipDamage(let end, let base, _) = fetched.purpose else {
            return replaceState(with: fetched.metadata, from: fetched.peer)
        }
        use(fetched, through: end, base: base, mayReplaceLog: mayReplaceLog)
    }

    /// Decides what to do with a peer's snapshot, which was fetched to drop the damaged entries through `end`. The
    /// peer's log begins after `base`.
    private func use(_ fetched: FetchedSnapshot, through end: UInt64, base: LogPoint, mayReplaceLog: Bool) {
        let snapshot = fetched.metadata
        let peer = fetched.peer
        guard let range = storage.log.damagedRanges.first else { return }
        let coversDamage = end < snapshot.firstNeededIndex
        if !coversDamage { nextFetch = context.tick(in: Self.fetchBackoff) }
        let facts = FetchedSnapshotState(
            coversDamage: coversDamage, isFromLeader: peer == consensus.leaderID,
            history: history(before: snapshot) ?? (range.last < storage.log.lastIndex ? .provable : .unprovable))
        switch RepairTable.decide(facts) {
        case .ignore: break
        case .adopt: beginLog(makeCandidate(snapshot, from: peer, after: range))
        case .requestProof: requestProof(of: makeCandidate(snapshot, from: peer, after: range))
        case .resetLog: if mayReplaceLog { replaceLog(after: base, with: fetched) }
        }
    }

    private func makeCandidate(_ snapshot: SnapshotMetadata, from peer: NodeID, after range: DamagedRange) -> Candidate
    {
        let end = storage.log.sealedEnd(of: range.first).flatMap { $0 < snapshot.firstNeededIndex ? $0 : nil }
        return Candidate(range: range, segmentEnd: end, snapshot: snapshot, peer: peer)
    }

    /// Compares the chain checksum of the snapshot's last entry with that of the same entry in this log. Equal
    /// checksums mean equal entries up to there. Nil if that entry is damaged or missing here.
    private func history(before snapshot: SnapshotMetadata) -> FetchedSnapshotState.History? {
        guard snapshot.index <= storage.log.lastIndex else { return nil }
        // The chain checksums of an old segment are no longer in memory (it is *released*). But its entries are
        // committed, so they match any snapshot.
        if storage.log.releasedSegment(of: snapshot.index) != nil { return .same }
        return storage.log.chain(at: snapshot.index).map { $0 == snapshot.chain ? .same : .other }
    }

    /// Checks a snapshot that `history` cannot compare with this log:
    /// 1. This log ends at entry 300. The snapshot ends at entry 250, which is damaged here.
    /// 2. This node asks the snapshot's sender for entry 300.
    /// 3. If the chain checksums of entry 300 are equal, so are both logs up to there, and the snapshot fits this log.
    private func requestProof(of candidate: Candidate) {
        self.candidate = candidate
        consensus.send(.repairRead(first: storage.log.lastIndex, last: storage.log.lastIndex), to: candidate.peer)
    }

    /// Handles a peer's reply to `requestProof`: adopts the snapshot if the peer has the same last entry as this log.
    /// Returns false if `reply` belongs to another request.
    func isProof(_ reply: PeerFrame.RepairReply, first: UInt64, from peer: NodeID) -> Bool {
        guard case .entries(let entries) = reply, let candidate, candidate.peer == peer,
            first == storage.log.lastIndex, let entry = entries.first
        else { return false }
        self.candidate = nil
        if entry.chain == storage.log.lastChainChecksum { beginLog(candidate) }
        return true
    }

    /// Saves the peer's snapshot, lets the log start after the damage, and restarts the process. Does nothing if the
    /// damage has changed since the snapshot arrived, or if this node has applied as far as the snapshot.
    private func beginLog(_ candidate: Candidate) {
        let snapshot = candidate.snapshot
        if transfers.isReplacingLog { return }
        guard let range = candidate.range else { return adoptState(snapshot) }
        guard storage.log.damagedRanges.first == range, snapshot.index > machine.appliedIndex else { return }
        if let end = candidate.segmentEnd {
            guard storage.log.sealedEnd(of: range.first) == end else { return }
            let operations = storage.log.begin(after: end, with: snapshot)
            if !operations.isEmpty { storage.restartProcess(.damageSkipped(through: end), after: operations) }
        } else if let point = storage.log.pointAfter(range), point.index < snapshot.firstNeededIndex {
            storage.restartProcess(
                .damageSkipped(through: point.index),
                after: storage.log.begin(insideSegmentAfter: point, with: snapshot))
        }
    }

    // MARK: Replacing the log

    /// Deletes the whole log, and starts an empty one where the leader's log starts. This node then lacks entries that
    /// it has acknowledged. Until the leader has sent them again, its votes say so (`Raft+Rejoin.swift`).
    private func replaceLog(after base: LogPoint, with fetched: FetchedSnapshot) {
        guard !transfers.isReplacingLog, case .notNeeded = storage.processRestart,
            base.index < fetched.metadata.firstNeededIndex, dropsDamage(base)
        else { return }
        storage.processRestart = .waiting(base: base, snapshot: fetched.metadata)
        replaceLogIfPossible()
    }

    /// Whether a log that starts after `base` would leave out the first damaged entry. False if the damage is repaired.
    private func dropsDamage(_ base: LogPoint) -> Bool {
        storage.log.damagedRanges.first.map { $0.first <= base.index } ?? false
    }

    /// Replaces the log, unless a write is in progress. If there is no free file for a new log, the old one stays.
    func replaceLogIfPossible() {
        guard case .waiting(let base, let snapshot) = storage.processRestart, storage.isIdle else { return }
        storage.processRestart = .notNeeded
        guard dropsDamage(base), let operations = storage.log.reset(to: snapshot, base: base) else { return }
        storage.restartProcess(.damageSkipped(through: base.index), after: operations, replacesLog: true)
    }

    // MARK: Missing state

    /// Requests a snapshot from the next peer, if this node has started without a usable one.
    func fetchMissingState() {
        // If no other member is known, ask the leader: this node's list of members may be outdated.
        guard consensus.raft.lacksState, context.ticks >= nextFetch, !transfers.isReplacingLog, !transfers.isActive,
            let peer = nextSource(of: consensus.otherMembers) ?? consensus.leaderID
        else { return }
        nextFetch = context.tick(in: Self.missingStateBackoff)
        transfers.fetch(.replaceState(asOf: storage.log.firstIndex - 1), from: peer)
    }

    /// Member whose snapshot is fetched next. Members take turns, because some may be down or have damage, too.
    private func nextSource(of peers: [NodeID]) -> NodeID? {
        peers.isEmpty ? nil : peers[Int(transfers.count % UInt64(peers.count))]
    }

    /// Adopts a peer's snapshot in place of the lost state, if the snapshot matches this log. If that cannot be checked
    /// locally, requests a proof from the peer first.
    private func replaceState(with snapshot: SnapshotMetadata, from peer: NodeID) {
        guard consensus.raft.lacksState, snapshot.firstNeededIndex >= storage.log.firstIndex else { return }
        switch history(before: snapshot) {
        case .same: adoptState(snapshot)
        case nil where storage.log.lastIndex >= storage.log.firstIndex:
            requestProof(of: .init(range: nil, segmentEnd: nil, snapshot: snapshot, peer: peer))
        case nil: adoptState(snapshot)
        default: break
        }
    }

    /// Saves a peer's snapshot as this node's own, and restarts the process to load it.
    private func adoptState(_ snapshot: SnapshotMetadata) {
        guard consensus.raft.lacksState, storage.log.newestSnapshot == nil,
            snapshot.firstNeededIndex >= storage.log.firstIndex
        else { return }
        storage.restartProcess(.stateFetched(index: snapshot.index), after: storage.log.adopt(snapshot))
    }
}

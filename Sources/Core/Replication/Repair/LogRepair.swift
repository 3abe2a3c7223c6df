import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Repair of damaged entries with copies from any member that has them. The copies must fit the chain checksums that
/// this log still has, so it does not matter who sends them.
final class LogRepair {
    /// Called when all entries that were suspected of damage have been read again.
    var onRechecked: () -> Void = {}
    /// Called when damaged entries may have become readable, or were deleted.
    var onReadable: () -> Void = {}
    /// Called after a damaged range was repaired.
    var onRepaired: () -> Void = {}

    private var repair = Repair()
    /// Number of entries that are being read again, to confirm suspected damage.
    private var pendingRechecks = 0

    private let context: ReplicaContext
    private let storage: Storage
    private let consensus: Consensus
    private let locator: EntryLocator
    let recovery: StateRecovery

    init(
        context: ReplicaContext, storage: Storage, consensus: Consensus, locator: EntryLocator,
        recovery: StateRecovery
    ) {
        self.context = context
        self.storage = storage
        self.consensus = consensus
        self.locator = locator
        self.recovery = recovery
    }

    var isRechecking: Bool { pendingRechecks > 0 }

    /// Called with a peer's snapshot that `recovery` has asked for.
    func onSnapshotFetched(_ fetched: FetchedSnapshot) {
        let isConsistent = consensus.raft.compareLog(with: fetched.peer.rawValue)
        consensus.drain()
        if context.fault == nil { recovery.onFetched(fetched, mayReplaceLog: isConsistent && !repair.isWriting) }
    }

    /// Continues a replacement of the log that waits for pending writes. Called after each write to the disk.
    func onDiskProgress() { recovery.replaceLogIfPossible() }

    // MARK: Finding damage

    /// Reads entry `index` again before it counts as damaged: its file may have been truncated or reused meanwhile.
    func suspect(_ index: UInt64) {
        if let segment = storage.log.releasedSegment(of: index) {
            return locator.restorePositions(of: segment) { [unowned self] isFound in if isFound { suspect(index) } }
        }
        guard let location = storage.log.location(of: index), index <= storage.log.flushedIndex else { return }
        recheck(location)
    }

    private func recheck(_ location: EntryLocation) {
        pendingRechecks += 1
        storage.readEntry(location) { [unowned self] entry in
            pendingRechecks -= 1
            onEntryRechecked(location, entry)
            if !isRechecking { onRechecked() }
        }
    }

    private func onEntryRechecked(_ location: EntryLocation, _ entry: LogEntry?) {
        if let range = storage.log.damagedRange(at: location.index), storage.log.location(of: range) == location {
            if let entry, !repair.isWriting { readableAgain(range, entry) }
            return
        }
        guard storage.log.location(of: location.index) == location, entry == nil,
            storage.log.recordDamage(location.index)
        else { return }
        context.metrics.damagedEntries += 1
        context.report(.damageFound(first: location.index, last: location.index))
        onDamageChanged()
    }

    /// Called when the disk returns an entry that it could not read before. The entry is no longer treated as damaged.
    private func readableAgain(_ range: DamagedRange, _ entry: LogEntry) {
        storage.log.onRepaired(range)
        context.report(.readableAgain(index: range.first))
        repaired(range, matchesRecovery: isKnownToRaft(entry))
    }

    /// Tells Raft which entries are damaged now.
    func onDamageChanged() {
        // While a snapshot replaces the log, Raft still works with the old, damaged log. So do not report the damage as
        // gone yet.
        if consensus.raft.isReceivingSnapshot, storage.log.damagedRanges.isEmpty { return }
        repair.follow(storage.log)
        let reply = consensus.leaderID.flatMap { repair.reply(of: $0) }
        consensus.raft.onDamage(
            in: storage.log.damagedRanges.map { $0.first...$0.last }, isReplaceable: reply?.lacksEntries ?? false,
            guessed: storage.log.damagedRanges.compactMap(\.indexesWithoutTerm))
    }

    // MARK: Requesting copies

    func tick() {
        requestCopies()
        recovery.fetchMissingState()
    }

    /// Called while a long reply arrives. Another request would make all members send their copies again.
    func onContact() { repair.extendAttempt() }

    private func requestCopies() {
        onDamageChanged()
        onReadable()
        guard let range = storage.log.damagedRanges.first else { return }
        switch repair.tick(range, milliseconds: context.settings.tickMilliseconds) {
        case .wait: break
        case .sendRequests: sendRequests(range)
        case .evaluate:
            recovery.skipDeletedDamage(range, repair)
            if cutUnrepairableTail(from: range) { return }
            checkLoss(of: range)
            repair.beginAttempt(hasAllReplies: consensus.otherMembers.allSatisfy { repair.reply(of: $0) != nil })
            sendRequests(range)
        }
    }

    private func sendRequests(_ range: DamagedRange) {
        var recipients = consensus.otherMembers
        // The configuration entry that makes the leader a member may itself be damaged. So the leader is always asked.
        if let leader = consensus.leaderID, leader != context.node, !recipients.contains(leader) {
            recipients.append(leader)
        }
        let frame = PeerFrame.repairRead(
            first: repair.request?.next ?? range.first, last: storage.log.lastIndexToVerify(of: range))
        for member in recipients { consensus.send(frame, to: member) }
        if let place = storage.log.location(of: range) { recheck(place) }
    }

    /// Truncates the log before damaged entries that keep the cluster without a leader: with them, this node can
    /// neither campaign nor vote for a shorter log. Returns true if it truncates, which restarts the process.
    ///
    /// If 7 and 10 of the entries 1 to 10 are damaged, it normally removes only 10. It removes 7 to 10 if no member of
    /// `Raft.recoveryQuorum` can supply 7, and none of the four is known to be committed. In both cases it first waits
    /// until some node is known to have all entries that are known to be committed (`Raft.isNothingAtRisk`).
    private func cutUnrepairableTail(from range: DamagedRange) -> Bool {
        let asked = consensus.otherMembers.filter { consensus.raft.recoveryQuorum.contains($0.rawValue) }
        let isLost = asked.allSatisfy { repair.reply(of: $0)?.neverSupplies(range.first) == true }
        guard let cut = isLost && mayCut(range) ? range : damagedTail, storage.isIdle, consensus.raft.isNothingAtRisk
        else {
            return false
        }
        // The snapshot may cover the first damaged entries.
        let kept = max(cut.first - 1, consensus.raft.commitIndex)
        storage.restartProcess(.damageCut(first: kept + 1), after: storage.log.truncate(after: kept), replacesLog: true)
        return true
    }

    /// The damaged range in which the log ends, if it may be cut.
    private var damagedTail: DamagedRange? {
        storage.log.damagedRanges.last.flatMap { $0.last == storage.log.lastIndex && mayCut($0) ? $0 : nil }
    }

    private func mayCut(_ range: DamagedRange) -> Bool {
        let isAlone = consensus.otherMembers.isEmpty && context.settings.peers.count <= 1
        return consensus.leaderID == nil && !isAlone && !consensus.raft.lacksState
            && !consensus.raft.isReceivingSnapshot && range.last > consensus.raft.commitIndex
            && range.first > consensus.raft.protectedPosition.index
    }

    /// Stops the node if the damaged entries may be committed and no member can have a copy. If the voters are not
    /// known, because their list was in a damaged snapshot, the node waits instead.
    private func checkLoss(of range: DamagedRange) {
        // A node that runs from an old copy of its data may not know all members. If the damage is at the end of the
        // log, the node keeps running, so that the operator can accept the loss.
        if consensus.raft.trust == .oldCopy || !consensus.raft.laterMembers.isEmpty || damagedTail != nil { return }
        guard consensus.raft.membership.voters.contains(context.node.rawValue) else { return }
        let replies = consensus.otherMembers.map { repair.reply(of: $0) }
        let status = RepairTable.evaluate(
            range.first...range.last, replies, voters: consensus.raft.membership.voters.count)
        guard repair.isLossConfirmed(status), case .lost(let first, let last) = status else { return }
        context.stop(.noCopyLeft(group: context.group, first: first, last: last))
    }

    // MARK: Serving copies

    func serve(first: UInt64, last: UInt64, to peer: NodeID) {
        // Entries that are not flushed here yet cannot be sent, but are not absent either. The peer will ask again.
        if first <= last, last > storage.log.flushedIndex, last <= storage.log.lastIndex { return }
        guard first <= last, first >= storage.log.firstIndex, last <= storage.log.lastIndex else {
            return consensus.send(.repairReply(first: first, absentReply), to: peer)
        }
        if let range = storage.log.damagedRanges.first(where: { $0.first <= last && first <= $0.last }) {
            let reply = PeerFrame.RepairReply.damaged(first: range.first, last: range.last)
            return consensus.send(.repairReply(first: first, reply), to: peer)
        }
        readCopies(of: first...last, [], byteCount: 0, for: peer)
    }

    private var absentReply: PeerFrame.RepairReply { .absent(base: storage.log.sharedBase) }

    /// Reads the `wanted` entries segment by segment, and sends them to `peer`. `copies` are the entries read so far.
    /// If the reply reaches its size limit, the peer requests the remaining entries again.
    private func readCopies(of wanted: ClosedRange<UInt64>, _ copies: [LogEntry], byteCount: Int, for peer: NodeID) {
        let next = wanted.lowerBound + UInt64(copies.count)
        let ahead =
            next < wanted.upperBound ? min(context.settings.maximumRepairBytes, context.settings.coldReadBytes) : 0
        locator.withPositions(of: [next], followingBytes: ahead) { [unowned self] isFound in
            // Entries that cannot be located now are not absent. The peer will ask again.
            guard !copies.isEmpty || isFound && storage.log.damagedRange(at: next) == nil else { return }
            readLocatedCopies(of: wanted, copies, byteCount: byteCount, for: peer)
        }
    }

    private func readLocatedCopies(
        of wanted: ClosedRange<UInt64>, _ copies: [LogEntry], byteCount: Int, for peer: NodeID
    ) {
        let next = wanted.lowerBound + UInt64(copies.count)
        let left = context.settings.maximumRepairBytes - byteCount
        guard left > 0, let run = storage.log.readableRun(from: next, through: wanted.upperBound, maximumBytes: left)
        else {
            let reply = copies.isEmpty ? absentReply : .entries(copies)
            return consensus.send(.repairReply(first: wanted.lowerBound, reply), to: peer)
        }
        storage.readEntries(run) { [unowned self] entries in
            // Sends nothing if the entries cannot be read: the peer asks again.
            guard let entries, storage.log.holds(entries) else { return locator.suspect(run) }
            readCopies(of: wanted, copies + entries, byteCount: byteCount + run.byteCount, for: peer)
        }
    }

    // MARK: Repairing

    func onReply(first: UInt64, _ reply: PeerFrame.RepairReply, from peer: NodeID) {
        // Replies do not count if the peer's data directory is not the one that the configuration names for this peer.
        // But the leader's replies always count, because this node's configuration may be damaged or outdated.
        if consensus.members.isUnknownPeer(peer), peer != consensus.leaderID { return }
        if recovery.isProof(reply, first: first, from: peer) { return }
        guard let request = repair.request(from: first) else { return }
        switch reply {
        case .absent(let base):
            repair.record(.absent(base: base), of: peer)
            onDamageChanged()
        case .damaged(let first, let last): repair.record(.damaged(first: first, last: last), of: peer)
        case .entries(let entries): onCopiesReceived(entries, of: request.range, from: peer)
        }
    }

    private func onCopiesReceived(_ entries: [LogEntry], of range: DamagedRange, from peer: NodeID) {
        guard !entries.isEmpty, let site = storage.log.repairSite(of: range), let next = repair.add(entries) else {
            return
        }
        let end = storage.log.lastIndexToVerify(of: range)
        if next <= end { return consensus.send(.repairRead(first: next, last: end), to: peer) }
        let copies = repair.beginWriting()
        storage.readBytes(site.file, offset: site.offset, count: site.byteCount) { [unowned self] found in
            write(copies, from: peer, to: site, found: found ?? .empty)
        }
    }

    /// Writes the copies if they match the chain checksums in this log. `found` is the header of the entry after the
    /// damage, which may supply such a checksum. `found` is empty if the disk cannot read that header.
    private func write(_ copies: [LogEntry], from peer: NodeID, to site: LogStore.RepairSite, found: ByteSlice) {
        let range = site.range
        switch storage.log.repair(site, found: found, with: copies) {
        case nil:
            repair.endWriting()
            repair.record(.mismatch, of: peer)
            onDamageChanged()
            context.report(.repairRefused(first: range.first, last: range.last, from: peer))
        case .inPlace(let operations, let matchesRecovery)?:
            let matchesRecovery = matchesRecovery && copies.allSatisfy(isKnownToRaft)
            storage.submit(operations) { [unowned self] in
                copiesWritten(range, from: peer, matchesRecovery: matchesRecovery)
            }
        case .byRebuild(let job?)?:
            storage.run(job.work, as: .repair) { [unowned self] result in
                if result.failure == nil { segmentRebuilt(job) } else { repair.endWriting() }
            }
        case .byRebuild(nil)?: repair.endWriting()
        }
    }

    private func copiesWritten(_ range: DamagedRange, from peer: NodeID, matchesRecovery: Bool) {
        repair.endWriting()
        storage.log.onRepaired(range)
        context.metrics.repairedEntries += range.last - range.first + 1
        context.report(.repaired(first: range.first, last: range.last, from: peer))
        repaired(range, matchesRecovery: matchesRecovery)
    }

    /// Switches to a rebuilt segment file, and restarts the process. A rebuild is needed if the copies do not fit into
    /// the old file. If the segment has changed meanwhile, the new file is removed instead.
    private func segmentRebuilt(_ job: RebuildJob) {
        let (operations, isInPlace) = storage.log.onRebuilt(job)
        guard isInPlace else { return storage.submit(operations) { [unowned self] in repair.endWriting() } }
        storage.restartProcess(.restartAfterRepair(first: job.range.first, last: job.range.last), after: operations)
    }

    /// False if the entry is a configuration that Raft lacks, because it was unreadable when the process started.
    private func isKnownToRaft(_ entry: LogEntry) -> Bool {
        guard entry.kind == .configuration, let oldest = consensus.members.configurations.entries.first else {
            return true
        }
        return entry.index <= oldest.index
            || consensus.members.configurations.entry(at: entry.index).index == entry.index
    }

    /// Ends the repair of `range`. `matchesRecovery` is false if Raft has a wrong term for a repaired entry, or does
    /// not know the list of members in it. Then the process must start again, so that Raft learns the right values.
    private func repaired(_ range: DamagedRange, matchesRecovery: Bool) {
        if !matchesRecovery { return context.stop(.restartAfterRepair(first: range.first, last: range.last)) }
        onDamageChanged()
        onReadable()
        onRepaired()
    }
}

import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Repair of damaged entries with copies from any member that has them. The copies must fit the chain checksums that
/// this log still has, so it does not matter who sends them.
extension Replica {
    // MARK: Finding damage

    /// Reads entry `index` again before it counts as damaged: its file may have been truncated or reused meanwhile.
    func suspect(_ index: UInt64) {
        if let segment = log.releasedSegment(of: index) {
            return restoreSlots(of: segment) { replica, isFound in if isFound { replica.suspect(index) } }
        }
        guard let location = log.location(of: index), index <= log.flushedIndex else { return }
        examine(location)
    }

    func suspect(_ run: EntryRun) {
        for offset in 0..<UInt64(run.count) { suspect(run.start.index + offset) }
    }

    private func examine(_ location: EntryLocation) {
        repair.examinations += 1
        readEntry(location) { replica, entry in
            replica.repair.examinations -= 1
            replica.examined(location, entry)
            replica.resumeApply()
        }
    }

    private func examined(_ location: EntryLocation, _ entry: LogEntry?) {
        if let range = log.damagedRange(at: location.index), log.place(of: range) == location {
            if let entry, !repair.isWriting { readableAgain(range, entry) }
            return
        }
        guard log.location(of: location.index) == location, entry == nil, log.noteDamage(location.index) else { return }
        metrics.damagedEntries += 1
        onEvent?(.damageFound(first: location.index, last: location.index))
        damageChanged()
    }

    /// Called when the disk returns an entry that it could not read before. The entry is no longer treated as damaged.
    private func readableAgain(_ range: DamagedRange, _ entry: LogEntry) {
        log.onRepaired(range)
        onEvent?(.readableAgain(index: range.first))
        repaired(range, isAsKnown: isKnownToRaft(entry))
    }

    private func resumeApply() {
        guard coldApply == .examining, repair.examinations == 0 else { return }
        coldApply = .idle
        applyCommitted()
    }

    /// Tells Raft which entries are damaged now.
    func damageChanged() {
        // While the log is being replaced, Raft still has the old log. So it is not told yet that the damage is gone.
        if raft.isReceivingSnapshot, log.damagedRanges.isEmpty { return }
        repair.follow(log)
        let answer = leader.flatMap { repair.answer(of: $0) }
        let termless = log.damagedRanges.compactMap(\.termless)
        raft.onDamage(
            from: log.damagedRanges.first?.first, isReplaceable: answer?.isOtherHistory ?? false,
            guessed: termless.first.map { $0.lowerBound...termless[termless.count - 1].upperBound })
    }

    // MARK: Asking

    func tickRepair() {
        damageChanged()
        resumeLoads()
        guard let range = log.damagedRanges.first else { return }
        switch repair.tick(range, milliseconds: settings.tickMilliseconds) {
        case .wait: break
        case .ask: ask(range)
        case .judge:
            passDeletedDamage(range)
            judgeLoss(of: range)
            repair.beginRound(hasAllAnswers: otherMembers.allSatisfy { repair.answer(of: $0) != nil })
            ask(range)
        }
    }

    /// Reads entries that followers wait for, after a repair. If they were deleted, Raft offers a snapshot instead.
    private func resumeLoads() {
        for (peer, request) in followerReads.takeReadable(log) { loadEntries(request, for: peer) }
    }

    private func ask(_ range: DamagedRange) {
        var asked = otherMembers
        // The configuration entry that makes the leader a member may itself be damaged. So the leader is always asked.
        if let leader, leader != node, !asked.contains(leader) { asked.append(leader) }
        let question = PeerFrame.repairRead(
            first: repair.request?.next ?? range.first, last: log.endOfProof(of: range))
        for member in asked { send(question, to: member) }
        if let place = log.place(of: range) { examine(place) }
    }

    /// Stops the node if the damaged entries may be committed and no member can have a copy. If the voters are not
    /// known, because their list was in a damaged snapshot, the node waits instead.
    private func judgeLoss(of range: DamagedRange) {
        let answers = otherMembers.map { repair.answer(of: $0) }
        let verdict = RepairTable.judge(range.first...range.last, answers, voters: raft.membership.voters.count)
        guard repair.isGivenUp(verdict), case .lost(let first, let last) = verdict else { return }
        stop(.noCopyLeft(group: group, first: first, last: last))
    }

    // MARK: Answering

    func serveRepair(first: UInt64, last: UInt64, to peer: NodeID) {
        // Entries that are not flushed here yet cannot be sent, but are not absent either. The peer will ask again.
        if first <= last, last > log.flushedIndex, last <= log.lastIndex { return }
        guard first <= last, first >= log.firstIndex, last <= log.lastIndex else {
            if last < log.firstIndex { renewSnapshotForDamaged() }
            return send(.repairAnswer(first: first, .absent(base: log.sharedBase)), to: peer)
        }
        if let range = log.damagedRanges.first(where: { $0.first <= last && first <= $0.last }) {
            let answer = PeerFrame.RepairAnswer.damaged(first: range.first, last: range.last)
            return send(.repairAnswer(first: first, answer), to: peer)
        }
        readCopies(of: first...last, [], byteCount: 0, for: peer)
    }

    /// Reads the wanted entries that follow `copies`, segment by segment, and then sends all. If not all fit into one
    /// answer, the peer asks again for the others.
    private func readCopies(of wanted: ClosedRange<UInt64>, _ copies: [LogEntry], byteCount: Int, for peer: NodeID) {
        let next = wanted.lowerBound + UInt64(copies.count)
        let ahead = next < wanted.upperBound ? min(settings.maximumRepairBytes, settings.coldReadBytes) : 0
        withSlots(of: [next], followingBytes: ahead) { replica, isFound in
            // Entries that cannot be located now are not absent. The peer will ask again.
            guard !copies.isEmpty || isFound && replica.log.damagedRange(at: next) == nil else { return }
            replica.readLocatedCopies(of: wanted, copies, byteCount: byteCount, for: peer)
        }
    }

    private func readLocatedCopies(
        of wanted: ClosedRange<UInt64>, _ copies: [LogEntry], byteCount: Int, for peer: NodeID
    ) {
        let next = wanted.lowerBound + UInt64(copies.count)
        let left = settings.maximumRepairBytes - byteCount
        guard left > 0, let run = log.readableRun(from: next, through: wanted.upperBound, maximumBytes: left) else {
            let answer: PeerFrame.RepairAnswer = copies.isEmpty ? .absent(base: log.sharedBase) : .entries(copies)
            return send(.repairAnswer(first: wanted.lowerBound, answer), to: peer)
        }
        readEntries(run) { replica, entries in
            // Sends nothing if the entries cannot be read: the peer asks again.
            guard let entries, replica.log.holds(entries) else { return replica.suspect(run) }
            replica.readCopies(of: wanted, copies + entries, byteCount: byteCount + run.byteCount, for: peer)
        }
    }

    // MARK: Repairing

    func repairAnswered(first: UInt64, _ answer: PeerFrame.RepairAnswer, from peer: NodeID) {
        // Answers do not count if the peer's data directory is not the one that the configuration names for this peer.
        // But the leader's answers always count, because this node's configuration may be damaged or outdated.
        if members.isStranger(peer), peer != leader { return }
        if isProof(answer, first: first, from: peer) { return }
        guard let request = repair.request(from: first) else { return }
        switch answer {
        case .absent(let base):
            repair.note(.absent(base: base), of: peer)
            damageChanged()
        case .damaged(let first, let last): repair.note(.damaged(first: first, last: last), of: peer)
        case .entries(let entries): copiesArrived(entries, of: request.range, from: peer)
        }
    }

    private func copiesArrived(_ entries: [LogEntry], of range: DamagedRange, from peer: NodeID) {
        guard !entries.isEmpty, let site = log.repairSite(of: range), let next = repair.add(entries) else { return }
        let end = log.endOfProof(of: range)
        if next <= end { return send(.repairRead(first: next, last: end), to: peer) }
        let copies = repair.beginWriting()
        readBytes(site.file, offset: site.offset, count: site.byteCount) { replica, found in
            replica.write(copies, from: peer, to: site, found: found ?? .empty)
        }
    }

    /// Writes the copies if they fit the chain checksums in this log. One of these checksums may be in `found`, the
    /// header of the entry after the damage; empty if the disk cannot read it.
    private func write(_ copies: [LogEntry], from peer: NodeID, to site: LogStore.RepairSite, found: ByteSlice) {
        let range = site.range
        switch log.repair(site, found: found, with: copies) {
        case nil:
            repair.endWriting()
            repair.note(.unfit, of: peer)
            damageChanged()
            onEvent?(.repairRefused(first: range.first, last: range.last, from: peer))
        case .inPlace(let operations, let isAsKnown)?:
            let isAsKnown = isAsKnown && copies.allSatisfy(isKnownToRaft)
            submit(operations) { $0.copiesWritten(range, from: peer, isAsKnown: isAsKnown) }
        case .elsewhere(let job?)?:
            run(job.work) { replica, result in
                if result.failure == nil { replica.segmentRebuilt(job) } else { replica.repair.endWriting() }
            }
        case .elsewhere(nil)?: repair.endWriting()
        }
    }

    private func copiesWritten(_ range: DamagedRange, from peer: NodeID, isAsKnown: Bool) {
        repair.endWriting()
        log.onRepaired(range)
        metrics.repairedEntries += range.last - range.first + 1
        onEvent?(.repaired(first: range.first, last: range.last, from: peer))
        repaired(range, isAsKnown: isAsKnown)
    }

    /// Called when the segment was written to a new file, because the copies did not fit into the old one. If the
    /// segment has changed meanwhile, the new file is removed.
    private func segmentRebuilt(_ job: RebuildJob) {
        let (operations, isInPlace) = log.onRebuilt(job)
        guard isInPlace else { return submit(operations) { $0.repair.endWriting() } }
        beginAgain(.repairedAnew(first: job.range.first, last: job.range.last), after: operations)
    }

    /// False if the entry is a configuration that Raft lacks, because it was unreadable when the process started.
    private func isKnownToRaft(_ entry: LogEntry) -> Bool {
        guard entry.kind == .configuration, let oldest = configurations.entries.first else { return true }
        return entry.index <= oldest.index || configurations.entry(at: entry.index).index == entry.index
    }

    /// Ends the repair of `range`. `isAsKnown` is false if Raft has a wrong term for a repaired entry, or does not know
    /// the list of members in it. Then the process must start again, so that Raft learns the right values.
    private func repaired(_ range: DamagedRange, isAsKnown: Bool) {
        rows.forgetFailures()
        if !isAsKnown { return stop(.repairedAnew(first: range.first, last: range.last)) }
        damageChanged()
        resumeLoads()
        // A leader's repaired entries count for a majority again. So Raft may have new outputs, which `drain` handles.
        drain()
        applyCommitted()
    }
}

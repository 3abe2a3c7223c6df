import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Background check of all files for damage, at a limited rate. Also compares the log with the other voters' logs.
extension Replica {
    func tickScrub() {
        if isDue(every: settings.scrubMilliseconds), !scrub.isBusy { checkEntries() }
        if isDue(every: settings.chainMilliseconds) { sendChain() }
    }

    private func checkEntries() {
        scrub.isBusy = true
        let first = max(scrub.next, log.firstIndex)
        withSlots(of: [first], followingBytes: settings.scrubBytes) { replica, isFound in
            replica.scrub.isBusy = false
            if isFound, first >= replica.log.firstIndex { replica.checkLocatedEntries() }
        }
    }

    private func checkLocatedEntries() {
        guard let job = scrub.nextJob(log, maximumBytes: settings.scrubBytes) else { return checkOtherFiles() }
        scrub.isBusy = true
        run(job.work) { replica, result in
            replica.scrub.isBusy = false
            guard result.failure == nil else {
                // Reading the entries one by one shows which of them are damaged.
                for index in job.first..<job.next { replica.suspect(index) }
                return
            }
            replica.metrics.scrubbedEntries += job.next - job.first
            for index in job.suspects { replica.suspect(index) }
            let last = job.next - 1
            if let segment = replica.storedSegment(of: last), segment.isSealed, segment.last == last {
                replica.checkIndexes(of: segment)
            }
        }
    }

    /// Checks the index files of a segment whose entries have all been checked. Damaged ones are made again.
    private func checkIndexes(of segment: StoredSegment) {
        scrub.isBusy = true
        run({ IndexCheck($0, of: segment) }) {
            $0.scrub.isBusy = false
            if let check = $1.value { $0.indexesChecked(check, of: segment) }
        }
    }

    private func indexesChecked(_ check: IndexCheck, of checked: StoredSegment) {
        guard let segment = storedSegment(of: checked.last), segment.chain == checked.chain, segment.isSealed else {
            return
        }
        if !check.isSidecarIntact, segment.hasSidecar {
            log.onSidecarDamaged(first: segment.first)
            noteDamagedIndex(first: segment.first)
        }
        if !check.areRowsIntact, segment.hasRows {
            log.onRowsDamaged(first: segment.first)
            noteDamagedIndex(first: segment.first)
        }
    }

    /// Checks the file with term and vote, and the newest snapshot. Both can be written again from memory.
    func checkOtherFiles() {
        if scrub.isBusy { return }
        scrub.isBusy = true
        run(log.otherScrubJob()) { replica, result in
            replica.scrub.isBusy = false
            if let damage = result.value { replica.otherFilesChecked(damage) }
        }
    }

    private func otherFilesChecked(_ damage: OtherDamage) {
        if damage.isStateDamaged {
            onEvent?(.fileDamaged("term-and-vote"))
            metrics.rewrittenFiles += 1
            submit(log.rewriteState())
        }
        if let snapshot = damage.snapshot, snapshot == log.newestSnapshot {
            onEvent?(.fileDamaged(snapshot.path))
            metrics.rewrittenFiles += 1
            // Does not wait for peers that are fetching the damaged snapshot: they must begin again anyway.
            snapshots.newestBytes = 0
            snapshots.hasten()
            if canTakeSnapshot { takeSnapshot() }
        }
    }

    // MARK: Chains

    private func sendChain() {
        guard appliedIndex <= log.flushedIndex, let chain = log.chain(at: appliedIndex) else { return }
        for member in raft.membership.voters where member != node.rawValue {
            send(.chain(index: appliedIndex, chain: chain), to: NodeID(member))
        }
    }

    func compareChain(index: UInt64, chain: UInt64, of peer: NodeID) {
        let voters = raft.membership.voters
        guard index <= raft.commitIndex, let own = log.chain(at: index), voters.contains(peer.rawValue),
            !members.isStranger(peer)
        else { return }
        perform(scrub.compareChain(own, with: chain, of: peer, at: index, voters: voters.count))
    }
}

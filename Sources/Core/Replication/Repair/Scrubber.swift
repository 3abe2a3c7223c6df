import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Background check of all files for damage, at a limited rate. Also compares the log with the other voters' logs.
final class Scrubber {
    private var scrub = Scrub()

    private let context: ReplicaContext
    private let storage: Storage
    private let consensus: Consensus
    private let machine: any StateMachine
    private let locator: EntryLocator
    private let snapshots: Snapshotter
    private let formats: OwnerFormats

    init(
        context: ReplicaContext, storage: Storage, consensus: Consensus, machine: any StateMachine,
        locator: EntryLocator, snapshots: Snapshotter, formats: OwnerFormats
    ) {
        self.context = context
        self.storage = storage
        self.consensus = consensus
        self.machine = machine
        self.locator = locator
        self.snapshots = snapshots
        self.formats = formats
    }

    func tick() {
        if context.isDue(every: context.settings.scrubInterval), !scrub.isBusy { checkEntries() }
        if context.isDue(every: context.settings.chainInterval) { sendChain() }
    }

    private func checkEntries() {
        scrub.isBusy = true
        let first = max(scrub.next, storage.log.firstIndex)
        locator.withPositions(of: [first], followingBytes: context.settings.scrubBytes) { [unowned self] isFound in
            scrub.isBusy = false
            if isFound, first >= storage.log.firstIndex { checkLocatedEntries() }
        }
    }

    private func checkLocatedEntries() {
        guard let job = scrub.nextJob(storage.log, maximumBytes: context.settings.scrubBytes) else {
            return checkMetadataFiles()
        }
        scrub.isBusy = true
        storage.run(job.work, as: .scrub) { [unowned self] result in
            scrub.isBusy = false
            guard result.failure == nil else {
                // Reading the entries one by one shows which of them are damaged.
                for index in job.first..<job.next { locator.suspect(index) }
                return
            }
            context.metrics.scrubbedEntries += job.next - job.first
            for index in job.suspects { locator.suspect(index) }
            let last = job.next - 1
            if let segment = storedSegment(of: last), segment.isSealed, segment.last == last {
                checkIndexes(of: segment)
            }
        }
    }

    private func storedSegment(of index: UInt64) -> StoredSegment? {
        storage.log.storedSegment(of: index, applied: machine.appliedIndex)
    }

    /// Checks the index files of a segment whose entries have all been checked. Damaged ones are rebuilt.
    private func checkIndexes(of segment: StoredSegment) {
        scrub.isBusy = true
        storage.run({ [formats] in IndexCheck($0, of: segment, formats) }, as: .scrub) { [unowned self] result in
            scrub.isBusy = false
            if let check = result.value { indexesChecked(check, of: segment) }
        }
    }

    private func indexesChecked(_ check: IndexCheck, of checked: StoredSegment) {
        guard let segment = storedSegment(of: checked.last), segment.chain == checked.chain, segment.isSealed else {
            return
        }
        if !check.isSegmentIndexIntact, segment.hasSegmentIndex {
            storage.log.onSegmentIndexDamaged(first: segment.first)
            locator.reportDamagedIndex(first: segment.first)
        }
        if !check.isOffsetIndexIntact, segment.hasOffsetIndex {
            storage.log.onOffsetIndexDamaged(first: segment.first)
            locator.reportDamagedIndex(first: segment.first)
        }
    }

    /// Checks the `term-and-vote` file and the newest snapshot for damage. A damaged file is written again from memory.
    func checkMetadataFiles() {
        if scrub.isBusy { return }
        scrub.isBusy = true
        storage.run(storage.log.metadataScrubJob(), as: .scrub) { [unowned self] result in
            scrub.isBusy = false
            if let damage = result.value { onMetadataChecked(damage) }
        }
    }

    private func onMetadataChecked(_ damage: MetadataDamage) {
        if damage.isStateDamaged {
            context.report(.fileDamaged("term-and-vote"))
            context.metrics.rewrittenFiles += 1
            storage.submit(storage.log.rewriteState())
        }
        if let snapshot = damage.snapshot, snapshot == storage.log.newestSnapshot {
            context.report(.fileDamaged(snapshot.path))
            context.metrics.rewrittenFiles += 1
            snapshots.replaceDamaged()
        }
    }

    // MARK: Chains

    private func sendChain() {
        guard machine.appliedIndex <= storage.log.flushedIndex, let chain = storage.log.chain(at: machine.appliedIndex)
        else { return }
        for member in consensus.raft.membership.voters where member != context.node.rawValue {
            consensus.send(.chain(index: machine.appliedIndex, chain: chain), to: NodeID(member))
        }
    }

    func compareChain(index: UInt64, chain: UInt64, of peer: NodeID) {
        let voters = consensus.raft.membership.voters
        guard index <= consensus.raft.commitIndex, let own = storage.log.chain(at: index),
            voters.contains(peer.rawValue),
            !consensus.members.isUnknownPeer(peer)
        else { return }
        consensus.perform(scrub.compareChain(own, with: chain, of: peer, at: index, voters: voters.count))
    }
}

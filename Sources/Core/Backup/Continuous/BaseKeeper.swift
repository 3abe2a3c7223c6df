import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastRaft

/// Makes bases, lets them expire, and sweeps the history. A sweep waits for a base, unless uploads fail: a full bucket
/// takes them again only after a sweep.
final class BaseKeeper {
    /// Interval at which the leader looks for the newest base. An emptied bucket must not wait for the next sweep.
    private static let checkInterval = Duration.minutes(1)

    /// Whether a base is being stored or looked for.
    private var isBusy = false
    private var isSweeping = false
    private var checkTick: Int
    /// A base whose state is stored, and whose manifest waits for the mark.
    private var waiting: (kept: KeptBase, manifest: BackupManifest)?
    /// The partitions' packs at the beginning of the current sweep.
    private var livePacks: [[Pack]] = []
    /// The state of a sweep that has missed an object, and the tick at which it lists again.
    private var secondList: (state: BackupHistory, tick: Int)?
    private var isSecondList = false

    private unowned let task: BackupTask
    private unowned let replica: Replica
    private let parts: PartUploader
    private let backup: ContinuousBackup
    private let requests: BackupRequests
    private let context: NodeContext

    init(task: BackupTask, parts: PartUploader, backup: ContinuousBackup, replica: Replica) {
        self.task = task
        self.parts = parts
        self.backup = backup
        self.replica = replica
        requests = backup.requests
        context = replica.context
        checkTick = replica.context.tick(in: Self.checkInterval)
    }

    /// Entry that the mark must reach before a base is complete; 0 if no base waits.
    var wantedMark: UInt64 { waiting?.kept.base.last ?? 0 }

    private var settings: BackupSettings { context.settings.backup }
    /// Latest plausible time. With the earliest one, a base could expire too early.
    private var nowMs: Int64 { replica.clusterClock.plausibleMilliseconds.upperBound }

    /// Continues a sweep, or begins one although uploads fail. This needs no writer's object in the bucket.
    func makeRoom() {
        if secondList?.tick ?? .max <= context.ticks, let state = secondList.take()?.state { list(for: state) }
        if requests.failure != nil, isSweepDue, !task.history.bases.isEmpty { expire() }
    }

    private var isSweepDue: Bool { !isSweeping && context.ticks >= backup.sweepTick }

    func tick() {
        let history = task.history
        if wantedMark <= history.mark, let (kept, manifest) = waiting.take() { finish(kept, manifest) }
        if isBusy || isSweeping && secondList == nil { return }
        guard let newest = history.bases.last, newest.end == nil, newest.format == replica.broker.digestFormat else {
            return makeBase()
        }
        if isSweepDue { return expire() }
        if context.ticks >= checkTick { return checkNewestBase() }
        let isOld = nowMs.distance(to: max(newest.madeAtMs, 0)).magnitude >= settings.baseInterval.wholeMilliseconds
        if isOld, history.lastChange(through: replica.appliedIndex) > newest.base.last { makeBase() }
    }

    // MARK: Bases

    /// A failed check raises no alarm. The uploads and the sweeps do that.
    private func checkNewestBase() {
        isBusy = true
        let end = { [unowned self] in
            checkTick = context.tick(in: Self.checkInterval)
            isBusy = false
        }
        task.checkNewestBase(giveUp: { _ in end() }, then: end)
    }

    private func makeBase() {
        let history = task.history
        let timeMs = replica.broker.clock
        let madeAtMs = nowMs
        let format = replica.broker.digestFormat
        let onEncoded = requests.unlessCancelled { [unowned self] (result: Result<BackupServer.Base, DiskError>) in
            guard let (manifest, state) = result.value else {
                isBusy = false
                return
            }
            let base = BackupBase(
                first: manifest.first, last: manifest.last.index, timeMs: max(timeMs, 0),
                stateLength: manifest.stateLength, writer: history.writer, counter: backup.nextCounter())
            store(state, from: 0, of: KeptBase(base, madeAtMs: madeAtMs, format: format), manifest)
        }
        isBusy = replica.backups.encodeBase(of: backup.cluster, floor: history.floor, then: onEncoded) != nil
    }

    private func store(_ state: ByteSlice, from offset: Int, of kept: KeptBase, _ manifest: BackupManifest) {
        guard offset < state.count else {
            waiting = (kept, manifest)
            return
        }
        let count = min(state.count - offset, settings.partBytes)
        let name = BackupObject.state(kept.base, offset: UInt64(offset)).name(in: task.history.id)
        requests.put(name, [state.slice(offset, count)]) { [unowned self] in
            store(state, from: offset + count, of: kept, manifest)
        }
    }

    private func finish(_ kept: KeptBase, _ manifest: BackupManifest) {
        let name = BackupObject.manifest(kept.base).name(in: task.history.id)
        requests.put(name, [manifest.encoded()]) { [unowned self] in
            task.log(.addBase(kept)) { [unowned self] in
                context.report(.backup(.baseStored(kept.base)))
                isBusy = false
            }
        }
    }

    // MARK: Sweeps

    /// Releases the bases before the last one that is older than `keepTime`, and then sweeps. The longest time
    /// of a majority or more counts, so that the settings of one node cannot shorten the backup.
    private func expire() {
        isSweeping = true
        let peers = replica.membership.backupKeepMsOfPeers
        guard peers.count >= replica.raft.membership.voters.count / 2 else { return sweep() }
        let keepMs = peers.reduce(settings.keepTime.wholeMilliseconds) { max($0, $1 ?? 0) }
        let cutoff = replica.clusterClock.agreedMilliseconds - keepMs
        // A base with a time in the future has it from a wrong clock. It expires with the bases after it.
        let old = task.history.bases.filter { $0.madeAtMs <= nowMs }.prefix { $0.madeAtMs <= cutoff }
        guard old.count > 1, let kept = old.last else { return sweep() }
        task.log(.expire(before: kept.base.last)) { [unowned self] in sweep() }
    }

    private func sweep() {
        livePacks = replica.broker.packsByPartition
        isSecondList = false
        list(for: task.history)
    }

    /// Lists again when a lagging list has caught up. A store that lags even more must not cause copy after copy.
    private func listLater(for state: BackupHistory) {
        isSecondList = true
        secondList = (state, context.tick(in: settings.listLag * (state.lastBreak == .damage ? 30 : 1)))
    }

    private func list(for state: BackupHistory) {
        let earlier = PackSweep.histories(of: livePacks).filter { $0 != state.id }
        // Packs are listed before parts. Those in the state must not use up the limit, or no part is ever swept.
        let known = livePacks.reduce(state.retiredPacks.count) { $0 + $1.count }
        list(([state.id] + earlier)[...], state, after: nil, pages: [], count: -known)
    }

    /// Lists the history, and then the packs of earlier ones. `state` is from before the first page, so the list has
    /// all objects that `state` needs.
    private func list(
        _ histories: ArraySlice<HistoryID>, _ state: BackupHistory, after: ListPosition?, pages: [BackupListing],
        count: Int
    ) {
        guard let id = histories.first else { return findClaims(state, pages, isWhole: true) }
        guard count < settings.sweepObjects else { return findClaims(state, pages, isWhole: false) }
        requests.list(id == state.id ? id.prefix : id.packsPrefix, after: after, giveUp: giveUp) {
            [unowned self] page in
            inBackground({ BackupListing(id, page.objects) }) { [unowned self] listed in
                list(
                    histories.dropFirst(page.next == nil ? 1 : 0), state, after: page.next, pages: pages + [listed],
                    count: count + page.objects.count)
            }
        }
    }

    private func findClaims(_ state: BackupHistory, _ pages: [BackupListing], isWhole: Bool) {
        if let name = pages.lazy.compactMap(\.archived).first {
            let advice = "remove the lifecycle rule that archives objects, and copy them back to a readable class"
            return endSweep(ObjectStoreError(.refused, "the storage class of \(name) allows no restore; \(advice)"))
        }
        guard pages.contains(where: { $0.history == state.id && !$0.packs.isEmpty }) else {
            return plan(state, pages, claims: [], isWhole: isWhole)
        }
        PackClaims.find(on: state.id, requests, giveUp: giveUp) { [unowned self] in
            plan(state, pages, claims: $0, isWhole: isWhole)
        }
    }

    /// Without `isWhole`, the list has the bases and the oldest parts. That shows garbage, but no damage.
    private func plan(_ state: BackupHistory, _ pages: [BackupListing], claims: [PackID], isWhole: Bool) {
        let first = replica.log.firstIndex
        let partBytes = settings.partBytes
        let live = livePacks
        inBackground({ () -> (sweep: BackupSweep, packs: PackSweep, merges: [ClosedRange<UInt64>])? in
            var listing = BackupListing(state.id)
            for page in pages where page.history == state.id { listing.add(page) }
            if listing.hasForeignObjects(for: state) { return nil }
            let sweep = BackupSweep(listing, state)
            var packs = PackSweep(pages, live: live, state)
            packs.spare(claims)
            return (sweep, packs, sweep.merges(from: first, partBytes: partBytes))
        }) { [unowned self] plan in
            guard let (sweep, packs, merges) = plan else { return task.beginHistory(reason: .clone) }
            if isWhole {
                if sweep.mayBeLate || !packs.missing.isEmpty, !isSecondList { return listLater(for: state) }
                report(missing: packs.missing)
                if let damage = sweep.damage { context.report(.backup(.missing(damage))) }
                backup.missing = sweep.isNewestDamaged ? nil : sweep.damage
                if sweep.isNewestDamaged { return task.beginHistory(reason: .damage) }
            }
            if !live.isEmpty { showLife(in: state.id) }
            let deleted = sweep.manifests.count + sweep.garbage.count + packs.garbage.count
            checkAndRelease(sweep) { [unowned self] in
                delete((sweep.garbage + packs.garbage)[...]) { [unowned self] in
                    if isWhole { return merge(merges[...], deleted: deleted, merged: 0) }
                    let text = "the history has more than \(settings.sweepObjects) objects; lower backup-keep-hours"
                    endSweep(ObjectStoreError(.refused, text))
                }
            }
        }
    }

    /// Reads the newest base, and only then deletes the manifests of the expired ones.
    private func checkAndRelease(_ sweep: BackupSweep, then: @escaping () -> Void) {
        guard let base = sweep.newest else { return delete(sweep.manifests[...], then: then) }
        let check = RestoreCheck(
            history: task.history.id, base: base, requests: requests, replica: replica, giveUp: giveUp)
        check.run(before: sweep) { [unowned self] damage in
            guard let damage else {
                backup.verifiedAt = context.clock.now
                return delete(sweep.manifests[...], then: then)
            }
            context.report(.backup(.missing(damage)))
            // A store that damages all objects gets at most one new copy in each interval.
            endSweep(nil)
            task.beginHistory(reason: .damage)
        }
    }

    /// A new history would not bring a pack back, so there is only an alarm.
    private func report(missing packs: [PackID]) {
        backup.tiering.missingCount = packs.count
        backup.tiering.missing = packs.first?.name
        guard let id = packs.first, let pack = replica.broker.packsByPartition.joined().first(where: { $0.id == id })
        else { return }
        context.report(.backup(.missing(replica.broker.text(of: pack))))
    }

    /// Stores an object, which the next sweep deletes. `holdfast backup prune` would otherwise take an idle cluster
    /// without followers for a lost one, and delete its packs.
    private func showLife(in history: HistoryID) {
        let name = BackupObject.probe(context.entropy.next()).name(in: history)
        requests.put(name, [BackupObject.placeholder], giveUp: { _ in }, then: {})
    }

    private func delete(_ objects: ArraySlice<BackupObject>, then: @escaping () -> Void) {
        guard let object = objects.first else { return then() }
        requests.delete(object.name(in: task.history.id), giveUp: giveUp) { [unowned self] in
            delete(objects.dropFirst(), then: then)
        }
    }

    /// Uploads small parts again as large ones. The next sweep deletes the small ones.
    private func merge(_ ranges: ArraySlice<ClosedRange<UInt64>>, deleted: Int, merged: Int) {
        let ranges = ranges.drop { $0.lowerBound < replica.log.firstIndex }
        func finish() {
            if deleted + merged > 0 { context.report(.backup(.swept(deleted: deleted, merged: merged))) }
            checkPack()
        }
        guard let entries = ranges.first, task.isUploading, requests.failure == nil else { return finish() }
        parts.writer.read(entries) { [unowned self] part in
            guard let (name, pieces) = part else { return finish() }
            requests.put(BackupObject.part(name).name(in: task.history.id), pieces, giveUp: giveUp) { [unowned self] in
                merge(ranges.dropFirst(), deleted: deleted, merged: merged + 1)
            }
        }
    }

    /// Ends the sweep with a reading of one random pack: its index, and one row. A pack is the only copy of its
    /// records. A missing one has its own alarm.
    private func checkPack() {
        let random = Int(context.entropy.next() >> 1)
        let lists = livePacks.filter { !$0.isEmpty }
        if lists.isEmpty { return endSweep(nil) }
        let packs = lists[random % lists.count]
        let pack = packs[random / lists.count % packs.count]
        let name = pack.id.name
        let fail = { [unowned self] (error: ObjectStoreError) in
            backup.verifiedAt = nil
            endSweep(error)
        }
        let damage = ObjectStoreError(.refused, "the object \(name) is damaged; run 'holdfast verify'")
        requests.get(name, offset: pack.byteCount, count: pack.indexByteCount, giveUp: fail) { [unowned self] bytes in
            guard let bytes else { return endSweep(nil) }
            guard case .success(let index) = Result(catching: { try PackIndex(decoding: bytes, of: pack) }),
                let row = index.rows.dropFirst((random >> 40) % max(index.rows.count, 1)).first
            else { return fail(damage) }
            requests.get(name, offset: row.position, count: row.length, giveUp: fail) { [unowned self] bytes in
                bytes.map(row.matches) == false ? fail(damage) : endSweep(nil)
            }
        }
    }

    /// A sweep gives up, so that a bucket that refuses deletions still gets bases.
    private var giveUp: BackupRequests.GiveUp { { [unowned self] in endSweep($0) } }

    private func endSweep(_ failure: ObjectStoreError?) {
        if let failure, backup.sweepFailure == nil { context.report(.backup(.failing(failure))) }
        backup.sweepFailure = failure
        livePacks = []
        let pause = failure == nil ? settings.baseInterval : settings.baseInterval / 8
        // A base gets its turn before the next sweep.
        backup.sweepTick = max(context.tick(in: pause), context.ticks + 2)
        isSweeping = false
    }

    private func inBackground<Value: Sendable>(_ job: @escaping @Sendable () -> Value, then: @escaping (Value) -> Void)
    {
        let completed = requests.unlessCancelled { (result: Result<Value, DiskError>) in
            guard case .success(let value) = result else { fatalError("a job without the disk has failed") }
            then(value)
        }
        replica.storage.run({ (_: any Disk) throws(DiskError) -> Value in job() }, as: .backup, then: completed)
    }
}

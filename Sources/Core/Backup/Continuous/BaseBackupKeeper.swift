import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastRaft

/// Makes base backups, expires old ones, and *sweeps* the timeline: lists its objects, deletes the garbage, and checks
/// that nothing is missing. A sweep normally waits until the current base backup is stored. While uploads fail it does
/// not wait, because the bucket may be full, and only a sweep frees space.
final class BaseBackupKeeper {
    /// Interval at which the leader checks that the bucket still has the newest base backup. If somebody empties the
    /// bucket, the leader must notice before the next sweep.
    private static let checkInterval = Duration.minutes(1)

    /// Whether a base backup is being stored or looked for.
    private var isBusy = false
    private var isSweeping = false
    private var checkTick: Int
    /// A base backup whose state is uploaded. Its manifest follows once `BackupTimeline.mark`, the last entry known to
    /// be in the bucket, has reached the base backup's last entry.
    private var waiting: (kept: KeptBaseBackup, manifest: BackupManifest)?
    /// The partitions' remote segments at the beginning of the current sweep.
    private var liveSegments: [[RemoteSegment]] = []
    /// Set if a sweep has found an object missing: the timeline as that sweep saw it, and the tick at which it lists
    /// the bucket again.
    private var secondList: (state: BackupTimeline, tick: Int)?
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

    /// Entry that the mark must reach before a base backup is complete; 0 if no base backup waits.
    var wantedMark: UInt64 { waiting?.kept.base.last ?? 0 }

    private var settings: BackupSettings { context.settings.backup }
    /// Latest plausible time. With the earliest one, a base backup could expire too early.
    private var nowMs: Int64 { replica.clusterClock.plausibleMilliseconds.upperBound }

    /// Runs a sweep's second listing when it is due, and starts a sweep while uploads fail. Unlike `tick`, this also
    /// runs before the leader has stored its `BackupObject.writer`, which a full bucket may refuse.
    func makeRoom() {
        if secondList?.tick ?? .max <= context.ticks, let state = secondList.take()?.state { list(for: state) }
        if requests.failure != nil, isSweepDue, !task.timeline.baseBackups.isEmpty { expire() }
    }

    private var isSweepDue: Bool { !isSweeping && context.ticks >= backup.sweepTick }

    func tick() {
        let timeline = task.timeline
        if wantedMark <= timeline.mark, let (kept, manifest) = waiting.take() { finish(kept, manifest) }
        if isBusy || isSweeping && secondList == nil { return }
        guard let newest = timeline.baseBackups.last, newest.end == nil, newest.format == replica.broker.digestFormat
        else {
            return makeBaseBackup()
        }
        if isSweepDue { return expire() }
        if context.ticks >= checkTick { return checkNewestBaseBackup() }
        let isOld =
            nowMs.distance(to: max(newest.madeAtMs, 0)).magnitude >= settings.baseBackupInterval.wholeMilliseconds
        if isOld, timeline.lastChange(through: replica.appliedIndex) > newest.base.last { makeBaseBackup() }
    }

    // MARK: Base backups

    /// A failed check raises no alarm. The uploads and the sweeps do that.
    private func checkNewestBaseBackup() {
        isBusy = true
        let end = { [unowned self] in
            checkTick = context.tick(in: Self.checkInterval)
            isBusy = false
        }
        task.checkNewestBaseBackup(giveUp: { _ in end() }, then: end)
    }

    private func makeBaseBackup() {
        let timeline = task.timeline
        let madeAtMs = nowMs
        let format = replica.broker.digestFormat
        // Only commands move the broker's clock. A restore to a time before an upgrade must not get the new level.
        let isUpgraded = timeline.baseBackups.last.map { $0.format != format } ?? false
        let timeMs = isUpgraded ? replica.lastTimestamp : replica.broker.clock
        let onEncoded = requests.unlessCancelled { [unowned self] (result: Result<BackupServer.Base, DiskError>) in
            guard let (manifest, state) = result.value else {
                isBusy = false
                return
            }
            let base = BaseBackup(
                first: manifest.first, last: manifest.last.index, timeMs: max(timeMs, 0),
                stateLength: manifest.stateLength, writer: timeline.writer, counter: backup.nextCounter())
            store(state, from: 0, of: KeptBaseBackup(base, madeAtMs: madeAtMs, format: format), manifest)
        }
        isBusy =
            replica.backups.encodeBaseBackup(of: backup.cluster, threshold: timeline.threshold, then: onEncoded) != nil
    }

    private func store(_ state: ByteSlice, from offset: Int, of kept: KeptBaseBackup, _ manifest: BackupManifest) {
        guard offset < state.count else {
            waiting = (kept, manifest)
            return
        }
        let count = min(state.count - offset, settings.partBytes)
        let name = BackupObject.state(kept.base, offset: UInt64(offset)).name(in: task.timeline.id)
        requests.put(name, [state.slice(offset, count)]) { [unowned self] in
            store(state, from: offset + count, of: kept, manifest)
        }
    }

    private func finish(_ kept: KeptBaseBackup, _ manifest: BackupManifest) {
        let name = BackupObject.manifest(kept.base).name(in: task.timeline.id)
        requests.put(name, [manifest.encoded()]) { [unowned self] in
            task.log(.addBaseBackup(kept)) { [unowned self] in
                context.report(.backup(.baseBackupStored(kept.base)))
                isBusy = false
            }
        }
    }

    // MARK: Sweeps

    /// Expires the base backups before the last one that is older than `keepTime`, and then sweeps. The longest
    /// `keepTime` among the connected voters counts, so that one misconfigured node cannot shorten the retention.
    /// Nothing expires unless these voters, including this node, are a majority.
    private func expire() {
        isSweeping = true
        let peers = replica.membership.backupKeepMsOfPeers
        guard peers.count >= replica.raft.membership.voters.count / 2 else { return sweep() }
        let keepMs = peers.reduce(settings.keepTime.wholeMilliseconds) { max($0, $1 ?? 0) }
        let cutoff = replica.clusterClock.agreedMilliseconds - keepMs
        // A base backup with a time in the future has it from a wrong clock. It expires with the later ones.
        let old = task.timeline.baseBackups.filter { $0.madeAtMs <= nowMs }.prefix { $0.madeAtMs <= cutoff }
        guard old.count > 1, let kept = old.last else { return sweep() }
        task.log(.expire(before: kept.base.last)) { [unowned self] in sweep() }
    }

    private func sweep() {
        liveSegments = replica.broker.remoteSegmentsByPartition
        isSecondList = false
        list(for: task.timeline)
    }

    /// Schedules a second listing, because a store may take `listLag` to list a new object. If the object is still
    /// missing then, the leader may start a new timeline and upload everything again. If this timeline was itself
    /// started because of damage, wait 30 times as long, so that a slow store does not cause one full upload after
    /// another.
    private func listLater(for state: BackupTimeline) {
        isSecondList = true
        secondList = (state, context.tick(in: settings.listLag * (state.lastBreak == .damage ? 30 : 1)))
    }

    private func list(for state: BackupTimeline) {
        let earlier = RemoteSegmentSweep.timelines(of: liveSegments).filter { $0 != state.id }
        // The bucket lists remote segments before parts. Known segments do not count towards `sweepObjects`; otherwise,
        // with many segments, the listing would stop before it reaches any part.
        let known = liveSegments.reduce(state.retiredSegments.count) { $0 + $1.count }
        list(([state.id] + earlier)[...], state, after: nil, pages: [], count: -known)
    }

    /// Lists the timeline, and then the remote segments of earlier ones. `state` is from before the first page, so the
    /// list has all objects that `state` needs.
    private func list(
        _ timelines: ArraySlice<TimelineID>, _ state: BackupTimeline, after: ListPosition?, pages: [BackupListing],
        count: Int
    ) {
        guard let id = timelines.first else { return findClaims(state, pages, isWhole: true) }
        guard count < settings.sweepObjects else { return findClaims(state, pages, isWhole: false) }
        requests.list(id == state.id ? id.prefix : id.remoteSegmentsPrefix, after: after, giveUp: giveUp) {
            [unowned self] page in
            inBackground({ BackupListing(id, page.objects) }) { [unowned self] listed in
                list(
                    timelines.dropFirst(page.next == nil ? 1 : 0), state, after: page.next, pages: pages + [listed],
                    count: count + page.objects.count)
            }
        }
    }

    private func findClaims(_ state: BackupTimeline, _ pages: [BackupListing], isWhole: Bool) {
        if let name = pages.lazy.compactMap(\.archived).first {
            let advice = "remove the lifecycle rule that archives objects, and copy them back to a readable class"
            return endSweep(
                ObjectStoreError(.refused, "the storage class of \(name) does not allow a restore; \(advice)"))
        }
        guard pages.contains(where: { $0.timeline == state.id && !$0.remoteSegments.isEmpty }) else {
            return plan(state, pages, claims: [], isWhole: isWhole)
        }
        RemoteSegmentClaims.find(on: state.id, requests, giveUp: giveUp) { [unowned self] in
            plan(state, pages, claims: $0, isWhole: isWhole)
        }
    }

    /// Plans the sweep and carries it out. `isWhole` is false if the listing stopped at `sweepObjects`. The sweep then
    /// deletes the garbage that it has seen, but cannot tell whether an object is missing.
    private func plan(_ state: BackupTimeline, _ pages: [BackupListing], claims: [RemoteSegmentID], isWhole: Bool) {
        let first = replica.log.firstIndex
        let partBytes = settings.partBytes
        let live = liveSegments
        inBackground({ () -> (sweep: BackupSweep, segments: RemoteSegmentSweep, merges: [ClosedRange<UInt64>])? in
            var listing = BackupListing(state.id)
            for page in pages where page.timeline == state.id { listing.add(page) }
            if listing.hasForeignObjects(for: state) { return nil }
            let sweep = BackupSweep(listing, state)
            var segments = RemoteSegmentSweep(pages, live: live, state)
            segments.spare(claims)
            return (sweep, segments, sweep.merges(from: first, partBytes: partBytes))
        }) { [unowned self] plan in
            guard let (sweep, segments, merges) = plan else { return task.beginTimeline(reason: .clone) }
            if isWhole {
                if sweep.mayBeLate || !segments.missing.isEmpty, !isSecondList { return listLater(for: state) }
                report(missing: segments.missing)
                if let damage = sweep.damage { context.report(.backup(.missing(damage))) }
                backup.missing = sweep.isNewestDamaged ? nil : sweep.damage
                if sweep.isNewestDamaged { return task.beginTimeline(reason: .damage) }
            }
            if !live.isEmpty { showLife(in: state.id) }
            let deleted = sweep.manifests.count + sweep.garbage.count + segments.garbage.count
            checkAndRelease(sweep) { [unowned self] in
                delete((sweep.garbage + segments.garbage)[...]) { [unowned self] in
                    if isWhole { return merge(merges[...], deleted: deleted, merged: 0) }
                    let text = "the timeline has more than \(settings.sweepObjects) objects; lower backup-keep-hours"
                    endSweep(ObjectStoreError(.refused, text))
                }
            }
        }
    }

    /// Reads the newest base backup, and only then deletes the manifests of the expired ones.
    private func checkAndRelease(_ sweep: BackupSweep, then: @escaping () -> Void) {
        guard let base = sweep.newest else { return delete(sweep.manifests[...], then: then) }
        let check = RestoreCheck(
            timeline: task.timeline.id, base: base, requests: requests, replica: replica, giveUp: giveUp)
        check.run(before: sweep) { [unowned self] damage in
            guard let damage else {
                backup.verifiedAt = context.clock.now
                return delete(sweep.manifests[...], then: then)
            }
            context.report(.backup(.missing(damage)))
            // End the sweep first, which delays the next one by `baseBackupInterval`. A store that corrupts every
            // object then causes at most one full upload per interval.
            endSweep(nil)
            task.beginTimeline(reason: .damage)
        }
    }

    /// A new timeline would not bring a remote segment back, so there is only an alarm.
    private func report(missing segments: [RemoteSegmentID]) {
        backup.tiering.missingCount = segments.count
        backup.tiering.missing = segments.first?.name
        guard let id = segments.first,
            let segment = replica.broker.remoteSegmentsByPartition.joined().first(where: { $0.id == id })
        else { return }
        context.report(.backup(.missing(replica.broker.text(of: segment))))
    }

    /// Stores an object, which the next sweep deletes. `holdfast backup prune` would otherwise take an idle cluster
    /// without followers for a lost one, and delete its remote segments.
    private func showLife(in timeline: TimelineID) {
        let name = BackupObject.probe(context.entropy.next()).name(in: timeline)
        requests.put(name, [BackupObject.placeholder], giveUp: { _ in }, then: {})
    }

    private func delete(_ objects: ArraySlice<BackupObject>, then: @escaping () -> Void) {
        guard let object = objects.first else { return then() }
        requests.delete(object.name(in: task.timeline.id), giveUp: giveUp) { [unowned self] in
            delete(objects.dropFirst(), then: then)
        }
    }

    /// Uploads small parts again as large ones. The next sweep deletes the small ones.
    private func merge(_ ranges: ArraySlice<ClosedRange<UInt64>>, deleted: Int, merged: Int) {
        let ranges = ranges.drop { $0.lowerBound < replica.log.firstIndex }
        func finish() {
            if deleted + merged > 0 { context.report(.backup(.swept(deleted: deleted, merged: merged))) }
            checkRemoteSegment()
        }
        guard let entries = ranges.first, task.isUploading, requests.failure == nil else { return finish() }
        parts.writer.read(entries) { [unowned self] part in
            guard let (name, pieces) = part else { return finish() }
            requests.put(BackupObject.part(name).name(in: task.timeline.id), pieces, giveUp: giveUp) { [unowned self] in
                merge(ranges.dropFirst(), deleted: deleted, merged: merged + 1)
            }
        }
    }

    /// Ends the sweep with a reading of one random remote segment: its index, and one row. A segment is the only copy
    /// of its records. A missing one has its own alarm.
    private func checkRemoteSegment() {
        let random = Int(context.entropy.next() >> 1)
        let lists = liveSegments.filter { !$0.isEmpty }
        if lists.isEmpty { return endSweep(nil) }
        let segments = lists[random % lists.count]
        let segment = segments[random / lists.count % segments.count]
        let name = segment.id.name
        let fail = { [unowned self] (error: ObjectStoreError) in
            backup.verifiedAt = nil
            endSweep(error)
        }
        let damage = ObjectStoreError(.refused, "the object \(name) is damaged; run 'holdfast verify'")
        requests.get(name, offset: segment.byteCount, count: segment.indexByteCount, giveUp: fail) {
            [unowned self] bytes in
            guard let bytes else { return endSweep(nil) }
            guard case .success(let index) = Result(catching: { try RemoteSegmentIndex(decoding: bytes, of: segment) }),
                let row = index.rows.dropFirst((random >> 40) % max(index.rows.count, 1)).first
            else { return fail(damage) }
            requests.get(name, offset: row.position, count: row.length, giveUp: fail) { [unowned self] bytes in
                bytes.map(row.matches) == false ? fail(damage) : endSweep(nil)
            }
        }
    }

    /// A sweep gives up, so that a bucket that refuses deletions still gets base backups.
    private var giveUp: BackupRequests.GiveUp { { [unowned self] in endSweep($0) } }

    private func endSweep(_ failure: ObjectStoreError?) {
        if let failure, backup.sweepFailure == nil { context.report(.backup(.failing(failure))) }
        backup.sweepFailure = failure
        liveSegments = []
        let pause = failure == nil ? settings.baseBackupInterval : settings.baseBackupInterval / 8
        // A base backup gets its turn before the next sweep.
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

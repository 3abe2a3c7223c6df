import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts

/// The leader's task that copies the log to the bucket. Its rule: upload, then log it, and only then delete anything.
///
/// The task logs a new `WriterID` for this leader, makes sure that no other cluster uses the timeline, and then runs
/// three workers: a `PartUploader`, a `BaseBackupKeeper` and a `RemoteSegmentWriter`. It recreates them when a new
/// timeline starts, and after a *gap*: log entries that were deleted before they were uploaded.
final class BackupTask: LeaderBackupTask, CommitWaiter {
    private struct Proposal {
        let command: TimelineCommand
        let then: (()) -> Void
    }

    private var workers: (parts: PartUploader, baseBackups: BaseBackupKeeper)?
    private var remoteSegments: RemoteSegmentWriter?
    /// Commands that the leader has not accepted yet, in order.
    private var unsent: [Proposal] = []
    /// Callbacks of the proposed commands, in order. The first `appliedCount` commands have been applied, so the next
    /// tick runs their callbacks.
    private var sent: [(()) -> Void] = []
    private var appliedCount = 0

    private let leader: Leader
    private let backup: ContinuousBackup
    private let requests: BackupRequests
    private let context: NodeContext
    private unowned let replica: Replica

    init(_ backup: ContinuousBackup, leader: Leader, replica: Replica) {
        self.leader = leader
        self.backup = backup
        self.replica = replica
        requests = backup.requests
        context = replica.context
        backup.setLeading(true)
        guard replica.broker.backups.timeline != nil else {
            beginTimeline(reason: nil)
            return
        }
        log(.addWriter(token: context.entropy.next())) { [unowned self] in
            checkTimeline { [unowned self] in
                prepareWorkers()
                storeWriter { [unowned self] in checkTimeline { [unowned self] in startWorkers() } }
            }
        }
    }

    /// The replicated state. The task has logged a timeline before anything asks for it.
    var timeline: BackupTimeline {
        guard let timeline = replica.broker.backups.timeline else { fatalError("the backup runs without a timeline") }
        return timeline
    }

    /// Whether the writer's object is stored and the timeline is checked, so that other objects may follow.
    var isUploading: Bool { remoteSegments != nil }

    private func prepareFinalUpload() {
        guard isUploading, let parts = workers?.parts else { return }
        backup.finalUpload.allow(through: parts.lastUploadable, by: parts.writer)
    }

    func stop() {
        prepareFinalUpload()
        cancel()
        sent = []
        appliedCount = 0
        backup.setLeading(false)
    }

    func tick(onProposed: (UInt64) -> Void) {
        while appliedCount > 0 {
            appliedCount -= 1
            sent.removeFirst()(())
        }
        workers?.baseBackups.makeRoom()
        prepareFinalUpload()
        if isUploading {
            if let parts = workers?.parts, parts.next < replica.log.firstIndex { skipDeletedEntries() }
            workers?.baseBackups.tick()
            workers?.parts.tick(wanted: workers?.baseBackups.wantedMark ?? 0)
            remoteSegments?.tick()
        }
        while leader.acceptsProposals, !unsent.isEmpty {
            let proposal = unsent.removeFirst()
            sent.append(proposal.then)
            let result = leader.propose(.backups(.timeline(proposal.command)), waiter: self, ticket: 0)
            if case .appended(let index) = result {
                onProposed(index)
                continue
            }
            if leader.isActive { unsent.insert(Proposal(command: proposal.command, then: sent.removeLast()), at: 0) }
            return
        }
    }

    // MARK: The log

    /// Proposes `command` in a later tick. `then` runs in the tick after it is applied, unless the work is cancelled.
    func log(_ command: TimelineCommand, then: @escaping () -> Void) {
        unsent.append(Proposal(command: command, then: requests.unlessCancelled { (_: ()) in then() }))
    }

    func onCommitOutcome(ticket: UInt64, _ outcome: CommitOutcome) {
        if case .applied = outcome, leader.isActive { appliedCount += 1 }
    }

    // MARK: Beginning

    private func cancel() {
        requests.cancelAll()
        workers = nil
        remoteSegments = nil
        unsent = []
    }

    private var firstLiveIndex: UInt64 {
        replica.log.firstLiveIndex(of: replica.broker, through: replica.appliedIndex)
    }

    /// Leaves the current timeline as it is, and begins a new one. A deposed leader cannot commit that.
    func beginTimeline(reason: BackupTimeline.Break?) {
        cancel()
        backup.verifiedAt = nil
        let id = TimelineID(context.entropy.next())
        log(.begin(id, token: context.entropy.next(), first: firstLiveIndex, reason: reason)) { [unowned self] in
            context.report(.backup(.timelineBegun(id, reason: reason)))
            storeWriter { [unowned self] in startWorkers() }
        }
    }

    private func skipDeletedEntries() {
        cancel()
        let first = firstLiveIndex
        let lost = timeline.mark + 1
        log(.skip(first: first)) { [unowned self] in
            if !timeline.baseBackups.isEmpty { context.report(.backup(.gap(lost...max(lost, first - 1)))) }
            startWorkers()
        }
    }

    /// Stores the writer's object, and then the claims on inherited remote segments.
    private func storeWriter(then: @escaping () -> Void) {
        let object = BackupObject.writer(timeline.writer, after: timeline.mark)
        store(
            ([object] + RemoteSegmentClaims.needed(by: timeline.id, for: replica.broker.remoteSegmentsByPartition))[
                ...], then: then)
    }

    private func store(_ objects: ArraySlice<BackupObject>, then: @escaping () -> Void) {
        guard let object = objects.first else { return then() }
        requests.put(object.name(in: timeline.id), [BackupObject.placeholder]) { [unowned self] in
            store(objects.dropFirst(), then: then)
        }
    }

    /// Calls `then` if the bucket has this cluster's newest base backup, and nothing of another cluster.
    ///
    /// A *clone* is a cluster started from a copy of this one's disks. A new leader runs this check twice. The first
    /// run stops it before it writes to a timeline that a clone already uses. The second run follows the upload of its
    /// `BackupObject.writer`: if two clones start at the same time, at least one sees the other's object.
    private func checkTimeline(then: @escaping () -> Void) {
        let id = timeline.id
        check(id.writersPrefix, after: nil, isWhole: true) { [unowned self] in
            check(id.partsPrefix, after: id.parts(from: timeline.mark + 1), isWhole: false) { [unowned self] in
                checkNewestBaseBackup(then: then)
            }
        }
    }

    /// Calls `then`, unless the bucket lacks the manifest of the newest base backup. A new timeline begins in that
    /// case.
    func checkNewestBaseBackup(giveUp: BackupRequests.GiveUp? = nil, then: @escaping () -> Void) {
        guard let newest = timeline.baseBackups.last else { return then() }
        let name = BackupObject.manifest(newest.base).name(in: timeline.id)
        requests.list(name, giveUp: giveUp) { [unowned self] page in
            guard page.objects.isEmpty else { return then() }
            // A list may omit a new object, so confirm with a get. The list comes first, so that credentials without
            // read permission do not block uploads.
            requests.get(name, count: 1, giveUp: giveUp) { [unowned self] bytes in
                guard bytes == nil else { return then() }
                context.report(.backup(.missing("the object \(name)")))
                beginTimeline(reason: .damage)
            }
        }
    }

    /// Looks for objects of another cluster in one page of a list; with `isWhole`, also in all later pages.
    private func check(_ prefix: String, after: ListPosition?, isWhole: Bool, then: @escaping () -> Void) {
        requests.list(prefix, after: after) { [unowned self] page in
            let state = timeline
            replica.compute(
                { BackupListing(state.id, page.objects).hasForeignObjects(for: state) },
                requests.unlessCancelled { [unowned self] (isForeign: Bool) in
                    if isForeign { return beginTimeline(reason: .clone) }
                    guard isWhole, let next = page.next else { return then() }
                    check(prefix, after: next, isWhole: true, then: then)
                })
        }
    }

    private func prepareWorkers() {
        let parts = PartUploader(task: self, backup: backup, replica: replica)
        let baseBackups = BaseBackupKeeper(task: self, parts: parts, backup: backup, replica: replica)
        workers = (parts, baseBackups)
    }

    private func startWorkers() {
        if workers == nil { prepareWorkers() }
        remoteSegments = RemoteSegmentWriter(task: self, leader: leader, backup: backup, replica: replica)
    }
}

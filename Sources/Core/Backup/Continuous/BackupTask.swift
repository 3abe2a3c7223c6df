import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts

/// The leader's task that copies the log to the bucket. Its rule: upload, then log it, and only then delete anything.
///
/// The task logs a writer, makes sure that no other cluster uses the history, and then runs a `PartUploader`, a
/// `BaseKeeper` and a `PackWriter`. After a gap and in a new history, it replaces them.
final class BackupTask: LeaderBackupTask, CommitWaiter {
    private struct Proposal {
        let command: HistoryCommand
        let then: (()) -> Void
    }

    private var workers: (parts: PartUploader, bases: BaseKeeper)?
    private var packs: PackWriter?
    /// Commands that the leader has not accepted yet, in order.
    private var unsent: [Proposal] = []
    /// Callbacks of the commands that are in the log, in order. The first `appliedCount` of them are due.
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
        guard replica.broker.backups.history != nil else {
            beginHistory(reason: nil)
            return
        }
        log(.addWriter(token: context.entropy.next())) { [unowned self] in
            checkHistory { [unowned self] in
                prepareWorkers()
                storeWriter { [unowned self] in checkHistory { [unowned self] in startWorkers() } }
            }
        }
    }

    /// The replicated state. The task has logged a history before anything asks for it.
    var history: BackupHistory {
        guard let history = replica.broker.backups.history else { fatalError("the backup runs without a history") }
        return history
    }

    /// Whether the writer's object is stored and the history is checked, so that other objects may follow.
    var isUploading: Bool { packs != nil }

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
        workers?.bases.makeRoom()
        prepareFinalUpload()
        if isUploading {
            if let parts = workers?.parts, parts.next < replica.log.firstIndex { skipDeletedEntries() }
            workers?.bases.tick()
            workers?.parts.tick(wanted: workers?.bases.wantedMark ?? 0)
            packs?.tick()
        }
        while leader.acceptsProposals, !unsent.isEmpty {
            let proposal = unsent.removeFirst()
            sent.append(proposal.then)
            let result = leader.propose(.backups(.history(proposal.command)), waiter: self, ticket: 0)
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
    func log(_ command: HistoryCommand, then: @escaping () -> Void) {
        unsent.append(Proposal(command: command, then: requests.unlessCancelled { (_: ()) in then() }))
    }

    func onCommitOutcome(ticket: UInt64, _ outcome: CommitOutcome) {
        if case .applied = outcome, leader.isActive { appliedCount += 1 }
    }

    // MARK: Beginning

    private func cancel() {
        requests.cancelAll()
        workers = nil
        packs = nil
        unsent = []
    }

    private var firstLiveIndex: UInt64 {
        replica.log.firstLiveIndex(of: replica.broker, through: replica.appliedIndex)
    }

    /// Leaves the current history as it is, and begins a new one. A deposed leader cannot commit that.
    func beginHistory(reason: BackupHistory.Break?) {
        cancel()
        backup.verifiedAt = nil
        let id = HistoryID(context.entropy.next())
        log(.begin(id, token: context.entropy.next(), first: firstLiveIndex, reason: reason)) { [unowned self] in
            context.report(.backup(.historyBegun(id, reason: reason)))
            storeWriter { [unowned self] in startWorkers() }
        }
    }

    private func skipDeletedEntries() {
        cancel()
        let first = firstLiveIndex
        let lost = history.mark + 1
        log(.skip(first: first)) { [unowned self] in
            if !history.bases.isEmpty { context.report(.backup(.gap(lost...max(lost, first - 1)))) }
            startWorkers()
        }
    }

    /// Stores the writer's object, and then the claims on inherited packs.
    private func storeWriter(then: @escaping () -> Void) {
        let object = BackupObject.writer(history.writer, after: history.mark)
        store(([object] + PackClaims.needed(by: history.id, for: replica.broker.packsByPartition))[...], then: then)
    }

    private func store(_ objects: ArraySlice<BackupObject>, then: @escaping () -> Void) {
        guard let object = objects.first else { return then() }
        requests.put(object.name(in: history.id), [BackupObject.placeholder]) { [unowned self] in
            store(objects.dropFirst(), then: then)
        }
    }

    /// Calls `then` if the bucket has this cluster's newest base, and nothing of another cluster.
    ///
    /// The first check keeps a late clone from writing anything. The second one follows the writer's object: of two
    /// clones that begin at the same time, at least one then finds the other.
    private func checkHistory(then: @escaping () -> Void) {
        let id = history.id
        check(id.writersPrefix, after: nil, isWhole: true) { [unowned self] in
            check(id.partsPrefix, after: id.parts(from: history.mark + 1), isWhole: false) { [unowned self] in
                checkNewestBase(then: then)
            }
        }
    }

    /// Calls `then`, unless the bucket lacks the manifest of the newest base. A new history begins in that case.
    func checkNewestBase(giveUp: BackupRequests.GiveUp? = nil, then: @escaping () -> Void) {
        guard let newest = history.bases.last else { return then() }
        let name = BackupObject.manifest(newest.base).name(in: history.id)
        requests.list(name, giveUp: giveUp) { [unowned self] page in
            guard page.objects.isEmpty else { return then() }
            // The list may lag. It comes first, so that a key that cannot read stops no upload.
            requests.get(name, count: 1, giveUp: giveUp) { [unowned self] bytes in
                guard bytes == nil else { return then() }
                context.report(.backup(.missing("the object \(name)")))
                beginHistory(reason: .damage)
            }
        }
    }

    /// Looks for objects of another cluster in one page of a list; with `isWhole`, also in all later pages.
    private func check(_ prefix: String, after: ListPosition?, isWhole: Bool, then: @escaping () -> Void) {
        requests.list(prefix, after: after) { [unowned self] page in
            let state = history
            replica.compute(
                { BackupListing(state.id, page.objects).hasForeignObjects(for: state) },
                requests.unlessCancelled { [unowned self] (isForeign: Bool) in
                    if isForeign { return beginHistory(reason: .clone) }
                    guard isWhole, let next = page.next else { return then() }
                    check(prefix, after: next, isWhole: true, then: then)
                })
        }
    }

    private func prepareWorkers() {
        let parts = PartUploader(task: self, backup: backup, replica: replica)
        let bases = BaseKeeper(task: self, parts: parts, backup: backup, replica: replica)
        workers = (parts, bases)
    }

    private func startWorkers() {
        if workers == nil { prepareWorkers() }
        packs = PackWriter(task: self, leader: leader, backup: backup, replica: replica)
    }
}

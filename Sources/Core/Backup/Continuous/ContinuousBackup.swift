import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastReplication

/// The part of the continuous backup that runs on every node with a bucket. It tracks how far the backup lags behind
/// the log. On a follower, it also tests the access to the bucket. The leader's `BackupTask` does the uploads.
package final class ContinuousBackup {
    /// Error that has ended this leader's last sweep early; nil if the sweep was complete.
    package internal(set) var sweepFailure: ObjectStoreError?
    /// Describes the first object that this leader's last sweep found missing from the bucket; nil if there was none.
    package internal(set) var missing: String?
    /// Whether this leader has found that the bucket keeps the objects that sweeps delete.
    package private(set) var keepsDeletedObjects = false
    package let tiering: Tiering
    package let finalUpload = FinalUpload()

    let cluster: ClusterID
    let requests: BackupRequests
    /// Tick of the next sweep. It is kept across terms, so that repeated elections do not cause repeated sweeps.
    var sweepTick = 0
    /// Time of the last `RestoreCheck` that this node has passed as the leader.
    var verifiedAt: Instant?
    /// Tick of the next check of the bucket's versioning; nil while one runs.
    private var versioningTick: Int? = 0
    private var counter: UInt64 = 0
    private var isLeading = false
    /// Tick of the next test of access; nil while one runs.
    private var probeTick: Int? = 0
    /// The timeline that this follower has last looked for, and the tick of the next search; nil while one runs.
    private var search: (timeline: TimelineID?, tick: Int)? = (nil, 0)
    /// The timeline of this follower's last marker, and the tick of the next one; nil while one is being stored.
    private var marker: (timeline: TimelineID?, tick: Int)? = (nil, 0)
    /// Set while this follower's bucket lacks the cluster's timeline.
    private var searchFailure: ObjectStoreError?
    /// Index and timestamp of the oldest entry that is not in the bucket yet, as last read from disk. `age` uses it
    /// when that entry is no longer cached.
    private var oldest: (index: UInt64, timeMs: Int64?) = (0, nil)
    private var isReadingTime = false

    private let versioning: (any VersioningObjectStore)?
    private let context: NodeContext
    private let storage: Storage
    private let machine: BrokerMachine
    private let reader: LogReader
    private let clock: ClusterClock

    init(
        _ store: any ObjectStore, _ cluster: ClusterID, _ context: NodeContext, _ storage: Storage,
        _ machine: BrokerMachine, _ reader: LogReader, _ clock: ClusterClock
    ) {
        self.cluster = cluster
        requests = BackupRequests(store, context)
        tiering = Tiering(store, context)
        versioning = store as? any VersioningObjectStore
        self.context = context
        self.storage = storage
        self.machine = machine
        self.reader = reader
        self.clock = clock
    }

    /// Last error of this node's uploads or of its test of access; nil while they succeed.
    package var failure: ObjectStoreError? { requests.failure ?? searchFailure }

    /// An error that needs an operator: a refusal, a failure that has lasted for `alarmAge`, or a failed sweep.
    package var lastingFailure: ObjectStoreError? {
        let isOld =
            context.ticks - requests.failingSince
            >= context.settings.replication.ticks(in: context.settings.backup.alarmAge)
        return (failure?.kind == .refused || isOld ? failure : nil) ?? sweepFailure
    }

    /// Age of the oldest change that cannot be restored; zero if all can. Nil until a leader has begun a timeline.
    package var age: Duration? {
        guard let timeline = machine.broker.backups.timeline else { return nil }
        if timeline.exposedSinceMs == nil, timeline.savedThrough >= machine.appliedIndex { return .zero }
        let since =
            timeline.exposedSinceMs ?? storage.cache.entry(timeline.savedThrough + 1)?.timestamp
            ?? max(oldest.timeMs ?? 0, timeline.markTimeMs)
        return .milliseconds(max(clock.agreedMilliseconds - max(since, 0), 0))
    }

    /// Whether some changes are not backed up, and the current leader has not logged an upload yet. A new leader needs
    /// a majority to log its `WriterID`, and cannot make a `FinalUpload` before that.
    package var awaitsFirstUpload: Bool {
        guard let timeline = machine.broker.backups.timeline else { return false }
        return timeline.mark < timeline.writer.index && timeline.savedThrough < machine.appliedIndex
    }

    /// Time since this node has listed the backup, and has read its newest base backup and sample parts; nil if it
    /// never has.
    package var verificationAge: Duration? { verifiedAt.map { context.clock.now - $0 } }

    /// A number that no other object of this process has in its name.
    func nextCounter() -> UInt64 {
        counter += 1
        return counter
    }

    /// Call this when the node becomes or stops being the leader. Cancels all requests, and resets the checks.
    func setLeading(_ isLeading: Bool) {
        self.isLeading = isLeading
        requests.cancelAll()
        probeTick = 0
        search = (nil, 0)
        marker = (nil, 0)
        searchFailure = nil
        sweepFailure = nil
        missing = nil
        keepsDeletedObjects = false
        versioningTick = 0
        tiering.reset()
    }

    func tick() {
        requests.sendDue()
        guard let timeline = machine.broker.backups.timeline else { return }
        readTime(of: timeline.savedThrough + 1)
        if isLeading, !timeline.baseBackups.isEmpty, versioningTick ?? .max <= context.ticks { checkVersioning() }
        if !isLeading, let tick = probeTick, tick <= context.ticks { probe(timeline.id) }
        if !isLeading, let newest = timeline.baseBackups.last, let search,
            search.timeline != timeline.id || search.tick <= context.ticks
        {
            look(for: timeline.id, newest: newest.base)
        }
        if !isLeading, let marker, marker.timeline != timeline.id || marker.tick <= context.ticks {
            storeMarker(of: timeline.id)
        }
    }

    /// A failed check raises no alarm, and keeps the last result.
    private func checkVersioning() {
        versioningTick = nil
        versioning?.keepsDeletedObjects(
            done: requests.unlessCancelled { [unowned self] result in
                keepsDeletedObjects = result.value ?? keepsDeletedObjects
                versioningTick = context.tick(in: context.settings.backup.baseBackupInterval)
            })
    }

    private func readTime(of index: UInt64) {
        guard index != oldest.index, !isReadingTime, index <= machine.appliedIndex, !reader.isInMemory(index),
            index >= storage.log.firstIndex
        else { return }
        isReadingTime = true
        reader.readTime(ofEntry: index) { [unowned self] time in
            isReadingTime = false
            oldest = (index, time)
        }
    }

    /// Checks that this follower's bucket has the cluster's timeline: reads one byte of the newest manifest, and if
    /// that is missing, lists the base backups. Finding none suggests that the leader uses a different bucket.
    private func look(for timeline: TimelineID, newest: BaseBackup) {
        search = nil
        let finish = { [unowned self] (isFound: Bool) in
            let settings = context.settings.backup
            let text =
                "it does not contain the cluster's timeline \(timeline.text); give all nodes the same "
                + "object-store settings"
            let error = isFound ? nil : ObjectStoreError(.refused, text)
            if let error, error != searchFailure { context.report(.backup(.failing(error))) }
            searchFailure = error
            search = (timeline, context.tick(in: isFound ? settings.baseBackupInterval : settings.alarmAge))
        }
        requests.get(BackupObject.manifest(newest).name(in: timeline), count: 1) { [unowned self] bytes in
            if bytes != nil { return finish(true) }
            requests.list(timeline.baseBackupsPrefix) { finish(!$0.objects.isEmpty) }
        }
    }

    /// Stores a `BackupObject.marker`, which proves to a leader that this follower uses the same bucket
    /// (`BucketCheck`). It is only needed if a topic uses tiered storage.
    private func storeMarker(of timeline: TimelineID) {
        let pause = { [unowned self] (time: Duration) in marker = (timeline, context.tick(in: time)) }
        let soon = context.settings.tiering.checkInterval
        guard machine.broker.remoteUsage.topics > 0 else { return pause(soon) }
        marker = nil
        requests.list(timeline.writersPrefix) { [unowned self] page in
            if page.objects.isEmpty { return pause(soon) }
            let name = BackupObject.marker(node: UInt64(context.node.rawValue)).name(in: timeline)
            requests.put(name, [BackupObject.placeholder]) { [unowned self] in
                pause(context.settings.backup.baseBackupInterval)
            }
        }
    }

    /// Stores, lists and deletes an object. A wrong key on a follower would otherwise show only when it leads.
    private func probe(_ timeline: TimelineID) {
        probeTick = nil
        let name = BackupObject.probe(context.entropy.next()).name(in: timeline)
        requests.put(name, [BackupObject.placeholder]) { [unowned self] in
            requests.list(name) { [unowned self] _ in
                requests.delete(name) { [unowned self] in
                    probeTick = context.tick(in: context.settings.backup.baseBackupInterval)
                }
            }
        }
    }
}

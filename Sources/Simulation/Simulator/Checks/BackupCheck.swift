import HoldfastBackup
import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastSimulatedIO

/// Checks the backups and the remote segments of all clusters that share a bucket. Violations name the rules of
/// `Testing/Simulator.md`, in short:
///
/// - O1: A restore gives the state after a committed entry, or names what is missing.
/// - O2: Every entry from the oldest kept base backup through `BackupTimeline.mark` can be restored.
/// - O3: Every live offset is in the log or in a remote segment that the bucket has.
/// - O4: An object never gets other contents, and a cluster deletes nothing that its log relies on.
/// - O6: Once the bucket works again, all entries become restorable, and unneeded remote segments are deleted.
final class BackupCheck {
    /// The known state of one cluster.
    struct Site {
        fileprivate(set) var log = CommittedLog()
        /// State of the backup after the last entry of `log`.
        fileprivate(set) var timeline: BackupTimeline?
        /// Kinds of breaks in the backup that an injected fault explains. Any other break violates O2.
        var excused: Set<BackupTimeline.Break> = []
        /// Timelines that this cluster has begun.
        fileprivate var own: Set<TimelineID> = []
        fileprivate var remoteSegments = RemoteSegmentHistory()

        /// Last entry that is not one of the backup's own commands.
        var lastChange: UInt64 { timeline?.lastChange(through: log.last) ?? log.last }
    }

    /// A request's sender is the node's `Machine.number`, plus this for each earlier site.
    static let sendersPerSite = 100

    var sites: [Site] = []
    /// Timelines that others have changed: a clone, or a lifecycle rule. O2 does not hold for them.
    var disturbed: Set<TimelineID> = []
    /// Time for which entries must stay restorable; nil in runs whose clocks may be wrong.
    var keepTime: Duration?
    /// Whether a majority of a site has had an entry on disk.
    var isFlushed: (_ site: Int, _ index: UInt64) -> Bool = { _, _ in true }
    var onViolation: (String) -> Void = { _ in }
    /// Called for the events of remote segments that `Coverage` counts.
    var onCovered: (FaultClass) -> Void = { _ in }
    /// Number of puts so far, without the followers' tests of access.
    private(set) var putCount = 0

    private let bucket: SimulatedBucket
    private var objects = BucketHistory()
    /// Whether any remote segment was sent to the bucket. Until then, no entry can have one.
    private var hasRemoteSegments = false
    /// Ids that restores have chosen for a new cluster, with their last entries.
    private var newClusters: [(id: ClusterID, last: LogPoint)] = []

    init(_ bucket: SimulatedBucket) {
        self.bucket = bucket
        bucket.onRequest = { [unowned self] request, _ in onSent(request) }
        bucket.onEffect = { [unowned self] in onEffect($0) }
    }

    // MARK: The log

    /// Follows the entries that a node applies. Call it after each start.
    func watch(_ replica: Replica, of site: Int) {
        replica.brokerCallbacks.onEntryApplied = { [unowned self, unowned replica] entry in
            if entry.index > sites[site].log.last {
                onApplied(entry, state: replica.broker, oldest: replica.log.firstIndex, at: site)
            }
        }
    }

    /// `state` is the result of `entry`, and `oldest` is the first entry of the node's log.
    func onApplied(_ entry: LogEntry, state: Broker, oldest: UInt64, at site: Int) {
        guard sites[site].log.record(entry, state: state, oldest: oldest) else { return }
        let before = exchange(&sites[site].timeline, with: state.backups.timeline)
        if hasRemoteSegments { checkRemoteSegments(after: entry.index, state, at: site) }
        guard let timeline = sites[site].timeline, timeline != before else { return }
        if timeline.writers.first?.index == entry.index { sites[site].own.insert(timeline.id) }
        if let reason = timeline.lastBreak, !sites[site].excused.contains(reason) {
            onViolation("O2: no fault explains the break at entry \(entry.index): \(reason.text)")
        }
        if let keepTime, let oldest = timeline.baseBackups.first?.base, before?.id == timeline.id,
            before?.baseBackups.first.map({ $0.base != oldest }) == true,
            entry.timestamp - oldest.timeMs < keepTime.wholeMilliseconds
        {
            onViolation("O2: the oldest kept base backup is only \(entry.timestamp - oldest.timeMs) ms old")
        }
        if before.map(BucketHistory.Promise.init) != BucketHistory.Promise(timeline) {
            checkPromise(timeline) { "O2: the log relies on \($0), which the bucket lacks" }
        }
    }

    /// Checks O6: describes what keeps a site from being restorable through `goal`; nil if nothing does.
    func lag(of site: Int, goal: UInt64) -> String? {
        guard let timeline = sites[site].timeline else { return "O6: no leader begins a timeline" }
        guard timeline.mark >= goal else { return "O6: the mark stays at \(timeline.mark), before entry \(goal)" }
        guard let newest = timeline.baseBackups.last, newest.end == nil else {
            return "O6: no leader stores a base backup"
        }
        return nil
    }

    // MARK: Remote segments

    private func checkRemoteSegments(after index: UInt64, _ state: Broker, at site: Int) {
        do throws(ViolationError) {
            let added = try sites[site].remoteSegments.onApplied(index, RemoteSegmentHistory.partitions(of: state))
            // A restored cluster has inherited the remote segments of other timelines.
            for (key, segment, offset) in added where sites[site].own.contains(segment.id.timeline) {
                let logged = try sites[site].log.batches(of: key, offset..<segment.endOffset, at: index - 1)
                if let wrong = RemoteSegmentHistory.check(
                    bucket.contents(segment.id.name), of: segment, from: offset, logged: logged)
                {
                    throw ViolationError(wrong)
                }
                onCovered(.remoteSegmentLogged)
            }
        } catch {
            onViolation(error.description)
        }
    }

    private func onDeleted(_ id: RemoteSegmentID) {
        for site in sites {
            guard let timeline = site.timeline, timeline.id == id.timeline else { continue }
            if let need = site.remoteSegments.need(for: id, in: timeline) {
                return onViolation("O4: a node deletes \(id.name), but \(need)")
            }
            onCovered(site.remoteSegments.isRetired(id) ? .remoteSegmentSwept : .orphanSwept)
        }
    }

    /// Names of the remote segments in a site's timeline that nothing needs.
    func garbageRemoteSegments(of site: Int) -> [String] {
        guard let timeline = sites[site].timeline else { return [] }
        return bucket.names.filter { name in
            guard let id = RemoteSegmentHistory.id(ofObject: name), id.timeline == timeline.id else { return false }
            return sites[site].remoteSegments.need(for: id, in: timeline) == nil
        }
    }

    /// Names of the remote segments in a site's timeline that no partition has or had. Each must be logged or deleted
    /// soon.
    func unloggedRemoteSegments(of site: Int) -> [String] {
        bucket.names.filter { name in
            guard let id = RemoteSegmentHistory.id(ofObject: name), id.timeline == sites[site].timeline?.id else {
                return false
            }
            return !sites[site].remoteSegments.wasLogged(id)
        }
    }

    /// Checks that the bucket has the remote segments of a restored state, if the site promises that restore.
    private func requireRemoteSegments(of state: Broker, at index: UInt64, _ site: Int) throws(ViolationError) {
        guard let timeline = sites[site].timeline, !disturbed.contains(timeline.id),
            index >= timeline.baseBackups.first?.base.last ?? .max
        else { return }
        for segment in state.remoteSegmentsByPartition.joined()
        where segment.id.timeline == timeline.id && bucket.contents(segment.id.name) == nil {
            throw ViolationError("O3: the restore at entry \(index) lacks \(segment.id.name)")
        }
    }

    // MARK: The bucket

    private func onSent(_ request: SimulatedBucket.Request) {
        guard request.operation == .put || request.operation == .delete else { return }
        let site = request.sender / Self.sendersPerSite
        let bytes = request.operation == .put ? request.bytes : nil
        if let wrong = objects.onSent(request.name, bytes: bytes, own: sites[site].own) { return onViolation(wrong) }
        guard bytes != nil, let object = BucketHistory.parse(request.name)?.object else { return }
        if case .probe = object { return }
        if case .marker = object { return }
        putCount += 1
        if case .remoteSegment = object { hasRemoteSegments = true }
        if case .part(let part) = object, !isFlushed(site, part.last) {
            onViolation("O1: entry \(part.last) is uploaded before a majority has it on disk")
        }
    }

    private func onEffect(_ request: SimulatedBucket.Request) {
        if request.operation == .put { objects.onChanged(request.name, size: request.bytes.count) }
        guard request.operation == .delete else { return }
        objects.onChanged(request.name, size: nil)
        if let id = RemoteSegmentHistory.id(ofObject: request.name) { onDeleted(id) }
        for timeline in sites.compactMap(\.timeline) where request.name.hasPrefix(timeline.id.prefix) {
            checkPromise(timeline) { "O4: a node deletes \(request.name), but the log relies on \($0)" }
        }
    }

    private func checkPromise(_ timeline: BackupTimeline, _ violation: (_ lack: String) -> String) {
        if !disturbed.contains(timeline.id), let lack = objects.lack(of: .init(timeline)) {
            onViolation(violation(lack))
        }
    }

    /// Removes an object, as a lifecycle rule does. Returns whether a log relies on something that is missing now.
    func lose(_ name: String) -> Bool {
        bucket.remove(name)
        objects.onChanged(name, size: nil)
        if let id = TimelineID(ofObject: name) { disturbed.insert(id) }
        return sites.compactMap(\.timeline).contains { objects.lack(of: .init($0)) != nil }
    }

    // MARK: Restores

    /// Lists a timeline, as a restore does first.
    func reader(of timeline: TimelineID) throws -> BackupReader {
        try BackupStore(BlockingBucket(bucket), only: timeline).reader()
    }

    /// Restores a site at an entry or a time that its log calls restorable, or at the newest entry. Returns the entry;
    /// nil if there is no base backup yet, or after a violation.
    @discardableResult func restore(_ site: Int, isNewest: Bool, using random: inout SimulationRandom) -> UInt64? {
        guard let timeline = sites[site].timeline, let newest = timeline.baseBackups.last else { return nil }
        let kept = isNewest ? newest : random.pick(timeline.baseBackups)
        let end = kept.end ?? timeline.mark
        let entry = isNewest ? end : random.between(kept.base.last...end)
        let time = sites[site].log.entry(entry)?.timestamp ?? 0
        let target: RestorePoint.Target = isNewest ? .newest : random.pick([.entry(entry), .time(time)])
        do {
            let last = try restore(target, from: try reader(of: timeline.id)).last.index
            if sites[site].log.isReached(target, at: last, storedThrough: end) { return last }
            onViolation("O2: the restore for the target \(target) ends at entry \(last)")
        } catch let error as ViolationError {
            onViolation(error.description)
        } catch {
            onViolation("O2: entry \(entry) cannot be restored: \(error)")
        }
        return nil
    }

    /// Restores with the production code, and checks O1. Throws a `ViolationError` if the result is wrong, and another
    /// error if the restore has named what is missing.
    func restore(_ target: RestorePoint.Target, from reader: BackupReader) throws -> RestorePoint {
        let point = try RestorePoint(target, from: reader)
        guard point.image.damage.isEmpty else {
            if reader.problems.isEmpty { throw ViolationError("O1: a restore lacks entries, and names no object") }
            throw BackupError(reader.problems.joined(separator: "; "))
        }
        let last = point.last
        guard let site = sites.firstIndex(where: { $0.log.entry(last.index)?.chain == last.chain }) else {
            throw ViolationError("O1: no cluster has committed the last entry of the restore at entry \(last.index)")
        }
        var entries: [LogEntry] = []
        try point.image.forEachEntry { entries.append($0) }
        try sites[site].log.check(point.image.state, entries: entries, at: last.index)
        try requireRemoteSegments(of: point.image.state, at: last.index, site)
        let id = point.newCluster(inputs: "")
        if let other = newClusters.first(where: { $0.id == id && $0.last != last }) {
            throw ViolationError("O1: restores at the entries \(other.last.index) and \(last.index) get one cluster id")
        }
        newClusters.append((id, last))
        return point
    }
}

import HoldfastBroker
import HoldfastNode
import HoldfastPorts
import HoldfastRaft

/// Makes sure that the leader's bucket is the cluster's, before it gets the only copy of any record. A leader with
/// wrong settings finds an empty bucket, and begins a timeline there that no other node sees.
///
/// The bucket must have a `BackupObject.marker` of enough followers for a majority. It should also have a remote
/// segment or a base backup of the newest segment's timeline, or the segments end up in two buckets. That loses no
/// record, and an emptied bucket looks the same. So this second rule ends when low disks block writes.
final class BucketCheck {
    /// Number of attempts that may fail without an error. Followers need a moment to store their markers.
    private static let quietAttempts = 5

    private(set) var isPassed = false
    /// Reason why the check does not pass; nil during the first attempts, and once it has passed.
    private(set) var failure: ObjectStoreError?
    /// Tick of the next attempt; nil while one runs, and after a success.
    private var attemptTick: Int? = 0
    private var failureCount = 0

    private let timeline: TimelineID
    private let requests: BackupRequests
    private unowned let replica: Replica

    init(_ timeline: TimelineID, _ requests: BackupRequests, _ replica: Replica) {
        self.timeline = timeline
        self.requests = requests
        self.replica = replica
    }

    func tick() {
        guard let tick = attemptTick, tick <= replica.context.ticks else { return }
        attemptTick = nil
        let newest = replica.broker.remoteSegmentsByPartition.compactMap { $0.last?.id }.max { $0.precedes($1) }
        guard let old = newest?.timeline, !replica.diskSpace.areWritesBlocked else { return findMarkers() }
        find([old.remoteSegmentsPrefix, old.baseBackupsPrefix], needed: 1) { [unowned self] isFound in
            if isFound { return findMarkers() }
            refuse(
                "it contains nothing from timeline \(old.text), which has the cluster's newest remote segment; "
                    + "correct the object-store settings, copy the objects to this bucket, or delete their records")
        }
    }

    private func findMarkers() {
        let voters = replica.raft.membership.voters
        let others = voters.filter { $0 != replica.context.node.rawValue }
        let names = others.map { BackupObject.marker(node: UInt64($0)).name(in: timeline) }
        find(names[...], needed: voters.count / 2 + 1 - (voters.count - others.count)) { [unowned self] isFound in
            guard isFound else {
                return refuse(
                    "no majority of the nodes finds the timeline \(timeline.text) in its bucket; give all nodes the "
                        + "same object-store settings")
            }
            isPassed = true
            failure = nil
        }
    }

    /// Tells `then` whether the bucket has objects for `needed` of the names or prefixes.
    private func find(_ names: ArraySlice<String>, needed: Int, then: @escaping (Bool) -> Void) {
        guard needed > 0, let name = names.first else { return then(needed <= 0) }
        requests.list(name, giveUp: { [weak self] in self?.fail($0, isQuiet: false) }) { [weak self] page in
            self?.find(names.dropFirst(), needed: needed - (page.objects.isEmpty ? 0 : 1), then: then)
        }
    }

    /// The error becomes an alarm only if it lasts: after an outage, followers retry their requests late.
    private func refuse(_ reason: String) {
        failureCount += 1
        fail(ObjectStoreError(.unreachable, reason), isQuiet: failureCount <= Self.quietAttempts)
    }

    private func fail(_ error: ObjectStoreError, isQuiet: Bool) {
        let context = replica.context
        attemptTick = max(context.tick(in: context.settings.tiering.checkInterval), context.ticks + 1)
        failure = isQuiet ? nil : error
    }
}

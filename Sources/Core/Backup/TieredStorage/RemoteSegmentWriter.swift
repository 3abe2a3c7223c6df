import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts

/// The leader's task that moves records to tiered storage (KIP-405). It reads one remote segment at a time from the
/// log, while earlier ones are uploaded and read back. It logs them in that order. Only that entry lets the records
/// leave the log.
///
/// A `BackupTask` runs it once the log has its writer. Releasing it ends all its work.
final class RemoteSegmentWriter: CommitWaiter {
    /// Number of topics and partitions that a search visits in one tick.
    private static let visitsPerTick = 2_000

    /// Topics that the current search has not reached yet, and the next partition of the first one.
    private var remaining: ArraySlice<UInt32> = []
    private var nextPartition = 0
    private var found: [RemoteSegmentPlan] = []
    private var searchTick = 0
    /// Partitions that may have records for a remote segment. Those that keep the oldest log entries come first.
    private var due = Deque<PartitionKey>()
    private var reading: RemoteSegmentReading?
    /// Remote segments that are not applied yet, ascending by counter.
    private var uploads: [RemoteSegmentUpload] = []
    private var isReleasing = false

    private unowned let task: BackupTask
    private let bucket: BucketCheck
    private unowned let replica: Replica
    private let leader: Leader
    private let backup: ContinuousBackup
    private let tiering: Tiering
    private let context: NodeContext
    private let timeline: TimelineID
    private let writer: WriterID

    init(task: BackupTask, leader: Leader, backup: ContinuousBackup, replica: Replica) {
        let state = task.timeline
        self.task = task
        self.leader = leader
        self.backup = backup
        self.replica = replica
        tiering = backup.tiering
        context = replica.context
        timeline = state.id
        writer = state.writer
        bucket = BucketCheck(state.id, backup.requests, replica)
    }

    private var settings: TieringSettings { context.settings.tiering }
    private var failureOfUploads: ObjectStoreError? { uploads.lazy.compactMap(\.failure).first }

    func tick() {
        uploads.removeAll { !$0.isProposed && isObsolete($0) }
        for upload in uploads { upload.tick() }
        tiering.setFailure(due.isEmpty ? failureOfUploads : bucket.failure ?? failureOfUploads)
        proposeVerified()
        releaseAbandoned()
        search()
        if !due.isEmpty { bucket.tick() }
        if bucket.isPassed { readNext() }
    }

    /// Whether the records of a remote segment were deleted meanwhile, or their topic wants no more segments.
    private func isObsolete(_ upload: RemoteSegmentUpload) -> Bool {
        let key = upload.plan.key
        return !replica.broker.settings(ofTopic: key.topic).makesRemoteSegments
            || replica.broker.partition(key)?.localStartOffset ?? .max >= upload.segment.endOffset
    }

    // MARK: Finding records

    private func search() {
        if remaining.isEmpty {
            guard context.ticks >= searchTick else { return }
            searchTick = context.tick(in: settings.checkInterval)
            remaining = replica.broker.topicNumbers[...]
        }
        var visits = 0
        while visits < Self.visitsPerTick, let topic = remaining.first {
            let makesRemoteSegments = replica.broker.settings(ofTopic: topic).makesRemoteSegments
            let count = makesRemoteSegments ? replica.broker.partitionCount(ofTopic: topic) ?? 0 : 0
            let part = (nextPartition..<nextPartition + Self.visitsPerTick).clamped(to: 0..<count)
            found += part.compactMap { plan(for: PartitionKey(topic: topic, partition: UInt32($0))) }
            visits += max(part.count, 1)
            nextPartition = part.upperBound < count ? part.upperBound : 0
            if nextPartition == 0 { remaining.removeFirst() }
        }
        guard remaining.isEmpty else { return }
        due = Deque(found.sorted { ($0.firstIndex, $0.key) < ($1.firstIndex, $1.key) }.map(\.key))
        tiering.duePartitions = found.count
        found = []
    }

    /// Many partitions with little due each can fill the disks together. Smaller remote segments then free them.
    private func plan(for key: PartitionKey, from offset: Int64 = 0) -> RemoteSegmentPlan? {
        let least = max(settings.minimumSegmentBytes / (replica.diskSpace.areWritesBlocked ? 16 : 1), 1)
        return replica.broker.remoteSegmentPlan(
            for: key, from: offset, at: replica.clusterClock.agreedMilliseconds,
            bytes: Int64(least)...Int64(max(least, settings.maximumSegmentBytes)))
    }

    // MARK: Writing remote segments

    private func readNext() {
        while reading == nil, uploads.count < settings.segmentsInFlight, let key = due.popFirst() {
            let start = uploads.last { $0.plan.key == key }?.segment.endOffset ?? 0
            guard let plan = plan(for: key, from: start) else { continue }
            let begun = RemoteSegmentReading(plan, replica) { [weak self] in self?.upload($0, of: plan) }
            reading = begun
            begun.proceed()
        }
    }

    /// A partition whose batches cannot be read now waits for the next search.
    private func upload(_ batches: RemoteSegmentReading.Batches?, of plan: RemoteSegmentPlan) {
        reading = nil
        guard let batches else { return }
        let id = RemoteSegmentID(timeline: timeline, writer: writer, counter: backup.nextCounter())
        guard let (segment, pieces) = batches.builder.finish(as: id, storedIndex: batches.lastIndex) else { return }
        let upload = RemoteSegmentUpload(segment, pieces, plan: plan, tiering, replica)
        uploads.append(upload)
        tiering.lastSegment = id
        upload.tick()
        due.append(plan.key)
        readNext()
    }

    /// No remote segment passes an earlier one: a logged counter makes all lower ones garbage.
    private func proposeVerified() {
        while leader.acceptsProposals, let upload = uploads.first(where: { !$0.isProposed }), upload.isVerified {
            let command = RecordCommand.addRemoteSegment(
                upload.plan.key, upload.segment, generation: upload.plan.generation)
            upload.isProposed = true
            if case .appended = leader.propose(.records(command), waiter: self, ticket: upload.segment.id.counter) {
                continue
            }
            upload.isProposed = false
            return
        }
    }

    /// Lets the sweep delete the remote segments that were given up. It would otherwise keep them until a later segment
    /// is logged.
    private func releaseAbandoned() {
        guard uploads.isEmpty, !isReleasing, let last = tiering.lastSegment, task.timeline.expects(last) else { return }
        isReleasing = true
        task.log(.releaseRemoteSegments(through: last.counter)) { [unowned self] in isReleasing = false }
    }

    func onCommitOutcome(ticket: UInt64, _ outcome: CommitOutcome) {
        guard let slot = uploads.firstIndex(where: { $0.segment.id.counter == ticket }) else { return }
        let upload = uploads.remove(at: slot)
        if case .applied(.done) = outcome {
            tiering.writtenSegments += 1
            tiering.writtenBytes += UInt64(upload.segment.byteCount)
            return
        }
        // The partition's later remote segments continue the refused one, so they would be refused, too.
        uploads.removeAll { $0.plan.key == upload.plan.key && !$0.isProposed }
        if reading?.plan.key == upload.plan.key { reading = nil }
    }
}

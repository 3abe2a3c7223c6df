import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastRaft

/// Uploads the entries after the mark as parts, and logs the new mark when all parts up to it are stored.
final class PartUploader {
    /// Maximum number of parts in memory. One more request remains for the `BaseBackupKeeper`.
    private static let maximumOpen = BackupRequests.limit - 1
    /// Maximum number of parts after the first one that is not stored yet.
    private static let maximumAhead = 64

    /// First entry that no part has yet.
    private(set) var next: UInt64
    /// The parts from the first one that is not stored yet, in order.
    private var uploads: [(name: PartName, isStored: Bool)] = []
    /// The newest part that is stored with all parts before it, and is not logged yet.
    private var unmarked: PartName?
    /// `durableIndex` in the last tick.
    private var knownDurable: UInt64 = 0
    private var isMarking = false
    private var isReading = false
    private var dueTick = 0

    private unowned let task: BackupTask
    private unowned let replica: Replica
    let writer: PartWriter
    private let context: NodeContext

    init(task: BackupTask, backup: ContinuousBackup, replica: Replica) {
        self.task = task
        writer = PartWriter(id: task.timeline.id, writer: task.timeline.writer, backup: backup, replica: replica)
        self.replica = replica
        context = replica.context
        next = task.timeline.mark + 1
    }

    /// Last entry that no failure can replace. A relaxed entry is committed before it is flushed, and after a power
    /// failure its index may belong to another entry.
    private var durableIndex: UInt64 {
        let majority = Quorum.size(voters: replica.raft.membership.voters.count)
        return min(replica.appliedIndex, replica.raft.flushedIndex(copies: majority))
    }

    /// The backup's own entries cause no upload, except those through `wanted`.
    func tick(wanted: UInt64) {
        if !isMarking, let part = unmarked.take() {
            isMarking = true
            task.log(.mark(part.last, timeMs: part.timeMs)) { [unowned self] in isMarking = false }
        }
        knownDurable = durableIndex
        guard context.ticks >= dueTick, !isReading, uploads.count < Self.maximumAhead,
            uploads.count(where: { !$0.isStored }) < Self.maximumOpen
        else { return }
        let last = knownDurable
        guard next <= last, next <= max(task.timeline.lastChange(through: replica.appliedIndex), wanted) else { return }
        isReading = true
        dueTick = context.tick(in: context.settings.backup.uploadInterval)
        writer.read(next...last) { [unowned self] part in
            isReading = false
            guard let (name, pieces) = part else { return }
            if name.last < last { dueTick = 0 }
            next = name.last + 1
            uploads.append((name, false))
            writer.store(name, pieces) { [unowned self] in onStored(name) }
        }
    }

    /// The last entry that this writer may upload. Raft may have stepped down already, and forgotten `durableIndex`.
    /// A committed entry that is not relaxed is flushed on a majority, with all before it.
    var lastUploadable: UInt64 {
        if replica.isLeader { return durableIndex }
        var index = replica.appliedIndex
        while replica.isRelaxed(index) { index -= 1 }
        return replica.storage.cache.entry(index) == nil ? knownDurable : max(index, knownDurable)
    }

    private func onStored(_ name: PartName) {
        for slot in uploads.indices where uploads[slot].name == name { uploads[slot].isStored = true }
        while uploads.first?.isStored == true { unmarked = uploads.removeFirst().name }
    }
}

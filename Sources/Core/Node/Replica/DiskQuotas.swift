import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastReplication

/// Keeps one user from filling the disks for all. An owner's quota is four times the space that is still free. For
/// example, on a 100 GB disk, a sole owner reaches its quota at 80 GB, and the other 20 GB remain for other users. All
/// quotas shrink as the disk fills, so the largest owner is refused first.
///
/// Dead bytes in the log (deleted or settled records) count as free, because the leader reclaims them by moving live
/// batches out of old segments. They count for at most three times the space that is really free. So the largest owner
/// is still refused first if these moves fall behind.
///
/// When an owner exceeds its quota, its largest topics are blocked first: those that are larger than twice the quota
/// minus the owner's usage. With a quota of 40 GB and a usage of 70 GB, these are its topics above 10 GB. At twice the
/// quota, all of the owner's topics are blocked.
///
/// An administrator often owns the topics of many users, so each of its topics has a quota of its own.
///
/// Nothing is counted while the disk has enough space for every owner. Followers count, too: they must free their old
/// segments in time, and may lead next.
package final class DiskQuotas {
    private static let factor = 4
    private static let deadBytesPerFreeByte = 3
    private static let partitionsPerTick = 2_000

    /// Whether the disk is so full that the owners' bytes are counted.
    package private(set) var isShort = false
    /// Bytes of each owner at the end of the last scan; empty unless `isShort`.
    package private(set) var usage = Tally<Principal>()
    /// Free space above `minimumFreeBytes` plus the dead bytes that count as free; only known if `isShort`.
    package private(set) var freeBytes = 0
    /// Whether some owner is above its quota. Otherwise nothing is blocked.
    package private(set) var isExceeded = false
    /// Owners above twice their quota. None of their topics and queues gets new messages.
    package private(set) var blockedOwners: Set<Principal> = []
    /// Users who may add no delayed or half messages: `blockedOwners`, and those who have many such messages.
    package private(set) var blockedSenders: Set<Principal> = []
    /// Large topics and queues of the owners that are above their quota, and not in `blockedOwners`.
    private var largeTopics: Set<UInt32> = []
    /// For each owner with blocked topics, the usage up to which they still accept results; see
    /// `isBlocked(_:forResult:)`. It is set when blocking starts, and again when `isForAll` (all of the owner's topics
    /// are blocked) changes.
    private var ceilings: [Principal: (bytes: Int, isForAll: Bool)] = [:]
    /// Quotas of which more than a quarter is used, each with the bytes that are left. Only those of administrators
    /// name a topic.
    private(set) var nearlyUsedQuotas: [(owner: Principal, topic: UInt32?, room: Int)] = []
    /// Counts the changes of the blocked owners and topics.
    package private(set) var changes: UInt64 = 0
    /// Number of AMQP publishes and transactions that a blocked queue has refused.
    package var refusals: UInt64 = 0
    /// Size of the half messages, by sender. The leader's queues count it, because the broker does not know it.
    package var halfMessageBytes = Tally<Principal>()

    /// Tells the administrators from other users; nil if no access rules are enforced.
    package var isAdministrator: ((Principal) -> Bool)?

    /// Called after each scan that finds an owner above its quota.
    var onBlocked: () -> Void = {}
    /// Size of the dead bytes in sealed segments, at least; only known if `isShort`.
    private(set) var deadBytes = 0
    /// Free space above `minimumFreeBytes` at the last reading, in bytes.
    private var headroom = 0
    private var wereWritesBlocked = false
    private var scan: (position: Int, bytes: StoredSizes)?

    private let context: NodeContext
    private let storage: Storage
    private let machine: BrokerMachine
    private let quotaTable: QuotaTable
    private let diskSpace: DiskSpaceMonitor

    init(
        context: NodeContext, storage: Storage, machine: BrokerMachine, quotaTable: QuotaTable,
        diskSpace: DiskSpaceMonitor
    ) {
        self.context = context
        self.storage = storage
        self.machine = machine
        self.quotaTable = quotaTable
        self.diskSpace = diskSpace
    }

    /// Whether a topic, a queue or a delay queue refuses new messages.
    package func isBlocked(_ topic: UInt32) -> Bool {
        if isExceeded, let target = machine.broker.target(ofPendingList: topic) { return isBlocked(target) }
        guard isExceeded, let owner = machine.broker.owner(ofRecordsIn: topic) else { return false }
        if machine.broker.isInternalQueue(topic) { return blockedSenders.contains(owner) }
        return blockedOwners.contains(owner) || largeTopics.contains(topic)
    }

    /// Like `isBlocked`, with an exception for *results*: messages whose publisher holds unacked messages of about the
    /// same size. Such a worker must publish its result before it acks its input, which frees space. So a blocked queue
    /// accepts results until its owner has grown by a quarter of the space that was free when blocking started.
    package func isBlocked(_ topic: UInt32, forResult isResult: Bool) -> Bool {
        guard isBlocked(topic) else { return false }
        guard isResult, let owner = machine.broker.owner(ofRecordsIn: topic), let ceiling = ceilings[owner] else {
            return true
        }
        return usage[owner] > ceiling.bytes
    }

    /// Whether a delayed or half message of `sender` may move to a topic or queue. A blocked owner's messages may move
    /// to its own ones: that adds nothing, and only there can it consume them.
    package func allowMove(to topic: UInt32, from sender: Principal) -> Bool {
        !isBlocked(topic) || blockedOwners.contains(sender) && machine.broker.owner(ofRecordsIn: topic) == sender
    }

    /// Most bytes that `owner` may hold now without a refusal; nil for all of the disk. Only known if `isShort`.
    package func quota(of owner: Principal) -> Int? {
        quotaTable.limits.hasQuota(owner) ? Self.factor * freeBytes : nil
    }

    /// Whether some owner has nine tenths of its quota.
    package var isQuotaUsedUp: Bool {
        usage.owners.contains { owner in quota(of: owner).map { usage[owner] >= $0 - $0 / 10 } ?? false }
    }

    func tick() {
        let settings = context.settings
        guard settings.replication.minimumFreeBytes > 0, settings.replication.spaceInterval > .zero,
            settings.enforcesDiskQuotas
        else { return }
        let wasBlocked = (blockedOwners, largeTopics)
        defer { if wasBlocked != (blockedOwners, largeTopics) { changes += 1 } }
        // Read the free space as soon as writes are unblocked. Otherwise the waiting writes would be checked against
        // quotas from the time when the disk was low.
        let isUnblocked = wereWritesBlocked && !diskSpace.areWritesBlocked
        wereWritesBlocked = diskSpace.areWritesBlocked
        if isUnblocked || context.replication.isDue(every: settings.replication.spaceInterval, atOnce: true) {
            readSpace()
        }
        guard case (let position, var bytes)? = scan.take() else { return }
        if let next = machine.broker.addStoredBytes(to: &bytes, from: position, partitions: Self.partitionsPerTick) {
            scan = (next, bytes)
            return
        }
        usage = bytes.all
        usage.add(halfMessageBytes)
        let sealed = storage.log.sealedSegments(through: machine.appliedIndex)
        let logBytes = sealed.reduce(0) { $0 + Int($1.bytes) - Int(LogStore.segmentHeaderBytes) }
        // Obsolete segments that are kept only for upload to the bucket already count in `headroom`.
        deadBytes = max(logBytes - Int(diskSpace.bytesForBucket) - usage.total, 0)
        freeBytes = headroom + min(deadBytes, Self.deadBytesPerFreeByte * headroom)
        // Without free space, all quotas would be 0, so leave the blocked owners as they are. A low disk blocks all
        // writes anyway, or leadership moves to a node with space.
        if freeBytes > 0 { block(bytes) }
        if isExceeded { onBlocked() }
    }

    private func block(_ bytes: StoredSizes) {
        let earlier = ceilings
        unblock()
        let owners = usage.owners.filter { quota(of: $0) != nil }
        for owner in owners {
            guard let quota = quota(of: owner) else { continue }
            let amounts: [(UInt32?, Int)] =
                isAdministrator?(owner) == true
                ? (bytes.topics[owner] ?? []).map { ($0.number, $0.bytes) } : [(nil, usage[owner])]
            nearlyUsedQuotas += amounts.filter { $1 > quota / Self.factor }.map { (owner, $0, max(quota - $1, 0)) }
            guard usage[owner] > quota else { continue }
            isExceeded = true
            let room = isAdministrator?(owner) == true ? quota : quota - (usage[owner] - quota)
            let isForAll = room <= 0
            let large = isForAll ? [] : (bytes.topics[owner] ?? []).filter { $0.bytes > room }
            guard isForAll || !large.isEmpty else { continue }
            if isForAll { blockedOwners.insert(owner) }
            for topic in large { largeTopics.insert(topic.number) }
            let kept = earlier[owner]?.isForAll == isForAll ? earlier[owner] : nil
            ceilings[owner] = kept ?? (usage[owner] + headroom / 4, isForAll)
        }
        guard isExceeded else { return }
        // Messages for a blocked topic pile up with their sender. They must stop before they bring the topic's owner
        // to twice its quota, which would block its other topics.
        let crowding = owners.filter { bytes.delayed[$0] + halfMessageBytes[$0] > freeBytes / 2 }
        blockedSenders = blockedOwners.union(crowding)
    }

    private func unblock() {
        isExceeded = false
        blockedOwners = []
        blockedSenders = []
        largeTopics = []
        ceilings = [:]
        nearlyUsedQuotas = []
    }

    private func readSpace() {
        // The scans begin early enough for the alarm at nine tenths of a quota.
        guard let space = diskSpace.usableSpace, space.used / UInt64(Self.factor - 1) > space.free else {
            isShort = false
            usage = Tally()
            scan = nil
            return unblock()
        }
        isShort = true
        headroom = min(Int(clamping: space.free), .max / Self.factor / (1 + Self.deadBytesPerFreeByte))
        if scan == nil { scan = (0, StoredSizes()) }
    }
}

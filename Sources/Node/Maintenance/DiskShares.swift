import HoldfastBroker

/// Keeps one user from filling the disks for all. An owner may hold at most four times as much as stays free. So the
/// largest owner is refused first, a single owner gets four fifths of the space, and the others go on in the rest.
///
/// Nothing is counted while the disk has enough space for every owner. Followers count, too: they must free their old
/// segments in time, and may lead next.
package final class DiskShares {
    private static let factor = 4
    private static let partitionsPerTick = 2_000

    /// Whether the disk is so full that the owners' bytes are counted.
    package private(set) var isShort = false
    /// Bytes of each owner at the end of the last scan; empty unless `isShort`.
    package private(set) var usage = Tally<Principal>()
    /// Free space above `minimumFreeBytes`, in bytes; only known if `isShort`.
    package private(set) var freeBytes = 0
    /// Owners whose topics and queues get no new messages.
    package private(set) var blockedOwners: Set<Principal> = []
    /// Size of the half messages, by sender. The leader's queues count it, because the broker does not know it.
    package var halfMessageBytes = Tally<Principal>()

    /// Called after each scan that finds an owner above its share.
    var onBlocked: () -> Void = {}
    private var wereWritesBlocked = false
    private var scan: (position: Int, bytes: Tally<Principal>)?

    private let context: ReplicaContext
    private let machine: StateMachine
    private let ledger: Ledger
    private let diskSpace: DiskSpaceMonitor

    init(_ context: ReplicaContext, _ machine: StateMachine, _ ledger: Ledger, _ diskSpace: DiskSpaceMonitor) {
        (self.context, self.machine, self.ledger, self.diskSpace) = (context, machine, ledger, diskSpace)
    }

    package var hasBlockedOwners: Bool { !blockedOwners.isEmpty }

    /// Owner of a topic or queue, if its share is used up; otherwise nil.
    package func blockedOwner(ofTopic topic: UInt32) -> Principal? {
        guard hasBlockedOwners, let owner = machine.broker.owner(ofRecordsIn: topic) else { return nil }
        return blockedOwners.contains(owner) ? owner : nil
    }

    /// Most bytes that `owner` may hold now; nil if it may use all of the disk. Only known if `isShort`.
    package func share(of owner: Principal) -> Int? { ledger.limits.hasShare(owner) ? Self.factor * freeBytes : nil }

    /// Whether some owner has nine tenths of its share.
    package var isShareUsedUp: Bool {
        usage.owners.contains { owner in share(of: owner).map { usage[owner] >= $0 - $0 / 10 } ?? false }
    }

    func tick() {
        let settings = context.settings
        guard settings.minimumFreeBytes > 0, settings.spaceMilliseconds > 0, !settings.isSpool else { return }
        // Writes that have waited for a low disk must not meet the shares of that time.
        let isUnblocked = wereWritesBlocked && !diskSpace.areWritesBlocked
        wereWritesBlocked = diskSpace.areWritesBlocked
        if isUnblocked || context.isDue(every: settings.spaceMilliseconds, atOnce: true) { readSpace() }
        guard case (let position, var bytes)? = scan.take() else { return }
        if let next = machine.broker.addStoredBytes(to: &bytes, from: position, partitions: Self.partitionsPerTick) {
            scan = (next, bytes)
            return
        }
        bytes.add(halfMessageBytes)
        usage = bytes
        // A low disk blocks no further owner: it blocks all writes, or leadership moves to a node with space.
        let owners = freeBytes > 0 ? usage.owners : usage.owners.filter(blockedOwners.contains)
        blockedOwners = Set(owners.filter { usage[$0] > share(of: $0) ?? .max })
        if hasBlockedOwners { onBlocked() }
    }

    private func readSpace() {
        // The scans begin early enough for the alarm at nine tenths of a share.
        guard let space = diskSpace.usableSpace, space.used / UInt64(Self.factor - 1) > space.free else {
            if isShort { (isShort, usage, blockedOwners, scan) = (false, Tally(), [], nil) }
            return
        }
        (isShort, freeBytes) = (true, min(Int(clamping: space.free), .max / Self.factor))
        if scan == nil { scan = (0, Tally()) }
    }
}

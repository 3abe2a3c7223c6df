import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastReplication

/// Finds records that their topics no longer keep (`retention.ms`, `retention.bytes`), and returns commands that delete
/// them. One search covers all topics, in several ticks with a limited number of partitions each. It ends by telling
/// the queues how much room their spare messages have.
struct RetentionScanner {
    /// Default time between two scans, in which a group may have had a member unnoticed.
    private static let longestPause = LeaderTaskSettings().retentionCheckInterval
    private static let partitionsPerTick = 2_000
    /// Maximum interval between two scans while writes are blocked, or a disk quota is nearly used up.
    private static let blockedInterval = Duration.seconds(5)

    /// Topics that the current scan has not reached yet.
    private var remaining: ArraySlice<UInt32> = []
    /// First partition of the first remaining topic that the scan has not reached yet.
    private var nextPartition = 0
    /// Time that decides which records are too old, in milliseconds since 1970.
    private var time: Int64 = 0
    private var nextWhileBlocked = Instant.zero
    /// `DiskSpaceMonitor.round` at the last scan. It advances with the bytes written, so fast writes cause more scans.
    private var round = 0
    /// Size of the records in the topics that the scan has passed, without the spare messages of queues.
    private var storedBytes: Int64 = 0
    private var spareQueues: [SpareQueue] = []
    /// See `SpacePressure.percent`.
    private var pressure = 0
    /// Time of the last scan at which a group that is far behind had a member, by topic.
    private var subscribedAt: [UInt32: [ByteString: Int64]] = [:]
    /// Time of this leader's first scan. Any group may have had a member just before.
    private var firstScan: Int64?

    mutating func commands(_ replica: Replica, _ schedule: TaskSchedule, now: Instant) -> [Command] {
        if remaining.isEmpty {
            let isUrgent = replica.diskSpace.areWritesBlocked || replica.diskQuotas.isQuotaUsedUp
            guard now >= schedule.retention || round != replica.diskSpace.round || isUrgent && now >= nextWhileBlocked
            else { return [] }
            round = replica.diskSpace.round
            nextWhileBlocked = now + Self.blockedInterval
            schedule.retention = now + replica.settings.tasks.retentionCheckInterval
            remaining = replica.broker.topicNumbers[...]
            time = replica.clusterClock.agreedMilliseconds
            pressure = isUrgent ? 100 : Self.pressure(of: storedBytes, replica)
            storedBytes = 0
            firstScan = firstScan ?? time
            subscribedAt = subscribedAt.filter { replica.broker.hasTopic($0.key) }
        }
        let broker = replica.broker
        var commands: [Command] = []
        var checked = 0
        while checked < Self.partitionsPerTick, let number = remaining.first {
            let count = broker.partitionCount(ofTopic: number) ?? 0
            let cost = broker.retentionCost(ofTopic: number)
            let part = (nextPartition..<nextPartition + max(Self.partitionsPerTick / cost, 1)).clamped(to: 0..<count)
            checked += max(part.count, 1) * cost
            commands += retention(ofTopic: number, partitions: part, replica)
            nextPartition = part.upperBound < count ? part.upperBound : 0
            if nextPartition == 0 { finishTopic(replica) }
        }
        // A redriven message must not vanish. If offset 40 is one and is not settled, a deletion before 100 stops at 40
        // until it is a dead letter again. Only the queue service knows that, so without it such topics must wait.
        return commands.compactMap { command in
            guard case .records(.expire(let key, let offset)) = command else { return command }
            guard let allowed = replica.leader?.queueService?.prepareRetention(at: key, before: offset) else {
                return broker.subscriptions.redriven(inTopic: key.topic).isEmpty ? command : nil
            }
            if allowed == offset { return command }
            return allowed > broker.partition(key)?.logStartOffset ?? 0 ? .records(.expire(key, before: allowed)) : nil
        }
    }

    private mutating func finishTopic(_ replica: Replica) {
        let number = remaining.removeFirst()
        let spare = replica.broker.spareQueue(number, at: time)
        storedBytes += replica.broker.size(ofTopic: number).bytes - (spare?.bytes ?? 0)
        if let spare { spareQueues.append(spare) }
        guard remaining.isEmpty else { return }
        let room = Self.space(replica).map { SpareBudget.room(capacity: $0.capacity, others: min(storedBytes, $0.log)) }
        replica.leader?.queueService?.limitSpareMessages(
            of: exchange(&spareQueues, with: []), to: replica.diskSpace.areWritesBlocked ? 0 : room ?? .max)
    }

    /// Size of the log, and of the room for it, in bytes; nil if the free space is unknown.
    private static func space(_ replica: Replica) -> (log: Int64, capacity: Int64)? {
        guard let free = replica.diskSpace.usableSpace?.free else { return nil }
        let log = replica.storage.log.sealedSegments(through: .max).reduce(0) { $0 + $1.bytes }
        return (Int64(clamping: log), Int64(clamping: log + min(free, .max / 4)))
    }

    private mutating func retention(ofTopic number: UInt32, partitions: Range<Int>, _ replica: Replica) -> [Command] {
        let oldest = time - (Broker.activeTime + Self.longestPause).wholeMilliseconds
        var seen = subscribedAt[number]?.filter { $0.value > oldest } ?? [:]
        var asked = Set<ByteString>()
        let pressure = SpacePressure(percent: pressure, now: time) { [time, firstScan] group in
            if asked.insert(group).inserted, replica.isSubscribed(group, number) { seen[group] = time }
            return seen[group] != nil || firstScan ?? 0 > oldest
        }
        defer { subscribedAt[number] = seen.isEmpty ? nil : seen }
        return replica.broker.retention(ofTopic: number, partitions: partitions, at: time, pressure: pressure)
    }

    /// Spare records begin to go when all records take 30% of the log's room, and are gone at 40%. On a fuller disk,
    /// each freed segment needs more records moved. Other programs' files only make the room smaller.
    private static func pressure(of storedBytes: Int64, _ replica: Replica) -> Int {
        guard let (log, capacity) = space(replica) else { return 0 }
        let share = Double(min(storedBytes, log)) / (Double(capacity) + 1)
        return min(max(Int((share - 0.3) / 0.1 * 100), 0), 100)
    }
}

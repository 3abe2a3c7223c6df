import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Finds the offsets at which subscriptions begin, and proposes their commands.
final class SubscriptionStarter {
    private struct Key: Hashable {
        let group: ByteString
        let topic: UInt32
    }

    private final class Job {
        let key: Key
        let kind: Subscription.Kind
        let start: SubscriptionStart
        let resets: Bool
        let partitionCount: Int
        var user = Principal.anonymous
        var offsets: [Int64?] = []
        var replies: [SubscriptionReply<Void>] = []

        init(_ key: Key, _ kind: Subscription.Kind, _ start: SubscriptionStart, resets: Bool, partitionCount: Int) {
            (self.key, self.kind, self.start) = (key, kind, start)
            (self.resets, self.partitionCount) = (resets, partitionCount)
        }
    }

    private static let maximumGroupBytes = 255
    private static let maximumReplies = 100_000

    private let context: QueueContext
    private let log: QueueLog
    private let agenda: SubscriptionAgenda
    /// Jobs that make a subscription. Further requests for it join the job.
    private var creations: [Key: Job] = [:]
    private var ready = Deque<Job>()
    /// Jobs that search by time, one after the other. Each search may decompress much data.
    private var searching = Deque<Job>()
    private var isSearchRunning = false
    /// Totals of all jobs that have not ended.
    private var pending = (partitions: 0, replies: 0)

    init(_ context: QueueContext, _ log: QueueLog, _ agenda: SubscriptionAgenda) {
        (self.context, self.log, self.agenda) = (context, log, agenda)
    }

    var hasWork: Bool { !ready.isEmpty || !searching.isEmpty && !isSearchRunning }

    /// Makes or resets a subscription. If `start` is nil, the group's committed offsets decide, or its settings.
    func start(
        group: ByteString, topic: UInt32, _ kind: Subscription.Kind, at start: SubscriptionStart?, resets: Bool,
        by user: Principal, _ reply: @escaping SubscriptionReply<Void>
    ) {
        guard context.isOpen else { return reply(.failure(.notLeading)) }
        let (key, broker) = (Key(group: group, topic: topic), context.broker)
        let running = resets ? nil : creations[key]
        if let error = refusal(of: key, isNew: running == nil) {
            // A deposed leader may not know the topic.
            return log.whenStored { reply(.failure($0 ? .refused(error) : .notLeading)) }
        }
        pending.replies += 1
        if let running { return running.replies.append(reply) }
        let committed = broker.offsets(ofGroup: group).contains(topic: topic) ? SubscriptionStart.committed : nil
        var start = start ?? committed ?? SubscriptionSettings(group: group, kind, topics: [], broker).start
        if case .age(let age) = start { start = .timestamp(context.agreedMilliseconds - age) }
        let job = Job(key, kind, start, resets: resets, partitionCount: broker.partitionCount(ofTopic: topic) ?? 0)
        (job.replies, job.user) = ([reply], user)
        pending.partitions += job.partitionCount
        if !resets { creations[key] = job }
        if case .timestamp = start { searching.append(job) } else { ready.append(job) }
    }

    private func refusal(of key: Key, isNew: Bool) -> BrokerError? {
        let broker = context.broker
        guard broker.partitionCount(ofTopic: key.topic) != nil else { return .unknownTopic }
        if broker.isQueue(topic: key.topic) == true { return .topicIsQueue }
        if key.group.count > Self.maximumGroupBytes {
            return .tooMany("bytes in the name of a group", limit: Self.maximumGroupBytes)
        }
        let isCrowded = isNew && pending.partitions > context.ledger.limits[.subscribedPartitions]
        return pending.replies >= Self.maximumReplies || isCrowded ? .entryFull : nil
    }

    func serve() {
        while agenda.mayContinue, let job = ready.popFirst() {
            context.charge(Steps.message * job.partitionCount)
            job.offsets += (job.offsets.count..<job.partitionCount).map { offset(ofPartition: UInt32($0), job) }
            let command = SubscriptionCommand.start(
                group: job.key.group, topic: job.key.topic, job.kind, offsets: job.offsets, resets: job.resets)
            log.propose(.subscriptions(command), by: job.user) { [self] result in
                end(job, result.mapError(SubscriptionError.init))
            }
        }
        while agenda.mayContinue, !isSearchRunning, let job = searching.first { search(job) }
    }

    /// Offset at which a partition begins. For a time, this is the offset if no record is that late.
    private func offset(ofPartition number: UInt32, _ job: Job) -> Int64? {
        let key = PartitionKey(topic: job.key.topic, partition: number)
        guard let partition = context.broker.partition(key) else { return nil }
        switch job.start {
        case .earliest: return partition.logStartOffset
        case .latest, .timestamp, .age: return partition.lastStableOffset
        case .offsets(let offsets): return offsets[number]
        case .committed:
            let offsets = context.broker.offsets(ofGroup: job.key.group)
            if let committed = offsets.offset(of: key) { return committed.offset }
            let isYoung = partition.logStartOffset == 0 && partition.byteCount < SubscriptionStart.youngPartitionBytes
            return isYoung || offsets.contains(topic: key.topic) ? partition.logStartOffset : partition.lastStableOffset
        }
    }

    /// Searches the next partition of the first job in `searching`.
    private func search(_ job: Job) {
        guard job.offsets.count < job.partitionCount, case .timestamp(let time) = job.start else {
            return ready.append(searching.removeFirst())
        }
        let key = PartitionKey(topic: job.key.topic, partition: UInt32(job.offsets.count))
        let last = offset(ofPartition: key.partition, job)
        context.charge(Steps.request)
        isSearchRunning = true
        TimestampLookup(context.replica, key, reaching: max(time, 0)) { [self] outcome in
            guard context.isOpen else { return }
            isSearchRunning = false
            searching.removeFirst()
            switch outcome {
            case .found(let record): job.offsets.append(record.offset)
            case .none: job.offsets.append(last)
            case .unreadable: return end(job, .failure(.unreadable))
            }
            searching.append(job)
        }.run()
    }

    private func end(_ job: Job, _ result: Result<Void, SubscriptionError>) {
        if !job.resets { creations[job.key] = nil }
        pending = (pending.partitions - job.partitionCount, pending.replies - job.replies.count)
        for reply in job.replies { reply(result) }
    }

    /// Forgets the jobs that are not in the log, and returns their replies.
    func close() -> [SubscriptionReply<Void>] {
        creations = [:]
        return (Array(ready.takeAll()) + searching.takeAll()).flatMap(\.replies)
    }
}

extension SubscriptionError {
    /// Converts the error of `QueueLog.propose`.
    init(_ error: QueueError) {
        if case .broker(let refusal) = error { self = .refused(refusal) } else { self = .notLeading }
    }
}

import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastQueues
import HoldfastRecords
import HoldfastReports
import HoldfastSystemIO

/// Lag of a consumer group, summed over some of its partitions.
package struct GroupLag {
    package var end: Int64 = 0
    package var records: Int64 = 0
    /// Age of the oldest unread batch; nil if the age in one of the partitions is not known yet.
    package var milliseconds: Int64? = 0
    /// Messages of the partitions that have a subscription; nil if none has.
    package var shared: SubscriptionCounts?
    /// Message counts of the partitions. Dead letters belong to the whole group, so here they count as done.
    package var counts = MessageCounts()
    /// False if members read partitions in which the group has no position. Its lag there is unknown.
    package var isComplete = true

    package static var zero: GroupLag { GroupLag() }

    package static func + (left: GroupLag, right: GroupLag) -> GroupLag {
        let oldest = left.milliseconds.flatMap { age in right.milliseconds.map { max($0, age) } }
        var counts = left.counts
        counts.add(partition: right.counts)
        return GroupLag(
            end: left.end + right.end, records: left.records + right.records, milliseconds: oldest,
            shared: left.shared?.adding(right.shared) ?? right.shared, counts: counts,
            isComplete: left.isComplete && right.isComplete)
    }

    package func report<Fields: GroupStateFields>() -> Report<Fields> {
        let lag = isComplete || records > 0 ? records : nil
        let sums: Report<Fields> = [
            \.committed: end - records, \.end: end, \.lag: lag, \.lagMilliseconds: milliseconds,
        ]
        guard let shared else { return sums }
        return sums + [\.shared: shared]
    }
}

/// Computes the lag of consumer groups from the state that this node has applied. It never waits for the disk.
package final class GroupLagReader: AdminHandler {
    private struct BatchPosition: Hashable {
        let key: PartitionKey
        let offset: Int64
    }

    /// Maximum number of concurrent disk reads.
    private static let maximumPendingReads = 16
    /// Maximum number of concurrent downloads of a remote segment's index. They are counted apart, because a bucket may
    /// hang.
    private static let maximumPendingDownloads = 4
    private static let maximumMarkers = 100_000

    package let context: AdminContext
    private var pendingReads = 0
    private var pendingDownloads = 0
    /// Cache of whether the batch at a position is a transaction marker. Only batches of a marker's size have an entry.
    private var markers: [BatchPosition: Bool] = [:]

    package init(_ context: AdminContext) { self.context = context }

    /// Calls `completion` with the names of all groups. A worker thread sorts them.
    package func sortGroupNames(_ completion: @escaping ([ByteString]) -> Void) {
        let names = groupNames
        let subscriptions = broker.subscriptions.all
        replica.compute({ Set(names + subscriptions.map(\.group)).sorted() }, completion)
    }

    /// Number of offsets that wait for their first delivery.
    ///
    /// A transaction marker at the position does not count. Consumers commit the offset after their last record, so a
    /// caught-up group would otherwise show lag whenever transactional producers pause.
    private func records(behind position: GroupPosition, in partition: PartitionState) -> Int64 {
        let count = position.backlog(in: partition)
        let first = BatchPosition(key: position.key, offset: partition.endOffset - count)
        return count > 0 && (partition.isRemoteGap(at: first.offset) || isMarker(first)) ? count - 1 : count
    }

    /// Whether the batch at `position` is a transaction marker. If the batch is not in memory, returns false and starts
    /// a background read, so that a later call has the result.
    private func isMarker(_ position: BatchPosition) -> Bool {
        if let known = markers[position] { return known }
        guard let range = replica.reader.locateInMemory(position.key, at: position.offset),
            range.length == RecordBatch.markerBytes, pendingReads < Self.maximumPendingReads
        else { return false }
        if markers.count >= Self.maximumMarkers { markers = [:] }
        pendingReads += 1
        replica.reader.read(range) { [self] batch in
            pendingReads -= 1
            markers[position] = batch.map { RecordBatchFields($0).isControl }
        }
        return markers[position] ?? false
    }

    package func lag(of positions: [GroupPosition], withAge: Bool = true) -> GroupLag {
        positions.compactMap { lag(of: $0, withAge: withAge) }.reduce(GroupLag(), +)
    }

    /// Lag in one partition; nil if there is no such partition. In a subscription, all unsettled messages count, but
    /// the age is that of the oldest one that was never delivered.
    package func lag(of position: GroupPosition, withAge: Bool = true) -> GroupLag? {
        guard let partition = broker.partition(position.key) else { return nil }
        guard position.isKnown else {
            let start = partition.logStartOffset
            var lag = GroupLag(end: start, isComplete: partition.endOffset == start)
            lag.counts.done = start
            return lag
        }
        let end = partition.endOffset
        let count = records(behind: position, in: partition)
        let age = count > 0 && withAge ? age(ofBatchAt: end - count, position.key) : 0
        var lag = GroupLag(end: end, records: count, milliseconds: age)
        if let id = position.subscription {
            guard let stored = broker.subscriptions[id] else { return nil }
            let shared = subscriptionCounts(of: stored, at: position, backlog: count)
            lag.records = Int64(shared.backlog + shared.inFlight + shared.retrying + shared.deadPending)
            lag.shared = shared
        }
        lag.counts = messageCounts(of: position, lag)
        if count > 0, end - count == partition.lastStableOffset {
            lag.counts.blocker = broker.blocker(of: partition, now: hub.agreedMilliseconds) ?? lag.counts.blocker
        }
        return lag
    }

    private func subscriptionCounts(of stored: Subscription, at position: GroupPosition, backlog: Int64)
        -> SubscriptionCounts
    {
        // Only the leader knows which of the delivered messages wait for a retry.
        var counts = SubscriptionCounts()
        counts.backlog = Int(backlog)
        counts.inFlight = position.unsettledCount
        counts = subscriptionManager?.counts(of: stored, partition: position.key.partition) ?? counts
        counts.deleted = Int(position.missed)
        return counts
    }

    private func messageCounts(of position: GroupPosition, _ lag: GroupLag) -> MessageCounts {
        var counts = MessageCounts()
        counts.missed = position.missed
        counts.skipped = position.note?.skipped ?? 0
        counts.unverified = position.note?.unverified ?? 0
        // This can be negative: a group's first position in a topic also includes the `missed` offsets of the
        // partitions in which the group has no position.
        counts.done = lag.end - lag.records - position.missed - counts.skipped - counts.unverified
        if let shared = lag.shared {
            counts.backlog = Int64(shared.backlog)
            counts.inFlight = Int64(shared.inFlight)
            counts.retrying = Int64(shared.retrying)
            counts.deadPending = Int64(shared.deadPending)
            counts.blocker = shared.deadLetterProblem.map { .deadLetters($0) }
            if counts.blocker == nil, shared.isAtLimit { counts.blocker = .unacknowledged }
        } else if broker.name(ofTopic: position.key.topic)?.hasPrefix(".RETRY.") == true {
            counts.retrying = lag.records
        } else {
            counts.backlog = lag.records
        }
        return counts
    }

    /// Turns the sum of a group's positions into the group's lag and message counts. `assigned` has the partitions that
    /// its members read. `hasAllTopics` is false if the sum covers only one of its topics.
    package func complete(_ sum: GroupLag, of group: GroupView, assigned: [PartitionKey], hasAllTopics: Bool)
        -> GroupLag
    {
        var lag = sum
        let record = broker.record(ofGroup: group.name)
        for key in assigned where record.position(in: key) == nil {
            guard let partition = broker.partition(key), partition.endOffset > partition.logStartOffset else {
                continue
            }
            lag.isComplete = false
            lag.counts.blocker = lag.counts.blocker ?? broker.blocker(of: partition, now: hub.agreedMilliseconds)
        }
        if group.memberCount > 0, broker.offsets(ofGroup: group.name).isEmpty {
            lag.isComplete = lag.isComplete && broker.subscriptions.has(group: group.name)
        }
        if hasAllTopics, let topic = broker.retryTopic(ofGroup: group.name) {
            var copies = Int64(replica.leader?.queues?.delayedRetries(for: topic) ?? 0)
            let partition = broker.partition(PartitionKey(topic: topic, partition: 0))
            // A group has no position in its retry topic until a consumer comes. All retries there still wait for it.
            let hasPosition = record.kind(inTopic: topic) != nil
            if !hasPosition, let partition { copies += partition.endOffset - partition.logStartOffset }
            lag.counts.retrying += copies
            // Each retry is a copy of a message that the group has committed, although its work has failed.
            lag.counts.done -= copies + (hasPosition ? partition?.endOffset ?? 0 : 0)
        }
        if hasAllTopics, let topic = group.report?.deadLetterTopic.flatMap(broker.topic(named:)) {
            lag.counts.dead = topic.partitions.reduce(0) { $0 &+ $1.endOffset }
        }
        lag.counts.done = max(lag.counts.done - lag.counts.dead, 0)
        if lag.counts.blocker == nil, group.memberCount == 0, lag.counts.inFlight == 0, lag.records > 0 {
            lag.counts.blocker = .noConsumer
        }
        return lag
    }

    /// Age of the batch at `offset`, in milliseconds. If the offset index is not in memory, returns nil and starts
    /// loading the index for a later call.
    private func age(ofBatchAt offset: Int64, _ key: PartitionKey) -> Int64? {
        let range = replica.reader.locateInMemory(key, at: offset)
        if range == nil, broker.partition(key)?.remoteSegment(holding: offset) != nil {
            guard pendingDownloads < Self.maximumPendingDownloads else { return nil }
            pendingDownloads += 1
            replica.reader.prefetchIndex(key, at: offset) { [self] in pendingDownloads -= 1 }
        } else if range == nil, pendingReads < Self.maximumPendingReads {
            pendingReads += 1
            replica.reader.prefetchIndex(key, at: offset) { [self] in pendingReads -= 1 }
        }
        // A batch without a timestamp has -1 there; report its age as 0.
        return range.map { $0.maxTimestamp < 0 ? 0 : max(hub.agreedMilliseconds - $0.maxTimestamp, 0) }
    }
}

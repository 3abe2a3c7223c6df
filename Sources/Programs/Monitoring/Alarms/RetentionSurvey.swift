import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode

/// Unread records of one group in one topic, as far as they matter for retention.
package struct RetentionFinding {
    package let group: ByteString
    package let topic: ByteString
    package var unread: Int64 = 0
    /// Number of offsets that are due for deletion, but that the group has not finished.
    package var overdue: Int64 = 0
    /// Time until retention reaches the first unread record; nil if that is not near.
    var timeLeft: Duration?
    /// Bytes that a partition can take until retention reaches the first unread record; nil if that is not near.
    var bytesLeft: Int64?

    /// Whether the group delays the deletion of more records than `other`. The name decides a tie, so all nodes agree.
    func holdsMore(than other: RetentionFinding) -> Bool {
        (overdue, unread, other.group, other.topic) > (other.overdue, other.unread, group, topic)
    }

    func isMoreUrgent(than other: RetentionFinding) -> Bool {
        (urgency, bytesLeft ?? .max, group, topic) < (other.urgency, other.bytesLeft ?? .max, other.group, other.topic)
    }

    /// A size limit has no known time, and may be reached at any moment.
    private var urgency: Duration { bytesLeft == nil ? timeLeft ?? .zero : .zero }
}

/// Compares the positions of a topic's groups with its retention, in small steps.
///
/// In a topic that keeps unread records, it finds each group that is behind. In other topics, it finds the groups whose
/// next record is near its deletion.
struct RetentionSurvey {
    private let lags: GroupLagReader
    private let topic: UInt32
    private let readers: [ByteString]
    /// Returns the offset from which on a group counts as caught up. It is called once for each partition.
    private let expectedOffset: (PartitionKey) -> Int64
    private var partition: UInt32 = 0
    private var nextReader = 0
    private var expected: Int64 = 0
    /// Outlook of the current partition.
    private var outlook = RetentionOutlook()
    let keepsUnread: Bool
    private(set) var findings: [ByteString: RetentionFinding] = [:]

    init(topic: UInt32, _ lags: GroupLagReader, expectedOffset: @escaping (PartitionKey) -> Int64) {
        let settings = lags.broker.settings(ofTopic: topic)
        let hasLimit = settings.deletesOldRecords && max(settings.retentionMilliseconds, settings.retentionBytes) >= 0
        self.lags = lags
        self.topic = topic
        self.expectedOffset = expectedOffset
        keepsUnread = lags.broker.waitsForGroups(topic: topic)
        readers = hasLimit && lags.broker.isQueue(topic: topic) == false ? lags.broker.readers(ofTopic: topic) : []
    }

    /// Like `holder`, without the idle groups of a topic with the built-in retention: their records block no writes.
    var blocker: RetentionFinding? {
        guard !lags.broker.keepsUnread(topic: topic) else { return holder }
        let active = findings.values.filter { keepsUnread && lags.hub.replica.isSubscribed($0.group, topic) }
        return active.min { $0.holdsMore(than: $1) }
    }

    /// The group that keeps the most records in the topic; nil if the topic keeps none for a group.
    var holder: RetentionFinding? { keepsUnread ? findings.values.min { $0.holdsMore(than: $1) } : nil }

    /// Looks at one group in one partition, or passes a partition. Returns false at the end.
    mutating func advance() -> Bool {
        let key = PartitionKey(topic: topic, partition: partition)
        guard !readers.isEmpty, let state = lags.broker.partition(key) else { return false }
        if nextReader == 0 {
            expected = expectedOffset(key)
            outlook = lags.broker.retentionOutlook(of: key, at: lags.hub.agreedMilliseconds)
            // Most partitions are far from their limits, whatever their groups have read.
            if !outlook.concernsRecords(from: state.logStartOffset), !lags.broker.keepsUnread(topic: topic) {
                partition += 1
                return true
            }
        }
        visit(readers[nextReader], key, state)
        nextReader = (nextReader + 1) % readers.count
        if nextReader == 0 { partition += 1 }
        return true
    }

    private mutating func visit(_ group: ByteString, _ key: PartitionKey, _ state: PartitionState) {
        let broker = lags.broker
        let position = broker.position(ofGroup: group, in: key)
        let first = max(position?.finishedEnd ?? 0, state.logStartOffset)
        // Consumers need not commit past the markers and the aborted records at a partition's end.
        guard first < state.committedEnd, position?.finishedEnd ?? first < expected else { return }
        // Running Kafka consumers may have begun at the end. Some commit only after they have read a record.
        if position == nil, !broker.keepsUnread(topic: topic), broker.group(named: group)?.memberCount ?? 0 > 0,
            !broker.record(ofGroup: group).beginsAtOldest(in: key)
        {
            return
        }
        let step = outlook.step(at: first)
        let holdsRecords = broker.keepsUnread(topic: topic) || keepsUnread && outlook.dueEnd > first
        guard holdsRecords || step != nil else { return }
        let unread = position.flatMap { lags.lag(of: $0, withAge: false)?.records } ?? state.endOffset - first
        guard unread > 0 else { return }
        var finding = findings[group] ?? RetentionFinding(group: group, topic: broker.name(ofTopic: topic) ?? "")
        finding.unread += unread
        finding.overdue += max(min(outlook.dueEnd, state.committedEnd) - first, 0)
        finding.timeLeft = [finding.timeLeft, step?.timeLeft].compactMap { $0 }.min()
        finding.bytesLeft = [finding.bytesLeft, step?.bytesLeft].compactMap { $0 }.min()
        findings[group] = finding
    }
}

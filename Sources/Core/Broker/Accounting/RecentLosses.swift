import HoldfastBytes

/// The queues, groups and transactions that have lost messages most recently. Alarms come from this short list, so a
/// new leader raises them without a scan.
package struct RecentLosses: Equatable, Sendable {
    package enum Subject: Comparable, Sendable {
        case queue(UInt32)
        case group(ByteString)
        case deletedQueue(QueueName)
        /// A transactional id, and the first topic in which its transaction had records.
        case transaction(ByteString, topic: UInt32)
    }

    package enum Kind: UInt8, CaseIterable, Sendable, BinaryCodable {
        case refused
        case missed
        /// Dead letters were dropped, because they had no place to go.
        case undeliverable
        /// Messages were dropped by a limit or a rejection.
        case dropped
        /// Messages became dead letters because they were rejected or could not be delivered. Expiry and length limits
        /// do not count: applications use a time to live with a dead-letter exchange to delay messages.
        case failed
        /// A group has jumped over records that were still stored.
        case skipped
        /// A compaction has removed records that a group had not read, and that Kafka would still have kept.
        case compacted
        /// A client has purged or deleted a queue that had messages.
        case purged, deleted
        /// The leader has deleted a queue that had messages, because of `x-expires`.
        case queueExpired
        /// The offsets of an idle group have expired while it had unread records.
        case offsetsExpired
        /// A transaction was aborted by its timeout, or by an operator. These two count transactions, not messages.
        case timedOut, aborted
        /// The offsets of an idle group have expired after it had read everything. This is no loss yet.
        case caughtUpAtExpiry
        /// A group has committed again after all its offsets had expired. This counts returns, not messages.
        case returnedAfterExpiry

        /// Whether a few such losses are normal, so that an alarm needs more than half of the recent messages to be
        /// lost.
        fileprivate var isOrdinary: Bool { self == .dropped || self == .failed }
    }

    package struct Entry: Equatable, Sendable {
        /// Minimum number of lost and of finished messages before the ratio of the two can raise an alarm.
        private static let minimumCount: Int64 = 10
        private static let halfLife = Duration.seconds(30)

        package let subject: Subject
        package let kind: Kind
        /// Time of the last loss by the log's clock, in milliseconds since 1970.
        package fileprivate(set) var lastAt: Int64
        /// Lost messages. For an ordinary kind, this number and `finished` are halved regularly, so that recent
        /// messages weigh most.
        package fileprivate(set) var lost: Int64 = 0
        /// Messages that were finished in any way since the first loss.
        fileprivate var finished: Int64 = 0
        fileprivate var halvedAt: Int64

        /// Whether an operator should know of the loss.
        package var isNotable: Bool {
            !kind.isOrdinary || min(lost, finished) >= Self.minimumCount && lost > finished / 2
        }

        fileprivate mutating func add(lost more: Int64, finished others: Int64, now: Int64) {
            var periods = (now &- halvedAt) / Self.halfLife.wholeMilliseconds
            if periods != 0 { halvedAt = now }
            // Small counts are not halved. Otherwise a slow queue would never reach `minimumCount`.
            while kind.isOrdinary, periods > 0, max(lost, finished) >= 4 * Self.minimumCount {
                lost /= 2
                finished /= 2
                periods -= 1
            }
            lost = lost.saturatingAdding(more)
            finished = finished.saturatingAdding(others)
        }
    }

    /// Time for which a loss counts as recent.
    package static let lifetime = Duration.minutes(10)
    /// Maximum number of entries of each kind.
    package static let maximumCount = 32

    /// Entries, sorted by subject.
    package private(set) var entries: [Entry] = []

    package func entries(of subject: Subject) -> ArraySlice<Entry> { entries[positions(of: subject)] }

    private func positions(of subject: Subject) -> Range<Int> {
        let first = entries.lowerBound { $0.subject < subject }
        var end = first
        while end < entries.count, entries[end].subject == subject { end += 1 }
        return first..<end
    }

    mutating func add(lost count: Int64, _ kind: Kind, of subject: Subject, now: Int64) {
        guard count > 0 else { return }
        let position = positions(of: subject).first { entries[$0].kind == kind } ?? insert(kind, of: subject, now: now)
        entries[position].lastAt = now
        entries[position].add(lost: count, finished: 0, now: now)
    }

    /// Counts finished messages, including the lost ones. Call it after `add(lost:)`.
    mutating func add(finished count: Int64, of subject: Subject, now: Int64) {
        for position in positions(of: subject) { entries[position].add(lost: 0, finished: count, now: now) }
    }

    /// Raises the number of finished messages to at least that of the lost ones.
    mutating func countLostAsFinished(of subject: Subject) {
        for position in positions(of: subject) {
            entries[position].finished = max(entries[position].finished, entries[position].lost)
        }
    }

    mutating func remove(_ subject: Subject) { entries.removeSubrange(positions(of: subject)) }

    /// Returns whether the subject had an entry of these kinds.
    mutating func remove(_ kinds: Kind..., of subject: Subject) -> Bool {
        let found = positions(of: subject).filter { kinds.contains(entries[$0].kind) }
        for position in found.reversed() { entries.remove(at: position) }
        return !found.isEmpty
    }

    /// Adds an entry, and returns its position. If the list is full, the entry with the oldest loss makes room. A
    /// notable one counts as an hour younger, so that many harmless losses do not hide it.
    private mutating func insert(_ kind: Kind, of subject: Subject, now: Int64) -> Int {
        let bonus = Duration.seconds(3_600).wholeMilliseconds
        let rank = { (entry: Entry) in entry.lastAt.saturatingAdding(entry.isNotable ? bonus : 0) }
        let rivals = entries.indices.filter { entries[$0].kind == kind }
        if rivals.count >= Self.maximumCount, let least = rivals.min(by: { rank(entries[$0]) < rank(entries[$1]) }) {
            entries.remove(at: least)
        }
        let position = positions(of: subject).upperBound
        entries.insert(Entry(subject: subject, kind: kind, lastAt: now, halvedAt: now), at: position)
        return position
    }
}

extension RecentLosses.Entry: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch subject {
        case .group(let name): writer.write(0 as UInt8, name)
        case .queue(let number): writer.write(1 as UInt8, number)
        case .deletedQueue(let name): writer.write(2 as UInt8, name)
        case .transaction(let name, let topic): writer.write(3 as UInt8, name, topic)
        }
        writer.write(kind, lastAt, lost, finished, halvedAt)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        switch try reader.uint8() {
        case 0: subject = .group(try reader.read())
        case 1: subject = .queue(try reader.read())
        case 2: subject = .deletedQueue(try reader.read())
        case 3: subject = .transaction(try reader.read(), topic: try reader.read())
        case let other: throw .badValue("subject of a loss", Int64(other))
        }
        kind = try reader.read()
        lastAt = try reader.read()
        lost = try reader.nonNegative()
        finished = try reader.nonNegative()
        halvedAt = try reader.read()
    }
}

extension RecentLosses: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(entries) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        entries = try reader.read()
        if !entries.isAscending({ $0.subject <= $1.subject }) { throw .badValue("order of recent losses", 0) }
    }
}

import HoldfastBytes

/// Offsets that a group's next commit passes, although the leader has not seen the group fetch them.
package struct OffsetGap: Equatable, Sendable {
    package let key: PartitionKey
    /// Offset after the gap. The gap begins at `GroupRecord.expectedStart`.
    package let end: Int64
    /// True if the consumer has jumped over the gap; false if it may have read the records.
    package let isSkipped: Bool

    package init(key: PartitionKey, end: Int64, isSkipped: Bool) {
        self.key = key
        self.end = end
        self.isSkipped = isSkipped
    }
}

/// Facts about a group in one partition that a committed offset cannot express. Most partitions need no note.
package struct PartitionNote: Equatable, Sendable {
    package let key: PartitionKey
    /// First offset that the group must read while it has no committed offset here. Its client chooses the start then.
    /// The value is `Int64.max` after the offset was deleted, and nil if the client has no choice.
    var firstDue: Int64?
    private var latestGap: Range<Int64> = 0..<0
    private var isLatestSkipped = false
    /// Number of offsets in all gaps that the group has skipped.
    package private(set) var skipped: Int64 = 0
    /// Number of offsets in all other gaps.
    package private(set) var unverified: Int64 = 0

    init(key: PartitionKey) { self.key = key }

    var isEmpty: Bool { firstDue == nil && skipped == 0 && unverified == 0 }

    /// First skipped offset that the group can still read; nil if there is none.
    package func firstSkipped(in partition: PartitionState) -> Int64? {
        let first = max(latestGap.lowerBound, partition.logStartOffset)
        return isLatestSkipped && first < latestGap.upperBound ? first : nil
    }

    /// Counts the part of a gap that is not counted yet, and returns its size.
    mutating func add(_ gap: OffsetGap, from start: Int64) -> Int64 {
        // An aborted transaction may have left an unverified gap, which now turns out to be skipped.
        if gap.isSkipped, !isLatestSkipped { shortenLatestGap(to: start) }
        let first = max(start, latestGap.upperBound)
        guard first < gap.end else { return 0 }
        latestGap = first..<gap.end
        isLatestSkipped = gap.isSkipped
        count(gap.end - first)
        return gap.end - first
    }

    /// A commit before the end of the latest gap makes the rest of that gap part of the backlog again.
    mutating func onCommitted(_ offset: Int64) {
        firstDue = nil
        shortenLatestGap(to: offset)
    }

    private mutating func shortenLatestGap(to offset: Int64) {
        let end = min(max(offset, latestGap.lowerBound), latestGap.upperBound)
        count(end - latestGap.upperBound)
        latestGap = latestGap.lowerBound..<end
    }

    private mutating func count(_ change: Int64) {
        if isLatestSkipped {
            skipped = max(skipped.saturatingAdding(change), 0)
        } else {
            unverified = max(unverified.saturatingAdding(change), 0)
        }
    }
}

extension OffsetGap: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(key, end, isSkipped) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(key: try reader.read(), end: try reader.read(), isSkipped: try reader.read())
    }
}

extension PartitionNote: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(key, firstDue, latestGap.lowerBound, latestGap.upperBound, isLatestSkipped, skipped, unverified)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        key = try reader.read()
        firstDue = try reader.read()
        let first: Int64 = try reader.nonNegative()
        let end: Int64 = try reader.read()
        guard first <= end else { throw .badValue("end of a gap", end) }
        latestGap = first..<end
        isLatestSkipped = try reader.read()
        skipped = try reader.nonNegative()
        unverified = try reader.nonNegative()
    }
}

extension PartitionState {
    /// Whether a consumer can continue at `commit`. Otherwise its `auto.offset.reset` decides.
    package func isInRange(_ commit: CommittedOffset?) -> Bool {
        commit.map { $0.offset >= logStartOffset && $0.offset <= endOffset } ?? false
    }
}

extension BrokerState {
    /// Topics in which these offsets are the group's first.
    func newTopics(in committed: [CommittedOffset], of group: ByteString) -> [UInt32] {
        let old = offsets[group]?.offsets
        let new = committed.compactMap { old?.contains(topic: $0.key.topic) == true ? nil : $0.key.topic }
        return new.isEmpty ? [] : new.uniqued { $0 }
    }

    /// Partitions that have records, and that the group's first commit in their topic leaves out.
    func partitionsLeftOut(by committed: [CommittedOffset], of group: ByteString) -> [(key: PartitionKey, end: Int64)] {
        let topics = newTopics(in: committed, of: group)
        if topics.isEmpty { return [] }
        let named = Set(committed.map(\.key))
        var found: [(key: PartitionKey, end: Int64)] = []
        for topic in topics {
            guard let slot = directory.slot(topic) else { continue }
            for (number, state) in directory.topics[slot].partitions.enumerated()
            where state.endOffset > state.logStartOffset {
                let key = PartitionKey(topic: topic, partition: UInt32(number))
                if !named.contains(key) { found.append((key, state.endOffset)) }
            }
        }
        return found
    }

    /// See `GroupRecord.expectedStart`.
    func expectedStart(of name: ByteString, in key: PartitionKey) -> Int64? {
        guard let group = offsets[name], let slot = directory.slot(key.topic), directory.hasPartition(key) else {
            return nil
        }
        let state = directory.topics[slot].partitions[Int(key.partition)]
        let commit = group.offsets.offset(of: key)
        guard !state.isInRange(commit), group.offsets.contains(topic: key.topic),
            directory.topics[slot].queue?.marks.contains(.isStream) != false,
            subscriptions.id(group: name, topic: key.topic) == nil
        else { return nil }
        return max(commit?.finishedEnd ?? group.note(of: key)?.firstDue ?? 0, state.logStartOffset)
    }

    mutating func count(_ gaps: [OffsetGap], of name: ByteString, by author: Principal) {
        guard let slot = offsets.slot(name) else { return }
        for gap in gaps where gap.end <= partition(gap.key)?.endOffset ?? 0 {
            guard let start = expectedStart(of: name, in: gap.key) else { continue }
            var added: Int64 = 0
            offsets.update(slot, by: author) { $0.updateNote(of: gap.key) { added = $0.add(gap, from: start) } }
            if gap.isSkipped { onSkipped(added, by: name) }
        }
    }
}

import HoldfastBytes

/// Offset at which a group's first consumer has begun to read a partition, by its `auto.offset.reset`.
package struct GroupStart: Equatable, Sendable {
    static let memoryBytes = 32

    package let key: PartitionKey
    let offset: Int64
    /// Number of partitions that the topic had then.
    let partitionCount: UInt32
    /// Whether the consumer has only asked for the partition's end, and was not seen to read there. Such a start is no
    /// position of the group. It answers the next consumer's request for the end, so it can never skip a record.
    let isTentative: Bool

    package init(key: PartitionKey, offset: Int64, partitionCount: UInt32, isTentative: Bool = false) {
        self.isTentative = isTentative
        self.key = key
        self.offset = offset
        self.partitionCount = partitionCount
    }
}

/// The starts of a Kafka group in the partitions in which it has not committed yet. Without them, a consumer with
/// `auto.offset.reset=latest` would skip all that arrives while it restarts.
///
/// A start holds back no retention. It *lapses* when the group has had an hour to read the record there, and has
/// committed nothing in the topic. Such a group only listens, and must not get the same records after each restart.
struct GroupStarts: Equatable, Sendable {
    fileprivate static let patience = Duration.hours(1)
    private static let maximumSpans = 8

    /// Starts, sorted by partition.
    private(set) var all: [GroupStart] = []
    /// Past periods in which the group had members and starts.
    private var attendance = TimeSpans()
    /// Start of the current such period, in milliseconds since 1970.
    private var presentSince: Int64?

    init() {}

    /// Adds starts. A partition keeps its lowest one, and prefers one that is not tentative.
    mutating func add(_ new: [GroupStart]) {
        all = (all + new).sorted {
            ($0.key, $0.isTentative ? 1 : 0, $0.offset) < ($1.key, $1.isTentative ? 1 : 0, $1.offset)
        }.uniqued(by: \.key)
    }

    mutating func remove(where isRemoved: (PartitionKey) -> Bool) {
        all.removeAll { isRemoved($0.key) }
        if all.isEmpty { self = Self() }
    }

    mutating func noteMembers(_ hasMembers: Bool, now: Int64) {
        if hasMembers, !all.isEmpty { presentSince = presentSince ?? now }
        if !hasMembers, let start = presentSince.take() {
            attendance.add(from: start, to: now, limit: Self.maximumSpans, mergesGap: false)
        }
    }

    /// The start in a partition. It is 0 if the partition was added after the group had begun in its topic.
    func offset(in key: PartitionKey, withTentative: Bool) -> Int64? {
        if let own = all.dropFirst(all.lowerBound { $0.key < key }).first, own.key == key {
            return withTentative || !own.isTentative ? own.offset : nil
        }
        let sibling = all.dropFirst(all.lowerBound { $0.key.topic < key.topic }).first
        return sibling.flatMap { $0.key.topic == key.topic && key.partition >= $0.partitionCount ? 0 : nil }
    }

    /// Periods from `time` on in which the group had members.
    fileprivate func presence(from time: Int64, now: Int64) -> [Range<Int64>] {
        var spans = attendance
        if let presentSince { spans.add(from: presentSince, to: now, limit: .max, mergesGap: false) }
        return spans.parts(from: time)
    }
}

extension BrokerState {
    /// Call this when the group commits in these partitions, or when its offsets there are deleted.
    mutating func forgetStarts(of group: ByteString, in keys: some Swift.Sequence<PartitionKey>) {
        guard let slot = groups.slot(group), !groups[slot].starts.all.isEmpty else { return }
        let keys = Set(keys)
        groups[slot].starts.remove(where: keys.contains)
    }

    mutating func begin(_ name: ByteString, at starts: [GroupStart], by author: Principal) -> ApplyResult {
        guard let slot = groups.slot(name) else { return .refused(.unknownGroup) }
        let new = starts.filter { offsets[name]?.offsets.offset(of: $0.key) == nil }
        groups.update(slot, by: author) { [directory, clock] group in
            group.starts.add(new)
            group.starts.remove { !directory.hasPartition($0) }
            group.starts.noteMembers(group.memberCount > 0, now: clock)
        }
        return .done
    }
}

extension Broker {
    /// Offset at which the group has begun in a partition, even if that start has lapsed; nil if none is logged.
    func start(ofGroup name: ByteString, in key: PartitionKey, withTentative: Bool = false) -> Int64? {
        state.groups[name]?.starts.offset(in: key, withTentative: withTentative)
    }

    /// Whether the group has had members for `GroupStarts.patience` since the record at `offset` was stored. The
    /// result depends on this node's index, so `apply` must not use it.
    func hasIgnored(_ offset: Int64, in key: PartitionKey, group name: ByteString, now: Int64) -> Bool {
        guard let partition = partition(key), offset < partition.endOffset, let group = state.groups[name] else {
            return false
        }
        var index = UInt64.zero
        if offset >= partition.localStartOffset {
            partition.forEachBatchGroup { batches in
                index = partition.storedBefore.index(before: batches.endOffset) ?? batches.lastIndex
                return batches.endOffset <= offset
            }
        }
        let presence = group.starts.presence(from: state.storageTimes.time(reaching: index) ?? clock, now: now)
        return presence.reduce(0) { $0 + state.downtime.timeOutside(in: $1) } >= GroupStarts.patience.wholeMilliseconds
    }
}

extension GroupStart: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(key, offset, partitionCount, isTentative) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(
            key: try reader.read(), offset: try reader.nonNegative(), partitionCount: try reader.read(),
            isTentative: try reader.read())
    }
}

extension GroupStarts: BinaryCodable {
    func encode(into writer: inout ByteWriter) { writer.write(all, attendance, presentSince) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        all = try reader.read()
        attendance = try reader.read()
        presentSince = try reader.read()
        if !all.isAscending({ $0.key < $1.key }) { throw .badValue("order of starts", 0) }
    }
}

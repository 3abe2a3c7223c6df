import HoldfastBytes
import HoldfastRecords

/// Identity of a timeline: the objects that one cluster has written to a bucket. It is random.
package struct TimelineID: Hashable, Comparable, Sendable {
    package let rawValue: UInt64

    package init(_ rawValue: UInt64) { self.rawValue = rawValue }

    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
}

/// Identity of one leader's uploads. It is in the name of each object, so two leaders never write the same name.
package struct WriterID: Hashable, Comparable, Sendable {
    /// Index of the entry that has logged the writer. Earlier writers have uploaded only entries before it.
    package let index: UInt64
    /// Random number. Two clones of a cluster may log a writer at the same index.
    package let token: UInt64

    package init(index: UInt64, token: UInt64) {
        self.index = index
        self.token = token
    }

    package static func < (left: Self, right: Self) -> Bool { (left.index, left.token) < (right.index, right.token) }
}

/// A *base backup*: the broker's state after entry `last`, stored as objects. A restore from it needs the entries from
/// `first` on, which have the records.
package struct BaseBackup: Hashable, Sendable {
    package let first: UInt64
    package let last: UInt64
    /// `Broker.clock` of the state, in milliseconds since 1970.
    package let timeMs: Int64
    /// Size of the encoded state, in bytes.
    package let stateLength: UInt64
    package let writer: WriterID
    package let counter: UInt64

    package init(first: UInt64, last: UInt64, timeMs: Int64, stateLength: UInt64, writer: WriterID, counter: UInt64) {
        self.first = first
        self.last = last
        self.timeMs = timeMs
        self.stateLength = stateLength
        self.writer = writer
        self.counter = counter
    }
}

/// A base backup that has not expired.
package struct KeptBaseBackup: Equatable, Sendable {
    package let base: BaseBackup
    /// Latest time at which the base backup can have been made, in milliseconds since 1970. Its age, which is compared
    /// with `BackupSettings.keepTime`, counts from this time.
    package let madeAtMs: Int64
    /// `Broker.digestFormat` of the state. An upgrade changes it, and the leader then makes a new base backup.
    package let format: UInt32
    /// Last entry before the gap that follows the base backup; nil if no gap follows.
    package var end: UInt64?

    package init(_ base: BaseBackup, madeAtMs: Int64 = 0, format: UInt32 = 0, end: UInt64? = nil) {
        self.base = base
        self.madeAtMs = madeAtMs
        self.format = format
        self.end = end
    }
}

/// A deletion, a purge or a lowered limit, noted so that an operator can find the entry before it.
package struct Removal: Hashable, Sendable {
    package enum Kind: UInt8, Sendable, BinaryCodable {
        case topicDeleted, queueDeleted, queuePurged, recordsDeleted, retentionLowered, policyLowered
    }

    package let entry: UInt64
    package let timeMs: Int64
    package let kind: Kind
    /// Name of the topic or policy. A queue has its `QueueName.topicName`.
    package let name: ByteString

    package init(entry: UInt64, timeMs: Int64, kind: Kind, name: ByteString) {
        self.entry = entry
        self.timeMs = timeMs
        self.kind = kind
        self.name = name
    }
}

/// Replicated state of the continuous backup: what the bucket has, and what it must keep.
package struct BackupTimeline: Equatable, Sendable {
    /// Reason why the continuous backup has had to begin again.
    package enum Break: UInt8, Sendable, BinaryCodable {
        /// Entries were deleted before they were uploaded.
        case gap
        /// Another cluster writes to the previous timeline.
        case clone
        /// The previous timeline lacks objects that its newest base backup needs.
        case damage
    }

    package static let maximumWriters = 256
    package static let maximumRemovals = 1_000

    package let id: TimelineID
    /// The newest writers, ascending. The last one is the current writer. Never empty.
    package private(set) var writers: [WriterID]
    /// First entry after the last gap, or of the timeline.
    package private(set) var start: UInt64
    /// The *mark*: the bucket has got all entries from `start` through this one. Nodes keep the entries after it.
    package private(set) var mark: UInt64
    /// Time of the entry at `mark`, in milliseconds since 1970.
    package private(set) var markTimeMs: Int64
    /// Ascending by `last`.
    package private(set) var baseBackups: [KeptBaseBackup] = []
    /// Time of the oldest change that no base backup since `start` has; nil once there is one.
    package private(set) var exposedSinceMs: Int64?
    package private(set) var lastBreak: Break?
    package private(set) var lastBreakMs: Int64 = 0
    /// The first `maximumRemovals` removals after the mark.
    package private(set) var removals: [Removal] = []
    /// Last entry before the first change after the mark. The backup's own commands are no changes.
    package private(set) var savedThrough: UInt64
    /// Highest counter of a remote segment that the current writer has logged or released; 0 if there is none.
    package private(set) var segmentCounter: UInt64 = 0
    /// The retired remote segments of this timeline that a kept base backup may need, in the order of their retirement.
    package private(set) var retiredSegments: [RetiredRemoteSegment] = []
    /// The last run of consecutive entries with the backup's own commands.
    private var ownFirst: UInt64
    private var ownLast: UInt64

    package var writer: WriterID { writers[writers.count - 1] }

    /// Lowest `first` that a new base backup may have. If the newest one starts at entry 500, a sweep may delete the
    /// entries before 500. So a new leader must not start at 400, even if it still counts that entry as live.
    package var threshold: UInt64 { max(start, baseBackups.last?.base.first ?? 0) }

    /// Last entry through `applied` that is not one of the backup's own commands.
    package func lastChange(through applied: UInt64) -> UInt64 { applied == ownLast ? ownFirst &- 1 : applied }

    mutating func note(_ removal: Removal) {
        if removals.count < Self.maximumRemovals, removals.last != removal { removals.append(removal) }
    }

    /// Whether a later entry may still add the remote segment `id`: the current writer has neither logged nor released
    /// its counter. Any other segment of this timeline has been logged already, or never will be and is garbage.
    package func expects(_ id: RemoteSegmentID) -> Bool {
        id.timeline == self.id && id.writer == writer && id.counter > segmentCounter
    }

    /// Notes that the log has the remote segment `id`. Returns false if it was not expected.
    mutating func accept(_ id: RemoteSegmentID) -> Bool {
        guard expects(id) else { return false }
        segmentCounter = id.counter
        return true
    }

    /// Remote segments of other timelines are left out, because no sweep deletes them.
    mutating func retire(_ segments: ArraySlice<RemoteSegment>, at entry: UInt64) {
        for segment in segments where segment.id.timeline == id {
            retiredSegments.append(RetiredRemoteSegment(id: segment.id, entry: entry))
        }
    }

    /// Applies the command of the entry at `index`. A command that does not fit the state changes nothing.
    static func apply(_ command: TimelineCommand, to timeline: inout BackupTimeline?, index: UInt64, clock: Int64) {
        guard case .begin(let id, let token, let first, let reason) = command else {
            timeline?.apply(command, index: index, clock: clock)
            return
        }
        guard first >= 1, first <= index else { return }
        timeline = BackupTimeline(
            id: id, writers: [WriterID(index: index, token: token)], start: first, mark: first - 1, markTimeMs: clock,
            exposedSinceMs: timeline?.exposedSinceMs ?? clock, lastBreak: reason, lastBreakMs: clock,
            savedThrough: first - 1, ownFirst: index, ownLast: index)
    }

    private mutating func apply(_ command: TimelineCommand, index: UInt64, clock: Int64) {
        switch command {
        case .begin: break
        case .addWriter(let token):
            writers = writers.suffix(Self.maximumWriters - 1) + [WriterID(index: index, token: token)]
            segmentCounter = 0
        case .mark(let entry, let timeMs):
            guard entry > mark, entry < index else { break }
            mark = entry
            markTimeMs = timeMs
        case .skip(let first):
            guard first > mark + 1, first <= index else { break }
            for slot in baseBackups.indices where baseBackups[slot].end == nil { baseBackups[slot].end = mark }
            if !baseBackups.isEmpty {
                lastBreak = .gap
                lastBreakMs = clock
            }
            exposedSinceMs = exposedSinceMs ?? markTimeMs
            start = first
            mark = first - 1
        case .addBaseBackup(let kept):
            let base = kept.base
            guard base.first >= threshold, base.last <= mark, base.last >= baseBackups.last?.base.last ?? 0,
                kept.end == nil
            else { break }
            baseBackups.append(kept)
            exposedSinceMs = nil
        case .expire(let entry): baseBackups.removeFirst(baseBackups.dropLast().count { $0.base.last < entry })
        case .releaseRemoteSegments(let counter): segmentCounter = max(segmentCounter, counter)
        }
        if let oldest = baseBackups.first?.base.last, retiredSegments.first?.entry ?? .max <= oldest {
            retiredSegments.removeAll { $0.entry <= oldest }
        }
        if index != ownLast &+ 1 { ownFirst = index }
        ownLast = index
        savedThrough = max(savedThrough, mark)
        if savedThrough &+ 1 >= ownFirst { savedThrough = index }
        removals.removeAll { [mark] in $0.entry <= mark }
    }
}

/// Commands of the continuous backup. Only the leader's own task proposes them.
package enum TimelineCommand: Equatable, Sendable {
    /// Begins a timeline whose first entry is `first`, with its first writer. `reason` is nil for a cluster's first
    /// one.
    case begin(TimelineID, token: UInt64, first: UInt64, reason: BackupTimeline.Break?)
    case addWriter(token: UInt64)
    case mark(UInt64, timeMs: Int64)
    /// Gives up the entries from the mark to `first`, where the upload continues.
    case skip(first: UInt64)
    case addBaseBackup(KeptBaseBackup)
    /// Releases the base backups whose `last` is before this entry. The newest base backup stays.
    case expire(before: UInt64)
    /// Gives up the current writer's remote segments through this counter that are not logged. A sweep may then delete
    /// them.
    case releaseRemoteSegments(through: UInt64)
}

// MARK: Coding

extension ByteReader {
    /// Reads a log index or a size. Adding two of them cannot overflow.
    fileprivate mutating func index() throws(DecodeError) -> UInt64 {
        let value = try uint64()
        guard value < 1 << 62 else { throw .badValue("entry index", Int64(clamping: value)) }
        return value
    }
}

extension TimelineCommand: BinaryCodable {
    private enum Tag: UInt8, BinaryCodable {
        case begin, addWriter, mark, skip, addBaseBackup, expire, releaseRemoteSegments
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .begin(let id, let token, let first, let reason):
            writer.write(Tag.begin, id.rawValue, token, first, reason)
        case .addWriter(let token): writer.write(Tag.addWriter, token)
        case .mark(let entry, let timeMs): writer.write(Tag.mark, entry, timeMs)
        case .skip(let first): writer.write(Tag.skip, first)
        case .addBaseBackup(let base): writer.write(Tag.addBaseBackup, base)
        case .expire(let entry): writer.write(Tag.expire, entry)
        case .releaseRemoteSegments(let counter): writer.write(Tag.releaseRemoteSegments, counter)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        switch try reader.read() as Tag {
        case .begin:
            self = .begin(
                TimelineID(try reader.read()), token: try reader.read(), first: try reader.index(),
                reason: try reader.read())
        case .addWriter: self = .addWriter(token: try reader.read())
        case .mark: self = .mark(try reader.index(), timeMs: try reader.read())
        case .skip: self = .skip(first: try reader.index())
        case .addBaseBackup: self = .addBaseBackup(try reader.read())
        case .expire: self = .expire(before: try reader.index())
        case .releaseRemoteSegments: self = .releaseRemoteSegments(through: try reader.read())
        }
    }
}

extension BackupTimeline: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(id.rawValue, writers, start, mark, markTimeMs, baseBackups, exposedSinceMs, lastBreak, lastBreakMs)
        writer.write(removals, savedThrough, ownFirst, ownLast, segmentCounter, retiredSegments)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        id = TimelineID(try reader.read())
        writers = try reader.read()
        start = try reader.index()
        mark = try reader.index()
        markTimeMs = try reader.read()
        baseBackups = try reader.read()
        exposedSinceMs = try reader.read()
        lastBreak = try reader.read()
        lastBreakMs = try reader.read()
        removals = try reader.read()
        savedThrough = try reader.read()
        ownFirst = try reader.read()
        ownLast = try reader.read()
        segmentCounter = try reader.read()
        retiredSegments = try reader.read()
        if writers.isEmpty { throw .badValue("number of backup writers", 0) }
    }
}

extension WriterID: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(index, token) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        index = try reader.read()
        token = try reader.read()
    }
}

extension KeptBaseBackup: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(base.first, base.last, base.timeMs, base.stateLength, base.writer, base.counter)
        writer.write(madeAtMs, format, end)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        base = BaseBackup(
            first: try reader.index(), last: try reader.index(), timeMs: try reader.read(),
            stateLength: try reader.index(), writer: try reader.read(), counter: try reader.read())
        madeAtMs = try reader.read()
        format = try reader.read()
        end = try reader.read()
        if let end, end >= 1 << 62 { throw .badValue("entry index", Int64(clamping: end)) }
    }
}

extension Removal: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(entry, timeMs, kind, name) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        entry = try reader.read()
        timeMs = try reader.read()
        kind = try reader.read()
        name = try reader.read()
    }
}

extension BrokerState {
    /// Notes that the entry that is being applied deletes a topic or a queue, or some of its records. Temporary and
    /// internal queues are left out.
    mutating func noteRemoval(ofTopic number: UInt32, isDeletion: Bool) {
        guard backups.timeline != nil, let slot = directory.slot(number) else { return }
        var kind: Removal.Kind = isDeletion ? .topicDeleted : .recordsDeleted
        if let queue = directory.topics[slot].queue {
            if queue.declaration.isAutoDelete || queue.session != nil || queue.marks.contains(.isInternal) { return }
            kind = isDeletion ? .queueDeleted : .queuePurged
        }
        noteRemoval(kind, of: directory.topics[slot].name)
    }

    /// Notes a removal if the topic in `slot` keeps fewer records than with the settings `old`. Turning off
    /// `remote.storage.enable` does not count here, because `deleteDisabledRemoteSegments` notes that.
    mutating func noteRetention(ofTopicAt slot: Int, replacing old: TopicSettings) {
        var new = directory.topics[slot].settings
        new.copyTiering(from: old)
        if !new.isQueue, new.removesMore(than: old) { noteRemoval(.retentionLowered, of: directory.topics[slot].name) }
    }

    /// Notes a removal if `policy` may drop messages that its `old` version keeps, as with a lower `max-length`. This
    /// compares only the two versions, because only the leader knows which queues a policy applies to.
    mutating func noteLimits(of policy: Policy, replacing old: Policy?) {
        let hasSameQueues = old?.pattern == policy.pattern && old?.target == policy.target
        let before = hasSameQueues && old?.priority == policy.priority ? old?.definition : nil
        let limits: [ByteString] = ["message-ttl", "expires", "max-length", "max-length-bytes", "max-age"]
        let isLower = policy.definition.fields.contains { field in
            guard limits.contains(field.name), field.value != before?[field.name] else { return false }
            if field.name == "max-age", !level.rules.comparesMaximumAges { return true }
            let previous = before?[field.name].flatMap { $0.integer ?? $0.interval } ?? .max
            return field.value.integer ?? field.value.interval ?? 0 < previous
        }
        if isLower { noteRemoval(.policyLowered, of: policy.name) }
    }

    private mutating func noteRemoval(_ kind: Removal.Kind, of name: ByteString) {
        let removal = Removal(entry: appliedIndex, timeMs: clock, kind: kind, name: name)
        backups.timeline?.note(removal)
    }
}

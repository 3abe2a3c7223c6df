import HoldfastBytes
import HoldfastRecords

/// The settings of deduplication, which topics and queues have.
package struct DedupSettings: Sendable {
    package static let windowName: ByteString = "holdfast.dedup.window.ms"
    static let idName: ByteString = "holdfast.dedup.id"
    package static let names = [idName, windowName]

    /// Length of the window, in milliseconds; at least 1.
    package let milliseconds: Int64
    package let source: MessageIDSource

    /// Reads a topic's own settings; nil if deduplication is off.
    init?(_ overrides: [ConfigEntry]) {
        guard let length = overrides.first(where: { $0.name == Self.windowName }).flatMap({ Int64($0.value) }),
            (1...MessageProperties.maximumLifetime).contains(length)
        else { return nil }
        milliseconds = length
        source = MessageIDSource(setting: overrides.first { $0.name == Self.idName }?.value ?? "")
    }
}

/// The ids of one topic's recent messages. Ids are numbered in order of arrival; that number is the id's *serial*. All
/// times except `IDTime` values are readings of `DedupWindows.clock`.
package struct DedupWindow: Sendable {
    /// Ids that expire together.
    private struct Period {
        let startTime: Int64
        var lastTime: Int64
        /// Serial after the period's last id.
        var end: Int64
        /// Duplicates that arrived while this was the newest period.
        var duplicates: Int64 = 0
    }

    /// Ids of an open transaction.
    private struct OpenRange {
        let producer: Int64
        var serials: Range<Int64>
    }

    /// Memory charged for an id, in bytes.
    package static let bytesPerID = 48

    package internal(set) var settings: DedupSettings
    /// Owner of the topic or queue.
    let owner: Principal
    private var list = IDList()
    private(set) var index = IDIndex()
    private var periods = Deque<Period>()
    /// Ids of open transactions, ascending.
    private var openRanges = Deque<OpenRange>()
    /// Serials of ids whose message is aborted or lost.
    private var cancelled = OffsetRanges()
    /// Arrival time of the newest id that the memory limit has removed; nil once that id would have expired.
    private var evictedTime: Int64?
    /// Number of duplicates since deduplication was turned on.
    package private(set) var duplicateCount: UInt64 = 0

    init(_ settings: DedupSettings, owner: Principal) {
        self.settings = settings
        self.owner = owner
    }

    package var count: Int { list.count }
    /// Memory charged for the window, in bytes.
    package var bytes: Int { count == 0 ? 0 : 512 + Self.bytesPerID * (count + periods.count + openRanges.count) }
    /// Whether the memory limit has removed ids whose time is not over yet.
    package var isShortened: Bool { evictedTime != nil }
    /// Earliest time at which `expire` has work to do; nil if there is nothing to expire.
    var dueTime: Int64? { (evictedTime ?? periods.first?.lastTime).map { $0 + settings.milliseconds + 1 } }

    /// Number of duplicates that have arrived since the window's oldest id, to within the length of a period.
    package var recentDuplicateCount: Int64 { periods.reduce(0) { $0.saturatingAdding($1.duplicates) } }

    /// Serial of the next id.
    var nextSerial: Int64 { list.serials.upperBound }

    /// Whether an id was stored when `DedupWindows.clock` was at most `clock`, to within the length of a period.
    func wasStored(_ serial: Int64, by clock: Int64) -> Bool {
        periods[periods.lowerBound { $0.end <= serial }].startTime <= clock
    }

    /// Finds the newest message with this id. `producer` is -1 unless the message is in an open transaction.
    func find(_ digest: IDDigest) -> (partition: UInt32, offset: Int64, producer: Int64, time: IDTime, serial: Int64)? {
        guard let serial = index.serial(of: digest, in: list), !cancelled.contains(serial) else { return nil }
        let id = list[serial]
        let place = openRanges.lowerBound { $0.serials.upperBound <= serial }
        let isOpen = place < openRanges.count && openRanges[place].serials.contains(serial)
        return (id.partition, id.offset, isOpen ? openRanges[place].producer : -1, id.time, serial)
    }

    mutating func add(_ group: LoggedIDs.Group, _ stamp: DedupStamp) {
        if !group.originals.isEmpty { addOriginals(of: group, stamp) }
        duplicateCount &+= UInt64(group.duplicateCount)
        if !periods.isEmpty { periods[periods.count - 1].duplicates &+= Int64(group.duplicateCount) }
    }

    private mutating func addOriginals(of group: LoggedIDs.Group, _ stamp: DedupStamp) {
        let now = stamp.clock
        let start = list.serials.upperBound
        let end = list.serials.upperBound + Int64(group.originals.count)
        for id in group.originals {
            let offset = group.baseOffset &+ Int64(id.position)
            list.append(id.digest, partition: group.key.partition, offset: offset, time: id.time.stored(at: stamp.time))
        }
        index.grow(to: list)
        for (number, id) in group.originals.enumerated() {
            index.prefetch(group.originals, at: number)
            index.insert(id.digest, serial: start + Int64(number), of: list)
        }
        if let last = periods.last, now - last.startTime <= settings.milliseconds / 128 {
            periods[periods.count - 1].lastTime = now
            periods[periods.count - 1].end = end
        } else {
            periods.append(Period(startTime: now, lastTime: now, end: end))
        }
        guard group.producer >= 0 else { return }
        if let last = openRanges.last, last.producer == group.producer, last.serials.upperBound == start {
            openRanges[openRanges.count - 1].serials = last.serials.lowerBound..<end
        } else {
            openRanges.append(OpenRange(producer: group.producer, serials: start..<end))
        }
    }

    mutating func endTransaction(of producer: Int64, commits: Bool) {
        for range in openRanges where !commits && range.producer == producer { cancelled.insert(range.serials) }
        openRanges.removeAll { $0.producer == producer }
    }

    /// Forgets the ids of lost records. It reads the whole list.
    mutating func forget(_ offsets: OffsetRanges, partition: UInt32) {
        for serial in list.serials where list[serial].partition == partition && offsets.contains(list[serial].offset) {
            cancelled.insert(serial..<serial + 1)
        }
    }

    /// Removes up to `limit` ids of the oldest period, if its time is over. Call it only from `dueTime` on.
    mutating func expire(limit: Int) {
        guard evictedTime.take() == nil, let oldest = periods.first else { return }
        remove(before: min(oldest.end, list.serials.lowerBound + Int64(limit)))
    }

    /// Removes the oldest `number` ids before their time: at least one, and at most `count`.
    mutating func evict(_ number: Int) {
        let end = list.serials.lowerBound + Int64(number)
        evictedTime = periods[periods.lowerBound { $0.end < end }].lastTime
        remove(before: end)
    }

    private mutating func remove(before serial: Int64) {
        list.remove(before: serial)
        index.shrink(to: list)
        periods.removeFirst(periods.lowerBound { $0.end <= serial })
        openRanges.removeFirst(openRanges.lowerBound { $0.serials.upperBound <= serial })
        cancelled.remove(0..<serial)
    }

    // MARK: Snapshots

    func encode(into snapshot: inout SnapshotWriter) {
        list.encode(into: &snapshot)
        snapshot.writer.write(duplicateCount, cancelled, evictedTime, UInt32(periods.count))
        for period in periods {
            snapshot.writer.write(period.startTime, period.lastTime, period.end)
            snapshot.writer.write(period.duplicates, since: .first)
        }
        snapshot.writer.write(UInt32(openRanges.count))
        for range in openRanges {
            snapshot.writer.write(range.producer, range.serials.lowerBound, Int64(range.serials.count))
        }
        snapshot.endChunkIfFull()
    }

    /// Fills an empty window from a snapshot.
    mutating func restore(from reader: inout ByteReader) throws(DecodeError) {
        list = try IDList(from: &reader)
        duplicateCount = try reader.read()
        cancelled = try reader.read()
        evictedTime = try reader.read() as Bool ? try reader.count() : nil
        for _ in 0..<(try reader.uint32()) {
            periods.append(
                Period(
                    startTime: try reader.count(), lastTime: try reader.count(), end: try reader.count(),
                    duplicates: reader.has(.first) ? try reader.count() : 0))
        }
        let ends = [list.serials.lowerBound] + periods.map(\.end)
        guard ends.isAscending(<), ends.last == list.serials.upperBound else { throw .badValue("periods of ids", 0) }
        for _ in 0..<(try reader.uint32()) {
            let producer = try reader.int64()
            let start = try reader.count()
            openRanges.append(OpenRange(producer: producer, serials: start..<start + (try reader.count())))
        }
        index.grow(to: list)
        for serial in list.serials { index.insert(list[serial].digest, serial: serial, of: list) }
    }
}

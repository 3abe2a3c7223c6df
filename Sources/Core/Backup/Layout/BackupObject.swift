import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts

/// A *part*: an object with the log entries `first ... last`, as a `BackupPart`.
package struct PartName: Hashable, Sendable {
    package let first: UInt64
    package let last: UInt64
    /// Timestamp of entry `last`, in milliseconds since 1970.
    package let timeMs: Int64
    /// Entries that the bucket already had when this part was created: `BackupTimeline.start` through
    /// `BackupTimeline.mark`. If this is 100..<500 and no part has entry 300, a reader knows that the entry was
    /// uploaded, and that its object has gone missing since.
    package let stored: Range<UInt64>
    package let writer: WriterID
    package let counter: UInt64
    /// Size of the object in bytes, so that a list shows a truncated one. Nil if its writer reads it back instead.
    package var size: UInt64?

    package init(first: UInt64, last: UInt64, timeMs: Int64, stored: Range<UInt64>, writer: WriterID, counter: UInt64) {
        self.first = first
        self.last = last
        self.timeMs = timeMs
        self.stored = stored
        self.writer = writer
        self.counter = counter
    }
}

/// An object of a timeline. Its name says all that a reader needs to choose it:
///
///     TIMELINE/bases/LAST-FIRST-TIME-LENGTH-WRITER-COUNTER/manifest
///     TIMELINE/bases/LAST-FIRST-TIME-LENGTH-WRITER-COUNTER/state-OFFSET
///     TIMELINE/claims/OTHER-INDEX-TOKEN-COUNTER
///     TIMELINE/packs/INDEX-TOKEN-COUNTER
///     TIMELINE/parts/FIRST-LAST-TIME-STORED-STORED-WRITER-COUNTER[-SIZE]
///     TIMELINE/probes/TOKEN
///     TIMELINE/removals/(as for a part)
///     TIMELINE/markers/NODE
///     TIMELINE/writers/AFTER-WRITER
///
/// A writer is INDEX-TOKEN. Numbers are decimal. The first one has 20 digits, so that a list is sorted by it.
package enum BackupObject: Hashable, Sendable {
    /// A `BackupManifest`. It is stored after the state and the entries of its base backup, and deleted before them.
    case manifest(BaseBackup)
    /// The bytes of a base backup's state from `offset` on.
    case state(BaseBackup, offset: UInt64)
    /// Protects a remote segment of another timeline, and that timeline's earlier segments, from deletion. A restored
    /// cluster, for example, still reads the original's segments. See `RemoteSegmentClaims`.
    case claim(RemoteSegmentID)
    /// A `RemoteSegment`. It is no part of the backup: it has the only copy of its records.
    case remoteSegment(WriterID, counter: UInt64)
    case part(PartName)
    /// A throwaway object. Followers write one to test their access, and a leader to show that the timeline is still in
    /// use.
    case probe(UInt64)
    /// The `RemovalList` of a part's entries. Most parts have none.
    case removals(PartName)
    /// A follower has found the timeline in its own bucket. See `BucketCheck`.
    case marker(node: UInt64)
    /// A leader stores it before anything else. The leader continues the timeline after the entry `after`.
    case writer(WriterID, after: UInt64)

    /// Content of the objects that have only a name.
    package static let placeholder = ByteSlice(utf8: "holdfast\n")

    package func name(in timeline: TimelineID) -> String {
        switch self {
        case .manifest(let base): timeline.prefix + "bases/" + Self.text(base) + "/manifest"
        case .state(let base, let offset):
            timeline.prefix + "bases/" + Self.text(base) + "/state-" + ObjectName.text([offset])
        case .claim(let segment):
            timeline.claimsPrefix(on: segment.timeline)
                + "-\(segment.writer.index)-\(segment.writer.token)-\(segment.counter)"
        case .remoteSegment(let writer, let counter):
            RemoteSegmentID(timeline: timeline, writer: writer, counter: counter).name
        case .part(let part): timeline.partsPrefix + Self.text(part)
        case .probe(let token): timeline.prefix + "probes/" + ObjectName.text([token])
        case .removals(let part): timeline.prefix + "removals/" + Self.text(part)
        case .marker(let node): timeline.prefix + "markers/" + ObjectName.text([node])
        case .writer(let writer, let after):
            timeline.writersPrefix + ObjectName.text([after, writer.index, writer.token])
        }
    }

    /// Parses a name; nil if no object of `timeline` can have it.
    package init?(name: String, in timeline: TimelineID) {
        let path = name.utf8.split(separator: UInt8(ascii: "/"), maxSplits: 4).map { Substring($0) }
        guard path.count >= 3, let object = Self.parse(path), object.name(in: timeline) == name else { return nil }
        self = object
    }

    private static func parse(_ path: [Substring]) -> BackupObject? {
        let numbers = path[2].utf8.split(separator: UInt8(ascii: "-"), maxSplits: 8).compactMap {
            UInt64(Substring($0))
        }
        switch (path[1], numbers.count, path.count) {
        case ("bases", 7, 4):
            guard numbers[..<5].allSatisfy({ $0 < 1 << 62 }), numbers[1] <= numbers[0] + 1 else { return nil }
            let base = BaseBackup(
                first: numbers[1], last: numbers[0], timeMs: Int64(numbers[2]), stateLength: numbers[3],
                writer: WriterID(index: numbers[4], token: numbers[5]), counter: numbers[6])
            return UInt64(path[3].dropFirst("state-".count)).map { .state(base, offset: $0) } ?? .manifest(base)
        case ("parts", 8...9, 3), ("removals", 8...9, 3):
            guard numbers[..<6].allSatisfy({ $0 < 1 << 62 }), numbers[0] <= numbers[1], numbers[3] <= numbers[4]
            else { return nil }
            var part = PartName(
                first: numbers[0], last: numbers[1], timeMs: Int64(numbers[2]), stored: numbers[3]..<numbers[4],
                writer: WriterID(index: numbers[5], token: numbers[6]), counter: numbers[7])
            part.size = numbers.dropFirst(8).first
            return path[1] == "parts" ? .part(part) : .removals(part)
        case ("claims", 4, 3):
            let writer = WriterID(index: numbers[1], token: numbers[2])
            return .claim(RemoteSegmentID(timeline: TimelineID(numbers[0]), writer: writer, counter: numbers[3]))
        case ("packs", 3, 3): return .remoteSegment(WriterID(index: numbers[0], token: numbers[1]), counter: numbers[2])
        case ("probes", 1, 3): return .probe(numbers[0])
        case ("markers", 1, 3): return .marker(node: numbers[0])
        case ("writers", 3, 3):
            return numbers[0] < 1 << 62
                ? .writer(WriterID(index: numbers[1], token: numbers[2]), after: numbers[0]) : nil
        default: return nil
        }
    }

    private static func text(_ base: BaseBackup) -> String {
        let time = UInt64(clamping: base.timeMs)
        return ObjectName.text([
            base.last, base.first, time, base.stateLength, base.writer.index, base.writer.token, base.counter,
        ])
    }

    private static func text(_ part: PartName) -> String {
        let numbers = [
            part.first, part.last, UInt64(clamping: part.timeMs), part.stored.lowerBound, part.stored.upperBound,
            part.writer.index, part.writer.token, part.counter,
        ]
        return ObjectName.text(numbers) + (part.size.map { "-\($0)" } ?? "")
    }
}

extension TimelineID {
    package init?(text: some StringProtocol) {
        guard let value = UInt64(text, radix: 16), TimelineID(value).text == text else { return nil }
        self.init(value)
    }

    /// The timeline that an object belongs to; nil if its name has none.
    package init?(ofObject name: String) { self.init(text: name.prefix { $0 != "/" }) }

    /// A list that continues after this name leaves out the rest of the timeline.
    package var endOfNames: String { prefix + "~" }
    var baseBackupsPrefix: String { prefix + "bases/" }
    var partsPrefix: String { prefix + "parts/" }
    var writersPrefix: String { prefix + "writers/" }

    func claimsPrefix(on other: TimelineID) -> String { prefix + "claims/" + ObjectName.text([other.rawValue]) }

    /// A list from this position begins with the parts whose first entry is `first` or later.
    func parts(from first: UInt64) -> ListPosition { ListPosition(partsPrefix + ObjectName.text([first])) }
}

/// Content of a `BackupObject.removals`: magic "HFRM", version u32, the removals, CRC-32C of all before it.
package enum RemovalList {
    private static let magic: UInt32 = 0x4846_524D
    private static let version: UInt32 = 1

    package static func encode(_ removals: [Removal]) -> ByteSlice {
        var writer = ByteWriter()
        writer.write(magic, version, removals)
        writer.uint32(writer.withWrittenBytes { CRC32C.checksum($0) })
        return writer.finish()
    }

    package static func decode(_ bytes: ByteSlice) throws(DecodeError) -> [Removal] {
        let end = bytes.count - 4
        guard end >= 8, bytes.uint32(at: 0) == magic, CRC32C.checksum(bytes.slice(0, end)) == bytes.uint32(at: end)
        else { throw .badValue("checksum of a list of removals", 0) }
        guard bytes.uint32(at: 4) == version else {
            throw .badValue("version of a list of removals", Int64(bytes.uint32(at: 4)))
        }
        var reader = ByteReader(bytes.slice(8, end - 8))
        let removals: [Removal] = try reader.read()
        try reader.requireEnd()
        return removals
    }
}

import HoldfastBackup
import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Follows the objects of a bucket, for the rules O2 and O4. Methods that return a `String?` return the violation, or
/// nil. Only the parsing of names is production code.
struct BucketHistory {
    /// The objects that a cluster's log relies on.
    struct Promise: Equatable {
        var id: TimelineID
        var baseBackups: [KeptBaseBackup]
        /// First entry that the next base backup may need.
        var threshold: UInt64
        var mark: UInt64
    }

    /// Checksum of each object that was ever sent, by name.
    private var checksums: [String: UInt32] = [:]
    /// Size of each object that exists, in bytes.
    private var sizes: [TimelineID: [BackupObject: UInt64]] = [:]

    static func parse(_ name: String) -> (timeline: TimelineID, object: BackupObject)? {
        TimelineID(ofObject: name).flatMap { id in BackupObject(name: name, in: id).map { (id, $0) } }
    }

    /// Checks a request that changes the bucket. `bytes` is nil for a delete. `own` are the timelines that the sender's
    /// cluster has logged.
    mutating func onSent(_ name: String, bytes: ByteSlice?, own: Set<TimelineID>) -> String? {
        guard let id = Self.parse(name)?.timeline, own.contains(id) else {
            return "O4: a node \(bytes == nil ? "deletes" : "writes") \(name), which is not in its cluster's timeline"
        }
        guard let checksum = bytes.map({ CRC32C.checksum($0) }) else { return nil }
        return checksums.updateValue(checksum, forKey: name) ?? checksum == checksum
            ? nil : "O4: the name \(name) gets other bytes"
    }

    /// Notes a put or a delete that has taken effect. `size` is nil for a delete.
    mutating func onChanged(_ name: String, size: Int?) {
        guard let (id, object) = Self.parse(name) else { return }
        sizes[id, default: [:]][object] = size.map { UInt64($0) }
    }

    /// Describes the first thing that the bucket lacks; nil if it keeps the promise.
    func lack(of promise: Promise) -> String? {
        let objects = sizes[promise.id] ?? [:]
        var parts: [(first: UInt64, last: UInt64)] = []
        for case .part(let part) in objects.keys { parts.append((part.first, part.last)) }
        parts.sort { $0 < $1 }
        func lack(from first: UInt64, through last: UInt64) -> String? {
            var next = first
            for part in parts where part.first <= next { next = max(next, part.last + 1) }
            return next > last ? nil : "entry \(next)"
        }
        for kept in promise.baseBackups {
            let base = kept.base
            if objects[.manifest(base)] == nil { return "the manifest of the base backup at entry \(base.last)" }
            var offset: UInt64 = 0
            while let size = objects[.state(base, offset: offset)], size > 0 { offset += size }
            if offset != base.stateLength { return "byte \(offset) of the base backup at entry \(base.last)" }
            if let entry = lack(from: base.first, through: kept.end ?? promise.mark) { return entry }
        }
        return lack(from: promise.threshold, through: promise.mark)
    }
}

extension BucketHistory.Promise {
    init(_ state: BackupTimeline) {
        self.init(id: state.id, baseBackups: state.baseBackups, threshold: state.threshold, mark: state.mark)
    }
}

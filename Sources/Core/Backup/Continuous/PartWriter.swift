import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts

/// Makes parts of the log, and stores them under the name of one writer.
struct PartWriter {
    let id: TimelineID
    let writer: WriterID
    unowned let backup: ContinuousBackup
    unowned let replica: Replica

    /// The replicated state; nil once another timeline has begun.
    var timeline: BackupTimeline? { replica.broker.backups.timeline.flatMap { $0.id == id ? $0 : nil } }

    /// Stores the removals of a part, and then the part.
    func store(_ name: PartName, _ pieces: [ByteSlice], then: @escaping () -> Void) {
        let putPart = { backup.requests.put(BackupObject.part(name).name(in: id), pieces, then: then) }
        let removals = timeline?.removals.filter { (name.first...name.last).contains($0.entry) } ?? []
        if removals.isEmpty { return putPart() }
        backup.requests.put(BackupObject.removals(name).name(in: id), [RemovalList.encode(removals)], then: putPart)
    }

    /// Reads as many of `entries` as fit a part, and names it. `then` gets nil if the first one cannot be read.
    func read(_ entries: ClosedRange<UInt64>, then: @escaping ((PartName, [ByteSlice])?) -> Void) {
        read(entries, after: nil, pieces: [], then: then)
    }

    /// `done` is the last entry in `pieces`.
    private func read(
        _ entries: ClosedRange<UInt64>, after done: (index: UInt64, timeMs: Int64)?, pieces: [ByteSlice],
        then: @escaping ((PartName, [ByteSlice])?) -> Void
    ) {
        func finish() {
            guard let done, let timeline else { return then(nil) }
            var name = PartName(
                first: entries.lowerBound, last: done.index, timeMs: done.timeMs,
                stored: timeline.start..<timeline.mark + 1, writer: writer, counter: backup.nextCounter())
            name.size = UInt64(pieces.reduce(0) { $0 + $1.count })
            then((name, pieces))
        }
        let room = replica.settings.backup.partBytes - pieces.reduce(0) { $0 + $1.count }
        let first = done.map { $0.index + 1 } ?? entries.lowerBound
        guard first <= entries.upperBound, first >= replica.log.firstIndex, room > 0 else { return finish() }
        let onRead = backup.requests.unlessCancelled { (found: [LogEntry]?) in
            guard let found, let last = found.last.map({ ($0.index, $0.timestamp) }) else { return finish() }
            replica.compute(
                { BackupPart.encode(found) },
                backup.requests.unlessCancelled { (piece: ByteSlice) in
                    read(entries, after: last, pieces: pieces + [piece], then: then)
                })
        }
        let bytes = min(room, BackupServer.chunkBytes)
        replica.backups.readApplied(first...entries.upperBound, maximumBytes: bytes, then: onRead)
    }
}

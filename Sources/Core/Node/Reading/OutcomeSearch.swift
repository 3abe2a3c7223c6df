import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastRaft
import HoldfastRecords

/// Searches a partition for a record of an idempotent producer, from the newest batch to the oldest. A producer's
/// epochs and sequence numbers only grow, so the search stops at the first batch that the producer sent before the
/// record.
final class OutcomeSearch {
    enum Result {
        case found(offset: Int64, entry: Position)
        /// The record is in a remote segment, so no log entry has it any more.
        case remote(offset: Int64)
        /// The partition does not have the record. The search ended at `offset`, because no earlier batch can have it:
        /// the producer sent the record later.
        case absent(offset: Int64)
        case open(SearchEnd)
    }

    private enum Finding {
        case record(offset: Int64)
        case older
        case goOn
    }

    /// Maximum number of reads in one search. Each one is a job for the reader thread, however few bytes it reads.
    private static let maximumReads = 4096

    private let reader: PartitionReader
    private let name: RecordIdentity
    /// The record's offset, if it is already known. The search then only finds the log entry that has the record.
    private let known: Int64?
    private let respond: (Result) -> Void
    /// Batches from this offset on have been searched.
    private var offset: Int64
    private var bytesLeft: Int
    /// Number of ranges that have been read.
    private var reads = 0
    private let cursor: PartitionCursor

    init(
        _ reader: PartitionReader, _ name: RecordIdentity, below offset: Int64, bytes: Int, known: Int64? = nil,
        _ respond: @escaping (Result) -> Void
    ) {
        self.reader = reader
        self.name = name
        self.offset = offset
        cursor = PartitionCursor(reader, name.key, at: offset)
        bytesLeft = bytes
        self.known = known
        self.respond = respond
    }

    func run() { StepLoop.run(step) }

    private func step(_ loop: StepLoop) {
        guard let partition = reader.machine.broker.partition(name.key) else {
            return respond(.open(.deleted(logStart: offset)))
        }
        // Compaction may have removed records before offset `begun`. Below it, a missing record would prove nothing.
        let begun = partition.cleaning.begun
        if known == nil, begun > 0, offset <= begun { return respond(.open(.deleted(logStart: begun))) }
        if offset <= partition.logStartOffset {
            return respond(offset == 0 ? .absent(offset: 0) : .open(.deleted(logStart: partition.logStartOffset)))
        }
        if known == nil, bytesLeft <= 0 || reads + cursor.indexLoads >= Self.maximumReads {
            return respond(.open(.bound(offset: offset)))
        }
        if let known, known < partition.localStartOffset { return respond(.remote(offset: known)) }
        cursor.offset = offset - 1
        cursor.locate { [self] location in
            switch location {
            case .found(let ranges):
                if let known { return conclude(known, in: ranges[0]) }
                read(ranges[0], loop)
            case .unreadable: onUnreadable(loop)
            // The batches were deleted during the search. The next `step` finds that out.
            case .absent: loop.next()
            }
        }
    }

    private func read(_ range: StoredRange, _ loop: StepLoop) {
        reads += 1
        bytesLeft -= range.length
        cursor.read([range]) { [self] pieces in
            if let pieces { examine(pieces[0], of: range, loop: loop) } else { onUnreadable(loop) }
        }
    }

    private func onUnreadable(_ loop: StepLoop) {
        if isDeleted { loop.next() } else { respond(.open(.unreadable(offset: offset))) }
    }

    private var isDeleted: Bool {
        reader.machine.broker.partition(name.key).map { $0.logStartOffset >= offset } ?? true
    }

    private func examine(_ bytes: ByteSlice, of range: StoredRange, loop: StepLoop) {
        let headers: [RecordBatchHeader]
        do {
            headers = try Self.headers(bytes)
        } catch {
            return respond(.open(.unreadable(offset: offset)))
        }
        for header in headers.reversed() where header.baseOffset < offset {
            switch finding(header) {
            case .record(let offset):
                return conclude(offset, in: range)
            case .older:
                if isWhole(from: header.lastOffset + 1) { return respond(.absent(offset: header.baseOffset)) }
                // Compaction may have removed the record, so its absence proves nothing. The next `step` reports
                // `.deleted`.
                offset = header.baseOffset
                return loop.next()
            case .goOn: break
            }
        }
        offset = range.baseOffset
        loop.next()
    }

    /// Whether no compaction has removed records from `offset` on.
    private func isWhole(from offset: Int64) -> Bool {
        reader.machine.broker.partition(name.key).map { offset >= $0.cleaning.begun } ?? false
    }

    private func conclude(_ found: Int64, in range: StoredRange) {
        guard range.remotePartition == nil else { return respond(.remote(offset: found)) }
        let index = range.index
        guard let term = reader.term(at: index) else { return respond(.open(.unreadable(offset: found))) }
        respond(.found(offset: found, entry: Position(index: index, term: term)))
    }

    private static func headers(_ bytes: ByteSlice) throws(RecordError) -> [RecordBatchHeader] {
        var headers: [RecordBatchHeader] = []
        var rest = bytes
        while !rest.isEmpty {
            let header = try RecordBatch.framedHeader(rest)
            headers.append(header)
            rest = rest.dropFirst(header.totalLength)
        }
        return headers
    }

    private func finding(_ header: RecordBatchHeader) -> Finding {
        guard header.producerId == name.producer.id, header.baseSequence >= 0 else { return .goOn }
        if header.producerEpoch != name.producer.epoch {
            return header.producerEpoch < name.producer.epoch ? .older : .goOn
        }
        let distance = Sequence.distance(from: header.baseSequence, to: name.sequence)
        // The batch covers the sequence number, so the record was committed, even if compaction has removed it since.
        if distance <= header.lastOffsetDelta { return .record(offset: header.baseOffset + Int64(distance)) }
        return Sequence.isAhead(name.sequence, of: header.baseSequence) ? .older : .goOn
    }
}

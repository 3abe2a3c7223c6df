import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Finds the newest or the oldest matching messages of some partitions. It scans one partition after the other, and
/// keeps the best `limit` messages. A worker thread decodes the batches.
package final class MessageSearch<Query: SearchQuery> {
    package typealias Completion = (Result<SearchResult<Query.Message>, BrokerError>) -> Void
    private typealias Scan = PartitionScan<Query>

    /// Hard limit on decoded bytes, after which the search skips all remaining partitions. It is needed because a
    /// single large batch can exceed `SearchScope.budget`.
    private static var limit: Int { 128 << 20 }

    private let replica: Replica
    private let query: Query
    private let scope: SearchScope
    private let ranges: [SearchRange]
    private let grant: Grant
    private let mayContinue: () -> Bool
    private let done: Completion
    private var result = SearchResult<Query.Message>()
    private var best: [Scan.Found] = []

    /// The search ends early when `mayContinue` returns false. The caller charges the grant for what it passes on.
    package init(
        _ replica: Replica, _ query: Query, _ ranges: [SearchRange], with grant: Grant,
        while mayContinue: @escaping () -> Bool = { true }, done: @escaping Completion
    ) {
        self.replica = replica
        self.query = query
        scope = query.scope
        self.ranges = ranges
        self.grant = grant
        self.mayContinue = mayContinue
        self.done = done
    }

    /// Scans the next partition, or finishes the search if none is left.
    package func run() {
        let index = result.remainders.count
        guard index < ranges.count else {
            result.messages = best.map { $0.message }
            return done(.success(result))
        }
        let (key, offsets) = ranges[index]
        var scan = Scan(
            query: query, scope: scope, key: key, index: index, rest: offsets, budget: scope.budget / ranges.count,
            cutoff: best.count == scope.limit ? best.last?.rank : nil)
        if result.decodedBytes >= Self.limit || !mayContinue() { return merge(scan) }
        guard let time = scope.begin, !offsets.isEmpty else { return skipLateRecords(scan) }
        replica.reader.search(key, reaching: time, from: offsets.lowerBound) { [self] outcome in
            switch outcome {
            case .found(let range): scan.skip(before: range.baseOffset)
            case .none: scan.skip(before: .max)
            // The index only saves reads, and the newest records may still be readable.
            case .unreadable: break
            }
            skipLateRecords(scan)
        }
    }

    /// The end time narrows a scan only with `LogAppendTime`, whose times ascend.
    private func skipLateRecords(_ scan: Scan) {
        guard scope.end < .max, !scan.rest.isEmpty, replica.broker.settings(ofTopic: scan.key.topic).usesLogAppendTime
        else { return proceed(scan) }
        replica.reader.search(scan.key, reaching: scope.end + 1, from: scan.rest.lowerBound) { [self] outcome in
            var scan = scan
            if case .found(let range) = outcome { scan.skip(from: range.nextOffset) }
            proceed(scan)
        }
    }

    private func proceed(_ scan: Scan) {
        // Each wait of the search ends here.
        if let error = grant.refusal(.read, onTopic: scan.key.topic) { return done(.failure(error)) }
        var scan = scan
        scan.skip(before: replica.broker.partition(scan.key)?.logStartOffset ?? .max)
        if scan.rest.isEmpty || scan.isFinished || !mayContinue() { return merge(scan) }
        let count = scope.isSelective ? .max : scope.limit
        replica.reader.browse(scan.key, scan.rest, fromEnd: scope.isNewestFirst, count: count) { [self, scan] batches in
            guard let batches, let transactions = replica.broker.partition(scan.key)?.transactions else {
                return merge(scan, hasFailed: true)
            }
            let settled = replica.broker.queue(ofTopic: scan.key.topic)?.settled
            replica.compute({ scan.advanced(over: batches, transactions, settled: settled) }, proceed)
        }
    }

    private func merge(_ scan: Scan, hasFailed: Bool = false) {
        result.remainders.append((scan.rest, hasFailed))
        result.skipped += scan.unreadable
        result.decodedBytes += scope.budget / ranges.count - scan.budget
        best = (best + scan.found).sorted { $0.rank < $1.rank }
        // Drop the messages beyond the limit, and add their offsets back to `remainders` for the next request.
        while best.count > scope.limit, let dropped = best.popLast() {
            let rest = result.remainders[dropped.index].offsets
            result.remainders[dropped.index].offsets =
                scope.isNewestFirst
                ? min(rest.lowerBound, dropped.offset)..<dropped.offset + 1 : dropped.offset..<rest.upperBound
        }
        run()
    }

}

/// Progress of a `MessageSearch` in one partition.
private struct PartitionScan<Query: SearchQuery>: Sendable {
    struct Found: Sendable {
        let index: Int
        let offset: Int64
        /// Sort key across partitions, lowest first. It derives from the timestamp, but never decreases within a
        /// partition.
        let rank: Int64
        let message: Query.Message
    }

    /// Minimum cost of a read, in bytes, so that the budget also bounds the number of reads.
    private static var readCost: Int { 4 << 10 }

    let query: Query
    let scope: SearchScope
    let key: PartitionKey
    /// Position of the partition in the search.
    let index: Int
    /// Offsets that were not looked at yet.
    var rest: Range<Int64>
    var budget: Int
    /// Rank at which the scan stops, because other partitions have already supplied enough better messages.
    let cutoff: Int64?
    var found: [Found] = []
    var unreadable = 0
    var isFinished = false

    mutating func skip(before offset: Int64) {
        rest = min(max(rest.lowerBound, offset), rest.upperBound)..<rest.upperBound
    }

    mutating func skip(from offset: Int64) {
        rest = rest.lowerBound..<max(min(rest.upperBound, offset), rest.lowerBound)
    }

    /// Removes `offsets` from `rest`, and all offsets that come before them in the order of the search.
    private mutating func pass(_ offsets: Range<Int64>) {
        if scope.isNewestFirst { skip(from: offsets.lowerBound) } else { skip(before: offsets.upperBound) }
    }

    func advanced(
        over batches: BrowsedBatches, _ transactions: PartitionTransactions, settled: OffsetRanges?
    ) -> PartitionScan {
        var scan = self
        let read = batches.split(hidingAbortedOf: scope.hidesAborted ? transactions : nil)
        let all = read?.all ?? []
        if read == nil { scan.unreadable += 1 }
        for batch in scope.isNewestFirst ? all.reversed() : all where !scan.isFinished {
            let header = batch.header
            let offsets = header.baseOffset..<max(header.lastOffset &+ 1, header.baseOffset)
            guard offsets.overlaps(scan.rest) else { continue }
            do {
                if read?.isVisible(batch) == true {
                    try scan.take(batch, transactions, settled: settled)
                } else {
                    scan.budget -= batch.bytes.count
                }
            } catch {
                scan.unreadable += 1
                scan.budget -= StoredBatch.failureCost
            }
            scan.budget -= RecordBatchHeader.size
            if !scan.isFinished { scan.pass(offsets) }
            if scan.budget <= 0 { scan.isFinished = true }
        }
        if !scan.isFinished { scan.pass(batches.offsets) }
        scan.budget -= Self.readCost
        if scan.budget <= 0 { scan.isFinished = true }
        return scan
    }

    private mutating func take(
        _ batch: StoredBatch, _ transactions: PartitionTransactions, settled: OffsetRanges?
    ) throws {
        var records = try batch.records(skipsHeaders: true)
        budget -= records.body.count
        var matches: [SearchCandidate] = []
        while let record = try records.next() {
            let message = SearchCandidate(record: record, bytes: records.lastBytes, batch: batch.header)
            guard rest.contains(record.offset), settled?.contains(record.offset) != true,
                record.timestamp >= scope.begin ?? .min, record.timestamp <= scope.end, query.matches(message)
            else { continue }
            if matches.count == 2 * scope.limit {
                if !scope.isNewestFirst { break }
                matches.removeFirst(scope.limit)
            }
            matches.append(message)
        }
        for message in scope.isNewestFirst ? matches.reversed() : matches {
            let record = message.record
            let rank = max(scope.isNewestFirst ? ~record.timestamp : record.timestamp, found.last?.rank ?? .min)
            if let cutoff, rank >= cutoff {
                isFinished = true
                return
            }
            let shown = query.message(message, in: key, transactions)
            found.append(Found(index: index, offset: record.offset, rank: rank, message: shown))
            pass(record.offset..<record.offset + 1)
            if found.count == scope.limit {
                isFinished = true
                return
            }
        }
    }
}

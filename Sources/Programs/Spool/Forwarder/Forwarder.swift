import HoldfastAMQPGateway
import HoldfastAMQPMessages
import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

/// Forwards the records of one route to the cluster, in cycles, on its own thread.
///
/// A cycle commits records and a progress record to the cluster in one transaction, and then deletes the records from
/// the spool. The next cycle begins only when that deletion is on disk. So after a crash, only the newest progress
/// record is needed to skip the records that were already delivered.
///
/// If a commit has fewer copies than `min.insync.replicas` requires, its records are delivered but not deleted. They
/// stay in the spool until the copies exist, and each progress record names them again.
package final class Forwarder {
    /// Bounds for `budget`, in bytes.
    private static let budgetRange = (16 << 10)...(32 << 20)
    /// Maximum budget at the start of a session. It is about the largest batch that producers make by default.
    private static let initialBudget = 1 << 20
    /// Pause after a cycle of less than `lingerBytes`, to reduce the number of transactions. Not used in write-through
    /// mode, where producers wait for the delivery.
    private static let lingerTime = Duration.milliseconds(20)
    private static let lingerBytes = 128 << 10
    /// Maximum number of records of a partition that are sent as single-record batches in one cycle.
    private static let maximumSingleRecords = 4_096
    private static let postponeTime = Duration.milliseconds(500)
    private static let unrouted = "the mandatory message reached no queue"
    private static let tooFewCopies =
        "messages are delivered, but the spool keeps them until as many nodes have them as min.insync.replicas requires"

    /// State of the search for a refused record. The records before offset `end` are sent as single-record batches, at
    /// most `window` per cycle.
    private struct RecordIsolation {
        let end: Int64
        var window: Int
    }

    /// Records of a partition that the spool keeps while `Sender.lacksCopies`.
    private struct KeptRecords {
        /// Offset after the records that are delivered or stored as dead letters.
        let end: Int64
        /// End of the partition's last checkpoint. The records from here to `end` are dead letters.
        let committedEnd: Int64?
    }

    private let route: Route
    private let host: any ForwarderHost
    private let store: LocalStore
    private let settings: SpoolSettings
    private let file: SpoolFile
    private let transactions: OpenTransactions
    private let logger: any SpoolLog
    private var sender: (any Sender)?
    private var isOpen = false
    private var isolations: [PartitionKey: RecordIsolation] = [:]
    /// Partitions that the cluster refuses for now. They are tried again at `due`.
    private var postponed: [PartitionKey: (due: Instant, reason: String)] = [:]
    private var kept: [PartitionKey: KeptRecords] = [:]
    private var reportedDelay: DeliveryDelay?
    private var last: PartitionKey?
    /// Target size of a cycle, in bytes. It adapts to the link and to rate quotas, so that transactions do not time
    /// out.
    private var budget = Forwarder.initialBudget
    /// Whether batches larger than `budget` are split. Set by a slow cycle, and cleared when `budget` has recovered.
    private var isSlow = false
    /// Number of consecutive failed attempts; nil once a success has been reported.
    private var failures: Int? = 0

    package init(
        _ route: Route, _ host: any ForwarderHost, _ settings: SpoolSettings, _ file: SpoolFile,
        _ transactions: OpenTransactions, _ logger: any SpoolLog
    ) {
        self.route = route
        self.host = host
        self.settings = settings
        self.file = file
        store = LocalStore(route, host)
        self.transactions = transactions
        self.logger = logger
    }

    /// Runs one cycle, or waits a moment if there is nothing to deliver. Opens a session first if there is none.
    package func step() {
        do {
            let sender = try sender ?? makeSender()
            self.sender = sender
            if !isOpen { try open(sender) }
            isOpen = true
            try serve(sender)
        } catch {
            store.report(SpoolError(error))
            let count = failures ?? 0
            failures = count + 1
            budget = min(budget, Self.initialBudget)
            isOpen = false
            host.pause(for: .milliseconds(30 << min(count, 4)))
        }
    }

    private func open(_ sender: any Sender) throws {
        let name = try file.name(of: route) ?? file.rename(route, random: host.random)
        if try skipDelivered(try sender.open(as: name), by: sender) { return }
        logger.error(
            "the data directory is a copy, and another one has delivered under its name; undelivered records will be "
                + "delivered under a new name, and some may arrive twice", ["to": route])
        _ = try sender.open(as: file.rename(route, random: host.random))
    }

    private func serve(_ sender: any Sender) throws {
        var work = try store.awaitWork(after: last)
        let lastOffered = work.partitions.last?.key
        work.partitions = work.partitions.compactMap(withoutKeptRecords)
        try sender.prepare(for: work)
        let copied = kept.filter { !sender.lacksCopies(of: $0.key) }.sorted { $0.key < $1.key }
        if !copied.isEmpty { try settle(copied.map { DeliveryResult(key: $0, end: $1.end) }, by: sender) }
        // After a failure, report success only after a complete cycle, which shows that the cause is gone.
        if failures == 0 { recordSuccess() }
        let now = host.now
        for source in work.partitions {
            if let reason = sender.reasonToWait(for: source.topic) { postpone(source, because: reason) }
        }
        let partitions = work.partitions.filter { postponed[$0.key]?.due ?? .zero <= now }
        if partitions.isEmpty { last = lastOffered ?? last }
        let bytes = partitions.isEmpty ? 0 : try deliver(partitions, by: sender)
        recordSuccess()
        reportDelay(now: now)
        let skipsLinger = settings.isWriteThrough || !isolations.isEmpty || bytes >= min(Self.lingerBytes, budget / 2)
        if lastOffered != nil, partitions.isEmpty || !skipsLinger { host.pause(for: Self.lingerTime) }
    }

    private func postpone(_ source: SpoolPartition, because reason: String) {
        postponed[source.key] = (
            host.now + Self.postponeTime, "topic '\(source.topic)' is not accepting records: \(reason)"
        )
    }

    /// Returns the part of `source` that is not delivered yet; nil if there is none.
    private func withoutKeptRecords(_ source: SpoolPartition) -> SpoolPartition? {
        var rest = source
        rest.start = max(source.start, kept[source.key]?.end ?? 0)
        return rest.start < rest.end ? rest : nil
    }

    /// Stores the dead letters. Deletes the delivered records, unless the cluster has too few copies of them.
    private func settle(_ results: [DeliveryResult], by sender: any Sender) throws {
        var settled = results
        for position in settled.indices where sender.lacksCopies(of: settled[position].key) {
            settled[position].end = 0
        }
        try store.settle(settled)
        for result in results {
            let records = KeptRecords(
                end: result.end, committedEnd: result.committedEnd ?? kept[result.key]?.committedEnd)
            kept[result.key] = sender.lacksCopies(of: result.key) ? records : nil
        }
    }

    private func recordSuccess() { if failures.take() != nil { store.report(nil) } }

    private func reportDelay(now: Instant) {
        // Forget partitions that were not retried for a long time: they have been deleted or emptied in the spool.
        postponed = postponed.filter { $0.value.due + Self.postponeTime * 10 > now }
        let reason = kept.isEmpty ? postponed.values.map(\.reason).min() : keepingReason
        let delay = reason.map { DeliveryDelay(reason: $0, partitions: Set(postponed.keys).union(kept.keys)) }
        if delay != reportedDelay { store.report(delay: delay) }
        reportedDelay = delay
    }

    private var keepingReason: String {
        guard let topic = sender?.uncheckableTopic else { return Self.tooFewCopies }
        return "records of topic '\(topic)' are delivered, but the spool keeps them until it can check their copies; "
            + "give its user permission to write to that topic"
    }

    private func makeSender() throws -> any Sender {
        switch route {
        case .topics: try TopicSender(host, settings, file, store, logger)
        case .outbox(let virtualHost): try OutboxSender(virtualHost, host, settings, file)
        }
    }

    /// Deletes the records that `progress` marks as delivered, in case the spool crashed between commit and deletion.
    /// Returns false, and deletes nothing, if `progress` does not match this spool's records.
    private func skipDelivered(_ progress: Progress, by sender: any Sender) throws -> Bool {
        let settled = exchange(&kept, with: [:])
        guard let checkpoints = Checkpoint.decode(progress.checkpoints) else { return false }
        var results: [DeliveryResult] = []
        var undeleted: [KeptCheckpoint] = []
        for checkpoint in checkpoints {
            let source: SpoolPartition? = try store.call { backlog, completion in
                let number = backlog.broker.topicNumber(id: checkpoint.topicID)
                completion(number.flatMap { backlog.source(PartitionKey(topic: $0, partition: checkpoint.partition)) })
            }
            guard let source, checkpoint.end > source.start else { continue }
            let stored = try store.read([(source, checkpoint.end - 1, 1)], total: 1)[0].chunks.first
            guard stored?.offsets.contains(checkpoint.end - 1) == true, stored?.checksum == checkpoint.checksum else {
                return false
            }
            var result = DeliveryResult(key: source.key, end: checkpoint.end, committedEnd: checkpoint.end)
            // If this is the last commit that we know of, the records after it up to `known.end` are already stored as
            // dead letters, so skip them too. An older checkpoint means that the cluster has lost a commit.
            if let known = settled[source.key], known.committedEnd == checkpoint.end { result.end = known.end }
            if let isUnrouted = progress.isUnrouted, settled[source.key]?.end ?? 0 < checkpoint.end {
                result.deadLetters = try returns(of: source, in: checkpoint, by: isUnrouted)
            }
            results.append(result)
            undeleted.append((source, checkpoint))
        }
        sender.resume(keeping: undeleted)
        try settle(results, by: sender)
        return true
    }

    /// Returns dead letters for the mandatory messages of the last transaction that reached no queue. If `isUnrouted`
    /// does not have one flag per message, all mandatory messages become dead letters.
    private func returns(of source: SpoolPartition, in checkpoint: Checkpoint, by isUnrouted: [Bool]) throws
        -> DeadLetters
    {
        let end = checkpoint.end
        var messages = [Record]()
        var offset = max(source.start, checkpoint.start)
        while offset < end {
            let stored = try store.read([(source, offset, Self.initialBudget)], total: Self.initialBudget)[0]
            for chunk in stored.chunks where chunk.offsets.lowerBound < end {
                messages += try chunk.records().filter { (offset..<end).contains($0.offset) && $0.kind != .method }
            }
            offset = stored.end ?? end
        }
        let isKnown = messages.count == isUnrouted.count
        let returned = messages.indices.filter { messages[$0].kind == .mandatory && (!isKnown || isUnrouted[$0]) }
        let reason = isKnown ? Self.unrouted : "the cluster received the mandatory message, but may not have routed it"
        var letters = DeadLetters()
        if !returned.isEmpty { try letters.add(returned.map { messages[$0] }, of: source, reason: reason) }
        return letters
    }

    // MARK: One cycle

    /// Delivers the records of `partitions`. Returns the size of the batches that it has read, in bytes.
    private func deliver(_ partitions: [SpoolPartition], by sender: any Sender) throws -> Int {
        budget = min(budget, sender.transactionBytes)
        let share = max(budget / partitions.count, 1 << 20)
        let ranges = partitions.map { ($0, $0.start, isolation(of: $0) == nil ? share : 128 << 10) }
        var batches = zip(partitions, try store.read(ranges, total: budget)).compactMap(makeBatch)
        let bytes = batches.reduce(0) { $0 + $1.chunks.reduce(0) { $0 + $1.bytes.count } }
        let began = host.now
        do {
            defer { adapt(to: bytes, in: host.now - began) }
            try transactions.during { try sender.send(&batches) }
        }
        try settle(try batches.map(makeResult), by: sender)
        last = batches.last { $0.acceptedCount > 0 }?.source.key ?? batches.first?.source.key ?? partitions[0].key
        return bytes
    }

    /// Adjusts `budget` so that a cycle takes 0.5 to 2 seconds. Failed cycles count too: they may have timed out.
    private func adapt(to bytes: Int, in duration: Duration) {
        let seconds = duration.fractional(.seconds)
        if seconds > 2 {
            budget = max(Int(Double(min(bytes, budget)) / seconds), Self.budgetRange.lowerBound)
            isSlow = true
        } else if seconds < 0.5, bytes > budget / 4 {
            // Dead letters of one cycle must fit into the space that a full spool keeps free.
            budget = min(budget * 2, Self.budgetRange.upperBound, settings.segmentBytes)
            if budget >= Self.initialBudget { isSlow = false }
        }
    }

    private func isolation(of source: SpoolPartition) -> RecordIsolation? {
        isolations[source.key].flatMap { $0.end > source.start ? $0 : nil }
    }

    private func makeBatch(_ source: SpoolPartition, _ stored: StoredBatches) -> DeliveryBatch? {
        guard let end = stored.end else { return nil }
        let isolation = isolation(of: source)
        // A batch is also split if its first records are delivered already.
        guard let first = stored.chunks.first,
            isolation != nil || first.offsets.lowerBound < source.start || isSlow && first.bytes.count > budget
        else { return DeliveryBatch(source: source, chunks: stored.chunks, end: end) }
        let fitting = budget / (first.bytes.count / first.offsets.count + RecordBatchHeader.size)
        let window = max(min(isolation?.window ?? Self.maximumSingleRecords, fitting), 1)
        var singles: [Chunk] = []
        for chunk in stored.chunks where singles.count < window && (singles.isEmpty || isolation != nil) {
            do {
                singles += try chunk.split(from: source.start, limit: window - singles.count)
            } catch {
                guard singles.isEmpty else { break }
                return DeliveryBatch(
                    source: source, chunks: [chunk], end: chunk.offsets.upperBound, isIndivisible: true)
            }
        }
        return DeliveryBatch(source: source, chunks: singles, end: singles.last?.offsets.upperBound ?? end)
    }

    private func makeResult(_ batch: DeliveryBatch) throws -> DeliveryResult {
        let source = batch.source
        let accepted = batch.chunks[..<batch.acceptedCount]
        let rest = batch.chunks[batch.acceptedCount...]
        var result = DeliveryResult(
            key: source.key, end: max(rest.first?.offsets.lowerBound ?? batch.end, source.start))
        result.committedEnd = accepted.last?.offsets.upperBound
        result.deliveredRecords = accepted.reduce(0) { $0 + $1.offsets.count } - batch.returned.count
        result.deliveredBytes = accepted.reduce(0) { $0 + $1.bytes.count }
        if !batch.returned.isEmpty {
            try result.deadLetters.add(batch.returned, of: source, reason: Self.unrouted)
        }
        var isolation = isolation(of: source)
        postponed[source.key] = nil
        switch batch.refusal {
        case .temporary(let reason): postpone(source, because: reason)
        case nil:
            isolation = isolation.map {
                RecordIsolation(end: $0.end, window: min($0.window * 2, Self.maximumSingleRecords))
            }
        case .all(let reason):
            for chunk in rest { try result.deadLetters.add(chunk, of: source, reason: reason) }
            result.end = batch.end
        case .one(let count, let reason):
            let suspects = rest.prefix(count).reduce(0) { $0 + $1.offsets.count }
            if suspects == 1 || batch.isIndivisible, let chunk = rest.first {
                try result.deadLetters.add(chunk, of: source, reason: reason)
                result.end = chunk.offsets.upperBound
            }
            isolation = RecordIsolation(end: max(batch.end, isolation?.end ?? 0), window: max(suspects / 2, 1))
        }
        isolations[source.key] = isolation.flatMap { $0.end > result.end ? $0 : nil }
        return result
    }
}

import HoldfastBytes
import HoldfastKafkaWire
import HoldfastRecords

/// Collects records into batches, sends and retries them, and reports one outcome for each record.
package final class ProducerMachine: @unchecked Sendable {
    let engine: ClientEngine
    let settings: ProducerSettings
    let kafka: KafkaClient
    /// Receives the outcome of each batch. It must not call the machine.
    package var onOutcome: (([SendToken], BatchOutcome) -> Void)?
    /// Number of records without an outcome.
    package private(set) var pendingRecords = 0
    weak var transaction: TransactionMachine?
    /// Producer id for partitions that have none.
    var identity: ProducerIdentity?
    var identityLookup: RetryLoop?
    /// Partitions that have batches.
    var active: [ProducerPartition] = []
    /// Brokers to which a connection is being opened.
    var connecting: Set<Int32> = []
    /// Error of the last failed attempt. A timeout names it.
    var lastError: HoldfastError?
    let deliveryTimeout: Duration
    let linger: Duration
    private var topics: [String: ProducerTopic] = [:]
    private var timer: ClientTimer?

    package init(_ engine: ClientEngine, _ settings: ProducerSettings) {
        self.engine = engine
        self.settings = settings
        kafka = KafkaClient(engine)
        deliveryTimeout = Duration(settings.deliveryTimeout)
        linger = Duration(settings.linger)
    }

    /// Accepts records. The caller bounds their amount.
    package func append(_ records: [(record: ProducerRecord, token: SendToken)]) {
        append(records.reduce(into: RecordList()) { $0.append($1.record, $1.token) })
    }

    func append(_ list: consuming RecordList) {
        let now = engine.now
        let wall = engine.network.wallMilliseconds
        let contents = list.contents.finish()
        var index = 0
        var position = 0
        pendingRecords += list.entries.count
        for (name, count) in list.topics {
            let topic = topic(named: name)
            for entry in list.entries[index..<index + count] {
                let content = contents.slice(position, entry.size)
                position += entry.size
                // A partition beyond the known ones may have been added.
                if topic.unplaced.isEmpty, max(entry.partition ?? 0, 0) < topic.count {
                    place(entry, content, in: topic, now, wall)
                } else {
                    topic.unplaced.append((entry, content.detached(), now))
                }
            }
            index += count
            if now >= topic.staleAt || !topic.unplaced.isEmpty { lookUp(topic) }
        }
        wake(at: now)
    }

    /// Sends the open batches without waiting for `ProducerSettings.linger`.
    package func flush() {
        for partition in active { partition.batches.last.map(partition.close) }
        wake(at: engine.now)
    }

    /// Fails all pending records, and forgets all sequence numbers.
    func reset(_ error: HoldfastError) {
        for (_, topic) in topics.sorted(by: { $0.key < $1.key }) {
            topic.lookup?.cancel()
            fail(topic, error, evenInFlight: true)
        }
        identityLookup?.cancel()
        timer?.cancel()
        active = []
        topics = [:]
        identity = nil
    }

    /// Fails all pending records, and closes the connections.
    package func close(_ error: HoldfastError) {
        reset(error)
        kafka.close()
        onOutcome = nil
    }

    func wake(at time: Instant) {
        if let timer, timer.isPending, timer.due <= time { return }
        timer?.cancel()
        timer = engine.after(time - engine.now, sendReady)
    }

    // MARK: Topics

    private func topic(named name: String) -> ProducerTopic {
        let topic = topics[name] ?? ProducerTopic(name, batchBytes: min(max(settings.batchBytes, 1), 1 << 30))
        topics[name] = topic
        return topic
    }

    /// Updates the partitions and leaders of a topic, unless that is under way.
    func lookUp(_ topic: ProducerTopic) {
        guard topic.lookup?.isActive != true else { return }
        let rotation = topic.count > 0 ? 1 : 0
        let timeout = (topic.unplaced.first?.time ?? engine.now) + deliveryTimeout - engine.now
        // Only answers count towards the limit for a missing topic, and an outage does not.
        var misses = 0
        topic.lookup = RetryLoop(engine, "looking up topic '\(topic.name)'", timeout: timeout) { [self] loop, done in
            let failures = max(misses, min(loop.failures, 1), rotation)
            kafka.refresh(topics: [topic.name], createsTopics: settings.createsTopics, failures: failures) { result in
                if result.error?.code == .notFound { misses += 1 }
                self.lastError = result.error ?? self.lastError
                result.then(done) {
                    let count = self.engine.metadata.topics[topic.name]?.partitions.count ?? 0
                    if self.engine.mayMissPartitions,
                        topic.unplaced.contains(where: { $0.entry.partition ?? 0 >= count })
                    {
                        throw HoldfastError.temporary("topic '\(topic.name)' has only \(count) partitions")
                    }
                    done(count > 0 ? .success(count) : .failure(.temporary("topic '\(topic.name)' has no partitions")))
                }
            }
        } completion: { [self] result in
            onLookup(topic, result)
        }
    }

    private func onLookup(_ topic: ProducerTopic, _ result: Result<Int, HoldfastError>) {
        let now = engine.now
        let wall = engine.network.wallMilliseconds
        switch result {
        case .success(let count):
            if topic.count == 0 { topic.sticky = Int(engine.network.random() % UInt64(count)) }
            topic.count = count
            topic.staleAt = now + .seconds(60)
            while topic.partitions.count < count { topic.partitions.append(.init(topic, topic.partitions.count)) }
            for (entry, content, time) in topic.unplaced.takeAll() { place(entry, content, in: topic, time, wall) }
        case .failure(let error) where error.code == .timedOut:
            let expired = topic.unplaced.prefix { $0.time + deliveryTimeout <= now }.map(\.entry.token)
            topic.unplaced.removeFirst(expired.count)
            report(expired, .failure(.timedOut("delivering a record", cause: lastError)))
            if !topic.unplaced.isEmpty { lookUp(topic) }
        case .failure(let error):
            fail(topic, error)
            topic.count = 0
            if topic.partitions.isEmpty { topics[topic.name] = nil }
        }
        wake(at: now)
    }

    private func place(
        _ entry: RecordList.Entry, _ content: ByteSlice, in topic: ProducerTopic, _ now: Instant, _ wall: Int64
    ) {
        if topic.sticky >= topic.count { topic.sticky = 0 }
        let number = entry.partition.map(Int.init) ?? entry.keyHash.map { $0 % topic.count } ?? topic.sticky
        guard (0..<topic.count).contains(number) else {
            let problem = "topic '\(topic.name)' has no partition \(number), only 0 to \(topic.count - 1)"
            return report([entry.token], .failure(HoldfastError(.invalidArgument, problem)))
        }
        let partition = topic.partitions[number]
        let time = entry.timestamp ?? wall
        var batch = partition.batches.last ?? startBatch(in: partition, content.count, now)
        while !batch.append(content, time, entry.token, maximumBytes: topic.batchBytes) {
            partition.close(batch)
            // Only a partition with a backlog reserves more than it needs now.
            batch = startBatch(in: partition, max(min(batch.size, topic.batchBytes), content.count), now)
        }
        if batch.tokens.count >= settings.batchRecords { partition.close(batch) }
    }

    private func startBatch(in partition: ProducerPartition, _ size: Int, _ now: Instant) -> ProducerBatch {
        let batch = ProducerBatch(capacity: size + 256, createdAt: now)
        partition.batches.append(batch)
        if !exchange(&partition.isActive, with: true) { active.append(partition) }
        return batch
    }

    // MARK: Outcomes

    private func fail(_ topic: ProducerTopic, _ error: HoldfastError, evenInFlight: Bool = false) {
        for partition in topic.partitions { fail(partition, error) { evenInFlight || $0.connection == nil } }
        report(topic.unplaced.takeAll().map(\.entry.token), .failure(error.with(mayBeStored: false)))
    }

    func fail(_ partition: ProducerPartition, _ error: HoldfastError, where isFailed: (ProducerBatch) -> Bool) {
        for batch in Array(partition.batches) where isFailed(batch) { fail(batch, of: partition, error) }
    }

    func fail(_ batch: ProducerBatch, of partition: ProducerPartition, _ error: HoldfastError) {
        if batch.connection.take() != nil {
            batch.mayBeStored = true
            partition.inFlight = partition.inFlight - 1
        }
        if batch.baseSequence != nil { partition.gap = max(partition.gap, batch.mayBeStored ? .uncertain : .refused) }
        finish(batch, of: partition, .failure(error.with(mayBeStored: batch.mayBeStored)))
    }

    func finish(
        _ batch: ProducerBatch, of partition: ProducerPartition, _ result: Result<RecordPosition, HoldfastError>
    ) {
        if partition.batches.first === batch {
            partition.batches.removeFirst()
        } else {
            partition.batches.removeAll { $0 === batch }
        }
        if result.error == nil { engine.counters.bytesSent += batch.size }
        report(batch.tokens, result)
    }

    private func report(_ tokens: [SendToken], _ result: Result<RecordPosition, HoldfastError>) {
        guard !tokens.isEmpty else { return }
        pendingRecords -= tokens.count
        if result.error == nil {
            engine.counters.recordsSent += tokens.count
        } else {
            engine.counters.recordsFailed += tokens.count
        }
        transaction?.onRecordsFinished(result.error)
        onOutcome?(tokens, BatchOutcome(result))
    }
}

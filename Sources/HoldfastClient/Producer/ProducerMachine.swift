import HoldfastBytes
import HoldfastKafkaWire
import HoldfastRecords

/// Collects records into batches, sends and repeats them, and reports one outcome for each record.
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
    private var lastTopic: ProducerTopic?
    private var timer: ClientTimer?

    package init(_ engine: ClientEngine, _ settings: ProducerSettings) {
        (self.engine, self.settings, kafka) = (engine, settings, KafkaClient(engine))
        (deliveryTimeout, linger) = (Duration(settings.deliveryTimeout), Duration(settings.linger))
    }

    /// Accepts records. The caller bounds their amount.
    package func append(_ records: [(record: ProducerRecord, token: SendToken)]) {
        let (now, wall) = (engine.now, engine.network.wallMilliseconds)
        pendingRecords += records.count
        for (record, token) in records {
            let topic = topic(named: record.topic)
            // A partition beyond the known ones may have been added.
            if topic.unplaced.isEmpty, record.partition ?? 0 < topic.count {
                place(record, token, in: topic, now, wall)
                if now < topic.staleAt { continue }
            } else {
                topic.unplaced.append((record, token, now))
            }
            lookUp(topic)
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
        (active, topics, lastTopic, identity) = ([], [:], nil, nil)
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
        if let lastTopic, lastTopic.name == name { return lastTopic }
        let topic = topics[name] ?? ProducerTopic(name, batchBytes: min(max(settings.batchBytes, 1), 1 << 30))
        (topics[name], lastTopic) = (topic, topic)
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
                    done(count > 0 ? .success(count) : .failure(.temporary("topic '\(topic.name)' has no partitions")))
                }
            }
        } completion: { [self] result in
            onLookup(topic, result)
        }
    }

    private func onLookup(_ topic: ProducerTopic, _ result: Result<Int, HoldfastError>) {
        let (now, wall) = (engine.now, engine.network.wallMilliseconds)
        switch result {
        case .success(let count):
            if topic.count == 0 { topic.sticky = Int(engine.network.random() % UInt64(count)) }
            (topic.count, topic.staleAt) = (count, now + .seconds(60))
            while topic.partitions.count < count { topic.partitions.append(.init(topic, topic.partitions.count)) }
            for (record, token, time) in topic.unplaced.takeAll() { place(record, token, in: topic, time, wall) }
        case .failure(let error) where error.code == .timedOut:
            let expired = topic.unplaced.prefix { $0.time + deliveryTimeout <= now }.map(\.token)
            topic.unplaced.removeFirst(expired.count)
            report(expired, .failure(.timedOut("delivering a record", cause: lastError)))
            if !topic.unplaced.isEmpty { lookUp(topic) }
        case .failure(let error):
            fail(topic, error)
            topic.count = 0
            if topic.partitions.isEmpty { (topics[topic.name], lastTopic) = (nil, nil) }
        }
        wake(at: now)
    }

    private func place(
        _ record: ProducerRecord, _ token: SendToken, in topic: ProducerTopic, _ now: Instant, _ wall: Int64
    ) {
        if topic.sticky >= topic.count { topic.sticky = 0 }
        let number = record.partition.map(Int.init)
            ?? record.key.map { Partitioner.partition(forKey: $0.bytes, count: topic.count) } ?? topic.sticky
        guard (0..<topic.count).contains(number) else {
            let problem = "topic '\(topic.name)' has no partition \(number), only 0 to \(topic.count - 1)"
            return report([token], .failure(HoldfastError(.invalidArgument, problem)))
        }
        let (partition, size) = (topic.partitions[number], record.size)
        let batch: ProducerBatch
        if let last = partition.batches.last, last.isOpen, last.size + size <= topic.batchBytes {
            batch = last
        } else {
            partition.batches.last.map(partition.close)
            // Only a partition with a backlog reserves more than it needs now.
            let capacity = max(partition.batches.isEmpty ? 0 : min(partition.lastSize, topic.batchBytes), size)
            batch = ProducerBatch(capacity: capacity + 128, createdAt: now)
            partition.batches.append(batch)
            if !exchange(&partition.isActive, with: true) { active.append(partition) }
        }
        let headers = record.headers.map { RecordHeader(name: $0.name, value: $0.value?.bytes) }
        batch.append(record.key?.bytes, record.value?.bytes, headers, record.timestamp ?? wall, token)
        if batch.tokens.count >= settings.batchRecords { partition.close(batch) }
    }

    // MARK: Outcomes

    private func fail(_ topic: ProducerTopic, _ error: HoldfastError, evenInFlight: Bool = false) {
        for partition in topic.partitions { fail(partition, error) { evenInFlight || $0.connection == nil } }
        report(topic.unplaced.takeAll().map(\.token), .failure(error.with(mayBeStored: false)))
    }

    func fail(_ partition: ProducerPartition, _ error: HoldfastError, where isFailed: (ProducerBatch) -> Bool) {
        for batch in Array(partition.batches) where isFailed(batch) { fail(batch, of: partition, error) }
    }

    func fail(_ batch: ProducerBatch, of partition: ProducerPartition, _ error: HoldfastError) {
        if batch.connection.take() != nil { (batch.mayBeStored, partition.inFlight) = (true, partition.inFlight - 1) }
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

import HoldfastBytes
import HoldfastClient
import HoldfastKafkaWire
import HoldfastRecords

/// Fetches batches from the source, and appends them to the destination at the same offsets.
///
/// Each append names the offset at which its partition must end, so the destination refuses a duplicate and a gap. The
/// copier therefore resends nothing. After a failure, it looks up the destination's end, and fetches from there.
final class Copier {
    private static let fetchBytes = 8 << 20
    private static let partitionBytes = 2 << 20
    /// Size of the unacknowledged appends at which fetches pause.
    private static let windowBytes = 24 << 20
    /// Size at which a produce request takes no further partition.
    private static let requestBytes = 1 << 20
    /// Room for the fields of one append in a produce request, in bytes.
    static let overheadBytes = 200

    private let source: KafkaClient, destination: KafkaClient
    private var partitions: [CopiedPartition] = []
    /// Source brokers with a request in progress.
    private var busyBrokers: Set<Int32> = []
    private var isFindingEnds = false
    /// Clients whose metadata is being refreshed.
    private var refreshing: Set<ObjectIdentifier> = []
    private var unacknowledgedBytes = 0
    private var turns = 0
    private var timer: (due: Instant, timer: ClientTimer)?
    /// Largest append that the destination accepts, in bytes; nil until the copier is started.
    private var maximumBytes: Int?
    private(set) var copiedRecords: Int64 = 0, copiedBytes: Int64 = 0
    /// Time of the last acknowledgement or lookup that has moved the end of a partition.
    private(set) var progressedAt = Instant.zero
    /// Called with a reason for which a partition cannot be copied.
    var onFailure: (CopiedPartition, String) -> Void = { _, _ in }
    var onDifference: (Difference, CopiedPartition) -> Void = { _, _ in }
    /// Called with offsets that the source has deleted before they were copied. Returns whether the topic goes on.
    var acceptsDeletion: (Range<Int64>, CopiedPartition) -> Bool = { _, _ in false }

    init(source: ClientEngine, destination: ClientEngine) {
        self.source = KafkaClient(source)
        self.destination = KafkaClient(destination)
    }

    var isStarted: Bool { maximumBytes != nil }
    private var now: Instant { source.engine.now }

    func start(maximumBytes: Int) {
        self.maximumBytes = maximumBytes
        wake()
    }

    func add(_ partition: CopiedPartition) {
        partitions.append(partition)
        wake()
    }

    func close() {
        maximumBytes = nil
        partitions = []
        timer?.timer.cancel()
        source.close()
        destination.close()
    }

    private func wake(at time: Instant = .zero) {
        let due = max(time, now)
        guard isStarted, timer.map({ $0.due > due }) ?? true else { return }
        timer?.timer.cancel()
        timer = (due, source.engine.after(due - now) { [self] in advance() })
    }

    private func advance() {
        timer = nil
        partitions.removeAll { $0.step == .stopped }
        let now = now
        if let next = partitions.lazy.map(\.retryAt).filter({ $0 > now }).min() { wake(at: next) }
        let ready = partitions.filter { $0.retryAt <= now }
        findEnds(of: Array(ready.lazy.filter { $0.step == .findEnd }.prefix(ImportCluster.maximumItems)))
        let byLeader = Dictionary(grouping: ready.filter { $0.step != .findEnd }) {
            source.engine.metadata.leader(of: $0.key.topic, $0.key.partition) ?? -1
        }
        for (leader, own) in byLeader.sorted(by: { $0.key < $1.key }) where !busyBrokers.contains(leader) {
            if case let lost = own.filter({ $0.step == .findStart }), !lost.isEmpty {
                find(OffsetLookup.earliest, of: lost, at: leader, onStart)
            } else if case let beyond = own.filter({ $0.step == .findSourceEnd }), !beyond.isEmpty {
                find(OffsetLookup.latest, of: beyond, at: leader, onSourceEnd)
            } else if unacknowledgedBytes < Self.windowBytes {
                let ordered = own.sorted { ($0.turn, $0.key) < ($1.turn, $1.key) }
                fetch(ordered.enoughForOneFetch { ($0.source?.stableEnd ?? 0) - $0.position }, from: leader)
            }
        }
    }

    // MARK: Lookups

    private func findEnds(of wanted: [CopiedPartition]) {
        guard !isFindingEnds, !wanted.isEmpty else { return }
        isFindingEnds = true
        let engine = destination.engine
        let request = ListOffsetsRequest(
            wanted.map(\.copyKey), at: OffsetLookup.latest, timeoutMs: engine.brokerTimeout)
        destination.attempt(request, at: engine.metadata.controller ?? -1) {
            [self] (result: Result<ListOffsetsResponse, HoldfastError>) in
            isFindingEnds = false
            take(result, of: wanted, \.copyKey, from: destination) { partition, end in
                if end > partition.copiedEnd { progressedAt = now }
                partition.position = end
                partition.copiedEnd = end
                partition.isEmpty = end == 0
                partition.step = end == 0 ? .findStart : .fetch
            }
        }
    }

    /// Looks up an offset in the source, for partitions that are all at the same step.
    private func find(
        _ timestamp: Int64, of wanted: [CopiedPartition], at leader: Int32,
        _ onOffset: @escaping (CopiedPartition, Int64) -> Void
    ) {
        busyBrokers.insert(leader)
        let step = wanted.first?.step
        let request = ListOffsetsRequest(wanted.map(\.key), at: timestamp, timeoutMs: source.engine.brokerTimeout)
        source.attempt(request, at: leader) { [self] (result: Result<ListOffsetsResponse, HoldfastError>) in
            busyBrokers.remove(leader)
            take(result, of: wanted.filter { $0.step == step }, \.key, from: source, onOffset)
        }
    }

    private func take(
        _ result: Result<ListOffsetsResponse, HoldfastError>, of wanted: [CopiedPartition],
        _ key: KeyPath<CopiedPartition, TopicPartition>, from client: KafkaClient,
        _ onOffset: (CopiedPartition, Int64) -> Void
    ) {
        let offsets = result.map(\.offsets)
        for partition in wanted where partition.step != .stopped {
            switch offsets.flatMap({ $0[partition[keyPath: key]] ?? .failure(.malformed("an offset is missing")) }) {
            case .success(let offset): onOffset(partition, offset)
            case .failure(let error): retry(partition, after: error, from: client)
            }
        }
        wake()
    }

    private func onStart(of partition: CopiedPartition, _ start: Int64) {
        partition.step = .fetch
        if partition.isEmpty {
            partition.position = start
        } else if start > max(partition.position, partition.skipsTo) {
            guard acceptsDeletion(partition.position..<start, partition) else { return }
            partition.skipsTo = start
            partition.overruns = 0
        } else if partition.overruns >= 3 {
            partition.step = .findSourceEnd
        }
    }

    private func onSourceEnd(of partition: CopiedPartition, _ end: Int64) {
        partition.step = .fetch
        partition.overruns = 0
        if end < partition.position { onDifference(.truncated(before: partition.position), partition) }
    }

    // MARK: Fetches

    private func fetch(_ wanted: [CopiedPartition], from leader: Int32) {
        busyBrokers.insert(leader)
        // While nothing is known to be missing, the source collects records for larger appends.
        let isBehind = wanted.contains { $0.position < $0.source?.stableEnd ?? .max }
        let behind = wanted.filter { $0.position < $0.source?.stableEnd ?? 0 }
        let wait = source.engine.fetchWait(for: behind)
        var request = FetchRequest(
            maxWaitMs: Int32(clamping: wait.wholeMilliseconds), minBytes: isBehind ? 1 : 256 << 10,
            maxBytes: Int32(Self.fetchBytes), isolationLevel: 1)
        // A fetch with a topic id fails if the topic was recreated. Kafka has ids since 2.8.
        let hasIDs = wanted.allSatisfy { $0.topic.sourceID != .zero }
        var asked: [FetchedKey: (partition: CopiedPartition, generation: Int)] = [:]
        for run in wanted.runs(by: \.key.topic) {
            let topic = run[0].topic
            let partitions = run.map { partition in
                let row = FetchRequest.Partition(
                    index: partition.key.partition, fetchOffset: max(partition.position, partition.skipsTo),
                    maxBytes: Int32(Self.partitionBytes))
                asked[.name(ByteString(topic.name), row.index)] = (partition, partition.generation)
                asked[.id(topic.sourceID, row.index)] = (partition, partition.generation)
                return row
            }
            request.append(
                topic: ByteSlice(utf8: topic.name), id: hasIDs ? topic.sourceID : nil, partitions: partitions)
        }
        source.attempt(request, at: leader, wait: wait) {
            [self] (result: Result<FetchResponse, HoldfastError>) in
            busyBrokers.remove(leader)
            do throws(HoldfastError) {
                let response = try result.get()
                try response.errorCode.checkReading("fetching records")
                if response.partitions.allSatisfy({ $0.records.count ?? 0 == 0 }) {
                    for one in behind { one.isSlow = true }
                }
                onFetched(response, asked)
                let throttle = min(.milliseconds(max(response.throttleTimeMs, 0)), source.engine.operationTimeout)
                for partition in wanted where throttle > .zero { partition.retryAt = now + throttle }
            } catch {
                for partition in wanted { retry(partition, after: error, from: source) }
            }
            wake()
        }
    }

    /// A partition, as a fetch response names it.
    private enum FetchedKey: Hashable {
        case name(ByteString, Int32)
        case id(KafkaUUID, Int32)
    }

    private func onFetched(
        _ response: FetchResponse, _ asked: [FetchedKey: (partition: CopiedPartition, generation: Int)]
    ) {
        guard let maximumBytes else { return }
        turns += 1
        var appends: [Append] = []
        var size = 0
        for topic in response.topics {
            for result in response.partitions[topic.partitions] {
                let key: FetchedKey = topic.id.map { .id($0, result.index) } ?? .name(topic.nameText, result.index)
                guard let (partition, generation) = asked[key], partition.generation == generation,
                    partition.step == .fetch, partition.turn != turns,
                    let append = take(result, of: partition, maximumBytes: maximumBytes)
                else { continue }
                let cost = append.byteCount + Self.overheadBytes
                if size + cost > min(Self.requestBytes, maximumBytes) {
                    send(exchange(&appends, with: []))
                    size = 0
                }
                appends.append(append)
                size += cost
            }
        }
        send(appends)
    }

    /// Advances the partition past the fetched batches, and returns their append; nil if there is nothing to append.
    private func take(_ result: FetchResponse.Partition, of partition: CopiedPartition, maximumBytes: Int) -> Append? {
        let fetched: FetchedRecords
        do { fetched = try FetchedRecords(result, from: partition.position) } catch {
            if error.kafkaCode == .offsetOutOfRange {
                partition.step = .findStart
                partition.overruns += 1
            }
            retry(partition, after: error, from: source)
            return nil
        }
        partition.overruns = 0
        partition.source = (
            min(max(result.logStartOffset, 0), partition.position), fetched.stableEnd, max(result.highWatermark, 0)
        )
        let append = Append(fetched, of: partition, maximumBytes: maximumBytes)
        if append.offsets.isEmpty {
            if let obstacle = append.obstacle { onFailure(partition, obstacle) }
            if partition.position == partition.copiedEnd { partition.recover() }
            return nil
        }
        partition.position = append.offsets.upperBound
        partition.isEmpty = false
        partition.turn = turns
        return append
    }

    // MARK: Appends

    private func send(_ appends: [Append]) {
        guard !appends.isEmpty else { return }
        var sent = appends
        var request = ProduceRequest(acks: -1, timeoutMs: destination.engine.brokerTimeout)
        var size = 0
        for position in sent.indices {
            let copy = sent[position].partition.topic.copy
            request.append(topic: ByteSlice(utf8: copy.name), id: copy.id, partitions: [sent[position].request()])
            sent[position].dropBatches()
            size += sent[position].byteCount + Self.overheadBytes
        }
        unacknowledgedBytes += size
        destination.attempt(request, at: destination.engine.metadata.controller ?? -1, size: size) {
            [self, sent, size] (result: Result<ProduceResponse, HoldfastError>) in
            unacknowledgedBytes -= size
            for (position, append) in sent.enumerated() {
                onAppended(
                    append,
                    result.flatMap {
                        $0.partitions.count == sent.count
                            ? .success($0.partitions[position]) : .failure(.malformed("a partition is missing"))
                    })
            }
            wake()
        }
    }

    private func onAppended(_ append: Append, _ result: Result<ProduceResponse.Partition, HoldfastError>) {
        let partition = append.partition
        guard partition.generation == append.generation, partition.step != .stopped else { return }
        do throws(HoldfastError) {
            let outcome = try result.get()
            try outcome.errorCode.check("appending records", outcome.errorMessage)
            partition.copiedEnd = append.offsets.upperBound
            partition.recover()
            copiedRecords += append.recordCount
            copiedBytes += Int64(append.byteCount)
            progressedAt = now
        } catch var error {
            // Another process has appended the same records, or has ended the import. `Importer.survey` notices that.
            if [.offsetOutOfRange, .policyViolation].contains(error.kafkaCode) { error.isRetriable = true }
            partition.generation += 1
            partition.step = .findEnd
            retry(partition, after: error, from: destination)
        }
    }

    // MARK: Failures

    private func retry(_ partition: CopiedPartition, after cause: HoldfastError, from client: KafkaClient) {
        guard partition.step != .stopped, isStarted else { return }
        let error = cause.prefixed(client === source ? "the source" : "Holdfast")
        guard error.isRetriable else { return onFailure(partition, error.description) }
        partition.delay = error
        partition.retryAt = now + client.engine.backoff(after: partition.failures)
        partition.failures += 1
        guard refreshing.insert(ObjectIdentifier(client)).inserted else { return }
        // The request is sent once all partitions of this response have failed. If it fails, they fail again.
        client.engine.after(.zero) { [self] in
            let delayed = partitions.filter { $0.delay != nil && client === source }
            client.refreshLeaders(of: delayed.map(\.key)) { _ in self.refreshing.remove(ObjectIdentifier(client)) }
        }
    }
}

extension CopiedPartition {
    fileprivate func recover() {
        failures = 0
        delay = nil
    }
}

import HoldfastBytes
import HoldfastKafkaWire
import HoldfastRecords
import Synchronization

/// Finds the first and last offsets of its claims, and fetches their records from the leaders while there is space.
final class Fetcher {
    private let engine: ClientEngine
    private let settings: ConsumerSettings
    private let until: ReadEnd
    /// Whether a coordinator takes the partitions of a deleted topic away. Otherwise the deletion is an error.
    private let isInGroup: Bool
    private let fetches: KafkaClient, lookups: KafkaClient
    let buffer: FetchBuffer
    private(set) var claims: [PartitionClaim] = []
    /// Error for the loop, after the buffered records.
    private(set) var failure: HoldfastError?
    var onChange: (() -> Void)?
    /// Called instead of a jump to an earlier offset, which needs a new claim.
    var onRewind: ((PartitionClaim, Int64) -> Void)?
    private var busyBrokers: Set<Int32> = []
    private var refreshing: Set<String> = []
    private var timer: ClientTimer?, lagTimer: ClientTimer?
    private var turns = 0
    /// Time since which responses have had no records, although a partition has more.
    private var stalledSince: Instant?

    init(_ engine: ClientEngine, _ settings: ConsumerSettings, until: ReadEnd, isInGroup: Bool) {
        self.engine = engine
        self.settings = settings
        self.until = until
        self.isInGroup = isInGroup
        fetches = KafkaClient(engine)
        lookups = KafkaClient(engine)
        buffer = FetchBuffer(engine.network, settings)
        buffer.onChange = { [unowned self] error in
            failure = error ?? failure
            onChange?()
        }
    }

    func add(_ claim: PartitionClaim) {
        claims.append(claim)
        wake()
    }

    func remove(_ removed: [PartitionClaim]) {
        for claim in removed {
            claim.isReadable.store(false, ordering: .relaxed)
            claim.lookup?.cancel()
        }
        claims.removeAll { !$0.isActive }
    }

    func close() {
        remove(claims)
        onChange = nil
        onRewind = nil
        for timer in [timer, lagTimer] { timer?.cancel() }
        buffer.close()
        fetches.close()
        lookups.close()
    }

    func wake(at time: Instant = .zero) {
        let now = engine.now
        let due = max(time, engine.now)
        if let timer, timer.isPending, timer.due <= due { return }
        timer?.cancel()
        timer = engine.after(due - now, advance)
    }

    private func advance() {
        guard failure == nil else { return }
        var byLeader: [Int32: [PartitionClaim]] = [:]
        let now = engine.now
        var isComplete = true
        for claim in claims where !claim.isFetching && !claim.isAtEnd {
            if now < claim.failures.retryAt {
                wake(at: claim.failures.retryAt)
            } else if claim.position == nil || claim.end == nil {
                locate(claim)
            } else if let leader = engine.metadata.leader(of: claim.key.topic, claim.key.partition) {
                byLeader[leader, default: []].append(claim)
                continue
            } else {
                retry(claim, after: .noLeader)
            }
            isComplete = false
        }
        if buffer.isFull {
            stalledSince = nil
            return watchLag()
        }
        lagTimer?.cancel()
        // A partition that is not ready would have to wait for the end of a long fetch.
        let wait = min(Duration(settings.maximumWait), isComplete ? .seconds(3600) : .milliseconds(50))
        for (leader, claims) in byLeader.sorted(by: { $0.key < $1.key }) where busyBrokers.insert(leader).inserted {
            fetch(claims.sorted { $0.turn < $1.turn }, from: leader, wait: wait)
        }
    }

    // MARK: Offsets

    private func locate(_ claim: PartitionClaim) {
        guard let start = claim.start, claim.lookup?.isActive != true else { return }
        let needsEnd = claim.end == nil
        find(needsEnd ? until.place[claim.key.partition] : start, of: claim) { [self] offset in
            if needsEnd {
                claim.end = offset
            } else if claim.firstPosition != nil, offset < claim.reached {
                onRewind?(claim, offset)
            } else {
                if claim.firstPosition == nil { claim.done.store(offset, ordering: .relaxed) }
                claim.position = offset
                claim.firstPosition = claim.firstPosition ?? offset
            }
            wake()
            if claim.isAtEnd { onChange?() }
        }
    }

    private func find(_ place: ReadStart.Kind, of claim: PartitionClaim, _ found: @escaping (Int64) -> Void) {
        switch place {
        case .offset(let offset): found(offset)
        case .last(let count):
            find(ReadStart.earliest.kind, of: claim) { first in
                self.find(ReadStart.latest.kind, of: claim) { found(max(first, max($0, 0) - count)) }
            }
        case .lookup(let time):
            claim.lookup = lookups.offset(of: claim.key, at: time, isCommitted: !settings.readsUncommitted) { result in
                switch result {
                case .success(let offset): found(offset)
                // A lookup ends with this error only after it has waited for `reachTimeout`.
                case .failure(let error) where error.code == .unreachable: self.fail(error)
                case .failure(let error): self.retry(claim, after: error)
                }
            }
        }
    }

    /// Keeps the lag up to date while a slow loop stops the fetches.
    private func watchLag() {
        guard lagTimer?.isPending != true, !claims.isEmpty else { return }
        lagTimer = engine.after(.seconds(5)) { [self] in
            for claim in claims where claim.lookup?.isActive != true {
                find(ReadStart.latest.kind, of: claim) { claim.available = $0 }
            }
            wake()
        }
    }

    // MARK: Fetches

    private func fetch(_ claims: [PartitionClaim], from leader: Int32, wait: Duration) {
        var request = FetchRequest(
            maxWaitMs: Int32(wait.wholeMilliseconds), minBytes: Int32(clamping: max(settings.minimumBytes, 1)),
            maxBytes: Int32(clamping: max(min(settings.bufferBytes, engine.settings.maximumResponseBytes) / 4, 1)),
            isolationLevel: settings.readsUncommitted ? 0 : 1)
        let topics = claims.byTopic
        for claims in topics {
            let name = claims[0].key.topic
            let id = claims[0].topicID
            let known = engine.metadata.topics[name]?.partitions ?? []
            request.append(
                topic: ByteSlice(utf8: name), id: id == .zero ? nil : id,
                partitions: claims.map {
                    .init(
                        index: $0.key.partition, currentLeaderEpoch: known[Int($0.key.partition)].epoch,
                        fetchOffset: $0.position ?? 0, maxBytes: Int32(clamping: max(settings.partitionBytes, 1)))
                })
        }
        for claim in claims { claim.isFetching = true }
        let done: Completion<Void> = { [self] result in
            busyBrokers.remove(leader)
            for claim in claims where exchange(&claim.isFetching, with: false) {
                if let error = result.error { retry(claim, after: error) }
            }
            wake()
            onChange?()
        }
        fetches.connect(to: .broker(leader)) { [self] result in
            result.then(done) { connection in
                connection.send(request, FetchResponse.self, extraWait: wait) { result in
                    result.then(done) { response in
                        connection.throttle(milliseconds: response.throttleTimeMs)
                        done(.success(try self.onResponse(response, topics)))
                    }
                }
            }
        }
    }

    private func onResponse(_ response: FetchResponse, _ topics: [[PartitionClaim]]) throws(HoldfastError) {
        try response.errorCode.check("fetching records")
        for node in response.nodeEndpoints { engine.metadata.add(node.nodeId, node.host.description, node.port) }
        let before = turns
        for topic in response.topics {
            let name = topic.nameText
            let asked = topics.first { $0[0].isOf(topic.id, name) } ?? []
            var claims = Dictionary(asked.map { ($0.key.partition, $0) }) { first, _ in first }
            for result in response.partitions[topic.partitions] {
                guard failure == nil, let claim = claims.removeValue(forKey: result.index), claim.isActive,
                    let position = claim.position, case let end = max(claim.end ?? .max, position)
                else { continue }
                result.errorCode.isError ? onRefusal(result, claim, position) : take(result, claim, position..<end)
            }
        }
        if turns > before || response.throttleTimeMs > 0 { stalledSince = nil } else { checkStall() }
        // The broker would answer the same request at once, again and again.
        if turns == before, response.partitions.contains(where: { $0.records.count ?? 0 > 0 }),
            topics.joined().allSatisfy(\.isActive)
        {
            throw .temporary("the broker sent different records from those requested")
        }
    }

    private func take(_ result: FetchResponse.Partition, _ claim: PartitionClaim, _ wanted: Range<Int64>) {
        claim.available = settings.readsUncommitted ? result.highWatermark : result.lastStableOffset
        var batches: [FetchedBatch] = []
        do { try FetchedBatch.split(result, of: claim, wanted: wanted, into: &batches) } catch {
            failure = .malformed("\(claim.name) at \(batches.last?.offsets.upperBound ?? wanted.lowerBound): \(error)")
        }
        if !batches.isEmpty || result.records.count ?? 0 == 0 { claim.failures = .init() }
        guard let last = batches.last else { return }
        turns += 1
        claim.position = last.offsets.upperBound
        claim.turn = turns
        engine.counters.recordsReceived += batches.reduce(0) { $0 + Int($1.header?.recordCount ?? 0) }
        engine.counters.bytesReceived += result.records.count ?? 0
        buffer.append(batches)
    }

    // MARK: Failures

    /// Fails a loop with an end whose records do not come. A broker that waits for its bucket reports no error.
    private func checkStall() {
        guard until != .never else { return }
        let waiting = claims.filter { !$0.isAtEnd && ($0.position ?? .max) < $0.available }
        let since = stalledSince ?? engine.now
        stalledSince = waiting.isEmpty ? nil : since
        // `retry` reports the partitions that have an error.
        guard engine.now >= since + engine.operationTimeout,
            let claim = waiting.first(where: { $0.failures.count == 0 })
        else { return }
        let cause = HoldfastError.temporary(
            "the broker has more records, but is not sending them; its bucket may be slow")
        fail(.timedOut("reading \(claim.name)", cause: cause))
    }

    private func onRefusal(_ result: FetchResponse.Partition, _ claim: PartitionClaim, _ position: Int64) {
        guard result.errorCode == .offsetOutOfRange else {
            let key = claim.key
            let hint = result.currentLeader.map { engine.metadata.learn(leader: $0, of: key.topic, key.partition) }
            if hint != true { retry(claim, after: HoldfastError(kafka: result.errorCode, "fetching \(claim.name)")) }
            return
        }
        var error = HoldfastError(kafka: result.errorCode, "\(claim.name) has no offset \(position)", isRetriable: true)
        // Retention can overtake a lookup. The loop misses nothing that it has asked for if the lookup is repeated.
        if claim.turn > 0 || claim.start != ReadStart.earliest.kind {
            guard let place = settings.outOfRange?[claim.key.partition], place != .offset(position) else {
                error.code = .offsetOutOfRange
                error.isRetriable = false
                return retry(claim, after: error)
            }
            claim.start = place
            let fields = ["topic": claim.key.topic, "partition": "\(claim.key.partition)", "offset": "\(position)"]
            engine.emit(.offsetReset, error.description, fields)
        }
        claim.position = nil
        claim.reached = position
        retry(claim, after: error)
    }

    /// Pauses a partition and looks for its leader, or fails the loop. Only a loop without an end waits for ever.
    private func retry(_ claim: PartitionClaim, after error: HoldfastError) {
        guard claim.isActive else { return }
        let now = engine.now
        let topic = claim.key.topic
        if claim.failures.count == 0 { claim.failures.since = now }
        // A group's assignment can be newer or older than the metadata.
        guard error.isRetriable || isInGroup && [.notFound, .invalidArgument].contains(error.code) else {
            return fail(error)
        }
        if engine.isWrongAddress(error, of: .kafka, since: claim.failures.since) { return fail(error) }
        if until != .never, error.code == .timedOut || now >= claim.failures.since + engine.operationTimeout {
            return fail(error.code == .timedOut ? error : .timedOut("reading \(claim.name)", cause: error))
        }
        claim.failures.retryAt = now + engine.backoff(after: claim.failures.count)
        claim.failures.count += 1
        wake(at: claim.failures.retryAt)
        guard refreshing.insert(topic).inserted else { return }
        engine.emit(.retry, error.description, ["operation": "fetching records", "topic": topic])
        lookups.refresh(topics: [topic], failures: 1) { [self] result in
            refreshing.remove(topic)
            if let error = result.error, !error.isRetriable { return fail(error) }
            guard !isInGroup, engine.metadata.controller != nil, result.error?.code ?? .notFound == .notFound else {
                return
            }
            claim.failures.misses = engine.metadata.topics[topic]?.id == claim.topicID ? 0 : claim.failures.misses + 1
            if claim.failures.misses >= KafkaClient.unknownTopicAttempts { fail(claim.deletion) }
        }
    }

    private func fail(_ error: HoldfastError) {
        failure = failure ?? error.with(mayBeStored: false)
        onChange?()
    }
}

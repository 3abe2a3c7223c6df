import HoldfastBytes
import HoldfastClient
import HoldfastKafkaWire
import HoldfastRecords

/// Reads both sides for each partition's `PartitionCheck`, and stores the results in the destination.
extension Importer {
    private typealias Reading = (partition: CopiedPartition, records: FetchedRecords)

    /// Size of one fetch from each broker of the source, in bytes.
    private static let fetchBytes = 8 << 20

    /// Verifies what has been copied so far, for at most `refreshInterval`. Returns whether it has made progress.
    @discardableResult
    func verify() throws -> Bool {
        let deadline = source.engine.now + settings.refreshInterval
        try deleteRecords(before: partitions.compactMap { one in one.source.map { (one, $0.start) } })
        for partition in partitions { beginRound(of: partition) }
        var ready = partitions.filter(\.canBeCompared)
        var hasAdvanced = false
        while !ready.isEmpty, source.engine.now < deadline {
            let wanted = next(among: ready)
            let hasCompared = try compareNextRecords(of: wanted)
            hasAdvanced = hasAdvanced || hasCompared
            // Partitions without progress wait for the next call, so that the others get their turn.
            let stalled = Set(hasCompared ? [] : wanted.map(\.key))
            ready.removeAll { !$0.canBeCompared || $0.checkDelay != nil || stalled.contains($0.key) }
        }
        // A checkpoint must not pass a difference that is not stored.
        try storeFailures()
        try storeCheckpoints()
        let delayed = partitions.filter { $0.checkDelay != nil }.map(\.key)
        if !delayed.isEmpty { try source.refreshLeaders(of: delayed) }
        return hasAdvanced
    }

    private func beginRound(of partition: CopiedPartition) {
        guard let bounds = partition.source, partition.step != .stopped else { return }
        let epoch = source.engine.metadata.leaderEpoch(of: partition.key)
        if let known = exchange(&partition.leaderEpoch, with: epoch), known != epoch {
            partition.check.onNewLeader()
            partition.needsValidation = true
        }
        let start = min(max(partition.copiedStart, 0), partition.copiedEnd)
        partition.checkDelay = nil
        partition.check.skip(to: start)
        settle(partition)
        partition.check.beginRound(copied: start..<partition.copiedEnd, sourceEnd: bounds.stableEnd)
    }

    /// Chooses the partitions for the next fetch. While their unmatched keys fill the memory, only the one with the
    /// most goes on.
    private func next(among ready: [CopiedPartition]) -> [CopiedPartition] {
        guard ready.reduce(0, { $0 + $1.check.keyCount }) > settings.maximumKeys else {
            return ready.enoughForOneFetch { $0.copiedEnd - $0.check.position }
        }
        return ready.max { $0.check.keyCount < $1.check.keyCount }.map { [$0] } ?? []
    }

    /// Fetches once from each side. Returns whether anything was compared.
    private func compareNextRecords(of wanted: [CopiedPartition]) throws -> Bool {
        let share = max(Self.fetchBytes / wanted.count, 1 << 20)
        let originals = try source.fetch(
            Dictionary(uniqueKeysWithValues: wanted.map { ($0.key, ($0.check.position, share)) }),
            maximumBytes: Self.fetchBytes, wait: source.engine.fetchWait(for: wanted))
        if originals.values.allSatisfy({ $0.value?.batches.isEmpty == true }) {
            for one in wanted { one.isSlow = true }
        }
        let readings = try validated(
            wanted.compactMap { one in value(originals[one.key], for: one).map { (one, $0) } }
                .filter { !$0.records.batches.isEmpty })
        let places = readings.map { partition, records in
            // After a compaction of the source, the copy has more bytes for the same offsets.
            let position = partition.check.position
            let isDense =
                records.batches.reduce(0) { $0 + Int64($1.header.recordCount) } >= (records.end - position) / 2
            return (partition.copyKey, (position, isDense ? records.byteCount + 4096 : max(share, records.byteCount)))
        }
        let copies = try destination.fetch(
            Dictionary(uniqueKeysWithValues: places),
            maximumBytes: readings.reduce(Self.fetchBytes) { $0 + $1.records.byteCount },
            wait: .zero)
        var hasCompared = false
        for (partition, original) in readings where partition.step != .stopped {
            // Another process has deleted records of the copy.
            if copies[partition.copyKey]?.error?.kafkaCode == .offsetOutOfRange { partition.copiedStart = -1 }
            guard let copy = value(copies[partition.copyKey], for: partition), !copy.batches.isEmpty else { continue }
            hasCompared = true
            do {
                try partition.check.compare(source: original, copy: copy, partition.topic.rules)
                settle(partition)
            } catch let difference as Difference {
                report(difference, in: partition)
            } catch {
                fail(partition, "the records after offset \(partition.check.position) cannot be read: \(error)")
            }
        }
        return hasCompared
    }

    private func settle(_ partition: CopiedPartition) {
        if let difference = partition.check.settle(start: partition.copiedStart) { report(difference, in: partition) }
    }

    /// Returns the value of a response, or else delays or fails the partition.
    private func value<Value>(_ result: Result<Value, HoldfastError>?, for partition: CopiedPartition) -> Value? {
        guard let error = result?.error else { return result?.value }
        if error.isRetriable { partition.checkDelay = error } else { fail(partition, error.description) }
        return nil
    }

    // MARK: Leader epochs

    /// Returns the readings whose source still has the records that were compared before. Like Kafka's consumer, it
    /// asks where their leader epoch ends whenever the leader has changed (KIP-320).
    private func validated(_ readings: [Reading]) throws -> [Reading] {
        var anchors: [TopicPartition: (offset: Int64, epoch: Int32)] = [:]
        for (partition, records) in readings {
            let anchor = partition.check.anchor
            let isNewEpoch =
                records.end > anchor.offset && records.batches.last?.header.partitionLeaderEpoch != anchor.epoch
            // One leader cannot diverge twice. A source whose answers always say so must not cause endless scans.
            if anchor.epoch >= 0, anchor.offset > partition.copiedStart, isNewEpoch || partition.needsValidation,
                partition.divergedUnder != partition.leaderEpoch
            {
                anchors[partition.key] = anchor
            }
        }
        let answers = try source.ends(ofEpochs: anchors.mapValues(\.epoch))
        return readings.filter { partition, _ in
            // Some sources lack the request, or allow it only to brokers. The overlap of the rounds must do there.
            let code = answers[partition.key]?.error?.code
            if let anchor = anchors[partition.key], code != .unsupported, code != .notAuthorized {
                guard let found = value(answers[partition.key], for: partition) else { return false }
                guard found.leaderEpoch == anchor.epoch, found.endOffset >= anchor.offset else {
                    partition.check.onDiverged()
                    partition.divergedUnder = partition.leaderEpoch
                    return false
                }
            }
            partition.needsValidation = false
            return true
        }
    }

    // MARK: Stored results

    /// Fails the topic for good, unless the user has accepted the difference.
    func report(_ difference: Difference, in partition: CopiedPartition) {
        guard partition.step != .stopped else { return }
        let failure = "partition \(partition.key.partition): \(difference)"
        unstoredFailures[partition.topic.copy.name] = failure
        onStoredFailure(failure, of: partition.topic.name)
    }

    func onStoredFailure(_ failure: String, of topic: String) {
        let isAboutKeys = Difference.isAboutDeletedKeys(failure)
        if isAboutKeys, settings.acceptsDeletions {
            topicsWithDeletedKeys.insert(topic)
            return onEvent(.warning("topic '\(topic)': \(failure)"))
        }
        let advice = "Delete the copy with 'holdfast import kafka --abandon --topics \(topic)', and import it again"
        fail(
            topic: topic, "\(failure). \(advice)" + (isAboutKeys ? "; or keep those keys, with --accept-deletions" : "")
        )
    }

    func storeFailures() throws {
        let failures = unstoredFailures.sorted { $0.key < $1.key }
        let results = try configure(
            failures.map { ($0.key, [.init(name: ImportMark.failureName, value: ByteString($0.value))]) })
        for (failure, result) in zip(failures, results) {
            if unstoredFailures[failure.key] == failure.value { unstoredFailures[failure.key] = nil }
            if result.errorCode.isError, let name = sourceName(ofCopy: failure.key) {
                fail(topic: name, Self.refusal("to store its failure", result))
            }
        }
    }

    private func storeCheckpoints() throws {
        let due = partitions.filter { $0.storedEnd != $0.check.verifiedEnd }
        let requests = due.map { partition in
            let checkpoint = DeleteRecordsRequest.Checkpoint.with {
                $0.topicId = partition.topic.copy.id
                $0.offset = partition.check.verifiedEnd
                $0.leaderEpoch = partition.check.anchor.epoch
            }
            return (
                partition,
                DeleteRecordsRequest.Partition(
                    partitionIndex: partition.key.partition, offset: 0, checkpoint: checkpoint)
            )
        }
        try sendToDeleteRecords("storing the progress", requests) { partition, _ in
            partition.storedEnd = partition.check.verifiedEnd
        }
    }

    /// Lets the checks go on where an earlier process has stopped.
    func loadCheckpoints(of added: [CopiedPartition]) throws {
        let keys = added.map(\.copyKey)
        let found = try destination.askLeaders("reading the progress", about: keys) {
            ListOffsetsRequest(
                $0, at: ImportExtensions.checkpointTimestamp, timeoutMs: destination.engine.brokerTimeout)
        } read: { (response: ListOffsetsResponse) in
            response.places
        }.values(of: keys)
        let network = source.engine.network
        for partition in added {
            partition.storedEnd = found[partition.copyKey]?.offset ?? 0
            partition.check = PartitionCheck(
                verifiedEnd: partition.storedEnd, epoch: found[partition.copyKey]?.leaderEpoch ?? -1,
                secret: SipHash(low: network.random(), high: network.random()), maximumKeys: settings.maximumKeys)
        }
    }
}

extension CopiedPartition {
    /// Whether both sides have the record at the position of the check. Otherwise the copier finds the reason.
    fileprivate var canBeCompared: Bool {
        guard let source, step != .stopped else { return false }
        return check.isInRound && source.start <= check.position && check.position < source.stableEnd
    }
}

extension ImportCluster {
    fileprivate func ends(ofEpochs epochs: [TopicPartition: Int32]) throws
        -> Results<OffsetForLeaderEpochResponse.Partition>
    {
        try askLeadersOnce("checking the leader epoch", about: epochs.keys.sorted()) { keys in
            OffsetForLeaderEpochRequest.with { request in
                request.replicaId = -1
                request.topics = keys.topics { key in
                    .with {
                        $0.partition = key.partition
                        $0.leaderEpoch = epochs[key] ?? -1
                    }
                }
            }
        } read: { (response: OffsetForLeaderEpochResponse) in
            response.topics.results { _, found throws(HoldfastError) in
                try found.errorCode.checkReading("checking the leader epoch")
                return found
            } index: {
                $0.partition
            }
        }
    }
}

import HoldfastBytes
import HoldfastClient
import HoldfastKafkaWire
import HoldfastRecords

/// Copies topics and group offsets from a Kafka cluster into Holdfast. It only reads from the source.
///
/// All state is in the destination: an `ImportMark` says from where a topic comes, and the end of each partition says
/// how far it is copied. So an importer can be killed at any time, and several can run at once.
package final class Importer {
    /// Largest log entry that a leader proposes, in bytes.
    private static let maximumEntryBytes = 32 << 20

    let settings: ImportSettings
    let source: ImportCluster, destination: ImportCluster
    let copier: Copier
    let onEvent: (ImportEvent) -> Void
    /// Topics that are being copied, by their names in the source.
    var topics: [String: CopiedTopic] = [:]
    /// Topics that are past their cutover, with `ImportMark.State.finished` and their partitions in the source.
    var finishedTopics: [String: (endSum: Int64, partitions: Int)] = [:]
    var failedTopics: Set<String> = []
    /// Reasons why topics and groups are not being copied.
    package private(set) var failures: [String] = []
    private var roundDelay: String?

    /// `wait` must run both engines.
    package init(
        _ settings: ImportSettings, source: ClientEngine, destination: ClientEngine, wait: @escaping ImportWait,
        onEvent: @escaping (ImportEvent) -> Void
    ) {
        self.settings = settings
        self.source = ImportCluster("the source", source, wait: wait)
        self.destination = ImportCluster("Holdfast", destination, wait: wait)
        self.onEvent = onEvent
        copier = Copier(source: source, destination: destination)
        copier.onFailure = { [weak self] in self?.fail(topic: $0.name, $1) }
        copier.acceptsDeletion = { [weak self] topic, loss in
            if settings.acceptsDeletions {
                onEvent(.warning("topic '\(topic.name)': \(loss)"))
            } else {
                self?.fail(topic: topic.name, loss + ". To go on without them, add --accept-deletions")
            }
            return settings.acceptsDeletions
        }
    }

    package func close() {
        for topic in topics.values { topic.stop() }
        copier.close()
        source.kafka.close()
        destination.kafka.close()
    }

    var sortedTopics: [CopiedTopic] { topics.values.sorted { $0.name < $1.name } }
    var partitions: [CopiedPartition] { sortedTopics.flatMap(\.partitions) }

    package var progress: ImportProgress {
        let partitions = partitions
        let lags = partitions.compactMap(\.lag)
        return ImportProgress(
            topics: topics.count, partitions: partitions.count, records: copier.copiedRecords,
            bytes: copier.copiedBytes,
            lag: lags.count == partitions.count ? lags.reduce(0) { $0 + min($1, .max - $0) } : nil,
            delay: partitions.first { $0.delay != nil }?.delay?.description ?? roundDelay)
    }

    func fail(_ reason: String) {
        guard !failures.contains(reason) else { return }
        failures.append(reason)
        onEvent(.failure(reason))
    }

    func fail(topic name: String, _ reason: String) {
        topics.removeValue(forKey: name)?.stop()
        if failedTopics.insert(name).inserted { fail("topic '\(name)': \(reason)") }
    }

    // MARK: Following

    /// Copies until every topic is finished, abandoned or has failed. Temporary errors are retried without a limit.
    package func follow() throws {
        while true {
            let began = source.engine.now
            do {
                try prepare()
                if topics.isEmpty { return }
                try deleteRecords(before: partitions.compactMap { one in one.sourceRange.map { (one, $0.start) } })
                try copyOffsets(of: try readGroups().filter(\.isSelected), .following)
                roundDelay = nil
            } catch let error as HoldfastError where error.isRetriable {
                roundDelay = error.description
            }
            // With many groups, a round takes long. Most of the time is left for records.
            let pause = roundDelay == nil ? (source.engine.now - began) * 4 : .zero
            try source.pause(for: max(settings.refreshInterval, min(pause, .seconds(60))))
        }
    }

    /// Creates the missing topics and partitions, and starts to copy them.
    func prepare() throws {
        let work = try survey()
        if !copier.isStarted { copier.start(maximumBytes: try maximumAppendBytes()) }
        if !work.isEmpty {
            try perform(work)
            if try !survey().isEmpty { throw HoldfastError.temporary("the topics have changed; try again") }
        }
    }

    private func maximumAppendBytes() throws -> Int {
        let broker = destination.engine.metadata.controller ?? 0
        let resource = DescribeConfigsRequest.Resource(
            resourceType: 4, resourceName: "\(broker)", configurationKeys: ["socket.request.max.bytes"])
        let result = try destination.callController(
            "reading max-request-bytes", [resource], request: { DescribeConfigsRequest(resources: $0) },
            outcomes: \DescribeConfigsResponse.results
        ).first.required("the broker")
        // A node describes only its own settings. After a failover, the request has reached another one.
        if result.errorCode == .invalidRequest { throw HoldfastError.temporary("the leader has changed; try again") }
        try result.errorCode.check("Holdfast: reading max-request-bytes", result.errorMessage)
        let limit = try (result.configs.first?.value.flatMap { Int($0) }).required("max-request-bytes")
        return min(limit, Self.maximumEntryBytes) - 2 * Copier.overheadBytes
    }

    /// Deletes in the destination what the source has deleted, as far as it is copied.
    func deleteRecords(before sourceStarts: [(partition: CopiedPartition, start: Int64)]) throws {
        var targets: [TopicPartition: (offset: Int64, topic: String)] = [:]
        for (partition, start) in sourceStarts where min(start, partition.copiedEnd) > 0 {
            targets[partition.copyKey] = (min(start, partition.copiedEnd), partition.key.topic)
        }
        let starts = try destination.offsets(of: targets.keys.sorted(), at: OffsetLookup.earliest)
        let due = starts.filter { $0.value < targets[$0.key]?.offset ?? 0 }.keys.sorted()
        let results = try destination.askLeaders("deleting records", about: due) { keys in
            DeleteRecordsRequest(
                topics: keys.topics { .init(partitionIndex: $0.partition, offset: targets[$0]?.offset ?? 0) },
                timeoutMs: destination.engine.brokerTimeout)
        } read: { (response: DeleteRecordsResponse) in
            response.topics.results { key, result throws(HoldfastError) in
                try result.errorCode.check("deleting the records of \(key.name) that the source has deleted")
            } index: {
                $0.partitionIndex
            }
        }
        for key in due {
            guard case .failure(let error)? = results[key], let topic = targets[key]?.topic else { continue }
            if error.isRetriable { throw error }
            fail(topic: topic, error.description)
        }
    }

    // MARK: Abandoning

    /// Selected topics of the destination that are being imported, with their marks. It asks only the destination.
    package func unfinishedTopics() throws -> [(name: String, id: KafkaUUID, mark: ImportMark)] {
        let all = try destination.topics()
        let names = try all.keys.filter { try sourceName(ofCopy: $0).map(settings.selectsTopic) == true }.sorted()
        let marks = try marks(of: names)
        return names.compactMap { name in
            guard case .success(let mark?)? = marks[name], !mark.isFinished, let topic = all[name] else { return nil }
            return (name, topic.topicId, mark)
        }
    }

    /// Deletes those of the topics `ids` whose import is still unfinished. Returns their names.
    package func abandon(_ ids: [KafkaUUID]) throws -> [String] {
        let wanted = Set(ids)
        let doomed = try unfinishedTopics().filter { wanted.contains($0.id) }
        let timeout = destination.engine.brokerTimeout
        let requests = doomed.parts.map { part -> (KafkaClient.Target, any KafkaRequestBody) in
            (
                .controller,
                DeleteTopicsRequest(topics: part.map { .init(name: nil, topicId: $0.id) }, timeoutMs: timeout)
            )
        }
        let responses = try destination.callEach("deleting the topics", requests) { (response: DeleteTopicsResponse) in
            for result in response.responses where result.errorCode != .unknownTopicId {
                try result.errorCode.check("deleting topic '\(result.name ?? "")'", result.errorMessage)
            }
        }
        for response in responses { _ = try response.get() }
        return doomed.map(\.name)
    }

    func sourceName(ofCopy name: String) -> String? {
        name.hasPrefix(settings.prefix) ? String(name.dropFirst(settings.prefix.count)) : nil
    }

    static var notHoldfast: HoldfastError {
        HoldfastError(.invalidArgument, "the destination is not a Holdfast cluster; check --from and --bootstrap")
    }

    /// Reads the marks of topics in the destination; nil for a topic that was not imported.
    func marks(of names: [String]) throws -> [String: Result<ImportMark?, HoldfastError>] {
        try destination.settings([ImportMark.settingName], of: names).mapValues { result in
            if case .success([]) = result { throw Self.notHoldfast }
            return result.map { $0.first?.value.flatMap(ImportMark.init) }
        }
    }
}

import HoldfastBytes
import HoldfastClient
import HoldfastKafkaWire
import HoldfastRecords

/// Copies topics and group offsets from a Kafka cluster into Holdfast. It only reads from the source.
///
/// All state is in the destination: an `ImportMark` says from where a topic comes, the end of each partition how far it
/// is copied, and a checkpoint how far it is verified. So an importer can be killed at any time, and several can run at
/// once.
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
    /// Differences that the destination has yet to store, by the names of the copies.
    var unstoredFailures: [String: String] = [:]
    var topicsWithDeletedKeys: Set<String> = []
    /// Selected topics that are left out because the source writes them for itself.
    var vendorTopics: Set<String> = []
    /// Selected topics that the source lists without their partitions.
    var unreadyTopics: [String] = []
    private var roundDelay: String?
    /// Whether all topics were found, and the offsets of the groups were copied once.
    var isPrepared = false
    /// Whether a group's offset was beyond the copied records when it was last copied.
    var areGroupsBehind = false
    /// Ends that the source had at the time `seenAt`.
    private var milestone: (ends: [TopicPartition: Int64], seenAt: Instant)?
    /// Latest time for which all that the source had then is verified.
    private var verifiedAsOf: Instant?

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
        copier.onFailure = { [weak self] in self?.fail($0, $1) }
        copier.onDifference = { [weak self] in self?.report($0, in: $1) }
        copier.acceptsDeletion = { [weak self] in self?.acceptsDeletion(of: $0, in: $1) ?? false }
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
        let isKnown = isPrepared && unreadyTopics.isEmpty && !topics.isEmpty && lags.count == partitions.count
        return ImportProgress(
            topics: topics.count, partitions: partitions.count, records: copier.copiedRecords,
            bytes: copier.copiedBytes,
            lag: isKnown ? lags.reduce(areGroupsBehind ? 1 : 0) { $0.saturatingAdding($1) } : nil,
            keepsUp: isKnown && verifiedAsOf.map { source.engine.now - $0 < settings.refreshInterval * 2 } == true,
            failures: failures.count,
            delay: partitions.lazy.compactMap { $0.delay ?? $0.checkDelay }.first?.description ?? roundDelay)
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

    func fail(_ partition: CopiedPartition, _ reason: String) {
        fail(topic: partition.topic.name, "partition \(partition.key.partition): \(reason)")
    }

    /// Warns or fails, because the source has deleted the offsets. Returns whether the topic goes on.
    func acceptsDeletion(of offsets: Range<Int64>, in partition: CopiedPartition) -> Bool {
        let loss =
            "the source deleted the offsets \(offsets.lowerBound) to \(offsets.upperBound - 1) before they were copied"
        if settings.acceptsDeletions {
            onEvent(.warning("topic '\(partition.topic.name)': partition \(partition.key.partition): \(loss)"))
        } else {
            fail(partition, loss + ". To go on without them, add --accept-deletions")
        }
        return settings.acceptsDeletions
    }

    // MARK: Following

    /// Copies until every topic is finished, abandoned or has failed. Temporary errors are retried without a limit.
    package func follow() throws {
        while true {
            let began = source.engine.now
            try retryingLater {
                try storeFailures()
                try prepare()
                if topics.isEmpty { return }
                try copyOffsets(of: try readGroups(ofTopics: Set(topics.keys)).filter(\.isSelected), .following)
                isPrepared = true
            }
            if topics.isEmpty, unreadyTopics.isEmpty, unstoredFailures.isEmpty, roundDelay == nil { return }
            // With many groups, these steps take long. Most of the time is left for records.
            let pause = roundDelay == nil ? min((source.engine.now - began) * 4, .seconds(60)) : .zero
            let due = source.engine.now + max(settings.refreshInterval, pause)
            while source.engine.now < due {
                // Each round compares some records again, so a busy partition must not have too many.
                let next = source.engine.now + settings.refreshInterval / 4
                let delay = roundDelay
                try retryingLater { try verify() }
                roundDelay = roundDelay ?? delay
                noteMilestone()
                if case let now = source.engine.now, now < next { try source.pause(for: next - now) }
            }
        }
    }

    private func retryingLater(_ steps: () throws -> Void) throws {
        do {
            try steps()
            roundDelay = nil
        } catch let error as HoldfastError where error.isRetriable {
            roundDelay = error.description
        }
    }

    private func noteMilestone() {
        let partitions = partitions
        if let milestone {
            guard partitions.allSatisfy({ $0.doneEnd ?? -1 >= milestone.ends[$0.key] ?? 0 }) else { return }
            if partitions.count == milestone.ends.count { verifiedAsOf = milestone.seenAt }
        }
        let ends = partitions.compactMap { one in one.source.map { (one.key, $0.end) } }
        milestone = (Dictionary(uniqueKeysWithValues: ends), source.engine.now)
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

    func maximumAppendBytes() throws -> Int {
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
        let requests = sourceStarts.compactMap {
            partition, start -> (CopiedPartition, DeleteRecordsRequest.Partition)? in
            let offset = min(start, partition.copiedEnd)
            guard offset > partition.copiedStart else { return nil }
            let condition = DeleteRecordsRequest.Checkpoint.with { $0.topicId = partition.topic.copy.id }
            return (partition, .init(partitionIndex: partition.key.partition, offset: offset, checkpoint: condition))
        }
        try sendToDeleteRecords("deleting the records that the source has deleted", requests) { $0.copiedStart = $1 }
    }

    /// `onDone` gets each partition that has succeeded, with its start offset.
    func sendToDeleteRecords(
        _ operation: String, _ requests: [(CopiedPartition, DeleteRecordsRequest.Partition)],
        onDone: (CopiedPartition, Int64) -> Void
    ) throws {
        let rows = Dictionary(uniqueKeysWithValues: requests.map { ($0.copyKey, $1) })
        let results = try destination.askLeaders(operation, about: requests.map(\.0.copyKey)) { keys in
            DeleteRecordsRequest(
                topics: keys.topics { rows[$0] ?? .init() }, timeoutMs: destination.engine.brokerTimeout)
        } read: { (response: DeleteRecordsResponse) in
            response.topics.results { _, result throws(HoldfastError) in
                // If the copy was abandoned or opened, the next survey says so.
                let isGone = [.unknownTopicOrPartition, .unknownTopicId].contains(result.errorCode)
                if !isGone { try result.errorCode.check(operation) }
                return isGone ? nil : result.lowWatermark
            } index: {
                $0.partitionIndex
            }
        }
        for (partition, _) in requests {
            switch results[partition.copyKey] {
            case .success(let start?)?: onDone(partition, start)
            case .failure(let error)?: if error.isRetriable { throw error } else { fail(partition, error.description) }
            default: break
            }
        }
    }

    // MARK: Abandoning

    /// Selected topics of the destination that are being imported, with their marks. It asks only the destination.
    package func unfinishedTopics(among selection: NameSelection? = nil) throws -> [(
        name: String, id: KafkaUUID, mark: ImportMark
    )] {
        let all = try destination.topics()
        let selection = selection ?? settings.topics
        let names = try all.keys.filter { try sourceName(ofCopy: $0).map(selection.contains) == true }.sorted()
        let marks = try marks(of: names)
        return names.compactMap { name in
            guard let mark = marks[name]?.value?.mark, !mark.isFinished, let topic = all[name] else { return nil }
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
        HoldfastError(
            .invalidArgument,
            "the destination is not a Holdfast cluster, or has an "
                + "older version than this command; check --from and --bootstrap")
    }

    /// Reads what topics of the destination say about their import.
    func marks(of names: [String]) throws -> [String: Result<CopyState, HoldfastError>] {
        let wanted = [ImportMark.settingName, ImportMark.failureName] + SourceSettings.compactionNames
        return try destination.settings(wanted, of: names).mapValues { result in
            let settings = result.map(SourceSettings.init)
            if let found = settings.value, found.all[ImportMark.failureName] == nil { throw Self.notHoldfast }
            return settings.map(CopyState.init)
        }
    }
}

/// The settings of a topic in the destination that concern its import.
struct CopyState {
    let settings: SourceSettings

    /// Nil for a topic that was not imported.
    var mark: ImportMark? { settings.all[ImportMark.settingName].flatMap { ImportMark($0.value) } }
    /// Empty unless a difference was found.
    var failure: String { settings.all[ImportMark.failureName]?.value.description ?? "" }
}

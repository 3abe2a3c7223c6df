import HoldfastBytes
import HoldfastClient
import HoldfastKafkaWire
import HoldfastRecords

/// Compares the topics of both sides, and creates what the destination lacks.
extension Importer {
    /// Changes that the destination needs before all selected partitions can be copied.
    struct TopicWork {
        var creations: [Creation] = []
        var growths: [(name: String, partitions: Int)] = []

        var isEmpty: Bool { creations.isEmpty && growths.isEmpty }
    }

    struct Creation {
        let name: String
        let partitions: Int
        let mark: ImportMark
        let source: SourceSettings
        var settings: TopicSettingsPlan
    }

    /// Beginnings of the names of topics that Amazon MSK, Redpanda and Kafka's tiered storage write for themselves,
    /// without marking them as internal. They never stop growing, so they would prevent the cutover.
    private static let vendorPrefixes = ["__amazon_msk_canary", "_redpanda.", "__redpanda.", "__remote_log_metadata"]

    private var sourceID: ByteString { ByteString(source.engine.clusterID ?? "unknown") }

    /// Updates `topics`, and returns the changes that the destination needs. It changes neither side.
    func survey() throws -> TopicWork {
        let copies = try destination.topics(expecting: sortedTopics.map(\.copy.name))
        let known = try copies.keys.compactMap(sourceName).filter(isWanted).sorted()
        let marks = try marks(of: known.map { settings.prefix + $0 })
        if source.engine.clusterID == nil { _ = try source.topics() }
        if settings.prefix.isEmpty, source.engine.clusterID == destination.engine.clusterID {
            throw HoldfastError(.invalidArgument, "--from and --bootstrap name the same cluster")
        }
        let own = known.filter { name in
            guard let mark = marks[settings.prefix + name]?.value?.mark else { return false }
            return mark.clusterID == sourceID && !mark.isFinished
        }
        let originals = try source.topics(expecting: own).filter { try !$0.value.isInternal && isWanted($0.key) }
        for name in own where originals[name] == nil {
            fail(topic: name, "the source has deleted it, or no longer lets this user describe it")
        }
        let sourceSettings = try source.settings(of: originals.keys.filter { topics[$0] == nil }.sorted())
            .merging(try source.settings(SourceSettings.compactionNames, of: sortedTopics.map(\.name))) { all, _ in all
            }
        unreadyTopics = originals.filter(\.value.partitions.isEmpty).keys.sorted()
        var work = TopicWork()
        var defaults: [ByteString: ByteString]?
        var added: [CopiedPartition] = []
        for (name, original) in originals.sorted(by: { $0.key < $1.key }) where !original.partitions.isEmpty {
            do {
                let configs = SourceSettings(try sourceSettings[name]?.get() ?? [])
                if let copy = copies[settings.prefix + name] {
                    let state = try marks[settings.prefix + name].required("the settings of '\(name)'").get()
                    added += try track(name, original, copy, state, configs, &work)
                    continue
                }
                if topics[name] != nil {
                    throw ImportError(["it was deleted in Holdfast, or its import was abandoned"])
                }
                if failedTopics.contains(name) { continue }
                defaults = try defaults ?? defaultSettings(like: name)
                let mark = ImportMark(
                    .copying(since: source.engine.network.wallMilliseconds), topicID: "\(original.topicId)",
                    clusterID: sourceID)
                let plan = TopicSettingsPlan(source: configs, current: defaults ?? [:])
                work.creations.append(
                    Creation(
                        name: name, partitions: original.partitions.count, mark: mark, source: configs, settings: plan))
            } catch let error as ImportError {
                fail(topic: name, error.description)
            } catch let error as HoldfastError where !error.isRetriable && error != Self.notHoldfast {
                fail(topic: name, error.description)
            } catch {
                forget(added)
                throw error
            }
        }
        try resume(added)
        return work
    }

    func requireReadyTopics() throws(HoldfastError) {
        if unreadyTopics.isEmpty { return }
        throw .temporary("the source lists no partitions of \(unreadyTopics.summary) now; try again")
    }

    func isWanted(_ name: String) throws -> Bool {
        guard !failedTopics.contains(name), finishedTopics[name] == nil, try settings.topics.contains(name) else {
            return false
        }
        guard Self.vendorPrefixes.contains(where: name.hasPrefix), try !settings.topics.plainNames().contains(name)
        else {
            return true
        }
        vendorTopics.insert(name)
        return false
    }

    /// Checks that `copy` comes from `original`. Returns the partitions that are new to this importer.
    private func track(
        _ name: String, _ original: MetadataResponse.Topic, _ copy: MetadataResponse.Topic, _ state: CopyState,
        _ configs: SourceSettings, _ work: inout TopicWork
    ) throws(ImportError) -> [CopiedPartition] {
        guard let mark = state.mark, mark.clusterID == sourceID else {
            if topics[name] != nil { throw ImportError(["it was opened in Holdfast without a cutover"]) }
            let origin = state.mark.map { ", which comes from the cluster \($0.clusterID)" } ?? ""
            throw ImportError([
                "Holdfast already has a topic or a queue of this name\(origin); delete that, or use --exclude-topics"
            ])
        }
        guard mark.topicID == "\(original.topicId)" else {
            throw ImportError(["the source has deleted and recreated it; abandon the copy, and import it again"])
        }
        if case .finished(let endSum) = mark.state {
            topics.removeValue(forKey: name)?.stop()
            finishedTopics[name] = (endSum, original.partitions.count)
            return []
        }
        if !state.failure.isEmpty { onStoredFailure(state.failure, of: name) }
        if failedTopics.contains(name) { return [] }
        let topic =
            topics[name]
            ?? CopiedTopic(
                name: name, sourceID: original.topicId, copy: (settings.prefix + name, copy.topicId), mark: mark,
                settings: configs, isRedpanda: sourceID.hasPrefix("redpanda."))
        guard topic.copy.id == copy.topicId else { throw ImportError(["it was deleted and recreated in Holdfast"]) }
        topics[name] = topic
        // The copy has the settings that the source had when the import began.
        topic.note(state.settings)
        topic.note(configs)
        if copy.partitions.count < original.partitions.count { work.growths.append((name, original.partitions.count)) }
        let count = max(min(copy.partitions.count, original.partitions.count), topic.partitions.count)
        let added = (topic.partitions.count..<count).map { CopiedPartition(topic, Int32($0)) }
        topic.partitions += added
        return added
    }

    /// Gives partitions to the copier.
    private func resume(_ added: [CopiedPartition]) throws {
        do { try loadCheckpoints(of: added.filter { $0.step != .stopped }) } catch {
            forget(added)
            throw error
        }
        for partition in added { copier.add(partition) }
    }

    /// Makes the next survey find the partitions again.
    private func forget(_ added: [CopiedPartition]) {
        for partition in added.reversed() where partition.topic.partitions.last === partition {
            partition.topic.partitions.removeLast()
        }
    }

    /// All settings of the destination, with the values that a new topic gets.
    private func defaultSettings(like name: String) throws -> [ByteString: ByteString] {
        let topic = CreateTopicsRequest.Topic(
            name: ByteString(settings.prefix + name), numPartitions: 1, replicationFactor: -1, assignments: [],
            configs: [.init(name: ImportMark.failureName, value: "")])
        let result = try create([topic], validateOnly: true).first.required("topic '\(name)'")
        if result.errorCode == .topicAlreadyExists { throw HoldfastError.temporary("'\(name)' was just created") }
        if result.errorCode == .invalidConfig { throw Self.notHoldfast }
        try result.errorCode.check("Holdfast refuses to create it", result.errorMessage)
        let defaults = Dictionary((result.configs ?? []).map { ($0.name, $0.value ?? "") }) { first, _ in first }
        guard defaults[ImportMark.settingName] != nil else {
            throw result.topicConfigErrorCode.isError
                ? HoldfastError(kafka: result.topicConfigErrorCode, "Holdfast: reading its settings") : Self.notHoldfast
        }
        return defaults
    }

    private func create(_ topics: [CreateTopicsRequest.Topic], validateOnly: Bool) throws -> [CreateTopicsResponse
        .Topic]
    {
        let timeout = destination.engine.brokerTimeout
        return try destination.callController(
            "creating topics", topics,
            request: { CreateTopicsRequest(topics: $0, timeoutMs: timeout, validateOnly: validateOnly) },
            outcomes: \CreateTopicsResponse.topics)
    }

    /// Creates topics, without the settings that the destination refuses. Returns those that have succeeded.
    func create(_ creations: [Creation], validateOnly: Bool) throws -> [Creation] {
        var pending = creations
        var done: [Creation] = []
        while !pending.isEmpty {
            let requests = pending.map { creation in
                CreateTopicsRequest.Topic(
                    name: ByteString(settings.prefix + creation.name),
                    numPartitions: Int32(clamping: creation.partitions),
                    replicationFactor: -1, assignments: [],
                    configs: creation.settings.copied + [.init(name: ImportMark.settingName, value: creation.mark.text)]
                )
            }
            let results = try create(requests, validateOnly: validateOnly)
            for (var creation, result) in zip(exchange(&pending, with: []), results) {
                // If the topic exists now, the next survey reads its mark.
                if !result.errorCode.isError || result.errorCode == .topicAlreadyExists {
                    done.append(creation)
                } else if result.errorCode == .invalidConfig, creation.settings.skip(namedIn: result.errorMessage) {
                    pending.append(creation)
                } else {
                    fail(topic: creation.name, Self.refusal("to create it", result))
                }
            }
        }
        return done.sorted { $0.name < $1.name }
    }

    static func refusal(_ action: String, _ result: some KafkaResult) -> String {
        let error = HoldfastError(kafka: result.errorCode, "Holdfast refuses \(action)", result.errorMessage)
        return switch result.errorCode {
        case .clusterAuthorizationFailed: "\(error); an import needs the permission cluster-action on the cluster"
        case .topicAuthorizationFailed: "\(error); an import needs all permissions on the topic"
        default: error.description
        }
    }

    func perform(_ work: TopicWork) throws {
        for creation in try create(work.creations, validateOnly: false) {
            onEvent(.prepared(topic: creation.name, partitions: creation.partitions))
            warn(ofSkipped: creation.settings, in: creation.name)
        }
        let growths = work.growths.map {
            CreatePartitionsRequest.Topic(
                name: ByteString(settings.prefix + $0.name), count: Int32(clamping: $0.partitions), assignments: nil)
        }
        let timeout = destination.engine.brokerTimeout
        let results = try destination.callController(
            "adding partitions", growths,
            request: { CreatePartitionsRequest(topics: $0, timeoutMs: timeout, validateOnly: false) },
            outcomes: \CreatePartitionsResponse.results)
        // After a lost response, the partitions exist already.
        let copies = results.contains(where: \.errorCode.isError) ? try destination.topics() : [:]
        for (growth, result) in zip(work.growths, results) {
            if result.errorCode.isError,
                copies[settings.prefix + growth.name]?.partitions.count ?? 0 < growth.partitions
            {
                fail(topic: growth.name, Self.refusal("to add partitions", result))
            } else {
                onEvent(.prepared(topic: growth.name, partitions: growth.partitions))
            }
        }
    }

    func warn(ofSkipped plan: TopicSettingsPlan, in topic: String) {
        if plan.skipped.isEmpty { return }
        onEvent(.warning("topic '\(topic)': Holdfast does not support \(plan.skipped.joined(separator: ", "))"))
    }
}

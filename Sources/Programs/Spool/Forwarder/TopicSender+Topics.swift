import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaWire
import HoldfastQueues

/// Synchronises the topics of the spool with those of the cluster.
extension TopicSender {
    private static let checkInterval = Duration.seconds(1)
    private static let copyInterval = Duration.seconds(30)
    private static let topicsPerRequest = 1_000

    /// Copies topic definitions from the cluster: at once those that clients wait for, and periodically all, so that
    /// they exist during the next outage. Checks for missing copies, and when idle also the connection.
    func prepare(for work: Work) throws {
        try checkCopiesIfDue()
        try checkHeldTopicsIfDue()
        let now = host.now
        if !work.requestedTopics.isEmpty {
            try copy(Set(work.requestedTopics.joined()).sorted(), for: work.requestedTopics.count)
        }
        if now >= due.copy {
            try copy(nil, for: 0)
            due.copy = now + Self.copyInterval
        }
        guard work.partitions.isEmpty, now >= due.check else { return }
        due.check = now + Self.checkInterval
        // This request serves as a health check: the leader responds only after a majority has confirmed it.
        let request = OffsetFetchRequest(groups: [.init(groupId: name, topics: [])])
        let code = try cluster.exchange(request, OffsetFetchResponse.self).groups.first?.errorCode ?? .none
        if code != .groupAuthorizationFailed { try code.require("asking the leader") }
    }

    func reasonToWait(for topic: ByteString) -> String? { heldTopics[topic] }

    /// Rechecks `heldTopics`, which could not be created because a shard was unreachable. Releases those that exist
    /// now, or all if every shard is reachable again. All wait for that same event, so a dry run of creating one topic
    /// is enough. A request for each topic would delay the other deliveries.
    private func checkHeldTopicsIfDue() throws {
        guard !heldTopics.isEmpty, host.now >= due.held else { return }
        defer { due.held = host.now + Self.checkInterval }
        let names = heldTopics.keys.sorted()
        for start in stride(from: 0, to: names.count, by: Self.topicsPerRequest) {
            for topic in try describe(Array(names[start...].prefix(Self.topicsPerRequest)))
            where topic.errorCode != .unknownTopicOrPartition {
                heldTopics[topic.name ?? ""] = nil
            }
        }
        guard let first = heldTopics.keys.min() else { return }
        if case .temporary = try create(first, partitions: 1, [.notSpread], validateOnly: true) { return }
        heldTopics = [:]
    }

    /// Copies the topics `names` (nil: all) from the cluster, without records. Then resumes `requests` client requests.
    private func copy(_ names: [ByteString]?, for requests: Int) throws {
        let topics = try describe(names).filter { !$0.errorCode.isError && !$0.isInternal }.map {
            (name: $0.name ?? "", partitions: $0.partitions.count)
        }
        for (name, partitions) in topics where partitionCounts[name] != nil { partitionCounts[name] = partitions }
        let types = copiesTopicTypes ? try findFIFOTopics(among: topics.map(\.name)) : [:]
        try store.call { $0.copy(topics, isFIFO: types, for: requests, $1) }
    }

    /// Tells for each topic whether it is a FIFO topic. Topics whose settings the spool may not read are left out.
    private func findFIFOTopics(among names: [ByteString]) throws -> [ByteString: Bool] {
        let fifo = SubscriptionSettings.fifoTopic
        var types: [ByteString: Bool] = [:]
        for start in stride(from: 0, to: names.count, by: Self.topicsPerRequest) {
            let request = DescribeConfigsRequest(
                resources: names[start...].prefix(Self.topicsPerRequest).map {
                    .init(resourceType: 2, resourceName: $0, configurationKeys: [fifo.name])
                })
            for result in try cluster.exchange(request, DescribeConfigsResponse.self).results
            where !result.errorCode.isError {
                types[result.resourceName] = result.configs.contains { $0.name == fifo.name && $0.value == fifo.value }
            }
        }
        return types
    }

    func describe(_ names: [ByteString]?) throws -> [MetadataResponse.Topic] {
        let request = MetadataRequest(topics: names?.map { .init(name: $0) }, allowAutoTopicCreation: false)
        return try cluster.exchange(request, MetadataResponse.self).topics
    }

    /// Looks up the topic's partition count in the cluster, and creates the topic if it is missing. Returns nil on
    /// success.
    func findOrCreate(
        _ name: ByteString, partitions: Int, _ settings: [ConfigEntry]
    ) throws -> DeliveryBatch.RefusalReason? {
        guard let found = try describe([name]).first else { throw SpoolError("no response for topic '\(name)'") }
        if [.topicAuthorizationFailed, .invalidTopicException].contains(found.errorCode) {
            return .all(reason: "\(found.errorCode)")
        }
        guard found.errorCode == .unknownTopicOrPartition else {
            try found.errorCode.require("looking up topic '\(name)'")
            partitionCounts[name] = max(found.partitions.count, 1)
            return nil
        }
        // If another shard has the topic, a second copy would change the key mapping for all other producers.
        let maySpread = settings.contains { $0.name == ConfigEntry.notSpread.name }
        let settings = maySpread ? settings : settings + [.notSpread]
        if let refusal = try create(name, partitions: partitions, settings, validateOnly: false) { return refusal }
        logger.info("topic created in the cluster", ["topic": name, "partitions": partitions])
        partitionCounts[name] = partitions
        return nil
    }

    /// Returns nil on success.
    private func create(
        _ name: ByteString, partitions: Int, _ settings: [ConfigEntry], validateOnly: Bool
    ) throws -> DeliveryBatch.RefusalReason? {
        let topic = CreateTopicsRequest.Topic(
            name: name, numPartitions: Int32(partitions), replicationFactor: -1, assignments: [],
            configs: settings.map { .init(name: $0.name, value: $0.value) })
        let request = CreateTopicsRequest(
            topics: [topic], timeoutMs: Self.requestMilliseconds, validateOnly: validateOnly)
        let result = try cluster.exchange(request, CreateTopicsResponse.self).topics.first ?? .init()
        let final: [KafkaErrorCode] = [
            .topicAuthorizationFailed, .invalidTopicException, .invalidConfig, .invalidPartitions, .policyViolation,
        ]
        let reason = "the topic is missing and cannot be created: \(result.errorCode.explained(result.errorMessage))"
        if final.contains(result.errorCode) { return .all(reason: reason) }
        // This code means that an unreachable shard may have the topic.
        if result.errorCode == .brokerNotAvailable {
            heldTopics[name] = reason
            return .temporary(reason: reason)
        }
        try result.errorCode.require("creating topic '\(name)'", result.errorMessage)
        return nil
    }

    /// Chooses the destination partition for each batch of this transaction. Marks the batches of refused topics.
    ///
    /// If the cluster's topic has fewer partitions, several spool partitions share a destination and take turns. The
    /// spool never adds partitions in the cluster, because that would change the key mapping for all other producers.
    func destinations(of batches: inout [DeliveryBatch]) throws -> [(batch: Int, destination: Destination)] {
        var destinations: [(batch: Int, destination: Destination)] = []
        var refusals: [ByteString: DeliveryBatch.RefusalReason] = [:]
        for (position, batch) in batches.enumerated() where !batch.chunks.isEmpty {
            let source = batch.source
            let known = partitionCounts[source.topic] ?? 0
            if known == 0 || source.partitionCount > known && !topicsWithFewerPartitions.contains(source.topic),
                let refusal = try refusals[source.topic]
                    ?? findOrCreate(source.topic, partitions: source.partitionCount, source.settings)
            {
                refusals[source.topic] = refusal
                batches[position].refusal = refusal
                continue
            }
            let count = partitionCounts[source.topic] ?? 1
            if count < source.partitionCount, topicsWithFewerPartitions.insert(source.topic).inserted {
                logger.warning(
                    "a topic has fewer partitions in the cluster, so some of the spool's partitions share one",
                    [
                        "topic": source.topic, "here": source.partitionCount, "cluster": count,
                    ])
            }
            let destination = Destination(topic: source.topic, partition: Int32(Int(source.key.partition) % count))
            if !destinations.contains(where: { $0.destination == destination }) {
                destinations.append((position, destination))
            }
        }
        return destinations
    }
}

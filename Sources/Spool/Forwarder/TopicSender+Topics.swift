import HoldfastBroker
import HoldfastBytes
import HoldfastClient
import HoldfastKafkaWire

/// Keeps the topics of the spool and of the cluster alike.
extension TopicSender {
    private static let checkInterval = Duration.seconds(1)
    private static let copyInterval = Duration.seconds(30)

    /// Copies the cluster's topics: those that clients ask for at once, and all from time to time, for the next outage.
    func prepare(for work: Work) throws {
        let now = host.now
        if !work.wanted.isEmpty { try copy(Set(work.wanted.joined()).sorted(), for: work.wanted.count) }
        if now >= due.copy {
            try copy(nil, for: 0)
            due.copy = now + Self.copyInterval
        }
        guard work.lanes.isEmpty, now >= due.check else { return }
        due.check = now + Self.checkInterval
        // Only a leader that a majority confirms answers this request.
        let request = OffsetFetchRequest(groups: [.init(groupId: name, topics: [])])
        let code = try cluster.ask(request, OffsetFetchResponse.self).groups.first?.errorCode ?? .none
        if code != .groupAuthorizationFailed { try code.require("asking the leader") }
    }

    /// `names` is nil for all topics.
    private func copy(_ names: [String]?, for requests: Int) throws {
        let topics = try describe(names).filter { !$0.errorCode.isError && !$0.isInternal }.map {
            (name: $0.name ?? "", partitions: $0.partitions.count)
        }
        for (name, partitions) in topics where partitionCounts[name] != nil { partitionCounts[name] = partitions }
        try store.call { $0.copy(topics, for: requests, $1) }
    }

    private func describe(_ names: [String]?) throws -> [MetadataResponse.Topic] {
        let request = MetadataRequest(topics: names?.map { .init(name: $0) }, allowAutoTopicCreation: false)
        return try cluster.ask(request, MetadataResponse.self).topics
    }

    /// Learns the topic's number of partitions, and creates it if it is missing. Returns the reason if the cluster
    /// refuses the topic for good.
    func findOrCreate(_ name: String, partitions: Int, _ settings: [ConfigEntry]) throws -> String? {
        guard let found = try describe([name]).first else { throw SpoolProblem("no answer for topic '\(name)'") }
        if [.topicAuthorizationFailed, .invalidTopicException].contains(found.errorCode) { return "\(found.errorCode)" }
        guard found.errorCode == .unknownTopicOrPartition else {
            try found.errorCode.require("looking up topic '\(name)'")
            partitionCounts[name] = max(found.partitions.count, 1)
            return nil
        }
        let topic = CreateTopicsRequest.Topic(
            name: name, numPartitions: Int32(partitions), replicationFactor: -1, assignments: [],
            configs: settings.map { .init(name: $0.name, value: $0.value) })
        let request = CreateTopicsRequest(topics: [topic], timeoutMs: Self.requestMilliseconds)
        let result = try cluster.ask(request, CreateTopicsResponse.self).topics.first ?? .init()
        let final: [KafkaErrorCode] = [
            .topicAuthorizationFailed, .invalidTopicException, .invalidConfig, .invalidPartitions, .policyViolation,
        ]
        if final.contains(result.errorCode) {
            return "the topic is missing and cannot be created: \(result.errorCode.explained(result.errorMessage))"
        }
        try result.errorCode.require("creating topic '\(name)'", result.errorMessage)
        logger.info("topic created in the cluster", ["topic": name, "partitions": partitions])
        partitionCounts[name] = partitions
        return nil
    }

    /// Chooses the cluster's partition for each parcel that can go in this transaction. Marks those of refused topics.
    ///
    /// If the cluster has fewer partitions, several of the spool share one, and take turns. The spool adds none there:
    /// that would move the keys of all other producers.
    func places(of parcels: inout [Parcel]) throws -> [(parcel: Int, place: Place)] {
        var places: [(parcel: Int, place: Place)] = []
        for (position, parcel) in parcels.enumerated() where !parcel.pieces.isEmpty {
            let lane = parcel.lane
            let known = partitionCounts[lane.topic] ?? 0
            if known == 0 || lane.partitionCount > known && !narrowTopics.contains(lane.topic),
                let reason = try findOrCreate(lane.topic, partitions: lane.partitionCount, lane.settings)
            {
                parcels[position].refusal = .all(reason: reason)
                continue
            }
            let count = partitionCounts[lane.topic] ?? 1
            if count < lane.partitionCount, narrowTopics.insert(lane.topic).inserted {
                logger.warning("a topic has fewer partitions in the cluster, so some of the spool's share one", [
                    "topic": lane.topic, "here": lane.partitionCount, "cluster": count,
                ])
            }
            let place = Place(topic: lane.topic, partition: Int32(Int(lane.key.partition) % count))
            if !places.contains(where: { $0.place == place }) { places.append((position, place)) }
        }
        return places
    }
}

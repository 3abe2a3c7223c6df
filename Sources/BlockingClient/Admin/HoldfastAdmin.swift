import HoldfastKafkaWire

/// Administers a cluster: topics and their settings, consumer groups, users, access rules and quotas.
///
/// Every call blocks. After a temporary error it retries, for at most `ClientSettings.operationTimeoutMilliseconds`.
/// Use an instance from one thread at a time.
public final class HoldfastAdmin {
    let cluster: ClusterClient
    /// Number of failed lookups after which a topic counts as missing. The first lookup may reach a former controller.
    private static let unknownTopicAttempts = 3

    /// Creates an admin client. Reads the files named in `settings.tls`, but does not connect yet.
    public convenience init(
        bootstrap: [BrokerAddress], settings: ClientSettings = ClientSettings()
    ) throws(HoldfastError) {
        try self.init(bootstrap: bootstrap, settings: settings, network: SystemNetwork(settings))
    }

    package init(
        bootstrap: [BrokerAddress], settings: ClientSettings, network: any ClientNetwork
    ) throws(HoldfastError) {
        cluster = try ClusterClient(bootstrap: bootstrap, settings: settings, network: network)
    }

    // MARK: Topics

    /// Creates a topic. Throws `refused` (TOPIC_ALREADY_EXISTS) if the topic exists, unless the response to an earlier
    /// attempt was lost: that attempt may have created the topic.
    /// - Parameters:
    ///   - partitions: number of partitions; nil takes the cluster's default.
    ///   - configs: names and values of Kafka's topic settings, such as `retention.ms`.
    public func createTopic(
        _ name: String, partitions: Int32? = nil, configs: [(name: String, value: String)] = []
    ) throws(HoldfastError) {
        let topic = CreateTopicsRequest.Topic(
            name: name, numPartitions: partitions ?? -1, replicationFactor: -1, assignments: [],
            configs: configs.map { .init(name: $0.name, value: $0.value) })
        let request = CreateTopicsRequest(topics: [topic], timeoutMs: requestTimeout)
        var mayHaveExecuted = false
        try cluster.retrying("creating topic '\(name)'") { attempt throws(RequestError) in
            let response = try self.sendToController(request, CreateTopicsResponse.self, attempt, &mayHaveExecuted)
            guard let result = response.topics.first(where: { $0.name == name }) else {
                throw .failed(.malformed("no outcome for topic '\(name)'"))
            }
            if result.errorCode == .topicAlreadyExists && mayHaveExecuted { return }
            try Self.check(result.errorCode, "topic '\(name)'", result.errorMessage, &mayHaveExecuted)
        }
    }

    /// Deletes a topic and its records. Throws `refused` (UNKNOWN_TOPIC_OR_PARTITION) if there is no such topic, unless
    /// the response to an earlier attempt was lost: that attempt may have deleted it.
    public func deleteTopic(_ name: String) throws(HoldfastError) {
        let request = DeleteTopicsRequest(topics: [.init(name: name)], timeoutMs: requestTimeout)
        var mayHaveExecuted = false
        try cluster.retrying("deleting topic '\(name)'") { attempt throws(RequestError) in
            let response = try self.sendToController(request, DeleteTopicsResponse.self, attempt, &mayHaveExecuted)
            guard let result = response.responses.first(where: { $0.name == name }) else {
                throw .failed(.malformed("no outcome for topic '\(name)'"))
            }
            if result.errorCode == .unknownTopicOrPartition {
                if mayHaveExecuted { return }
                throw Self.unknown(name)
            }
            try Self.check(result.errorCode, "topic '\(name)'", result.errorMessage, &mayHaveExecuted)
        }
    }

    /// All topics, sorted by name.
    public func listTopics() throws(HoldfastError) -> [TopicDescription] {
        try cluster.retrying("listing the topics") { attempt throws(RequestError) in
            try self.cluster.refresh(topics: nil, rotating: attempt > 0, from: .controller)
            let metadata = self.cluster.metadata
            return metadata.lastNames.compactMap { name in
                metadata.topics[name].map { TopicDescription(name, $0) }
            }
        }
    }

    public func describeTopic(_ name: String) throws(HoldfastError) -> TopicDescription {
        try cluster.retrying("describing topic '\(name)'") { attempt throws(RequestError) in
            try self.cluster.refreshTopic(
                name, attempt: attempt, maximumAttempts: Self.unknownTopicAttempts, from: .controller)
            guard let topic = self.cluster.metadata.topics[name] else { throw Self.unknown(name) }
            return TopicDescription(name, topic)
        }
    }

    /// Returns the range of stored offsets for each partition of the topic, in partition order.
    public func offsets(of topic: String) throws(HoldfastError) -> [OffsetRange] {
        let partitions = try describeTopic(topic).partitions
        var ranges: [OffsetRange] = []
        for partition in partitions {
            let start = try cluster.offset(of: topic, partition.number, at: OffsetLookup.earliest)
            let end = try cluster.offset(of: topic, partition.number, at: OffsetLookup.latest)
            ranges.append(OffsetRange(start: start, end: end))
        }
        return ranges
    }

    // MARK: Cluster

    public func describeCluster() throws(HoldfastError) -> ClusterDescription {
        try cluster.retrying("describing the cluster") { _ throws(RequestError) in
            let response = try self.cluster.exchange(
                DescribeClusterRequest(includeClusterAuthorizedOperations: false), DescribeClusterResponse.self, .any)
            if response.errorCode.isError {
                throw ClusterClient.failure(response.errorCode, "the cluster", response.errorMessage)
            }
            let brokers = response.brokers.sorted { $0.brokerId < $1.brokerId }.map {
                ClusterDescription.Broker(
                    id: $0.brokerId, address: BrokerAddress(host: $0.host, port: UInt16(clamping: $0.port)))
            }
            return ClusterDescription(
                clusterID: response.clusterId, controller: response.controllerId >= 0 ? response.controllerId : nil,
                brokers: brokers)
        }
    }

    // MARK: Helpers

    private var requestTimeout: Int32 {
        Int32(clamping: max(cluster.settings.requestTimeoutMilliseconds * 3 / 4, 1))
    }

    /// Finds the controller and calls `body`. Repeats both after a temporary error.
    func withController<Result>(
        _ operation: String, _ body: () throws(RequestError) -> Result
    ) throws(HoldfastError) -> Result {
        try cluster.retrying(operation) { attempt throws(RequestError) in
            try self.findController(attempt)
            return try body()
        }
    }

    /// Looks up the controller if it is unknown, or if an attempt has failed and the controller may have changed.
    private func findController(_ attempt: Int) throws(RequestError) {
        guard attempt > 0 || cluster.metadata.controller == nil else { return }
        try cluster.refresh(topics: [], rotating: attempt > 0)
    }

    /// Sends a request to the controller. Sets `mayHaveExecuted` if the response is lost.
    func sendToController<Request: KafkaRequestBody, Response: KafkaResponseBody>(
        _ request: Request, _ type: Response.Type, _ attempt: Int, _ mayHaveExecuted: inout Bool
    ) throws(RequestError) -> Response {
        try findController(attempt)
        do {
            return try cluster.exchange(request, type, .controller)
        } catch {
            if case .lost = error { mayHaveExecuted = true }
            throw error
        }
    }

    /// Throws if `code` is an error. Sets `mayHaveExecuted` if the request may have been executed in spite of the
    /// error.
    static func check(
        _ code: KafkaErrorCode, _ what: String, _ message: String?, _ mayHaveExecuted: inout Bool
    ) throws(RequestError) {
        guard code.isError else { return }
        if code == .requestTimedOut || code == .notLeaderOrFollower { mayHaveExecuted = true }
        throw ClusterClient.failure(code, what, message)
    }

    static func unknown(_ name: String) -> RequestError {
        let code = KafkaErrorCode.unknownTopicOrPartition
        return .failed(.refused(code: code.rawValue, name: code.name, detail: "there is no topic '\(name)'"))
    }
}

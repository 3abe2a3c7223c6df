import HoldfastBytes
import HoldfastKafkaWire

/// Administers a cluster: topics and their settings, groups, users, access rules and rate quotas.
///
/// After a temporary error a request is retried, for at most `ClientSettings.operationTimeout`.
/// Every call can throw `unreachable`, `timedOut`, `authenticationFailed`, `notAuthorized`, `cancelled` or `shutDown`.
/// Its own description names further errors. `HoldfastError.mayBeStored` tells whether a failed change may have been
/// made.
public struct Admin: Sendable {
    let runtime: ClientRuntime
    private let kafka: KafkaClient

    init(_ runtime: ClientRuntime) {
        self.runtime = runtime
        kafka = KafkaClient(runtime.engine)
    }

    // MARK: Topics

    /// Creates a topic. Throws `alreadyExists` if the topic exists, unless `ifMissing` is true or the response to an
    /// earlier attempt was lost: that attempt may have created the topic.
    /// - Parameters:
    ///   - partitions: number of partitions; nil takes the cluster's default.
    ///   - replicationFactor: minimum number of copies. Holdfast stores every topic on every node.
    ///   - configs: names and values of Kafka's topic settings, such as `retention.ms`.
    public func createTopic(
        _ name: String, partitions: Int32? = nil, replicationFactor: Int16? = nil, configs: [String: String] = [:],
        ifMissing: Bool = false
    ) async throws(HoldfastError) {
        let topic = CreateTopicsRequest.Topic(
            name: ByteString(name), numPartitions: partitions ?? -1, replicationFactor: replicationFactor ?? -1,
            assignments: [],
            configs: configs.map { (ByteString($0.key), ByteString($0.value)) }.sorted { $0.0 < $1.0 }
                .map { .init(name: $0.0, value: $0.1) })
        try await call("creating topic '\(name)'", CreateTopicsRequest(topics: [topic], timeoutMs: brokerTimeout)) {
            [engine = runtime.engine] (response: CreateTopicsResponse, loop) in
            engine.lastCreation = engine.now
            let result = try response.topics.first.required("topic '\(name)'")
            if result.errorCode == .topicAlreadyExists, ifMissing || loop.mayHaveExecuted { return }
            try result.errorCode.check("topic '\(name)'", result.errorMessage)
        }
    }

    /// Deletes a topic and its records. Throws `notFound` if there is no such topic, unless the response to an earlier
    /// attempt was lost: that attempt may have deleted it.
    public func deleteTopic(_ name: String) async throws(HoldfastError) {
        let request = DeleteTopicsRequest(topics: [.init(name: ByteString(name))], timeoutMs: brokerTimeout)
        try await call("deleting topic '\(name)'", request) { (response: DeleteTopicsResponse, loop) in
            let result = try response.responses.first.required("topic '\(name)'")
            if result.errorCode == .unknownTopicOrPartition, loop.mayHaveExecuted { return }
            try Self.check(result.errorCode, topic: name, result.errorMessage)
        }
    }

    /// Raises the number of partitions to `total`. Keys then go to other partitions than before.
    /// - Throws: `notFound` if there is no such topic, and `refused` if it has more partitions already.
    public func addPartitions(to name: String, total: Int32) async throws(HoldfastError) {
        let request = CreatePartitionsRequest(
            topics: [.init(name: ByteString(name), count: total, assignments: nil)], timeoutMs: brokerTimeout,
            validateOnly: false)
        do {
            try await call("adding partitions to topic '\(name)'", request) {
                [engine = runtime.engine] (response: CreatePartitionsResponse, _) in
                engine.lastCreation = engine.now
                let result = try response.results.first.required("topic '\(name)'")
                try Self.check(result.errorCode, topic: name, result.errorMessage)
            }
        } catch {
            guard error.kafkaCode == .invalidPartitions, error.mayBeStored,
                try await describeTopic(name).partitions.count == total
            else { throw error }
        }
    }

    /// All topics, sorted by name.
    /// - Throws: the common errors of `Admin`.
    public func listTopics() async throws(HoldfastError) -> [TopicDescription] {
        try await describe(nil, "listing the topics")
    }

    /// Partitions and replicas of a topic.
    /// - Throws: `notFound` if there is no such topic.
    public func describeTopic(_ name: String) async throws(HoldfastError) -> TopicDescription {
        try await describe([.init(name: ByteString(name))], "describing topic '\(name)'").first.required(
            "topic '\(name)'")
    }

    private func describe(
        _ topics: [MetadataRequest.Topic]?, _ operation: String
    ) async throws(HoldfastError) -> [TopicDescription] {
        try await call(operation, MetadataRequest(topics: topics, allowAutoTopicCreation: false)) {
            [engine = runtime.engine] (response: MetadataResponse, loop) in
            // The first attempt may reach a former controller.
            try engine.metadata.update(response, isLastAttempt: loop.failures >= 2 && !engine.mayMissPartitions)
            return response.topics.compactMap(\.name).filter(\.isPossibleTopic).sorted().compactMap { name in
                engine.metadata.topics[name.description].map { TopicDescription(name.description, $0) }
            }
        }
    }

    /// Returns the range of stored offsets for each partition of the topic, in partition order.
    /// - Throws: `notFound` if there is no such topic.
    public func offsets(of topic: String) async throws(HoldfastError) -> [OffsetRange] {
        var ranges: [OffsetRange] = []
        for partition in try await describeTopic(topic).partitions {
            let key = TopicPartition(topic: topic, partition: partition.number)
            let start = try await offset(of: key, at: OffsetLookup.earliest)
            ranges.append(OffsetRange(start: start, end: try await offset(of: key, at: OffsetLookup.latest)))
        }
        return ranges
    }

    /// Offset of the partition's first record in an open transaction, or else the end of the partition.
    package func lastStableOffset(of key: TopicPartition) async throws(HoldfastError) -> Int64 {
        try await run { $0.offset(of: key, at: OffsetLookup.latest, isCommitted: true, $1) }
    }

    /// Offset of the first record that is not older than `timestamp`, or else the end of the partition.
    /// - Parameter timestamp: milliseconds since 1970.
    /// - Throws: `notFound` if there is no such partition.
    public func offset(of key: TopicPartition, at timestamp: Int64) async throws(HoldfastError) -> Int64 {
        try await run { $0.offset(of: key, at: timestamp, $1) }
    }

    /// All settings of a topic, defaults included, sorted by name.
    /// - Throws: `notFound` if there is no such topic.
    public func topicConfigs(_ name: String) async throws(HoldfastError) -> [TopicConfig] {
        let request = DescribeConfigsRequest(
            resources: [.init(resourceType: 2, resourceName: ByteString(name), configurationKeys: nil)])
        return try await call("reading the settings of topic '\(name)'", request) {
            [engine = runtime.engine] (response: DescribeConfigsResponse, _) in
            let result = try response.results.first.required("topic '\(name)'")
            if engine.mayMissPartitions { try result.errorCode.check("topic '\(name)'", result.errorMessage) }
            try Self.check(result.errorCode, topic: name, result.errorMessage)
            return result.configs.sorted { $0.name < $1.name }.map {
                TopicConfig(name: $0.name.description, value: $0.value?.description, isDefault: $0.configSource != 1)
            }
        }
    }

    /// Changes the named settings of a topic; other settings keep their values. Either all changes succeed or none.
    /// - Parameter changes: names and values of Kafka's topic settings. A nil value restores the default.
    /// - Throws: `notFound` if there is no such topic, and `refused` if a name or a value is invalid.
    public func setTopicConfigs(
        _ name: String, _ changes: [(name: String, value: String?)]
    ) async throws(HoldfastError) {
        let request = IncrementalAlterConfigsRequest(resources: [
            .init(
                resourceType: 2, resourceName: ByteString(name),
                configs: changes.map {
                    .init(
                        name: ByteString($0.name), operation: $0.value == nil ? 1 : 0,
                        value: $0.value.map { ByteString($0) })
                })
        ])
        try await call("changing the settings of topic '\(name)'", request) {
            (response: IncrementalAlterConfigsResponse, _) in
            let result = try response.responses.first.required("topic '\(name)'")
            try Self.check(result.errorCode, topic: name, result.errorMessage)
        }
    }

    // MARK: Cluster

    /// Id, controller and brokers of the cluster.
    /// - Throws: the common errors of `Admin`.
    public func describeCluster() async throws(HoldfastError) -> ClusterDescription {
        try await call("describing the cluster", MetadataRequest(topics: []), to: .any) {
            [engine = runtime.engine] (response: MetadataResponse, _) in
            try engine.metadata.update(response, isLastAttempt: false)
            return ClusterDescription(
                clusterID: response.clusterId?.description ?? "", controller: engine.metadata.controller,
                brokers: engine.metadata.brokers.sorted { $0.key < $1.key }.map { .init(id: $0, address: $1) })
        }
    }

    // MARK: Requests

    private var brokerTimeout: Int32 { runtime.engine.brokerTimeout }

    /// Sends a request until it succeeds. `read` runs on the client's thread; see `KafkaClient.call`.
    package func call<Response: KafkaResponseBody, Value: Sendable>(
        _ operation: String, _ request: any KafkaRequestBody, to target: KafkaClient.Target = .controller,
        read: @escaping @Sendable (Response, RetryLoop) throws -> Value
    ) async throws(HoldfastError) -> Value {
        try await run { $0.call(operation, target, request, read: read, completion: $1) }
    }

    func run<Value: Sendable>(
        _ start: @escaping @Sendable (KafkaClient, @escaping Completion<Value>) -> RetryLoop
    ) async throws(HoldfastError) -> Value {
        if runtime.isShuttingDown { throw .shutDown }
        return try await runtime.call(mayBeStored: true) { [kafka] call in
            let loop = start(kafka, call.complete)
            loop.reachTimeout = Duration(kafka.engine.settings.reachTimeout)
            call.onCancel = { [weak loop] in loop?.cancel() }
        }
    }

    /// The controller knows every topic, so a retry would not help with a missing one.
    private static func check(_ code: KafkaErrorCode, topic: String, _ message: String?) throws(HoldfastError) {
        if code == .unknownTopicOrPartition { throw .unknownTopic(topic) }
        try code.check("topic '\(topic)'", message)
    }
}

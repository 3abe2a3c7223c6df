import HoldfastKafkaWire

extension HoldfastAdmin {
    /// All settings of a topic, defaults included, sorted by name.
    public func topicConfigs(_ name: String) throws(HoldfastError) -> [TopicConfig] {
        let request = DescribeConfigsRequest(
            resources: [.init(resourceType: 2, resourceName: name, configurationKeys: nil)])
        return try cluster.retrying("reading the settings of topic '\(name)'") { _ throws(RequestError) in
            let response = try self.cluster.exchange(request, DescribeConfigsResponse.self, .any)
            guard let result = response.results.first(where: { $0.resourceName == name }) else {
                throw .failed(.malformed("no settings for topic '\(name)'"))
            }
            if result.errorCode.isError {
                throw ClusterClient.failure(result.errorCode, "topic '\(name)'", result.errorMessage)
            }
            return result.configs.map {
                TopicConfig(name: $0.name, value: $0.value, isDefault: $0.configSource != 1)
            }.sorted { $0.name < $1.name }
        }
    }

    /// Changes the named settings of a topic; other settings keep their values. Either all changes succeed or none.
    /// - Parameter changes: names and values of Kafka's topic settings. A nil value restores the default.
    public func setTopicConfigs(
        _ name: String, _ changes: [(name: String, value: String?)]
    ) throws(HoldfastError) {
        let request = IncrementalAlterConfigsRequest(resources: [
            .init(resourceType: 2, resourceName: name, configs: changes.map {
                .init(name: $0.name, operation: $0.value == nil ? 1 : 0, value: $0.value)
            })
        ])
        // This flag is never read: the request is idempotent, so a retry after a lost response is harmless.
        var mayHaveExecuted = false
        try cluster.retrying("changing the settings of topic '\(name)'") { attempt throws(RequestError) in
            let response = try self.sendToController(
                request, IncrementalAlterConfigsResponse.self, attempt, &mayHaveExecuted)
            guard let result = response.responses.first(where: { $0.resourceName == name }) else {
                throw .failed(.malformed("no outcome for topic '\(name)'"))
            }
            // The controller knows every topic, so a retry would not help.
            if result.errorCode == .unknownTopicOrPartition { throw Self.unknown(name) }
            try Self.check(result.errorCode, "topic '\(name)'", result.errorMessage, &mayHaveExecuted)
        }
    }
}

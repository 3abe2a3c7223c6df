import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastOperations

/// Describes the resources of one DescribeConfigs request.
struct ConfigDescriber {
    let session: KafkaSession
    let request: DescribeConfigsRequest
    /// Settings of the last topic, and what they were built from. Most topics have the same ones, and share the array.
    private var last: (sources: [[ConfigEntry]], keys: [ByteString]?, configs: [DescribeConfigsResponse.Config])?

    init(session: KafkaSession, request: DescribeConfigsRequest) {
        self.session = session
        self.request = request
    }

    private var gateway: KafkaGateway { session.gateway }

    mutating func describe(_ resource: DescribeConfigsRequest.Resource) -> DescribeConfigsResponse.Resource {
        let refusal = session.permissions.error(
            .describeConfigs, ofConfigs: resource.resourceType, resource.resourceName)
        if let refusal { return Self.refused(resource, refusal) }
        switch resource.resourceType {
        case ConfigResource.topic: return describeTopic(resource)
        case ConfigResource.broker: return describeBroker(resource)
        case ConfigResource.group: return describeGroup(resource)
        default: return Self.refused(resource, ConfigResource.refusal(ofType: resource.resourceType))
        }
    }

    static func refused(
        _ resource: DescribeConfigsRequest.Resource, _ refusal: ApiError
    ) -> DescribeConfigsResponse.Resource {
        .with(error: refusal) {
            $0.resourceType = resource.resourceType
            $0.resourceName = resource.resourceName
        }
    }

    private mutating func describeTopic(
        _ resource: DescribeConfigsRequest.Resource
    ) -> DescribeConfigsResponse.Resource {
        let topic: Topic
        do {
            topic = try gateway.hub.topics.findConfigurable(resource.resourceName)
        } catch {
            return Self.refused(resource, ApiError(error))
        }
        let own = gateway.hub.replica.ownSettings(of: topic)
        let sources = [own, session.view.brokerConfigs]
        if let last, last.sources == sources, last.keys == resource.configurationKeys {
            var result = described(resource, [])
            result.configs = last.configs
            return result
        }
        let configs = TopicConfig.all(overrides: own, brokers: session.view.brokerConfigs)
        let result = described(
            resource,
            configs.map { config in
                describe(
                    config.definition, config.value, config.source,
                    synonyms: config.candidates.map {
                        .init(name: $0.name, value: $0.value, source: $0.source.rawValue)
                    })
            })
        last = (sources, resource.configurationKeys, result.configs)
        return result
    }

    private func describeGroup(_ resource: DescribeConfigsRequest.Resource) -> DescribeConfigsResponse.Resource {
        let name = resource.resourceName
        if name.isEmpty {
            return Self.refused(resource, ApiError(.invalidRequest, "a group name must not be empty"))
        }
        let own = session.view.configs(ofGroup: name)
        let settings = gateway.settings.groups.applying(own)
        return described(
            resource,
            ConfigCatalog.ofGroups.map { definition in
                let ofGroup = own.first { $0.name == definition.name }
                let ofNode = settings.value(of: definition.name)
                let source: ConfigSource = ofGroup != nil ? .group : ofNode != nil ? .staticBroker : .builtIn
                return describe(definition, ofNode ?? ofGroup?.value ?? definition.defaultValue, source)
            })
    }

    /// Response with the settings that the request names; with all of them if it names none.
    private func described(
        _ resource: DescribeConfigsRequest.Resource, _ configs: [DescribeConfigsResponse.Config]
    ) -> DescribeConfigsResponse.Resource {
        .with {
            $0.resourceType = resource.resourceType
            $0.resourceName = resource.resourceName
            $0.configs = configs.filter { config in
                guard let keys = resource.configurationKeys, !keys.isEmpty else { return true }
                return keys.contains(config.name)
            }
        }
    }

    /// Describes one setting. `synonyms` has the values from all sources (topic, brokers), with the value in force
    /// first; nil if `value` is the only value.
    private func describe(
        _ definition: ConfigDefinition, _ value: ByteString, _ source: ConfigSource, isReadOnly: Bool = false,
        synonyms: [DescribeConfigsResponse.Synonym]? = nil
    ) -> DescribeConfigsResponse.Config {
        let own = DescribeConfigsResponse.Synonym(name: definition.name, value: value, source: source.rawValue)
        return .with {
            $0.name = definition.name
            $0.value = definition.type.javaText(value)
            $0.readOnly = isReadOnly
            $0.configSource = source.rawValue
            $0.isSensitive = false
            $0.synonyms = request.includeSynonyms ? synonyms ?? [own] : []
            $0.configType = definition.type.kafkaNumber
            $0.documentation = request.includeDocumentation ? definition.documentation : nil
        }
    }

    /// Describes the settings of this broker. An empty resource name selects the settings that are set cluster-wide.
    private func describeBroker(_ resource: DescribeConfigsRequest.Resource) -> DescribeConfigsResponse.Resource {
        let configs = BrokerConfig.all(gateway, session.view)
        if resource.resourceName.isEmpty {
            return described(resource, configs.filter { $0.source == .brokers }.map(describe))
        }
        let own = gateway.brokerID(of: gateway.node.identity.node)
        guard resource.resourceName == "\(own)" else {
            let message = "broker \(own) knows only its own settings; ask broker \(resource.resourceName)"
            return Self.refused(resource, ApiError(.invalidRequest, message))
        }
        return described(resource, configs.map(describe))
    }

    private func describe(_ config: BrokerConfig) -> DescribeConfigsResponse.Config {
        describe(config.definition, config.value, config.source, isReadOnly: config.isReadOnly)
    }
}

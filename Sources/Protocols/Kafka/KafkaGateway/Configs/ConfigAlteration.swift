import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastOperations

/// Changes to the settings of one resource, from an AlterConfigs or IncrementalAlterConfigs request.
struct ConfigAlteration {
    /// Operations of IncrementalAlterConfigs, with Kafka's codes (KIP-339).
    private enum Operation: Int8 {
        case set = 0
        case delete = 1
        case append = 2
        case subtract = 3
    }

    private struct Change {
        let name: ByteString
        let operation: Int8
        let value: ByteString?
    }

    let resource: ConfigResource
    private let changes: [Change]
    /// Whether settings that the request does not name return to their defaults, as in AlterConfigs.
    private let replacesAll: Bool

    init(_ resource: AlterConfigsRequest.Resource) {
        self.resource = ConfigResource(type: resource.resourceType, name: resource.resourceName)
        changes = resource.configs.map {
            Change(name: $0.name, operation: Operation.set.rawValue, value: $0.value)
        }
        replacesAll = true
    }

    init(_ resource: IncrementalAlterConfigsRequest.Resource) {
        self.resource = ConfigResource(type: resource.resourceType, name: resource.resourceName)
        changes = resource.configs.map { Change(name: $0.name, operation: $0.operation, value: $0.value) }
        replacesAll = false
    }

    func plan(_ gateway: KafkaGateway, _ view: BrokerView) throws(ApiError) -> Command {
        switch resource.type {
        case ConfigResource.topic: return try planTopic(gateway.hub, view)
        case ConfigResource.broker: return try planBrokers(gateway, view)
        case ConfigResource.group: return try planGroup(gateway, view)
        default: throw ConfigResource.refusal(ofType: resource.type)
        }
    }

    private func planTopic(_ hub: GatewayHub, _ view: BrokerView) throws(ApiError) -> Command {
        let name = resource.name
        let topic = try ApiError.translating { () throws(OperationError) in try hub.topics.findConfigurable(name) }
        let changes = try resolved(ConfigCatalog.all, view.topicDefaults + topic.overrides)
        return try ApiError.translating { () throws(OperationError) in
            try hub.topics.planConfigs(of: name, changes, replacesAll: replacesAll)
        }
    }

    /// Builds the command that changes broker settings. The change applies to all brokers, whichever broker the request
    /// names, because all brokers have the same partitions.
    private func planBrokers(_ gateway: KafkaGateway, _ view: BrokerView) throws(ApiError) -> Command {
        let brokers: [ByteString] = gateway.voters.map { "\(gateway.brokerID(of: $0))" }
        guard resource.name.isEmpty || brokers.contains(resource.name) else {
            throw ApiError(.invalidRequest, "there is no broker '\(resource.name)', only \(brokers)")
        }
        let set = Set(changes.filter { $0.operation != Operation.delete.rawValue }.map(\.name))
        if let fixed = BrokerConfig.all(gateway, view).first(where: { $0.isReadOnly && set.contains($0.name) }) {
            let advice = BrokerConfig.nodeSettings[fixed.name].map { "set '\($0)' in the configuration of each node" }
            throw ApiError(
                .invalidRequest,
                "'\(fixed.name)' cannot be changed while a node is running; "
                    + (advice ?? "it has no equivalent in Holdfast"))
        }
        let changes = try resolved(ConfigCatalog.ofBrokers, view.brokerConfigs, refusing: RefusedSettings.ofBrokers)
        return .configuration(.set(.brokers, changes: changes, replacesAll: replacesAll))
    }

    private func planGroup(_ gateway: KafkaGateway, _ view: BrokerView) throws(ApiError) -> Command {
        guard !resource.name.isEmpty else { throw ApiError(.invalidRequest, "a group name must not be empty") }
        let configs = view.configs(ofGroup: resource.name)
        let owner = ConfigOwner.group(resource.name)
        let changes = try resolved(
            ConfigCatalog.ofGroups, configs, refusing: RefusedSettings.ofGroups, ignoring: RefusedSettings.groupDefaults
        )
        let kept = replacesAll ? [] : configs.filter { entry in !changes.contains { $0.name == entry.name } }
        let set = changes.compactMap { change in change.value.map { ConfigEntry(name: change.name, value: $0) } }
        let next = gateway.settings.groups.applying(kept + set)
        for (type, heartbeat, session) in [
            ("consumer", next.consumerHeartbeatMilliseconds, next.consumerSessionMilliseconds),
            ("share", next.shareHeartbeatMilliseconds, next.shareSessionMilliseconds),
        ] where heartbeat >= session {
            let message =
                "\(type).heartbeat.interval.ms \(heartbeat) must be less than "
                + "\(type).session.timeout.ms \(session)"
            throw ApiError(.invalidConfig, message)
        }
        return .configuration(.set(owner, changes: changes, replacesAll: replacesAll))
    }

    /// Validates the changes and computes each setting's new value. `current` has the settings in force; if a name
    /// occurs twice there, the last value counts.
    private func resolved(
        _ definitions: [ConfigDefinition], _ current: [ConfigEntry], refusing refused: [RefusedSettings] = [],
        ignoring defaults: [ByteString: ByteString] = [:]
    ) throws(ApiError) -> [ConfigChange] {
        var named: Set<ByteString> = []
        var resolved: [ConfigChange] = []
        for change in changes {
            guard named.insert(change.name).inserted else {
                throw ApiError(.invalidRequest, "setting '\(change.name)' is given twice")
            }
            // As in Kafka, an unknown setting can be deleted. Tools delete all settings that they may have set.
            let isUnknown = definitions.definition(of: change.name) == nil
            if isUnknown, change.operation == Operation.delete.rawValue { continue }
            if let value = defaults[change.name], value == change.value { continue }
            if isUnknown, let message = RefusedSettings.message(for: change.name, in: refused) {
                throw ApiError(.invalidConfig, message)
            }
            resolved.append(ConfigChange(name: change.name, value: try Self.value(after: change, definitions, current)))
        }
        return resolved
    }

    /// New value of the setting; nil restores the default. Append and subtract start from the list that this node has
    /// applied. So if two requests change a list concurrently, one change may be lost.
    private static func value(
        after change: Change, _ definitions: [ConfigDefinition], _ current: [ConfigEntry]
    ) throws(ApiError) -> ByteString? {
        guard let operation = Operation(rawValue: change.operation) else {
            throw ApiError(.invalidRequest, "operation \(change.operation) does not exist; use 0 to 3 (KIP-339)")
        }
        guard let definition = definitions.definition(of: change.name) else {
            throw ApiError(.unknownConfig(name: change.name))
        }
        if operation == .delete { return nil }
        guard let given = change.value.map(definition.type.normalized) else {
            throw ApiError(.invalidRequest, "setting '\(change.name)' is given without a value")
        }
        var value = given
        if operation != .set {
            guard definition.type == .list else {
                throw ApiError(.invalidConfig, "'\(change.name)' is not a list; set it to a new value")
            }
            let items = list(given)
            let others = list(current.last { $0.name == change.name }?.value ?? definition.defaultValue)
                .filter { !items.contains($0) }
            value = (operation == .append ? others + items : others).joined(separator: ",")
        }
        if let error = definitions.refusal(of: change.name, value: value) { throw ApiError(error) }
        return value
    }

    private static func list(_ text: ByteString) -> [ByteString] {
        text.split(separator: ",").map(\.trimmed)
    }
}

/// Resource that has settings. `type` is Kafka's code for the resource type.
struct ConfigResource: Hashable {
    static let topic: Int8 = 2
    static let broker: Int8 = 4
    static let group: Int8 = 32

    let type: Int8
    let name: ByteString

    /// Error for a type of resource that has no settings here.
    static func refusal(ofType type: Int8) -> ApiError {
        let message =
            switch type {
            case 8: "brokers have no loggers; set 'log-level' in the configuration of each node"
            case 16: "client telemetry is not supported, so clients have no settings for metrics"
            default: "resource type \(type) is not 2 (topic), 4 (broker) or 32 (group)"
            }
        return ApiError(.invalidRequest, message)
    }
}

import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaGateway
import HoldfastOperations

extension Setting {
    /// The settings of nodes, topics, the cluster and groups, and the resource limits, for `holdfast help --json`.
    package static var reference: Document {
        let node: [Document] = sections.flatMap { section in section.settings.map { $0.entry(in: section.title) } }
        let topic: [Document] = ConfigCatalog.all.map { definition in
            let inherited: Document = ["clusterSetting": ConfigCatalog.brokerName(of: definition.name)]
            return definition.entry + inherited
        }
        let cluster: [Document] = ConfigCatalog.ofBrokers.map { $0.entry }
        let group: [Document] = ConfigCatalog.ofGroups.map { $0.entry }
        let limits: [Document] = Resource.allCases.map { $0.definition.entry }
        return ["node": node, "topic": topic, "cluster": cluster, "group": group, "limits": limits]
    }

    private func entry(in section: String) -> Document {
        [
            "name": name, "section": section, "values": placeholder, "default": defaultValue, "help": help,
            "minimum": range?.lowerBound, "maximum": range?.upperBound,
        ]
    }
}

extension ConfigDefinition {
    fileprivate var entry: Document {
        var range: ClosedRange<Int64>?
        if case .integer(let valid) = rule { range = valid }
        return [
            "name": name, "values": rule.expected, "default": defaultValue, "help": documentation,
            "minimum": range?.lowerBound, "maximum": range?.upperBound,
        ]
    }
}

extension Resource.Definition {
    fileprivate var entry: Document {
        [
            "name": name, "help": contents, "default": defaultLimit, "unit": unit.rawValue, "scope": scope.rawValue,
            "setting": setting,
        ]
    }
}

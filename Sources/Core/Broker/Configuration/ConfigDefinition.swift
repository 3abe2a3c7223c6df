import HoldfastBytes

package struct ConfigDefinition: Hashable, Sendable {
    package let name: ByteString
    package let type: ConfigType
    package let defaultValue: ByteString
    package let rule: ConfigRule
    /// Lowest cluster level at which the setting can be set. A build that lacks a setting ignores it, so its state
    /// would diverge from that of the other nodes.
    package let level: ClusterLevel
    /// Help text for users, in one or two sentences.
    package let documentation: String

    package init(
        name: ByteString, type: ConfigType, defaultValue: ByteString, rule: ConfigRule, level: ClusterLevel,
        documentation: String
    ) {
        self.name = name
        self.type = type
        self.defaultValue = defaultValue
        self.rule = rule
        self.level = level
        self.documentation = documentation
    }
}

/// Lookups in definitions that are sorted by name.
extension [ConfigDefinition] {
    package func definition(of name: ByteString) -> ConfigDefinition? {
        let position = lowerBound { $0.name < name }
        return position < count && self[position].name == name ? self[position] : nil
    }

    /// Highest level of the named settings. Other names need no level, because the state machine only stores them.
    func level(of names: [ByteString]) -> ClusterLevel {
        names.compactMap { definition(of: $0)?.level }.max() ?? .first
    }

    /// Returns the reason if the setting `name` does not exist or cannot have this value; otherwise nil.
    package func refusal(of name: ByteString, value: ByteString) -> BrokerError? {
        guard let definition = definition(of: name) else { return .unknownConfig(name: name) }
        if definition.rule.accepts(value) { return nil }
        return .invalidConfig(name: name, value: value, expected: definition.rule.expected)
    }
}

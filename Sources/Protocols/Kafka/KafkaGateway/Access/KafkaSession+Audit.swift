import HoldfastAccess
import HoldfastBroker
import HoldfastBytes

extension KafkaSession {
    /// Adds a command to the audit trail, if it is an administrative one.
    func audit(_ command: Command) {
        func add(_ action: String, topic: UInt32, _ details: String = "") {
            permissions.auditChange(action, AclResourceType.topic.label(view.name(ofTopic: topic) ?? ""), details)
        }
        switch command {
        case .topics(.create(let name, _, let count, let configs, _)):
            let details = ["partitions=\(count)"] + configs.map { "\($0.name)=\($0.value)" }
            permissions.auditChange("create topic", AclResourceType.topic.label(name), details.joined(separator: " "))
        case .topics(.delete(let topic)): add("delete topic", topic: topic)
        case .topics(.addPartitions(let topic, let total)): add("add partitions", topic: topic, "partitions=\(total)")
        case .topics(.configure(let topic, let changes, _)): add("configure topic", topic: topic, Self.text(changes))
        case .records(.delete(let key, let end)):
            add("delete records", topic: key.topic, "partition=\(key.partition) before=\(end)")
        case .configuration(.set(.brokers, let changes, _)):
            permissions.auditChange("configure cluster", "the cluster", Self.text(changes))
        case .configuration(.set(.group(let name), let changes, _)):
            permissions.auditChange("configure group", AclResourceType.group.label(name), Self.text(changes))
        case .access(.add(let bindings)): for binding in bindings { audit("add access rule", binding) }
        case .access(.remove(let bindings)): for binding in bindings { audit("remove access rule", binding) }
        case .access(.setCredential(let user, let mechanism, let credential)):
            let action = credential == nil ? "delete password" : "set password"
            permissions.auditChange(action, AclResourceType.user.label(user), mechanism.name.description)
        case .rateQuotas(.set(let entity, let changes)):
            let names = [entity.user?.label("user"), entity.client?.label("client id")].compactMap { $0 }
            let values = changes.map { ConfigChange(name: $0.kind.name, value: $0.bits.map(Self.text)) }
            permissions.auditChange("set quota", names.joined(separator: ", "), Self.text(values))
        default: break
        }
    }

    private func audit(_ action: String, _ binding: AclBinding) {
        let resource = binding.resource
        let rule = binding.rule
        permissions.auditChange(
            action, resource.type.label(resource.name) + (resource.isPrefix ? " as a prefix" : ""),
            "\(rule.isDenial ? "deny" : "allow") \(rule.operation) to \(rule.principal) from \(rule.host)")
    }

    private static func text(ofQuota bits: UInt64) -> ByteString { "\(Double(bitPattern: bits))" }

    private static func text(_ changes: [ConfigChange]) -> String {
        changes.map { "\($0.name)=\($0.value ?? "(default)")" }.joined(separator: " ")
    }
}

extension Permissions {
    func auditOffsets(_ action: String, of group: ByteString, in topics: [ByteString]) {
        auditChange(action, AclResourceType.group.label(group), "topics=\(topics.prefix(100).joined(separator: ","))")
    }
}

extension RateQuotaEntity.Name {
    fileprivate func label(_ kind: String) -> String {
        if case .named(let name) = self { "\(kind) '\(name)'" } else { "default \(kind)" }
    }
}

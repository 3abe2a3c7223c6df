import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastMonitoring
import HoldfastOperations
import HoldfastQueues
import HoldfastRecords

/// The contents of RabbitMQ's `definitions.json`, checked as far as that needs no cluster. A worker thread builds it.
package struct DefinitionFile: Sendable {
    package enum Section: String, CaseIterable {
        case vhosts, policies, exchanges, queues, bindings, users, permissions

        /// Members that identify an entry.
        fileprivate var keys: [String] {
            switch self {
            case .vhosts, .users: ["name"]
            case .policies, .exchanges, .queues: ["name", "vhost"]
            case .bindings: ["source", "destination", "vhost"]
            case .permissions: ["user", "vhost"]
            }
        }
    }

    package indirect enum Item {
        case host(ByteString, VirtualHost.Options?)
        case policies(ByteString, [Policy])
        case exchange(ExchangeDeclaration)
        case queue(QueueDeclaration, settings: [ConfigChange])
        case binding(BindingRequest)
        case user(UserDefinition)
        case permission(VirtualHostPermission)
    }

    private static let missing = "Holdfast does not support this feature"
    /// Global parameters that only describe the old cluster.
    private static let ignoredParameters: [ByteString] = [
        "cluster_name", "cluster_tags", "internal_cluster_id", "imported_definition_hash_value",
    ]

    /// The definitions in the reverse order of the sections, so that the reader can free them one by one.
    package var items: [(section: Section, label: String, item: Item)] = []
    package var report = ImportReport()
    package private(set) var queueCount = 0
    package let options: ImportOptions
    private var policies: [ByteString: [Policy]] = [:]

    init(_ members: [(ByteString, JSONValue)], _ options: ImportOptions) throws(AdminError) {
        var options = options
        if options.host == nil { options.host = try Self.exportedHost(of: .object(members)) }
        self.options = options
        let others: [ByteString] = ["parameters", "global_parameters", "topic_permissions"]
        guard members.contains(where: { Section(named: $0.0) != nil || others.contains($0.0) }) else {
            throw .badRequest("the definitions contain none of \(Section.allCases.map(\.rawValue))")
        }
        for section in Section.allCases {
            let lists = members.filter { $0.0 == ByteString(section.rawValue) && $0.1 != .null }
            guard let list = lists.first?.1 else { continue }
            guard lists.count == 1, case .array(let entries) = list else {
                throw .badRequest("'\(section.rawValue)' is not a single list")
            }
            if options.host == nil || ![.vhosts, .users, .permissions].contains(section) {
                read(entries, of: section)
            } else if !entries.isEmpty {
                report.note("'\(section.rawValue)' is ignored in an import into one virtual host")
            }
        }
        for feature in DefinitionFields(.object(members)).missingFeatures { report.addProblem(feature, Self.missing) }
        for (name, value) in members where Section(named: name) == nil && name != "tags" && name != "limits" {
            for entry in value.elements
            where name != "global_parameters" || !Self.ignoredParameters.contains(entry["name"]?.name ?? "") {
                let label = Self.label(name.description, entry, ["component", "name", "user", "exchange", "vhost"])
                if Self.hasEffect(entry, in: name) {
                    report.addProblem(label, Self.missing)
                } else {
                    report.note("\(label.prefix(400)) is skipped: it neither restricts clients nor moves messages")
                }
            }
        }
        items.reverse()
    }

    /// The virtual host that the definitions are an export of; nil unless they are an export of only one.
    private static func exportedHost(of definitions: JSONValue) throws(AdminError) -> ByteString? {
        if definitions["original_vhost_name"] != nil {
            return try DefinitionFields(definitions).name("original_vhost_name")
        }
        let isExport = ["rabbit_version", "rabbitmq_version", "product_name"].contains { definitions[$0] != nil }
        let sections = [Section.policies, .exchanges, .queues, .bindings]
        let entries = sections.flatMap { definitions[$0.rawValue]?.elements ?? [] }
        // In such an export, some versions of RabbitMQ name the host in the policies.
        if isExport, definitions["vhosts"] == nil, entries.contains(where: { $0["vhost"] == nil }) {
            throw .badRequest(
                "these definitions are the export of one virtual host, but do not name it; give --vhost NAME, or add "
                    + "\"original_vhost_name\": \"NAME\" to them")
        }
        return nil
    }

    /// Whether an entry of a section that Holdfast lacks limits somebody, or moves messages. Unknown ones may.
    private static func hasEffect(_ entry: JSONValue, in section: ByteString) -> Bool {
        switch (section, entry["component"]?.text) {
        case ("global_parameters", _): return false
        case ("topic_permissions", _):
            // The default exchange is no topic exchange, so RabbitMQ never checks its keys.
            let everything = [".*", "^.*", ".*$", "^.*$"]
            return entry["exchange"]?.text != ""
                && !["read", "write"].allSatisfy { everything.contains(entry[$0]?.text ?? "") }
        // Only a policy makes use of an upstream, and such a policy is refused.
        case ("parameters", "federation-upstream"), ("parameters", "federation-upstream-set"): return false
        case ("parameters", "vhost-limits"): return DefinitionFields.hasEffect(limits: entry["value"])
        case ("parameters", "operator_policy"):
            var keys = FieldTable()
            keys.fields = Document(entry["value"]?["definition"]).members.map { .init(name: $0.0, value: .void) }
            let policy = Policy(name: "", pattern: "", priority: 0, target: .all, definition: keys)
            return keys.isEmpty || policy.ignoredKeys.count < keys.fields.count
        default: return true
        }
    }

    /// Names an entry for people. It has only the given members: others may be secret, like the address of a shovel.
    private static func label(_ section: String, _ entry: JSONValue, _ keys: [String]) -> String {
        let parts = keys.compactMap { key in entry[key]?.text.map { "\(key) '\($0)'" } }
        return "\(section) (\(parts.joined(separator: ", ")))"
    }

    private mutating func read(_ entries: [JSONValue], of section: Section) {
        var seen: [[ByteString]: JSONValue] = [:]
        for entry in entries {
            let label = Self.label(section.rawValue, entry, section.keys)
            let fields = DefinitionFields(entry)
            do throws(AdminError) {
                let host = if let host = options.host { host } else { try fields.name("vhost", default: "/") }
                let name = QueueName(host: host, name: try fields.name(section.keys[0]))
                if section != .bindings, let earlier = seen.updateValue(entry, forKey: [host, name.name]) {
                    if earlier == entry { continue }
                    throw .badRequest("it is defined twice")
                }
                for feature in fields.missingFeatures { report.addProblem("\(feature) of \(label)", Self.missing) }
                if let item = try item(section, name, fields) { items.append((section, label, item)) }
            } catch {
                report.addProblem(label, error.message)
            }
        }
        for host in policies.keys.sorted() {
            let list = policies.removeValue(forKey: host) ?? []
            items.append((section, "policies (vhost '\(host.escaped)')", .policies(host, list)))
        }
    }

    /// Reads one entry. Returns nil for a policy, which goes into `policies`, and for what a broker makes by itself.
    private mutating func item(
        _ section: Section, _ name: QueueName, _ fields: DefinitionFields
    ) throws(AdminError) -> Item? {
        if name.name.isEmpty {
            if section == .exchanges || section == .bindings { return nil }
            throw .badRequest("the name is empty")
        }
        switch section {
        case .vhosts:
            if fields.hasTags { report.note("virtual host tags are skipped") }
            return .host(name.name, try fields.hostOptions())
        case .policies:
            let policy = try fields.policy(name)
            for key in policy.ignoredKeys { report.note("the policy key '\(key)' has no effect") }
            policies[name.host, default: []].append(policy)
            return nil
        case .exchanges: return name.name.isReserved ? nil : .exchange(try fields.exchange(name))
        case .queues:
            if name.name.isReserved { report.note("server-named queues are skipped, as in RabbitMQ") }
            queueCount += 1
            return name.name.isReserved ? nil : .queue(try fields.queue(name), settings: try fields.queueSettings())
        case .bindings:
            let binding = try fields.binding(from: name)
            return binding.target == .queue && binding.destination.isReserved ? nil : .binding(binding)
        case .users: return .user(try fields.user(named: name.name))
        case .permissions: return .permission(try fields.permission(of: name.name, in: name.host))
        }
    }
}

extension ByteString {
    /// Whether only a broker may give this name to a queue or an exchange.
    var isReserved: Bool { hasPrefix(ExchangeDeclaration.reservedPrefix) }
}

extension DefinitionFields {
    private func arguments(
        _ key: String = "arguments", of resource: HoldfastQueues.QueueResource
    ) throws(AdminError) -> FieldTable {
        var table = try table(key)
        if case .queue = resource, table[QueueType.argument] == nil, let type = self["type"]?.name {
            table[QueueType.argument] = .text(type)
        }
        do { return try table.validated(for: resource) } catch { throw AdminError(error) }
    }

    fileprivate func hostOptions() throws(AdminError) -> VirtualHost.Options? {
        let find = { (key: String) in (self["metadata"]?[key] ?? self[key])?.name }
        let type = find("default_queue_type")
        let description = find("description")
        if type == nil, description == nil { return nil }
        var options = VirtualHost.Options()
        options.description = description?.fromPlain.prefix(NameKind.queue.maximumBytes) ?? ""
        guard let type, type != "undefined" else { return options }
        guard let known = QueueType(name: type) else { throw .badRequest("'default_queue_type' is unknown") }
        options.defaultQueueType = known
        return options
    }

    fileprivate func policy(_ name: QueueName) throws(AdminError) -> Policy {
        guard let target = Policy.Target(name: try text("apply-to", default: "all")),
            let priority = (self["priority"] ?? .integer(0)).int
        else { throw .badRequest("'apply-to' is unknown, or 'priority' is not a number") }
        let policy = Policy(
            name: name.name, pattern: try text("pattern"), priority: priority, target: target,
            definition: try arguments("definition", of: .policy(name)))
        do { try policy.validate(in: name.host) } catch { throw AdminError(error) }
        return policy
    }

    fileprivate func exchange(_ name: QueueName) throws(AdminError) -> ExchangeDeclaration {
        let word = try text("type")
        guard let type = ExchangeType.allCases.first(where: { $0.name == word }) else {
            throw .badRequest("unknown exchange type '\(word)'")
        }
        return ExchangeDeclaration(
            name: name, type: type, isDurable: try flag("durable", default: true),
            isAutoDelete: try flag("auto_delete"), isInternal: try flag("internal"),
            arguments: try arguments(of: .exchange(name)))
    }

    fileprivate func queue(_ name: QueueName) throws(AdminError) -> QueueDeclaration {
        QueueDeclaration(
            name: name, isDurable: try flag("durable", default: true), isAutoDelete: try flag("auto_delete"),
            arguments: try arguments(of: .queue(name)))
    }

    /// Reads the member that Holdfast's export has for settings that were changed after the declaration.
    fileprivate func queueSettings() throws(AdminError) -> [ConfigChange] {
        let table = try table(Self.settingsMember)
        guard table.fields.allSatisfy({ DedupSettings.names.contains($0.name) }) else {
            throw .badRequest("'\(Self.settingsMember)' may have only deduplication settings")
        }
        var changes: [ConfigChange] = []
        for name in DedupSettings.names {
            guard let value = table[name] else { continue }
            let isValid = value.text.map { ConfigCatalog.all.refusal(of: name, value: $0) == nil } ?? (value == .void)
            guard isValid else { throw .badRequest("the setting '\(name)' has an invalid value") }
            changes.append(ConfigChange(name: name, value: value.text))
        }
        return changes
    }

    fileprivate func binding(from source: QueueName) throws(AdminError) -> BindingRequest {
        let type = try text("destination_type")
        guard type == "queue" || type == "exchange" else { throw .badRequest("'destination_type' is unknown") }
        return BindingRequest(
            source: source, target: type == "queue" ? .queue : .exchange, destination: try name("destination"),
            key: try name("routing_key", default: ""), arguments: try arguments(of: .exchange(source)))
    }
}

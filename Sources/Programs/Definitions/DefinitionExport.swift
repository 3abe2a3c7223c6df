import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastDigests
import HoldfastMonitoring
import HoldfastNode
import HoldfastQueues
import HoldfastRecords
import HoldfastSystemIO

extension AdminHandler {
    /// Responds with the definitions in RabbitMQ's form, on the leader. Without `host`, they contain password hashes.
    package func exportDefinitions(of host: ByteString?, _ respond: @escaping Responder) {
        let done = { (result: Result<HTTPResponse, AdminError>) in
            respondToErrors(respond) { () throws(AdminError) in respond(try result.get()) }
        }
        withDefinitions(done) { [self] _, finish in
            if let host, !replica.hasVirtualHost(host) {
                return finish(.failure(AdminError(404, "not-found", "no vhost '\(host.escaped)'")))
            }
            context.logger.info("exporting definitions", ["vhost": host?.escaped ?? "all"])
            let cluster = "\(node.identity.cluster)"
            replica.compute(
                { [broker] in Result { () throws(AdminError) in try broker.export(host, cluster: cluster) } }, finish)
        }
    }
}

/// Encodes a JSON object of lists row by row, within the size that one node can pass to another.
private struct DefinitionWriter {
    private static let maximumBytes = 48 << 20

    private var text: String
    private var isInList = false
    private var hasRows = false

    /// `host` is the only virtual host of the export; nil if it has all.
    init(host: ByteString?) {
        let name = host.map { ",\"original_vhost_name\":\($0.plain.jsonValue.encoded)" } ?? ""
        text = "{\"product_name\":\"Holdfast\"" + name
    }

    var response: HTTPResponse { .json(text + "]}\n") }

    mutating func begin(_ list: String) {
        text += "\(isInList ? "]" : ""),\n\"\(list)\":["
        isInList = true
        hasRows = false
    }

    mutating func add(_ row: Document) throws(AdminError) {
        text += (hasRows ? ",\n" : "\n") + row.jsonValue.encoded
        hasRows = true
        if text.utf8.count <= Self.maximumBytes { return }
        throw AdminError(409, "conflict", "the definitions exceed \(Self.maximumBytes) bytes; export one virtual host")
    }
}

extension VirtualHost.Options {
    package var metadata: Document {
        ["description": description.plain, "tags": [String](), "default_queue_type": defaultQueueType.name]
    }
}

extension QueueDeclaration {
    /// The queue in RabbitMQ's form, without its virtual host. `settings` are those of its topic.
    fileprivate func definition(settings: [ConfigEntry]) -> Document {
        // Without a type, the queue would get the default of its virtual host.
        var arguments = arguments
        arguments[QueueType.argument] = .text(ByteString(QueueType(arguments).name))
        let row: Document = [
            "name": name.name.plain, "durable": isDurable, "auto_delete": isAutoDelete, "arguments": arguments.exported,
        ]
        var changed = FieldTable()
        for change in changes(to: settings) { changed[change.name] = change.value.map { .text($0) } ?? .void }
        return changed.isEmpty ? row : row + [ByteString(DefinitionFields.settingsMember): changed.exported]
    }
}

extension FieldTable {
    /// The table as JSON from which an import makes equivalent values. A headers exchange compares their types, too.
    fileprivate var exported: JSONValue { json(text: \.plain, other: \.exported) }
}

extension FieldValue {
    fileprivate var exported: JSONValue {
        switch self {
        case .decimal, .timestamp: break
        case .float(let bits) where !Float(bitPattern: bits).isNormal && Float(bitPattern: bits) != 0: break
        case .double(let bits) where !Double(bitPattern: bits).isFinite: break
        default: return json
        }
        var writer = ByteWriter()
        encode(into: &writer)
        return .object([(DefinitionFields.encodedMember, .string(Base64.encode(writer.finish())))])
    }
}

extension Broker {
    fileprivate func export(_ only: ByteString?, cluster: String) throws(AdminError) -> HTTPResponse {
        let hosts = virtualHosts.all.filter { !$0.isDeleting && $0.name == only ?? $0.name }
        let place = { (host: ByteString) -> Document in only == nil ? ["vhost": host.plain] : [:] }
        var writer = DefinitionWriter(host: only)
        if only == nil { try exportAccess(hosts, cluster: cluster, &writer) }
        writer.begin("parameters")
        writer.begin("policies")
        for host in hosts {
            for policy in host.policies {
                try writer.add(
                    place(host.name) + [
                        "name": policy.name.plain, "pattern": JSONValue.name(policy.pattern),
                        "apply-to": policy.target.name,
                        "definition": policy.definition.exported, "priority": policy.priority,
                    ])
            }
        }
        writer.begin("queues")
        let names = Set(hosts.map(\.name))
        for number in topicNumbers {
            guard let queue = exportedQueue(number), names.contains(queue.name.host) else { continue }
            try writer.add(place(queue.name.host) + queue.definition(settings: topic(number: number)?.overrides ?? []))
        }
        writer.begin("exchanges")
        let exchanges = hosts.flatMap { routing.exchanges(in: $0.name) }
        for exchange in exchanges where !exchange.name.name.isReserved {
            try writer.add(
                place(exchange.name.host) + [
                    "name": exchange.name.name.plain, "type": exchange.type.name, "durable": exchange.isDurable,
                    "auto_delete": exchange.isAutoDelete, "internal": exchange.isInternal,
                    "arguments": exchange.arguments.exported,
                ])
        }
        writer.begin("bindings")
        for exchange in exchanges {
            for (source, binding) in routing.bindings.bindings(from: exchange.name, rows: 0..<Int.max).rows {
                let (type, name): (ByteString, ByteString?) =
                    switch binding.destination {
                    case .exchange(let name): ("exchange", name)
                    case .queue(let id): ("queue", UInt32(exactly: id).flatMap(exportedQueue)?.name.name)
                    }
                guard let name else { continue }
                try writer.add(
                    place(source.host) + [
                        "source": source.name.plain, "destination": name.plain, "destination_type": type,
                        "routing_key": binding.key.plain,
                        "arguments": binding.arguments.exported,
                    ])
            }
        }
        return writer.response
    }

    /// The queue of a topic, unless it is exclusive, named by the server, or made only for spare messages.
    private func exportedQueue(_ number: UInt32) -> QueueDeclaration? {
        queue(ofTopic: number).flatMap {
            $0.session != nil || $0.declaration.name.name.isReserved || isUnclaimed(number) ? nil : $0
        }?
        .declaration
    }

    private func exportAccess(_ hosts: [VirtualHost], cluster: String, _ writer: inout DefinitionWriter)
        throws(AdminError)
    {
        writer.begin("users")
        for name in users.names { try writer.add(definition(ofUser: name)) }
        writer.begin("vhosts")
        for host in hosts {
            try writer.add(["name": host.name.plain, "metadata": host.options.metadata])
        }
        writer.begin("permissions")
        for permission in accounts.permissions { try writer.add(permission.definition) }
        writer.begin("topic_permissions")
        writer.begin("global_parameters")
        try writer.add(["name": "cluster_name", "value": cluster])
    }
}

import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastMonitoring
import HoldfastQueues
import HoldfastReports

/// Requests about virtual hosts and their policies.
package final class VirtualHostResource: AdminHandler {
    package let context: AdminContext

    init(_ context: AdminContext) { self.context = context }

    package func list(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let rows = try parameters.rows()
        try readQueues(parameters, respond) { [self, caller = parameters.caller] manager throws(AdminError) in
            try AdminError.converting(manager.requireStoredVirtualHosts)
            let hosts = hosts(for: caller)
            let page = hosts.dropFirst(rows.lowerBound).prefix(rows.count).map { host -> Report<VirtualHostFields> in
                [
                    \.name: host.name, \.defaultQueueType: host.options.defaultQueueType.name,
                    \.description: host.options.description, \.queues: broker.queueCount(in: host.name),
                    \.policies: host.policies.count, \.deleting: host.isDeleting,
                ]
            }
            computeList(respond) { [\.vhosts: page.page(\.jsonValue), \.total: hosts.count] }
        }
    }

    private func hosts(for caller: AdminCaller) -> [VirtualHost] {
        broker.virtualHosts.all.filter { caller.sees(virtualHost: $0.name) }
    }

    package func set(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let name = try parameters.hostName()
        let description = try parameters.shortString("description")
        let type = try parameters.choice("defaultQueueType", of: QueueType.allCases, by: \.name.description)
        let change = { (options: inout VirtualHost.Options) in
            options.defaultQueueType = type ?? options.defaultQueueType
            options.description = description ?? options.description
        }
        try changeQueues(parameters, respond) { [self] manager in
            manager.set(virtualHost: name, change, completion(respond) { [\.created: $0] })
        }
    }

    package func delete(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let name = try parameters.hostName()
        let withQueues = try parameters.flag("withQueues")
        try changeQueues(parameters, respond) { [self] manager throws(AdminError) in
            let count = broker.queueCount(in: name)
            guard count == 0 || withQueues else {
                let queues = count == 1 ? "a queue" : "\(count) queues"
                let advice = "--with-queues deletes all queues and their messages"
                throw AdminError(409, "conflict", "vhost '\(name.escaped)' has \(queues); \(advice)")
            }
            manager.delete(virtualHost: name, completion(respond) { [\.queues: count] })
        }
    }

    // MARK: Policies

    package func listPolicies(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let name = try parameters.shortString("vhost")
        let rows = try parameters.rows()
        try readQueues(parameters, respond) { [self, caller = parameters.caller] manager throws(AdminError) in
            if let name { try AdminError.converting { () throws(QueueError) in try manager.requireVirtualHost(name) } }
            computeList(respond) { [hosts = hosts(for: caller)] in
                let all = hosts.filter { $0.name == name ?? $0.name }.flatMap { host in
                    host.policies.map { (host: host.name, policy: $0) }
                }
                let page = all[rows.clamped(to: all.indices)].page { $0.policy.document(in: $0.host).jsonValue }
                return [\.policies: page, \.total: all.count]
            }
        }
    }

    func setPolicy(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let name = try parameters.qualifiedName()
        guard let pattern = try parameters.text("pattern", maximumBytes: 1_024) else {
            throw .badRequest("'pattern' is missing")
        }
        let policy = Policy(
            name: name.name, pattern: pattern,
            priority: Int64(try parameters.integer("priority", in: Int(Int32.min)...Int(Int32.max)) ?? 0),
            target: try parameters.choice("applyTo", of: Policy.Target.allCases, by: \.name.description) ?? .all,
            definition: try parameters.arguments("definition"))
        try change(.set(policy), in: name.host, [\.policy: policy.document(in: name.host)], &parameters, respond)
    }

    func deletePolicy(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let name = try parameters.qualifiedName()
        try change(.delete(name.name), in: name.host, [:], &parameters, respond)
    }

    private func change(
        _ change: PolicyChange, in host: ByteString, _ more: Report<PolicyEffectFields>, _ parameters: inout Parameters,
        _ respond: @escaping Responder
    ) throws(AdminError) {
        let isDryRun = try parameters.flag("dryRun")
        let run = { [self] (manager: QueueManager) in
            changePolicy(change, in: host, isDryRun: isDryRun, manager) { result in
                switch result {
                case .success(let preview): respond((preview.document + more).response)
                case .failure(let error): respond(AdminError(error).response)
                }
            }
        }
        if isDryRun { try readQueues(parameters, respond, run) } else { try changeQueues(parameters, respond, run) }
    }
}

extension AdminHandler {
    /// Checks a change of a policy against all queues and exchanges. Then carries it out, unless `isDryRun`.
    package func changePolicy(
        _ change: PolicyChange, in host: ByteString, isDryRun: Bool, _ manager: QueueManager,
        _ reply: @escaping QueueReply<PolicyPreview>
    ) {
        do { try manager.validate(change, in: host) } catch { return reply(.failure(error)) }
        let preview = PolicyPreview([change], in: host, manager)
        scans.run(while: preview.advance) {
            if let error = preview.error { return reply(.failure(error)) }
            if isDryRun { return reply(.success(preview)) }
            manager.change(change, in: host) { reply($0.map { preview }) }
        }
    }
}

extension Policy {
    package func document(in host: ByteString) -> Report<PolicyFields> {
        [
            \.name: name, \.vhost: host, \.pattern: JSONValue.name(pattern), \.priority: priority,
            \.applyTo: target.name,
            \.definition: definition.json, \.queueTypes: queueTypes.map(\.name), \.ignoredKeys: ignoredKeys,
        ]
    }
}

extension PolicyPreview {
    package var document: Report<PolicyEffectFields> {
        [
            \.queues: queues, \.exchanges: exchanges, \.dropped: dropped, \.deadLettered: deadLettered,
            \.expiringQueues: expiringQueues, \.exact: isExact,
        ]
    }
}

extension Parameters {
    fileprivate mutating func hostName() throws(AdminError) -> ByteString {
        guard let name = try shortString("name") else { throw .badRequest("'name' is missing") }
        return name
    }
}

import HoldfastBroker
import HoldfastBytes
import HoldfastNamePatterns
import HoldfastNode
import HoldfastRecords

extension Replica {
    /// Whether clients may use this virtual host. A configured one counts even before the leader has created it. A
    /// node without `storesVirtualHosts` has only the configured ones.
    package func hasVirtualHost(_ name: ByteString) -> Bool {
        if !settings.storesVirtualHosts { return settings.virtualHosts?.contains(name) ?? true }
        if let host = broker.virtualHosts[name] { return !host.isDeleting }
        guard let configured = settings.virtualHosts else { return true }
        return configured.contains(name) && !broker.virtualHosts.hasAdopted(name)
    }
}

/// Requests about virtual hosts and policies.
extension QueueManager {
    package func requireVirtualHost(_ name: ByteString) throws(QueueError) {
        if !context.replica.hasVirtualHost(name) { throw .notFound(.virtualHost(name)) }
    }

    /// Throws unless virtual hosts and policies can be changed.
    package func requireStoredVirtualHosts() throws(QueueError) {
        guard context.settings.storesVirtualHosts else { throw .fixedVirtualHosts }
    }

    /// Creates the configured virtual hosts that no leader has created before.
    func adoptVirtualHosts() {
        guard let names = context.settings.virtualHosts, !names.allSatisfy(context.broker.virtualHosts.hasAdopted)
        else { return }
        log.propose(.virtualHosts(.adopt(names.sorted()))) { _ in }
    }

    /// Creates a virtual host, or changes its options. The reply is true if it is new.
    package func set(
        virtualHost name: ByteString, _ change: @escaping (inout VirtualHost.Options) -> Void,
        _ reply: @escaping QueueReply<Bool>
    ) {
        log.perform(on: [], reply) { [self] () throws(QueueError) in
            try requireStoredVirtualHosts()
            let old = context.broker.virtualHosts[name]?.options
            var options = old ?? VirtualHost.Options()
            change(&options)
            log.propose(.virtualHosts(.set(name, options))) { reply($0.map { old == nil }) }
        }
    }

    /// Deletes a virtual host with its queues, messages, exchanges and policies. Replies when all of them are gone.
    package func delete(virtualHost name: ByteString, _ reply: @escaping QueueReply<Void>) {
        log.perform(on: [], reply) { [self] () throws(QueueError) in
            try requireStoredVirtualHosts()
            guard context.broker.virtualHosts[name] != nil else { throw .notFound(.virtualHost(name)) }
            log.propose(.virtualHosts(.beginDeletion(name))) { [self] result in
                if case .success = result { hostRemover.whenRemoved(name, reply) } else { reply(result) }
            }
        }
    }

    /// Gives a new queue the default type of its virtual host. Temporary queues are classic, as in RabbitMQ.
    func addDefaultType(to arguments: inout FieldTable, of queue: QueueDeclaration, isExclusive: Bool) {
        guard let usual = context.broker.virtualHosts[queue.name.host]?.options.defaultQueueType, usual != .classic,
            !queue.name.belongsToForwarder,
            arguments[QueueType.argument] == nil, queue.isDurable, !queue.isAutoDelete, !isExclusive
        else { return }
        let type = registry.queue(named: queue.name).map { QueueType($0.declaration.arguments) } ?? usual
        arguments[QueueType.argument] = .text(ByteString(type.name))
    }

    // MARK: Policies

    /// Throws if a change of a policy is invalid. A `PolicyPreview` also checks the cost of the pattern.
    package func validate(_ change: PolicyChange, in host: ByteString) throws(QueueError) {
        try requireStoredVirtualHosts()
        try requireVirtualHost(host)
        let hosts = context.broker.virtualHosts
        if let error = hosts.limitError(for: change, in: host) { throw .broker(error) }
        switch change {
        case .set(let policy): try policy.validate(in: host)
        case .delete(let name):
            if hosts[host]?.policies.contains(where: { $0.name == name }) == true { return }
            throw .notFound(.policy(QueueName(host: host, name: name)))
        }
    }

    /// Sets or deletes a policy. After the reply, no queue removes a message by the old policy.
    package func change(_ change: PolicyChange, in host: ByteString, _ reply: @escaping QueueReply<Void>) {
        log.perform(on: [], reply) { [self] () throws(QueueError) in
            try validate(change, in: host)
            log.propose(.virtualHosts(.changePolicy(host, change)), reply)
        }
    }

    /// The policy that applies to a queue, of `policies` or else of the current ones. This can take some milliseconds.
    package func policy(of queue: QueueDeclaration, among policies: [Policy]? = nil) -> Policy? {
        guard let policies else { return registry.policies.match(queue).policy }
        var steps = 0
        defer { context.charge(steps) }
        return registry.policies.match(queue, in: registry.policies.compile(policies), steps: &steps).policy
    }

    /// Makes a policy that gives only `queue` the definition of `old`, and that precedes all current policies. Throws
    /// if it could not be set, or would not apply.
    package func policy(restoring old: Policy, for queue: QueueDeclaration) throws(QueueError) -> Policy {
        let host = queue.name.host
        let own = queue.name.name
        let current = context.broker.virtualHosts[host]?.policies ?? []
        let literal = own.bytes.flatMap { #"\^$.|?*+()[]{}"#.utf8.contains($0) ? [UInt8(ascii: "\\"), $0] : [$0] }
        let suffix = own.count > 240 ? ByteString("\(CRC32C.checksum(ByteSlice(own.bytes)))") : own
        let new = Policy(
            name: ByteString(Array("restored.".utf8) + suffix.bytes),
            pattern: ByteString([UInt8(ascii: "^")] + literal + [UInt8(ascii: "$")]),
            priority: (current.map(\.priority).max() ?? 0).saturatingAdding(1), target: .queues,
            definition: old.definition)
        try validate(.set(new), in: host)
        guard policy(of: queue, among: PolicyChange.set(new).applied(to: current)) == new else {
            throw .invalidPolicy(.policy(queue.name.sibling(new.name)), "it would not apply to the restored queue")
        }
        return new
    }

    /// The policy that applies to an exchange. This can take some milliseconds.
    package func policy(ofExchange name: QueueName) -> Policy? {
        var steps = 0
        defer { context.charge(steps) }
        return registry.policies.match(name, nil, in: registry.policies.list(of: name.host), steps: &steps).policy
    }
}

extension Policy {
    /// Throws if the pattern or the definition is invalid. `host` is only for the error's text.
    package func validate(in host: ByteString) throws(QueueError) {
        let resource = QueueResource.policy(QueueName(host: host, name: name))
        if try definition.validated(for: resource).isEmpty { throw .invalidPolicy(resource, "its definition is empty") }
        if let error = invalidKey { throw .invalidPolicy(resource, "'\(error.argument)': expected \(error.expected)") }
        do { _ = try SearchPattern(pattern.description) } catch {
            throw .invalidPolicy(resource, "invalid pattern: \(error)")
        }
    }
}

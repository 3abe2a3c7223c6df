import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Checks definitions against the cluster and against each other, and collects the steps of an import. Nothing changes
/// before `commit`.
///
/// Add virtual hosts, policies, exchanges, queues and bindings in this order, each only once and with valid argument
/// sizes. `add` returns false if the cluster has the definition already, and throws if it would refuse it.
package final class ImportPlan {
    private let manager: QueueManager
    /// `DefinitionImport.number` of this import.
    package let number: UInt64
    private var steps = ByteWriter()
    /// Steps that come last, so that new users find their queues.
    private var lastSteps = ByteWriter()
    private var count: UInt32 = 0

    private var hosts: [ByteString: VirtualHost.Options] = [:]
    private var policies: [ByteString: PolicyMatcher.List] = [:]
    private var exchanges: [QueueName: ExchangeDeclaration] = [:]
    /// Names of `exchanges`, and their encoded size in bytes.
    private var newExchanges: (names: [QueueName], bytes: Int) = ([], 0)
    private var queues: Set<QueueName>
    /// Counts as they will be after the steps.
    private var hostCount: Int
    private var policyCount: Int
    /// Memory that the steps add, in bytes.
    private var queueUsage = Tally<Principal>()
    private var metadataUsage = Tally<Principal>()
    private var routingUsage = Tally<Principal>()

    package init(_ manager: QueueManager, queueCount: Int) {
        let broker = manager.context.broker
        self.manager = manager
        number = broker.lastImport.number + 1
        queues = Set(minimumCapacity: queueCount)
        hostCount = broker.virtualHosts.all.count
        policyCount = broker.virtualHosts.policyCount
    }

    private var broker: Broker { manager.context.broker }
    private var settings: NodeSettings { manager.context.settings }

    private func append(_ step: ImportStep, isLast: Bool = false) -> Bool {
        if isLast { lastSteps.write(step) } else { steps.write(step) }
        count += 1
        return true
    }

    /// Error if the plan does not fit into one log entry; otherwise nil.
    package var sizeError: QueueError? {
        let size = steps.count + lastSteps.count + newExchanges.bytes + 64
        let limit = min(settings.maximumProposalBytes, settings.maximumQueueEntryBytes)
        return size > limit ? .broker(.tooMany("bytes in the plan of one import", limit: limit)) : nil
    }

    /// Stores the plan. After a successful reply, this leader or a later one carries it out.
    package func commit(_ reply: @escaping QueueReply<Void>) {
        if let sizeError { return reply(.failure(sizeError)) }
        steps.bytes(lastSteps.finish())
        let names = newExchanges.names.sorted()
        manager.log.propose(
            .imports(.begin(number: number, steps: count, plan: steps.finish(), newExchanges: names)), reply)
    }

    /// Adds a command that the caller has checked.
    package func add(_ command: AccountCommand) -> Bool { append(.command(.accounts(command)), isLast: true) }

    // MARK: Virtual hosts and policies

    /// Adds a virtual host. Without `options`, an existing one keeps its own.
    package func add(host name: ByteString, _ options: VirtualHost.Options?) throws(QueueError) -> Bool {
        let old = broker.virtualHosts[name]
        let limit = VirtualHostTable.maximumHosts
        if old?.isDeleting == true { throw .broker(.virtualHostDeleted) }
        if old == nil, hostCount >= limit { throw .broker(.tooMany("virtual hosts", limit: limit)) }
        if old == nil { hostCount += 1 }
        let new = options ?? old?.options ?? VirtualHost.Options()
        hosts[name] = new
        return new != old?.options && append(.command(.virtualHosts(.set(name, new))))
    }

    package func require(host: ByteString) throws(QueueError) {
        guard hosts[host] == nil else { return }
        try manager.requireVirtualHost(host)
        _ = try add(host: host, nil)
    }

    /// Adds the valid policies of one virtual host. Returns how many are new or changed, and their preview, which the
    /// caller must run; nil if none is.
    package func add(_ all: [Policy], in host: ByteString) throws(QueueError) -> (count: Int, PolicyPreview)? {
        try require(host: host)
        var old: [ByteString: Policy] = [:]
        for policy in broker.virtualHosts[host]?.policies ?? [] { old[policy.name] = policy }
        let changed = all.filter { old[$0.name] != $0 }
        let added = all.count { old[$0.name] == nil }
        if let error = VirtualHostTable.limitError(policies: policyCount + added, inHost: old.count + added) {
            throw .broker(error)
        }
        if changed.isEmpty { return nil }
        // Policies come before the queues, so that no queue lacks its own. Dead letters wait for their new routes.
        _ = append(.command(.imports(.setPolicies(host, changed))))
        let preview = PolicyPreview(changed.map(PolicyChange.set), in: host, manager)
        policies[host] = preview.new
        policyCount = policyCount + added
        return (changed.count, preview)
    }

    // MARK: Exchanges, queues and bindings

    package func add(_ new: ExchangeDeclaration) throws(QueueError) -> Bool {
        try require(host: new.name.host)
        if let error = new.invalidArgument { throw .invalidArgument(.exchange(new.name), error) }
        if let old = broker.routing[new.name] {
            try QueueManager.require(new, isEquivalentTo: old)
            // Declare it again anyway. Otherwise the cleanup of a session that is already gone could auto-delete the
            // exchange (`QueueLifecycle.redeclaredExchanges`).
            if new.isAutoDelete { _ = append(.exchange(new)) }
            return false
        }
        try reserveRouting(new.memoryBytes, for: "")
        exchanges[new.name] = new
        newExchanges.names.append(new.name)
        newExchanges.bytes += 8 + new.name.host.count + new.name.name.count
        return append(.exchange(new))
    }

    package func add(_ given: QueueDeclaration) throws(QueueError) -> Bool {
        let name = given.name
        let registry = manager.registry
        try require(host: name.host)
        var new = given
        if let type = hosts[name.host]?.defaultQueueType, type != .classic, new.isDurable, !new.isAutoDelete,
            new.arguments[QueueType.argument] == nil
        {
            new.arguments[QueueType.argument] = .text(ByteString(type.name))
            _ = try new.arguments.validated(for: .queue(name))
        }
        try manager.requireValidSettings(of: new, isExclusive: false)
        if let number = broker.number(ofQueue: name),
            let old = registry.loaded[QueueID(number)] ?? registry.restored(number), !manager.canDisplace(old)
        {
            try QueueManager.require(new, isExclusive: false, isEquivalentTo: old)
            // Declare it again anyway: that counts as a use, and so delays the queue's automatic deletion.
            if new.isAutoDelete || old.settings.unusedLifetime != nil { _ = append(.queue(new)) }
            return false
        }
        if broker.number(ofQueue: name) == nil, manager.lifecycle.isTakenByTopic(name) { throw .nameTakenByTopic(name) }
        if let error = manager.context.environment.shardRefusal?(new) { throw error }
        var cost = 0
        for list in [registry.policies.list(of: name.host), policies[name.host] ?? []]
        where registry.policies.match(new, in: list, steps: &cost) == .tooCostly {
            throw .costlyPolicies(.queue(name))
        }
        let quotas = manager.context.quotas
        guard quotas.refusal(new.memoryBytes, of: .queues, for: .cluster, besides: queueUsage) == nil,
            quotas.refusal(new.metadataBytes, of: .metadata, for: .cluster, besides: metadataUsage) == nil
        else {
            throw .outOfMemory(.queues, user: "")
        }
        queueUsage.add(new.memoryBytes, to: .cluster)
        metadataUsage.add(new.metadataBytes, to: .cluster)
        queues.insert(name)
        return append(.queue(new))
    }

    /// Adds valid settings for the topic of a queue that was just added, or that exists.
    package func add(_ changes: [ConfigChange], toQueue name: QueueName) throws(QueueError) -> Bool {
        if let error = broker.dedupRefusal(of: changes, forTopic: name.topicName) { throw .broker(error) }
        let old = queues.contains(name) ? nil : broker.topic(named: name.topicName)?.overrides
        let new = changes.filter { change in
            old.map { $0.first { $0.name == change.name }?.value != change.value } ?? true
        }
        return !new.isEmpty && append(.settings(name, new))
    }

    package func add(_ request: BindingRequest) throws(QueueError) -> Bool {
        try require(host: request.source.host)
        let source = try exchange(request.source)
        let name = request.source.sibling(request.destination)
        var destination = Binding.Destination.exchange(name.name)
        if request.target == .exchange {
            _ = try exchange(name)
        } else {
            // A planned queue has no number yet, so it gets one that no queue has.
            let number = broker.number(ofQueue: name).map { QueueID($0) }
            guard number != nil || queues.contains(name) else { throw .notFound(.queue(name)) }
            destination = .queue(number ?? 1 << 32)
        }
        let binding = Binding(key: request.key, destination: destination, arguments: request.arguments)
        if let error = source.invalidArgument(of: binding) { throw .invalidArgument(.exchange(source.name), error) }
        let payer = broker.payer(for: binding, from: source.name)
        if payer != nil, broker.routing.bindings.contains(binding, from: source.name) { return false }
        try reserveRouting(binding.memoryBytes, for: payer ?? source.owner)
        return append(.binding(request))
    }

    private func exchange(_ name: QueueName) throws(QueueError) -> ExchangeDeclaration {
        if let planned = exchanges[name] { return planned }
        return try manager.registry.existing(exchange: name)
    }

    private func reserveRouting(_ bytes: Int, for user: ByteString) throws(QueueError) {
        try manager.requireMemory(bytes, for: user, besides: routingUsage)
        routingUsage.add(bytes, to: Principal(declaredBy: user))
    }
}

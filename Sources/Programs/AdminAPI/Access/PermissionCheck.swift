import HoldfastAccess
import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastConfiguration
import HoldfastGatewayCore
import HoldfastMonitoring
import HoldfastQueueSessions
import HoldfastQueues
import HoldfastSystemIO

/// Checks the permissions of a user at the admin port. A refusal is logged, and its error names the missing permission.
package struct PermissionCheck {
    private let permissions: Permissions
    private let context: AdminContext

    /// Nil if access rules do not apply to the caller.
    package init?(_ caller: AdminCaller, _ context: AdminContext) {
        guard let permissions = caller.permissions else { return nil }
        self.permissions = permissions
        self.context = context
    }

    private var broker: Broker { context.hub.broker }
    private var isLocal: Bool { permissions.client.isOnLoopback }
    private var hasOpenReads: Bool { context.configuration.access.anonymousReads.includesAll(isLocal: isLocal) }
    private var needsTag: Bool { context.hub.users.areOpenToClients }
    private var tags: [ByteString] { broker.accounts[permissions.client.user]?.tags ?? [] }

    /// Without access rules, every client can create users. It can neither set this tag nor change a user who has it.
    package var isAdministrator: Bool {
        permissions.allow(.alter, .cluster, AclResource.clusterName) && (!needsTag || tags.contains("administrator"))
    }

    /// Whether reads need authentication, and this user may have created its account itself.
    var isStranger: Bool { !hasOpenReads && needsTag && !isAdministrator }

    /// Checks all permissions of the request's route. The names are read with the functions that the handler uses.
    func require(for parameters: Parameters) throws(AdminError) {
        guard let route = AdminRoute.published[parameters.path] else {
            throw refusal("use", parameters.path.description)
        }
        for permission in route.permissions {
            var copy = parameters
            try require(permission, &copy)
        }
    }

    private func require(_ permission: AdminPermission, _ parameters: inout Parameters) throws(AdminError) {
        switch permission {
        case .anybody, .authenticated: break
        case .monitor: try requireMonitor()
        case .describeCluster: try requireDescribingCluster()
        case .administrator: try requireAdministrator()
        case .topic(let operation, let parameter): try require(operation, topic: try parameters.required(parameter))
        case .group(let operation): try require(operation, .group, try parameters.required("name"))
        case .queues(let operation):
            let request = try operation.request(&parameters)
            do { try permit(request) } catch { throw refusal(error) }
        case .virtualHost:
            guard let host = try parameters.shortString("vhost"), !parameters.caller.sees(virtualHost: host)
            else { return }
            throw AdminError(QueueError.notFound(.virtualHost(host)))
        // A search by id can leave out the topic, and then finds a message of any topic.
        case .readMessages: if !permissions.areUnlimited { try require(.read, topic: try parameters.required("topic")) }
        case .outcome:
            // A reader of the topic sees the records of all producers anyway.
            let producer = parameters.take("producer-id")?.name.flatMap { Int64($0) }
            let isOwn = producer.map { permissions.allowActing(for: broker.owner(ofProducer: $0)) } ?? true
            let operation: AclOperation = isOwn && parameters.take("message-id") == nil ? .describe : .read
            try require(operation, topic: try parameters.required("topic"))
        case .history:
            let isGroup = try parameters.choice("kind", "topic", "group") == "group"
            try require(isGroup ? .group(.describe) : .topic(.describe), &parameters)
        case .moveTarget:
            let target = try parameters.moveTarget(besides: try parameters.qualifiedName())
            let isAllowed = TransferCaller(permissions: permissions).mayPublish(to: target, isExchange: false)
            if !isAllowed { throw refusal("write", target.label()) }
        case .policy:
            let host = try parameters.qualifiedName().host
            let hasTag = tags.contains("policymaker") || tags.contains("administrator")
            if isAdministrator || hasTag && permissions.allowPolicies(in: host) { break }
            let advice = "; a policymaker needs '.*' to configure, write and read, and must have no deny rule"
            if hasTag { throw refusal("alter", "the cluster", advice) }
            try requireAdministrator()
        }
    }

    package func requireMonitor() throws(AdminError) {
        if !hasOpenReads { try requireDescribingCluster() }
    }

    private func requireDescribingCluster() throws(AdminError) {
        if isStranger { try requireAdministrator() }
        try require(.describe, .cluster, AclResource.clusterName)
    }

    private func requireAdministrator() throws(AdminError) {
        if !isAdministrator { throw refusalOfAdministration() }
    }

    private func refusalOfAdministration() -> AdminError {
        let advice = "; without authorization, or with allow-without-acl, it needs the tag 'administrator'"
        return refusal("alter", "the cluster", needsTag ? advice : "")
    }

    /// A virtual host permission also covers the messages in a queue's topic.
    func require(_ operation: AclOperation, topic: ByteString) throws(AdminError) {
        if operation == .create, permissions.allowCreating(topic: topic) { return }
        if !permissions.allow(operation, onQueueOf: topic) { try require(operation, .topic, topic) }
    }

    private func require(_ operation: AclOperation, _ type: AclResourceType, _ name: ByteString) throws(AdminError) {
        if !permissions.allow(operation, type, name) { throw refusal("\(operation)", type.label(name)) }
    }

    /// Applies `QueuePermissions`. Administrators may also set reserved arguments, and change exclusive queues.
    func permit(_ request: QueueRequest) throws(QueueError) {
        do {
            try QueuePermissions(permissions, context.hub.replica, client: nil).require(for: request)
        } catch {
            guard case .reservedArgument = error, isAdministrator else { throw error }
        }
        // The handlers act as the operator, whom the lock of an exclusive queue does not stop.
        guard let name = request.changedQueue, !isAdministrator else { return }
        if context.hub.replica.report(ofQueue: name)?.isExclusive == true { throw .locked(name) }
    }

    /// Translates an error of `permit`.
    private func refusal(_ error: QueueError) -> AdminError {
        switch error {
        case .accessRefused(let resource, _, let operation): lack("\(operation)", resource.label)
        case .deletionDenied(let resource, _): lack("delete", resource.label)
        default: refusalOfAdministration()
        }
    }

    private func refusal(_ permission: String, _ resource: String, _ advice: String = "") -> AdminError {
        permissions.auditRefusal(permission, resource)
        return lack(permission, resource, advice)
    }

    private func lack(_ permission: String, _ resource: String, _ advice: String = "") -> AdminError {
        AdminError(403, "missing-permission", permissions.lack(of: permission, on: resource) + advice)
    }
}

extension AdminHandler {
    /// Checks the caller's permissions again just before a request acts, because they depend on the queues that exist.
    func permit(_ request: QueueRequest, by caller: AdminCaller) -> RequestPermit {
        { [check = PermissionCheck(caller, context)] () throws(QueueError) in try check?.permit(request) }
    }
}

extension QueueRequest {
    fileprivate var changedQueue: QueueName? {
        switch self {
        case .declareQueue(let queue, _): queue.name
        case .purge(let name), .deleteQueue(let name, _, _), .get(let name, _): name
        case .bind(let binding), .unbind(let binding):
            binding.target == .queue ? binding.source.sibling(binding.destination) : nil
        default: nil
        }
    }
}

extension HoldfastQueues.QueueResource {
    fileprivate var label: String {
        switch self {
        case .queue(let name): name.label()
        case .exchange(let name): name.label(isExchange: true)
        case .policy, .virtualHost: description
        }
    }
}

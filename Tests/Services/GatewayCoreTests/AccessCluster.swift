import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastOperations
import HoldfastTestGateways
import Testing

/// Operation on one resource, for the rules of a test.
struct Permission {
    let operation: AclOperation
    let resource: AclResource

    init(_ operation: AclOperation, _ type: AclResourceType, _ name: ByteString = AclResource.clusterName) {
        (self.operation, resource) = (operation, AclResource(type: type, name: name))
    }
}

/// Cluster that enforces access rules. It has the topics "a" and "b", and the super user "root".
struct AccessCluster {
    let nodes: NoteCluster
    /// Hub of the leader.
    let hub: GatewayHub

    init() throws {
        var settings = GatewaySettings()
        (settings.access.isEnforced, settings.access.superUsers) = (true, [.user("root")])
        nodes = try NoteCluster(settings)
        hub = nodes.hubs[try nodes.elect()]
        try run(try hub.topics.planCreation("a", partitions: 1, configs: []).command)
        try run(try hub.topics.planCreation("b", partitions: 1, configs: []).command)
    }

    func key(_ topic: ByteString) throws -> PartitionKey {
        PartitionKey(topic: try #require(hub.broker.topicNumber(named: topic)), partition: 0)
    }

    func permissions(of user: ByteString) -> Permissions {
        hub.users.permissions(
            of: user, at: "10.0.0.1", listener: ClientListener(name: "notes", needsAuthentication: true))
    }

    /// Begins an operation, and waits for its result.
    func result<Value>(_ begin: (@escaping (Value) -> Void) -> Void) throws -> Value {
        var value: Value?
        begin { value = $0 }
        _ = nodes.cluster.run(until: { value != nil })
        return try #require(value)
    }

    /// Returns the error of each command, or nil if it was applied.
    func submit(_ commands: [Command], for permissions: Permissions, by author: Principal? = nil) throws
        -> [OperationError?]
    {
        try result { hub.submit(commands, for: permissions, by: author, completion: $0) }.map { OperationError($0) }
    }

    /// Applies a command with the node's own permissions.
    func run(_ command: Command) throws {
        try #require(try submit([command], for: hub.authorizer.nodePermissions) == [nil])
    }

    /// The command that adds a rule for each of `permissions`.
    func rules(_ permissions: [Permission], for user: ByteString, isDenial: Bool) -> Command {
        let bindings = permissions.map { permission in
            let rule = AclRule(principal: .user(user), host: "*", operation: permission.operation, isDenial: isDenial)
            return AclBinding(resource: permission.resource, rule: rule)
        }
        return .access(.add(bindings))
    }

    @discardableResult func allow(_ user: ByteString, _ given: [Permission]) throws -> Permissions {
        if !given.isEmpty { try run(rules(given, for: user, isDenial: false)) }
        return permissions(of: user)
    }

    func deny(_ user: ByteString, _ denied: Permission) throws { try run(rules([denied], for: user, isDenial: true)) }
}

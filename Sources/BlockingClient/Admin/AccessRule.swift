import HoldfastKafkaWire

/// A rule that allows or denies a user one operation on a resource. Kafka calls it an ACL (KIP-11, KIP-290).
public struct AccessRule: Hashable, Sendable {
    public enum Resource: String, CaseIterable, Sendable {
        case topic, group, cluster
        case transactionalID = "transactional-id"

        /// Kafka's numeric code for the resource type.
        var number: Int8 {
            switch self {
            case .topic: 2
            case .group: 3
            case .cluster: 4
            case .transactionalID: 5
            }
        }
    }

    public enum Operation: String, CaseIterable, Sendable {
        case all, read, write, create, delete, alter, describe
        case clusterAction = "cluster-action"
        case describeConfigs = "describe-configs"
        case alterConfigs = "alter-configs"
        case idempotentWrite = "idempotent-write"

        /// Kafka's numeric code for the operation. The codes follow the order of the cases and begin at 2.
        var number: Int8 { Int8((Self.allCases.firstIndex(of: self) ?? 0) + 2) }
    }

    public let resource: Resource
    /// Name of the resource, or "*" for all resources of this type. For `.cluster` it must be "kafka-cluster".
    public let name: String
    /// True if the rule applies to every resource whose name begins with `name`.
    public let isPrefix: Bool
    /// User name without Kafka's prefix "User:", or "*" for all users.
    public let user: String
    /// IP address of the client, or "*" for all addresses.
    public let host: String
    public let operation: Operation
    /// True if the rule denies the operation. A denial overrides every rule that allows it.
    public let isDenial: Bool

    public init(
        resource: Resource, name: String, isPrefix: Bool = false, user: String, host: String = "*",
        operation: Operation, isDenial: Bool = false
    ) {
        self.resource = resource
        self.name = name
        self.isPrefix = isPrefix
        self.user = user
        self.host = host
        self.operation = operation
        self.isDenial = isDenial
    }
}

extension AccessRule {
    private static let userPrefix = "User:"

    var acl: KafkaAcl {
        KafkaAcl(
            resourceType: resource.number, resourceName: name, patternType: isPrefix ? 4 : 3,
            principal: Self.userPrefix + user, host: host, operation: operation.number,
            permissionType: isDenial ? 2 : 3)
    }

    fileprivate var filter: KafkaAclFilter {
        let acl = acl
        return KafkaAclFilter(
            resourceType: acl.resourceType, resourceName: acl.resourceName, patternType: acl.patternType,
            principal: acl.principal, host: acl.host, operation: acl.operation, permissionType: acl.permissionType)
    }

    /// Converts an ACL from a response. Returns nil if this client does not know its resource type or operation.
    fileprivate init?(_ resource: DescribeAclsResponse.Resource, _ acl: DescribeAclsResponse.Acl) {
        guard let type = Resource.allCases.first(where: { $0.number == resource.resourceType }),
            let operation = Operation.allCases.first(where: { $0.number == acl.operation })
        else { return nil }
        self.init(
            resource: type, name: resource.resourceName, isPrefix: resource.patternType == 4,
            user: String(acl.principal.dropFirst(Self.userPrefix.count)), host: acl.host, operation: operation,
            isDenial: acl.permissionType == 2)
    }
}

/// Requests about access rules. Holdfast refuses them (SECURITY_DISABLED) unless its setting `authorization` is true.
extension HoldfastAdmin {
    public func listAccessRules() throws(HoldfastError) -> [AccessRule] {
        let all = KafkaAclFilter(
            resourceType: 1, resourceName: nil, patternType: 1, principal: nil, host: nil, operation: 1,
            permissionType: 1)
        return try withController("listing the access rules") { () throws(RequestError) in
            let response = try self.cluster.exchange(
                DescribeAclsRequest(filter: all), DescribeAclsResponse.self, .controller)
            if response.errorCode.isError {
                throw ClusterClient.failure(response.errorCode, "the access rules", response.errorMessage)
            }
            return response.resources.flatMap { resource in resource.acls.compactMap { AccessRule(resource, $0) } }
        }
    }

    /// Adds a rule. If the same rule exists already, the call succeeds and changes nothing.
    public func addAccessRule(_ rule: AccessRule) throws(HoldfastError) {
        var mayHaveExecuted = false
        try cluster.retrying("adding an access rule") { attempt throws(RequestError) in
            let response = try self.sendToController(
                CreateAclsRequest(creations: [rule.acl]), CreateAclsResponse.self, attempt, &mayHaveExecuted)
            guard let result = response.results.first else { throw .failed(.malformed("no outcome for the rule")) }
            try Self.check(result.errorCode, "the access rule", result.errorMessage, &mayHaveExecuted)
        }
    }

    /// Removes the rule that equals `rule`, and returns whether it existed. Also returns true if the response to an
    /// earlier attempt was lost, because that attempt may have removed the rule.
    public func removeAccessRule(_ rule: AccessRule) throws(HoldfastError) -> Bool {
        var mayHaveExecuted = false
        return try cluster.retrying("removing an access rule") { attempt throws(RequestError) in
            let response = try self.sendToController(
                DeleteAclsRequest(filters: [rule.filter]), DeleteAclsResponse.self, attempt, &mayHaveExecuted)
            guard let result = response.filterResults.first else {
                throw .failed(.malformed("no outcome for the rule"))
            }
            try Self.check(result.errorCode, "the access rule", result.errorMessage, &mayHaveExecuted)
            return !result.matchingAcls.isEmpty || mayHaveExecuted
        }
    }
}

import HoldfastBytes
import HoldfastKafkaWire

/// A rule that allows or denies a user one operation on a resource. Kafka calls it an ACL (KIP-11, KIP-290).
public struct AccessRule: Hashable, Sendable {
    /// Type of the resource that a rule is about.
    public struct Resource: Hashable, CaseIterable, CustomStringConvertible, Sendable {
        /// Name of the type, as the command line writes it.
        public let description: String
        /// Kafka's numeric code for the resource type.
        let number: Int8

        private init(_ name: String, _ number: Int8) {
            description = name
            self.number = number
        }

        /// Topics, which include queues and exchanges; consumer groups; and the cluster itself.
        public static let topic = Self("topic", 2), group = Self("group", 3), cluster = Self("cluster", 4)
        /// Transactional ids of producers.
        public static let transactionalID = Self("transactional-id", 5)
        /// All resource types.
        public static let allCases = [topic, group, cluster, transactionalID]
    }

    /// Operation that a rule allows or denies, with Kafka's meaning.
    public struct Operation: Hashable, CaseIterable, CustomStringConvertible, Sendable {
        /// Name of the operation, as the command line writes it.
        public let description: String
        /// Kafka's numeric code for the operation.
        let number: Int8

        private init(_ name: String, _ number: Int8) {
            description = name
            self.number = number
        }

        /// Every operation; consuming; and producing.
        public static let all = Self("all", 2), read = Self("read", 3), write = Self("write", 4)
        /// Creating, deleting and changing a resource.
        public static let create = Self("create", 5), delete = Self("delete", 6), alter = Self("alter", 7)
        /// Seeing a resource; and the requests between Kafka's brokers.
        public static let describe = Self("describe", 8), clusterAction = Self("cluster-action", 9)
        /// Reading and changing the settings of a resource.
        public static let describeConfigs = Self("describe-configs", 10), alterConfigs = Self("alter-configs", 11)
        /// Producing idempotently. This operation applies to the cluster.
        public static let idempotentWrite = Self("idempotent-write", 12)
        /// All operations.
        public static let allCases = [
            all, read, write, create, delete, alter, describe, clusterAction, describeConfigs, alterConfigs,
            idempotentWrite,
        ]
    }

    /// Type of the resource that `name` names.
    public let resource: Resource
    /// Name of the resource, or "*" for all resources of this type. For `.cluster` it must be "kafka-cluster".
    public let name: String
    /// True if the rule applies to every resource whose name begins with `name`.
    public let isPrefix: Bool
    /// User name without Kafka's prefix "User:", or "*" for all users.
    public let user: String
    /// True if `user` names a group of users, as OAuth tokens list them. Kafka's prefix is then "Group:".
    public let isUserGroup: Bool
    /// IP address of the client, or "*" for all addresses.
    public let host: String
    /// Operation that the rule allows or denies.
    public let operation: Operation
    /// True if the rule denies the operation. A denial overrides every rule that allows it.
    public let isDenial: Bool

    /// Makes a rule. It takes effect with `Admin.addAccessRule`.
    public init(
        resource: Resource, name: String, isPrefix: Bool = false, user: String, isUserGroup: Bool = false,
        host: String = "*",
        operation: Operation, isDenial: Bool = false
    ) {
        self.resource = resource
        self.name = name
        self.isPrefix = isPrefix
        self.user = user
        self.isUserGroup = isUserGroup
        self.host = host
        self.operation = operation
        self.isDenial = isDenial
    }
}

extension AccessRule {
    var acl: KafkaAcl {
        KafkaAcl.with {
            $0.resourceType = resource.number
            $0.resourceName = ByteString(name)
            $0.patternType = isPrefix ? 4 : 3
            $0.principal = ByteString((isUserGroup ? "Group:" : "User:") + user)
            $0.host = ByteString(host)
            $0.operation = operation.number
            $0.permissionType = isDenial ? 2 : 3
        }
    }

    var filter: KafkaAclFilter {
        let acl = acl
        return KafkaAclFilter.with {
            $0.resourceType = acl.resourceType
            $0.resourceName = acl.resourceName
            $0.patternType = acl.patternType
            $0.principal = acl.principal
            $0.host = acl.host
            $0.operation = acl.operation
            $0.permissionType = acl.permissionType
        }
    }

    /// Converts an ACL from a response. Returns nil if this client does not know its resource type or operation.
    init?(_ resource: DescribeAclsResponse.Resource, _ acl: DescribeAclsResponse.Acl) {
        guard let type = Resource.allCases.first(where: { $0.number == resource.resourceType }),
            let operation = Operation.allCases.first(where: { $0.number == acl.operation })
        else { return nil }
        self.init(
            resource: type, name: resource.resourceName.description, isPrefix: resource.patternType == 4,
            user: acl.principal.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false).last?.description
                ?? "",
            isUserGroup: acl.principal.hasPrefix("Group:"), host: acl.host.description,
            operation: operation,
            isDenial: acl.permissionType == 2)
    }
}

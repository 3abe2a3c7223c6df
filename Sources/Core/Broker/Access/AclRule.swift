import HoldfastBytes

/// Operations of access rules, as in Kafka's protocol (KIP-11). The log stores the raw values: never change them.
package enum AclOperation: UInt8, CaseIterable, Sendable {
    case all = 2
    case read = 3
    case write = 4
    case create = 5
    case delete = 6
    case alter = 7
    case describe = 8
    case clusterAction = 9
    case describeConfigs = 10
    case alterConfigs = 11
    case idempotentWrite = 12
    case createTokens = 13
    case describeTokens = 14
    case twoPhaseCommit = 15

    /// True if permission for this operation includes permission for `other`.
    func implies(_ other: AclOperation) -> Bool {
        if self == .all || self == other { return true }
        switch other {
        case .describe: return [.read, .write, .delete, .alter].contains(self)
        case .describeConfigs: return self == .alterConfigs
        default: return false
        }
    }
}

/// Allows or denies an operation to one user, to a group of users, or to all users.
package struct AclRule: Hashable, Sendable {
    /// Value of `host` that stands for all addresses.
    package static let wildcardHost: ByteString = "*"

    /// The user, the group, or `Principal.everyone`.
    package let principal: Principal
    /// IP address of the client, or `wildcardHost`.
    package let host: ByteString
    package let operation: AclOperation
    package let isDenial: Bool

    package init(principal: Principal, host: ByteString, operation: AclOperation, isDenial: Bool) {
        self.principal = principal
        self.host = host
        self.operation = operation
        self.isDenial = isDenial
    }

    func denies(_ other: AclOperation) -> Bool { isDenial && (operation == .all || operation == other) }

    func matches(_ subject: AclSubject, at host: ByteString) -> Bool {
        subject.includes(principal) && (self.host == host || self.host == Self.wildcardHost)
    }

    func precedes(_ other: AclRule) -> Bool {
        if principal != other.principal { return principal < other.principal }
        if host != other.host { return host < other.host }
        if operation != other.operation { return operation.rawValue < other.operation.rawValue }
        return isDenial && !other.isDenial
    }
}

package struct AclBinding: Hashable, Sendable {
    package let resource: AclResource
    package let rule: AclRule

    package init(resource: AclResource, rule: AclRule) {
        self.resource = resource
        self.rule = rule
    }
}

import HoldfastBytes

/// Resource types of access rules, as in Kafka's protocol (KIP-11). The log stores the raw values: never change them.
package enum AclResourceType: UInt8, CaseIterable, Sendable {
    case topic = 2
    case group = 3
    case cluster = 4
    case transactionalID = 5
    case delegationToken = 6
    case user = 7
}

/// The resources that an access rule applies to: the one called `name`, or all whose names begin with `name` (KIP-290).
package struct AclResource: Hashable, Sendable {
    /// Name that stands for all resources of a type.
    package static let any: ByteString = "*"

    package let type: AclResourceType
    package let name: ByteString
    package let isPrefix: Bool

    package init(type: AclResourceType, name: ByteString, isPrefix: Bool = false) {
        self.type = type
        self.name = name
        self.isPrefix = isPrefix
    }

    /// True if a rule for this resource also applies to the resource called `name` of the same type.
    package func covers(_ name: ByteString) -> Bool {
        isPrefix ? name.hasPrefix(self.name) : self.name == name || self.name == Self.any
    }

    /// Sort order: by type, then by name. Prefixes come after all full names, so that a search finds them together.
    func precedes(_ other: AclResource) -> Bool {
        if type != other.type { return type.rawValue < other.type.rawValue }
        if isPrefix != other.isPrefix { return !isPrefix }
        return name < other.name
    }
}

extension AclResource {
    /// Name of the only resource of type `cluster`.
    package static let clusterName: ByteString = "kafka-cluster"
}

import HoldfastBytes

/// Subject of access rules, and owner of what a client makes. Only Kafka's protocol and the settings use its text.
package struct Principal: Hashable, Comparable, Sendable {
    /// The log stores the raw values: never change them.
    package enum Kind: UInt8, Sendable {
        case user
        /// The cluster itself, and its operator. No access rule names it.
        case cluster
        /// All users whose OAuth token lists this group. It occurs only in access rules.
        case group
    }

    /// An unauthenticated client.
    package static let anonymous = user("ANONYMOUS")
    /// Owner of what the nodes make for themselves, and of what the operator makes with the cluster's key.
    package static let cluster = Principal(.cluster, "")
    /// All users, in an access rule.
    package static let everyone = user("*")

    /// Start of the name of each user of an OAuth token. No other user may have such a name, so the identity provider
    /// cannot issue a token for a user with a password or a certificate.
    package static let tokenPrefix: ByteString = "oauth:"

    private static let userPrefix: ByteString = "User:"
    private static let groupPrefix: ByteString = "Group:"

    package let kind: Kind
    package let name: ByteString

    package init(_ kind: Kind, _ name: ByteString) {
        self.kind = kind
        self.name = name
    }

    package static func user(_ name: ByteString) -> Principal { Principal(.user, name) }

    /// Owner of a queue, an exchange or a binding. Declarations name the operator by an empty name.
    package init(declaredBy name: ByteString) { self = name.isEmpty ? .cluster : .user(name) }

    /// Parses "User:NAME"; nil for any other text.
    package init?(parsing text: ByteString) {
        guard text.hasPrefix(Self.userPrefix) else { return nil }
        self = .user(text.dropFirst(Self.userPrefix.count))
    }

    /// Parses "User:NAME" or "Group:NAME"; nil for any other text.
    package init?(inRule text: ByteString) {
        guard text.hasPrefix(Self.groupPrefix) else {
            self.init(parsing: text)
            return
        }
        self.init(.group, text.dropFirst(Self.groupPrefix.count))
    }

    /// The principal in Kafka's form, such as "User:NAME".
    package var text: ByteString {
        switch kind {
        case .user: "\(Self.userPrefix)\(name)"
        case .group: "\(Self.groupPrefix)\(name)"
        case .cluster: "the operator"
        }
    }

    /// Reason why no user with a password or a certificate may have `name`; nil if one may.
    package static func reservation(ofUser name: ByteString) -> String? {
        name.hasPrefix(tokenPrefix) ? "names that start with '\(tokenPrefix)' are reserved for OAuth tokens" : nil
    }

    package static func < (left: Self, right: Self) -> Bool {
        left.kind == right.kind ? left.name < right.name : left.kind.rawValue < right.kind.rawValue
    }
}

extension Principal: CustomStringConvertible {
    package var description: String { text.description }
}

extension Principal.Kind: BinaryCodable {}

extension Principal: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(kind, name) }

    package init(from reader: inout ByteReader) throws(DecodeError) { self.init(try reader.read(), try reader.read()) }
}

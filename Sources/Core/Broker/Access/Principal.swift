import HoldfastBytes

/// Subject of access rules, and owner of what a client makes. Only Kafka's protocol and the settings use its text.
package struct Principal: Hashable, Comparable, Sendable {
    /// The log stores the raw values: never change them.
    package enum Kind: UInt8, Sendable {
        case user
        /// The cluster itself, and its operator. No access rule names it.
        case cluster
    }

    /// An unauthenticated client.
    package static let anonymous = user("ANONYMOUS")
    /// Owner of what the nodes make for themselves, and of what the operator makes with the cluster's key.
    package static let cluster = Principal(.cluster, "")
    /// All users, in an access rule.
    package static let everyone = user("*")

    private static let userPrefix: ByteString = "User:"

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

    /// The principal in Kafka's form, such as "User:NAME".
    package var text: ByteString { kind == .user ? "\(Self.userPrefix)\(name)" : "the operator" }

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

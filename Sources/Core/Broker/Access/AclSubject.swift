import HoldfastBytes

/// The groups that an OAuth token lists for its user. Access rules can name them.
package struct UserGroups: Hashable, Sendable {
    /// Microsoft Entra ID lists up to 200 groups.
    package static let maximumCount = 256

    /// Names of the groups, sorted, without duplicates.
    package let names: [ByteString]

    package init(_ names: [ByteString] = []) { self.names = names.sorted().uniqued(by: \.self) }

    package func contains(_ name: ByteString) -> Bool {
        let position = names.lowerBound { $0 < name }
        return position < names.count && names[position] == name
    }
}

extension UserGroups: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(names) }

    package init(from reader: inout ByteReader) throws(DecodeError) { self.init(try reader.read() as [ByteString]) }
}

/// A user with its groups. The rules for all of them apply to the user.
package struct AclSubject: Sendable {
    let user: Principal
    let groups: UserGroups

    package init(_ user: Principal, groups: UserGroups = UserGroups()) {
        self.user = user
        self.groups = groups
    }

    /// Whether a rule for `principal` applies.
    func includes(_ principal: Principal) -> Bool {
        principal.kind == .group ? groups.contains(principal.name) : principal == user || principal == .everyone
    }
}

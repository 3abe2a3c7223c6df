import HoldfastBytes

/// Commands that change accounts and permissions. They are idempotent.
package enum AccountCommand: Equatable, Sendable {
    /// Creates or changes a user. Nil keeps the tags. With a `salt`, the password becomes `hash`, or none, and the
    /// SCRAM credentials become pending. Without a salt, the password stays, and no user is created.
    case set(user: ByteString, tags: [ByteString]?, salt: ByteSlice?, hash: PasswordHash?)
    case delete(user: ByteString)
    /// Replaces the pending credentials that have the same salt. The list has the order of `ScramMechanism.allCases`.
    case completeCredentials(user: ByteString, [ScramCredential])
    /// Does nothing if the user does not exist.
    case setPermission(VirtualHostPermission)
    case deletePermission(user: ByteString, host: ByteString)
    /// Records the groups of a user's latest OAuth token.
    case setGroups(user: ByteString, UserGroups)
}

extension AccountCommand {
    enum Kind: UInt8 {
        case set = 110
        case delete, completeCredentials, setPermission, deletePermission
        case setGroups = 118
    }

    func encode(into writer: inout ByteWriter) {
        switch self {
        case .set(let user, let tags, let salt, let hash): writer.command(Kind.set, user, tags, salt, hash)
        case .delete(let user): writer.command(Kind.delete, user)
        case .completeCredentials(let user, let list): writer.command(Kind.completeCredentials, user, list)
        case .setPermission(let permission): writer.command(Kind.setPermission, permission)
        case .deletePermission(let user, let host): writer.command(Kind.deletePermission, user, ShortName(host))
        case .setGroups(let user, let groups): writer.command(Kind.setGroups, user, groups)
        }
    }

    init(_ kind: Kind, from reader: inout ByteReader) throws(DecodeError) {
        self =
            switch kind {
            case .set:
                .set(user: try reader.read(), tags: try reader.read(), salt: try reader.read(), hash: try reader.read())
            case .delete: .delete(user: try reader.read())
            case .completeCredentials: .completeCredentials(user: try reader.read(), try reader.read())
            case .setPermission: .setPermission(try reader.read())
            case .deletePermission: .deletePermission(user: try reader.read(), host: try reader.shortString())
            case .setGroups: .setGroups(user: try reader.read(), try reader.read())
            }
    }
}

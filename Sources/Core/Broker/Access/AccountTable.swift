import HoldfastBytes

/// Accounts and permissions.
package struct AccountTable: Sendable {
    package static let maximumPermissions = 20_000

    /// Accounts, sorted by name.
    private var accounts: [Account] = []
    /// Permissions, sorted by user and then by virtual host.
    package private(set) var permissions: [VirtualHostPermission] = []

    package fileprivate(set) subscript(name: ByteString) -> Account? {
        get { accounts[range(ofAccount: name)].first }
        set { accounts.replaceSubrange(range(ofAccount: name), with: newValue.map { [$0] } ?? []) }
    }

    package func hasTag(_ tag: ByteString, user: ByteString) -> Bool { self[user]?.tags.contains(tag) == true }

    package func permissions(of user: ByteString) -> ArraySlice<VirtualHostPermission> { permissions[range(of: user)] }

    package func permission(of user: ByteString, in host: ByteString) -> VirtualHostPermission? {
        permissions[range(of: user, in: host)].first
    }

    private func range(ofAccount name: ByteString) -> Range<Int> {
        accounts.lowerBound { $0.name < name }..<accounts.lowerBound { $0.name <= name }
    }

    private func range(of user: ByteString) -> Range<Int> {
        permissions.lowerBound { $0.user < user }..<permissions.lowerBound { $0.user <= user }
    }

    private func range(of user: ByteString, in host: ByteString) -> Range<Int> {
        let start = permissions.lowerBound { ($0.user, $0.host) < (user, host) }
        let isKnown = start < permissions.count && permissions[start].user == user && permissions[start].host == host
        return start..<start + (isKnown ? 1 : 0)
    }

    fileprivate mutating func set(_ new: VirtualHostPermission) -> ApplyResult {
        let old = range(of: new.user, in: new.host)
        let limit = Self.maximumPermissions
        if old.isEmpty, permissions.count >= limit { return .refused(.tooMany("permissions", limit: limit)) }
        permissions.replaceSubrange(old, with: [new])
        if self[new.user] == nil { self[new.user] = Account(name: new.user) }
        return .done
    }

    fileprivate mutating func removePermission(of user: ByteString, in host: ByteString) {
        permissions.removeSubrange(range(of: user, in: host))
    }

    mutating func removePermissions(in host: ByteString) { permissions.removeAll { $0.host == host } }

    fileprivate mutating func remove(user: ByteString) {
        self[user] = nil
        permissions.removeSubrange(range(of: user))
    }
}

extension AccountTable {
    func encode(into snapshot: inout SnapshotWriter) {
        snapshot.list(accounts)
        snapshot.list(permissions)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        accounts = try reader.read()
        permissions = try reader.read()
        guard accounts.isAscending({ $0.name < $1.name }),
            permissions.isAscending({ ($0.user, $0.host) < ($1.user, $1.host) })
        else { throw .badValue("order of accounts", 0) }
    }
}

extension AccessTable {
    mutating func apply(_ command: AccountCommand, index: UInt64) -> ApplyResult {
        switch command {
        case .set(let user, let tags, let salt, let hash):
            var account = accounts[user] ?? Account(name: user)
            account.tags = tags ?? account.tags
            if let salt, hash == nil || hash != account.hash {
                account.hash = hash
                for mechanism in ScramMechanism.allCases {
                    users.set(user, mechanism: mechanism, credential: .pending(salt: salt))
                }
            }
            if users.contains(user) { accounts[user] = account }
            updateEpoch(of: user, index: index)
        case .delete(let user):
            for mechanism in ScramMechanism.allCases { setCredential(of: user, mechanism, nil) }
            updateEpoch(of: user, index: index)
        case .completeCredentials(let user, let credentials):
            for (mechanism, new) in zip(ScramMechanism.allCases, credentials)
            where users.credential(of: user, mechanism) == .pending(salt: new.salt) {
                users.set(user, mechanism: mechanism, credential: new)
            }
        case .setPermission(let permission): if users.contains(permission.user) { return accounts.set(permission) }
        case .deletePermission(let user, let host): accounts.removePermission(of: user, in: host)
        case .setGroups(let user, let groups): tokenUsers.set(groups, of: user, index: index)
        }
        return .done
    }

    mutating func setCredential(of user: ByteString, _ mechanism: ScramMechanism, _ credential: ScramCredential?) {
        if credential != nil, let account = accounts[user] {
            // A new password ends the imported one, also for the other mechanism.
            for other in ScramMechanism.allCases
            where account.hash != nil || users.credential(of: user, other)?.isPending == true {
                users.set(user, mechanism: other, credential: nil)
            }
            accounts[user]?.hash = nil
        }
        users.set(user, mechanism: mechanism, credential: credential)
        if users.contains(user) { return }
        setKey(of: user, nil)
        accounts.remove(user: user)
    }
}

extension Broker {
    package var accounts: AccountTable { _read { yield state.access.accounts } }
}

import HoldfastBytes

struct AccessTable: Sendable {
    var acls = AclTable()
    var users = ScramUsers()
    var keys = NameTable<AccessKey>()
    var epochs = NameTable<LoginEpoch>()
    var accounts = AccountTable()
    var tokenUsers = TokenUsers()

    mutating func apply(_ command: AccessCommand, index: UInt64) -> ApplyResult {
        switch command {
        case .add(let bindings): acls.add(bindings, index: index)
        case .remove(let bindings): acls.remove(bindings, index: index)
        case .setCredential(let user, let mechanism, let credential):
            setCredential(of: user, mechanism, credential)
            updateEpoch(of: user, index: index)
        case .endLogins(let user): updateEpoch(of: user, index: index, renews: true)
        case .setAccessKey(let user, let secret): setKey(of: user, secret)
        }
        return .done
    }

    mutating func setKey(of user: ByteString, _ secret: ByteSlice?) {
        if let slot = keys.slot(user) { keys.remove(slot) }
        if let secret { keys.insert(AccessKey(name: user, secret: secret)) }
    }
}

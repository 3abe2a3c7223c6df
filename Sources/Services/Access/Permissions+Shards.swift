import HoldfastBroker
import HoldfastBytes

/// Permissions for a name that another shard has. A second topic adds partitions to it, with settings of their own.
private let spreadingOperations: [AclOperation] = [.alter, .alterConfigs]

extension Permissions {
    /// Throws `notAllowed` unless the client may create a topic that another shard has. A denial of `delete` counts,
    /// because the new topic may have a shorter retention. A refusal is counted and logged.
    package func requireSpreading(_ name: ByteString) throws(BrokerError) {
        let needed = spreadingOperations + (deny(.delete, .topic, name) ? [.delete] : [])
        if needed.contains(where: { mustRefuse($0, .topic, name) }) { throw .notAllowed(.topic) }
    }
}

extension Authorizer {
    /// Whether a user, who need not be connected, may use a name that another shard may have.
    package func allowsSpreading(_ name: ByteString, by user: Principal) -> Bool {
        !settings.isEnforced || spreadingOperations.allSatisfy { may(user, $0, .topic, name) }
    }
}

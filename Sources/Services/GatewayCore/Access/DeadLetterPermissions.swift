import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastQueues

/// Permissions and rate quotas for dead-lettering. The leader moves dead letters on behalf of a user, who need not be
/// connected, and applies that user's permissions and rate quota.
final class DeadLetterPermissions: QueuePolicy {
    private let replica: Replica
    private let authorizer: Authorizer

    init(replica: Replica, authorizer: Authorizer) {
        self.replica = replica
        self.authorizer = authorizer
    }

    private var settings: AccessSettings { authorizer.settings }

    func mayWrite(_ user: ByteString, to queue: QueueName) -> Bool {
        guard settings.isEnforced else { return true }
        let principal = Principal.user(user)
        return settings.superUsers.contains(principal) || authorizer.allows(decision(onWriting: queue, by: user))
    }

    func isDenied(_ user: ByteString, exchange: QueueName) -> Bool {
        guard settings.isEnforced, !user.isEmpty else { return false }
        let principal = Principal.user(user)
        return !settings.superUsers.contains(principal) && decision(onWriting: exchange, by: user) == .denied
    }

    /// RabbitMQ checks permissions when a queue is declared, and not for a policy or a dead letter. So only a deny rule
    /// stops the dead letters of a user who has a permission in the virtual host.
    private func decision(onWriting name: QueueName, by user: ByteString) -> AclTable.Decision {
        let subject = replica.broker.subject(for: .user(user))
        let rules = replica.broker.rules(for: .topic, name.topicName)
        guard replica.broker.accounts.permission(of: user, in: name.host) != nil else {
            return rules.authorize(.write, by: subject, at: nil)
        }
        return rules.denies(.write, by: subject, at: "") ? .denied : .allowed
    }

    func objection(toSources names: [ByteString], of topic: UInt32, group: ByteString, by user: Principal) -> String? {
        authorizer.objection(toSources: names, of: topic, group: group, by: user)
    }

    func chargeProduce(_ bytes: Int, to user: ByteString) -> Int {
        authorizer.rateQuotas.charge(.producerByteRate, bytes: bytes, to: user)
    }
}

import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastQueues

/// Rights and quotas for dead-lettering. The leader moves dead letters on behalf of a user, who need not be connected,
/// and applies that user's rights and quota.
extension GatewayHub: QueuePolicy {
    func allows(_ verdict: AclTable.Decision) -> Bool {
        verdict == .allowed || verdict == .withoutACL && settings.access.allowsWithoutACL
    }

    package func mayWrite(_ user: ByteString, to queue: QueueName) -> Bool {
        guard settings.access.isEnforced else { return true }
        let principal = ClientIdentity.principal(of: user.description)
        return settings.access.superUsers.contains(principal)
            || allows(broker.rules(for: .topic, queue.topicName).authorize(.write, by: principal, at: nil))
    }

    package func isDenied(_ user: ByteString, exchange: QueueName) -> Bool {
        guard settings.access.isEnforced, !user.isEmpty else { return false }
        let principal = ClientIdentity.principal(of: user.description)
        return !settings.access.superUsers.contains(principal)
            && broker.rules(for: .topic, exchange.topicName).authorize(.write, by: principal, at: nil) == .denied
    }

    package func chargeProduce(_ bytes: Int, to user: ByteString) -> Int {
        guard broker.quotas.changedAt > 0 else { return 0 }
        // AMQP clients have no client id.
        let bucket = quotas.bucket(.producerByteRate, user: user.description, client: "")
        return Int(bucket?.charge(Double(bytes), now: now) ?? 0)
    }
}

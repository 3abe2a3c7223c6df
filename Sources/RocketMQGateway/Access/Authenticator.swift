import HoldfastGatewayCore
import HoldfastRocketMQWire

/// Decides whether a request's sender may use the node at all. The handlers check the sender's rights.
final class Authenticator {
    private unowned let gateway: RocketMQGateway

    init(_ gateway: RocketMQGateway) { self.gateway = gateway }

    /// Returns whether the request may be handled. Otherwise ends the request and the connection.
    func admit(_ request: Request) -> Bool {
        let link = request.session.link
        guard let reason = refusalReason(of: link.client) else { return true }
        request.fail(RocketMQError(.noPermission, reason))
        link.close(reason: reason)
        return false
    }

    private func refusalReason(of client: ClientIdentity) -> String? {
        if client.listener.needsLogin { return "this port needs a login; see the setting rocketmq-login" }
        if gateway.settings.allowsRemoteGuests || client.isOnLoopback || !client.isAnonymous { return nil }
        return "guests may connect only on loopback, not from \(client.host); see the setting rocketmq-remote-guests"
    }
}

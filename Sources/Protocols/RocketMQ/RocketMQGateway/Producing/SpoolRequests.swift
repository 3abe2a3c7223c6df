import HoldfastAccess
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastRocketMQWire

/// Requests that a spool (a store-and-forward node) treats in its own way. A spool serves only producers: a consumer
/// would see the undelivered messages, and silently miss all others.
package final class SpoolRequests {
    /// Called before a route says that a topic does not exist. The spool copies the topic's definition from its
    /// cluster, and then calls `proceed` once.
    package var findTopic: (_ name: ByteString, _ proceed: @escaping () -> Void) -> Void = { $1() }

    private unowned let gateway: RocketMQGateway

    init(_ gateway: RocketMQGateway) { self.gateway = gateway }

    /// Handles or refuses a request. Returns false if the request takes the same way as in a cluster.
    func handle(_ request: Request) throws(RocketMQError) -> Bool {
        switch request.command.requestCode {
        case .sendMessage, .sendMessageV2, .sendBatchMessage: return false
        case .getRouteInfoByTopic: return try route(request)
        case .heartbeat:
            guard try Heartbeat(body: request.command.body).consumers.isEmpty else { throw Self.onlyProducers }
            request.responder.respond()
        case .unregisterClient: request.responder.respond()
        default: throw Self.onlyProducers
        }
        return true
    }

    /// Refuses the messages that only a cluster can store. The spool forwards records to their topics at once, so a
    /// delayed or half message would be visible too early.
    func check(_ send: DecodedSend, to topic: RocketMQTopic) throws(RocketMQError) {
        if send.delay != nil || send.isHalf || topic.group != nil {
            throw .illegal("this is a spool: send delayed, transactional and retried messages to the cluster")
        }
    }

    private func route(_ request: Request) throws(RocketMQError) -> Bool {
        let topic = try RocketMQTopic(try TopicRequest(request.command.fields).topic)
        if topic.group != nil { throw Self.onlyProducers }
        if topic == .template || request.permissions.view.topicNumber(named: topic.storedName) != nil { return false }
        findTopic(topic.storedName) { [unowned gateway] in
            do throws(RocketMQError) { try gateway.routes.route(request) } catch { request.fail(error) }
        }
        return true
    }

    static var onlyProducers: RocketMQError {
        RocketMQError(.noPermission, "this is a spool, and serves only producers; connect to the cluster")
    }
}

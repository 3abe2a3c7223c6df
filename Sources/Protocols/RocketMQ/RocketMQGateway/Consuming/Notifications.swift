import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastRocketMQWire

/// Handles the requests that wait until a POP would get a message (200054). They take nothing.
///
/// The response is only a hint, so this node gives it from its own state. The node first catches up with the leader,
/// because the client may just have popped the last message. Then the pending requests take turns at each tick.
final class Notifications {
    private struct Waiter {
        let responder: Responder
        let grant: ConsumerGrant
        let topic: UInt32
        /// Nil for all partitions.
        let partition: UInt32?
        let isOrdered: Bool
        let wantsRetries: Bool
        let token: UInt64?
        let end: Instant
    }

    private static let maximumWait = Duration.seconds(60)
    private static let stepsPerTick = 65_536

    private unowned let gateway: RocketMQGateway
    private let replica: Replica
    private let clock: any Clock
    private var waiters = Deque<Waiter>()
    /// Work since the last tick.
    private var steps = 0

    init(_ gateway: RocketMQGateway) {
        self.gateway = gateway
        replica = gateway.hub.replica
        clock = gateway.hub.node.clock
    }

    func wait(_ request: Request) throws(RocketMQError) {
        let header = try NotificationRequest(request.command.fields)
        let topic = try RocketMQTopic(header.topic)
        let grant = try request.responder.grantConsuming(topic, group: try GroupName.parse(header.group))
        let shape = try topic.readable(grant.topic.shape)
        let key = try topic.readableKey(max(header.partition, 0), in: shape)
        let wait = Duration.milliseconds(min(max(header.waitMilliseconds, 0), Self.maximumWait.wholeMilliseconds))
        let waiter = Waiter(
            // The charge grows with the partitions, so that it also limits the work of a round.
            responder: try request.responder.holding(1_024 + 16 * shape.partitionCount), grant: grant, topic: key.topic,
            partition: header.partition < 0 ? nil : key.partition, isOrdered: header.isOrdered,
            wantsRetries: request.session.popsRetries(with: topic, of: header.group)
                && (request.session.popsForeignRetries(of: header.group) || !grant.hasForeignRetries),
            token: header.isOrdered ? grant.token(ofAttempt: header.attemptID, partition: header.partition) : nil,
            end: clock.now + wait)
        gateway.topics.catchUp(deadline: clock.now + gateway.settings.sendTimeout) { [unowned self] error in
            if let error { return waiter.responder.fail(error) }
            if steps < Self.stepsPerTick { examine(waiter) } else { waiters.append(waiter) }
        }
    }

    /// Ends the request, or lets it wait for its next turn.
    private func examine(_ waiter: Waiter) {
        let responder = waiter.responder
        let grant = waiter.grant
        steps += 32
        if responder.session.link.isClosed { return responder.finish() }
        if let error = grant.refusal(onTopic: waiter.topic) { return responder.fail(RocketMQError(.refused(error))) }
        let all = 0..<UInt32(grant.topic.shape?.partitionCount ?? 0)
        var hasMessages = grant.mayHaveMessages(
            in: waiter.partition.map { $0..<$0 + 1 } ?? all, of: waiter.topic, isOrdered: waiter.isOrdered,
            token: waiter.token, at: replica.clusterClock.agreedMilliseconds, steps: &steps)
        if !hasMessages, waiter.wantsRetries, let (topic, partitions) = grant.readableRetries {
            hasMessages = grant.mayHaveMessages(
                in: partitions, of: topic, isOrdered: waiter.isOrdered, token: waiter.token,
                at: replica.clusterClock.agreedMilliseconds, steps: &steps)
        }
        guard hasMessages || clock.now >= waiter.end else { return waiters.append(waiter) }
        responder.respond(fields: ["hasMsg": hasMessages, "pollingFull": false])
    }

    func tick() {
        steps = 0
        for _ in 0..<waiters.count {
            guard steps < Self.stepsPerTick, let waiter = waiters.popFirst() else { return }
            examine(waiter)
        }
    }

    func abandon() { waiters = [] }
}

import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastPorts
import HoldfastRocketMQWire

/// Handles the requests that lock (41) and unlock (42) partitions for orderly consumers.
final class LockRequests {
    private struct Holder: Hashable {
        let group: ByteString
        let client: ByteString
    }

    private unowned let gateway: RocketMQGateway
    private let clock: any Clock
    private let proxy: LeaderProxy
    private let committer: OffsetCommitter
    /// Partitions whose unlock waits for the group's offsets.
    private var unlocking: [Holder: Set<PartitionKey>] = [:]
    /// Refusals that are not sent yet.
    private var held: [(due: Instant, send: () -> Void)] = []

    init(_ gateway: RocketMQGateway, _ committer: OffsetCommitter) {
        self.gateway = gateway
        clock = gateway.hub.node.clock
        proxy = gateway.hub.proxy
        self.committer = committer
    }

    func lock(_ request: Request) throws(RocketMQError) {
        let (holder, queues, responder) = try read(request)
        let keys = Set(queues.map(\.key))
        // An unlock that still waits must not free what the client locks again.
        unlocking[holder]?.subtract(keys)
        let settings = gateway.settings.consumers
        // C++ retries a refused request at once.
        let due = clock.now + (request.command.language == .cpp ? settings.lockRefusalHold : .zero)
        let call = LockCall(group: holder.group, client: holder.client, keys: keys.sorted(), releases: false)
        proxy.call(call, for: responder.permissions, deadline: clock.now + settings.lockTimeout) {
            [unowned self] result in
            var granted: Set<PartitionKey> = []
            if case .success(let keys) = result { granted = Set(keys) }
            let send = { [granted] in
                if case .failure(let error) = result { return responder.fail(RocketMQError(error)) }
                let locked = queues.filter { granted.contains($0.key) }.map(\.name)
                responder.respond(body: LockResponse(queues: locked).body)
            }
            if granted.isEmpty, clock.now < due { held.append((due, send)) } else { send() }
        }
    }

    /// The unlock follows the offsets that the client has sent before, so that the next holder repeats nothing.
    func unlock(_ request: Request) throws(RocketMQError) {
        let (holder, queues, responder) = try read(request)
        unlocking[holder, default: []].formUnion(queues.map(\.key))
        committer.whenStored(group: holder.group, of: request.permissions.client.principal) { [unowned self] _ in
            let keys = queues.compactMap { unlocking[holder]?.remove($0.key) }
            if unlocking[holder]?.isEmpty == true { unlocking[holder] = nil }
            let call = LockCall(group: holder.group, client: holder.client, keys: keys, releases: true)
            let deadline = clock.now + gateway.settings.consumers.queryTimeout
            proxy.call(call, for: responder.permissions, deadline: deadline) {
                if case .failure(let error) = $0 { responder.fail(RocketMQError(error)) } else { responder.respond() }
            }
        }
    }

    /// Reads a request. It leaves out the partitions that this node does not know, or that the client may not read.
    private func read(
        _ request: Request
    ) throws(RocketMQError) -> (Holder, [(name: MessageQueue, key: PartitionKey)], Responder) {
        let body = try LockRequest(body: request.command.body)
        try request.require(.read, group: try GroupName.parse(body.group))
        try ClientRegistry.check(clientID: body.clientID)
        var queues: [(name: MessageQueue, key: PartitionKey)] = []
        for queue in body.queues {
            let topic = try RocketMQTopic(queue.topic)
            let grant = request.permissions.grant(.read, .topic, topic.storedName)
            guard let key = topic.matching(grant?.shape)?.key(queue.partition) else { continue }
            queues.append((queue, key))
        }
        let responder = try request.responder.holding(512 + 2 * request.command.body.count)
        return (Holder(group: body.group, client: body.clientID), queues, responder)
    }

    func tick(now: Instant) {
        if held.isEmpty { return }
        let due = held.filter { $0.due <= now }
        held.removeAll { $0.due <= now }
        for refusal in due { refusal.send() }
    }

    func abandon() { held = [] }
}

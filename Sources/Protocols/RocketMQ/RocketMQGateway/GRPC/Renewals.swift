import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastPorts
import HoldfastQueues

/// Keeps the messages of this node's push consumers invisible while they work on them. The renewals of a message end
/// when its consumer decides, gives up the call, disconnects, falls silent or loses its permissions, and when the
/// leader refuses one.
final class Renewals {
    /// The undecided messages of one response.
    private struct Delivery {
        let session: GRPCSession
        let stream: Int32
        let grant: ConsumerGrant
        let topic: UInt32
        let end: Instant
        /// Charge for all messages of the response. The set keeps their memory until the last one is decided.
        let charge: Reservation
        var receipts: Set<TakeReceipt>
        var due: Instant
    }

    /// Number of messages from which only connections with few get more, if the clients are not authenticated.
    private static let crowdedCount = 100_000
    /// Work of one tick. A message counts 1, and a call to the leader 8.
    private static let workPerTick = 8192

    /// Number of messages.
    private(set) var count = 0
    private let replica: Replica
    private let clock: any Clock
    private let subscriptions: SubscriptionOperations
    private let settings: GRPCSettings
    private var deliveries: [UInt64: Delivery] = [:]
    /// Tokens by the time of their next renewal. An entry is stale unless its delivery has this time.
    private var order = Deque<(token: UInt64, due: Instant)>()

    init(_ gateway: RocketMQGateway) {
        replica = gateway.hub.replica
        clock = gateway.hub.node.clock
        subscriptions = gateway.hub.subscriptions
        settings = gateway.settings.grpc
    }

    /// Clients keep 1,024 messages by default.
    func hasRoom(for call: GRPCCall) -> Bool {
        let quotas = replica.quotas
        let user = call.responder.permissions.client.principal
        let isCrowded = count >= Self.crowdedCount && !quotas.limits.hasQuota(user)
        return call.session.renewalCount < (isCrowded ? 32 : 32_768)
            && quotas.refusal(1, of: .renewals, for: user) == nil
    }

    /// Adds the messages of one token, or replaces them.
    func add(_ receipts: [TakeReceipt], topic: UInt32, with grant: ConsumerGrant, of call: GRPCCall) {
        guard let token = receipts.first?.token else { return }
        let session = call.session
        if let old = deliveries[token] { remove(Array(old.receipts), of: old.session) }
        let new = Delivery(
            session: session, stream: call.stream, grant: grant, topic: topic,
            end: clock.now + settings.maximumRenewalAge,
            charge: replica.quotas.charge(receipts.count, of: .renewals, for: grant.permissions.client.principal),
            receipts: Set(receipts), due: clock.now + settings.renewalInterval)
        deliveries[token] = new
        session.renewedTokens[call.stream] = token
        order.append((token, new.due))
        count += new.receipts.count
        session.renewalCount += new.receipts.count
    }

    func remove(_ receipts: [TakeReceipt], of session: GRPCSession) {
        for receipt in receipts where deliveries[receipt.token]?.session === session {
            guard deliveries[receipt.token]?.receipts.remove(receipt) != nil else { continue }
            if deliveries[receipt.token]?.receipts.isEmpty == true,
                let stream = deliveries.removeValue(forKey: receipt.token)?.stream
            {
                session.renewedTokens[stream] = nil
            }
            count -= 1
            session.renewalCount -= 1
        }
    }

    /// Ends the renewals of a call that the client has given up after the response. It may not have got the messages.
    func cancel(stream: Int32, of session: GRPCSession) {
        guard let token = session.renewedTokens[stream], let delivery = deliveries[token] else { return }
        remove(Array(delivery.receipts), of: session)
    }

    func tick() {
        let now = clock.now
        let next = clock.now + settings.renewalInterval
        var work = 0
        while work < Self.workPerTick, let (token, due) = order.first, due <= now {
            order.removeFirst()
            work += 1
            guard let delivery = deliveries[token], delivery.due == due else { continue }
            let receipts = delivery.receipts.sorted { ($0.partition, $0.offset) < ($1.partition, $1.offset) }
            let session = delivery.session
            work += 8 + receipts.count
            // A rate quota keeps the node from reading the client's heartbeats.
            let isAlive = session.link.isMuted || now - session.lastCall < settings.maximumSilence
            guard session.link.isOpen, isAlive, now < delivery.end else {
                remove(receipts, of: session)
                continue
            }
            deliveries[token]?.due = next
            order.append((token, next))
            subscriptions.settle(
                receipts, topic: delivery.topic, .renew,
                milliseconds: settings.renewalTime.wholeMilliseconds, with: delivery.grant, deadline: next
            ) { [unowned self] result in
                if result.error?.isForbidden == true { return remove(receipts, of: session) }
                // After another failure, the next renewal is still in time.
                guard case .success(let areValid) = result else { return }
                remove(zip(receipts, areValid).filter { !$1 }.map(\.0), of: session)
            }
        }
    }

    func abandon() { deliveries = [:] }
}

import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastAccess
import HoldfastAdminAPI
import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastMonitoring
import HoldfastQueueSessions
import HoldfastQueues
import HoldfastRecords
import HoldfastSystemIO

/// One request of the management API on queues or exchanges. It has a `QueueSession` of its own, so the leader checks
/// permissions and rate quotas as for any other client, and the request outlasts a failover.
final class QueueCall: QueueSessionDelegate, QueueChannelDelegate {
    typealias Step = (QueueCall) throws(AMQPError) -> Void

    struct Taken: Sendable {
        let message: QueueMessage
        let isRedelivered: Bool
        /// Number of ready messages that the queue still has.
        let remaining: UInt32

        var bytes: Int { message.body.count + message.properties.count }
    }

    let rules: RequestRules
    /// Called at most once, if the request is refused or takes too long.
    var onFailure: (AdminError) -> Void
    private let gateway: AMQPGateway
    private let user: ByteString
    private let loop: EventLoop
    /// The session and its only channel; nil when the request has ended.
    private var session: QueueSession?
    private var channel: QueueChannel?
    private var timer: TimerID?
    /// Step that waits until the session is open, or until it has memory for a message.
    private var pending: Step?
    private var isOpen = false
    private var isRouted = true
    private var onResult: ((_ isRouted: Bool?) -> Void)?

    /// Opens the session, and then runs `first`. The last step must call `end`, `finish` or `publish`.
    @discardableResult init(_ call: ManagementCall, _ api: ManagementAPI, _ first: @escaping Step) throws(AdminError) {
        guard let gateway = api.amqp, let permissions = call.permissions, let host = call.host else { throw .notReady }
        self.gateway = gateway
        user = permissions.client.user
        rules = RequestRules(gateway: gateway, permissions: permissions, host: host, user: call.user)
        loop = api.context.loop
        onFailure = call.fail
        pending = first
        session = api.hub.proxy.queues.open(for: permissions.client, named: "", host: host, outbox: nil, delegate: self)
        timer = loop.schedule(after: ManagementAPI.leaderTimeout) { [self] in
            timer = nil
            fail(AdminError(503, "outcome-unknown", "the request did not finish in time; it may take effect"))
        }
    }

    // MARK: Operations

    func request(_ request: QueueRequest, then use: @escaping (QueueResponse) -> Void) {
        channel?.request(request) { [self] result in
            run { _ throws(AMQPError) in use(try result.mapError { AMQPError($0) }.get()) }
        }
    }

    /// Publishes a message, and ends. `completion` gets whether it has reached a queue; nil if it is not confirmed.
    func publish(_ message: QueueMessage, then completion: @escaping (_ isRouted: Bool?) -> Void) throws(AMQPError) {
        guard session?.hasCapacity == true else {
            pending = { queues throws(AMQPError) in try queues.publish(message, then: completion) }
            return
        }
        let (routable, options) = try rules.prepare(message)
        onResult = completion
        channel?.publish(routable, options.union([.mandatory, .confirmed]))
    }

    /// Time for which the user's rate quota delays the next `get`.
    var rateQuotaDelay: Duration { charge(.consumerByteRate) }

    /// Takes a message when the user's rate quota allows it. `use` gets nil if the queue is empty.
    func get(from queue: QueueName, then use: @escaping (Taken?) -> Void) {
        let limit = gateway.settings.maximumPropertyBytes
        var options = ConsumerOptions()
        options.acknowledges = true
        options.maximumPropertyBytes = limit
        run(after: rateQuotaDelay) { [self, options] _ in
            request(.get(queue, options)) { [self] response in
                guard let delivery = response.delivery?.content else { return use(nil) }
                var message = delivery.message
                message.properties = gateway.deliver(message, of: delivery, limit: limit)
                let taken = Taken(message: message, isRedelivered: delivery.isRedelivered, remaining: response.messages)
                charge(.consumerByteRate, bytes: taken.bytes)
                use(taken)
            }
        }
    }

    /// Settles all messages that `get` has taken, or else requeues them. Ends when that is committed.
    func finish(settling disposition: Disposition?, then completion: @escaping () -> Void) {
        if let disposition { _ = channel?.settle(0, multiple: true, disposition) }
        channel?.close()
        channel?.request(.sync) { [self] _ in
            run { [self] _ in
                end()
                completion()
            }
        }
    }

    func end() {
        if let timer = timer.take() { loop.cancel(timer) }
        channel.take()?.close()
        session.take()?.close()
        pending = nil
        onResult = nil
        onFailure = { _ in }
    }

    /// Charges the user's rate quota, and returns the time that the user must wait.
    @discardableResult private func charge(_ kind: RateQuotaKind, bytes: Int = 0) -> Duration {
        .milliseconds(gateway.hub.rateQuotas.charge(kind, bytes: bytes, to: user))
    }

    /// Runs a step outside the session's own calls, unless the request has ended by then.
    private func run(after delay: Duration = .zero, _ step: @escaping Step) {
        let body = { [self] in
            guard session != nil else { return }
            do throws(AMQPError) { try step(self) } catch { refuse(error) }
        }
        if delay > .zero { loop.schedule(after: delay, body) } else { loop.soon(body) }
    }

    private func refuse(_ error: AMQPError) {
        let statuses: [ReplyCode: Int] = [
            .accessRefused: 401, .notAllowed: 401, .notFound: 404, .connectionForced: 503,
        ]
        let failure = AdminError(statuses[error.code] ?? 400, "refused", CloseReply(error, method: 0).text.escaped)
        guard error.code.isSoft else { return fail(failure) }
        // The commit keeps a deposed leader from reporting an error that is based on stale state.
        finish(settling: nil) { [onFailure] in onFailure(failure) }
    }

    private func fail(_ error: AdminError) {
        onFailure(error)
        end()
    }

    // MARK: QueueSessionDelegate

    var deliveryCapacity: Int { 0 }

    func onOpened() {
        // A user who has used up the rate quota on request time waits, at most for a second, as in the other protocols.
        run(after: min(charge(.requestPercentage), .seconds(1))) { [self] _ throws(AMQPError) in
            try rules.checkVirtualHost()
            channel = session?.addChannel()
            channel?.delegate = self
            isOpen = true
            try pending.take()?(self)
        }
    }

    func onProgress() { if isOpen, let step = pending.take() { run(step) } }

    func onEnded(failure: String?, abandoned: Int) {
        guard let failure else { return }
        run { _ throws(AMQPError) in throw AMQPError(.connectionForced, failure + "; connect to another node") }
    }

    // MARK: QueueChannelDelegate

    var isConfirming: Bool { true }
    var reachesClient: Bool { session != nil }

    func onPublished(_ count: Int, _ result: PublishResult) {
        gateway.count(count, with: result)
        guard let completion = onResult.take() else { return }
        run { [self] _ in
            end()
            completion(result == .accepted ? isRouted : nil)
        }
    }

    func onUnrouted(_ publish: (message: RoutableMessage, options: PublishOptions)) {
        gateway.countUnrouted(isReturned: true)
        isRouted = false
    }

    func onFailed(_ refusal: QueueRefusal, inCommit: Bool) { run { _ throws(AMQPError) in throw AMQPError(refusal) } }

    // Each publish has a confirm.
    func onDiscarded(_ count: Int) {}

    // The channel has no consumers, and holds its messages no longer than the request may take.
    func onDelivery(_ delivery: ChannelDelivery, for subscription: ChannelConsumer) {}
    func onCancelled(_ subscription: ChannelConsumer) {}
    func onTimedOut(milliseconds: Int64) {}
}

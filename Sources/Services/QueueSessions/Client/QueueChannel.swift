import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastQueues

package enum PublishResult {
    /// The message is committed in all its queues, or has none.
    case accepted
    /// A queue is full, or the message has fewer copies than `min.insync.replicas`. It may be stored.
    case refused
    /// The node has given up the message: it has no leader, or the client has gone. The message may be stored.
    case unknown
}

/// A protocol's side of a `QueueChannel`.
package protocol QueueChannelDelegate: AnyObject {
    /// Whether the client is told the results of its publishes.
    var isConfirming: Bool { get }
    /// Whether deliveries still reach the client. Once this is false, it stays false, and the channel must be closed.
    var reachesClient: Bool { get }
    /// Called with the result of the next `count` publishes outside a transaction, in their order.
    func onPublished(_ count: Int, _ result: PublishResult)
    /// Called when `count` messages of a channel that `isUnconfirmed` are dropped. `count` may be 0.
    func onDiscarded(_ count: Int)
    /// Called for a message that has reached no queue, before its result or the end of its transaction.
    func onUnrouted(_ publish: (message: RoutableMessage, options: PublishOptions))
    /// Called when a publish or a commit has failed. Later operations have no effect, so the channel must be closed.
    func onFailed(_ refusal: QueueRefusal, inCommit: Bool)
    func onDelivery(_ delivery: ChannelDelivery, for subscription: ChannelConsumer)
    /// Called when a subscription has ended because its queue is deleted.
    func onCancelled(_ subscription: ChannelConsumer)
    /// Called when the client has not settled a delivery within its consumer timeout. The channel must be closed.
    func onTimedOut(milliseconds: Int64)
}

/// A consumer on its client's node.
package final class ChannelConsumer {
    package let queueName: QueueName
    fileprivate var description: ConsumerDescription
    fileprivate let queue: QueueID
    /// Whether the consumer has got a message.
    package fileprivate(set) var wasActive = false
    fileprivate var isLeaving = false

    fileprivate init(_ description: ConsumerDescription, _ response: QueueResponse, named name: QueueName) {
        self.description = description
        self.queue = response.queue
        queueName = name
        self.description.options.streamStart = response.streamStart
    }

    package var tag: ByteString { description.tag }
    package var options: ConsumerOptions { description.options }
    package var prefetch: UInt16 { description.prefetch }
    package var readsStream: Bool { description.options.streamStart != nil }
    /// Whether the queue is exclusive to the consumer's session.
    private var ownsQueue: Bool { queue >= ExclusiveQueues.firstNumber }

    /// Throws if the consumer has lost its permission. The leader checks that only when the consumer starts, so call
    /// this when the access rules change.
    package func check(_ permissions: Permissions) throws(QueueError) {
        try permissions.requireTaking(from: queueName, isOwner: ownsQueue)
    }
}

/// One channel of a `QueueSession`: its consumers, its unacked deliveries and its transaction. The leader checks
/// the client's permissions when it carries out a request, a publish or a commit.
package final class QueueChannel {
    package typealias Completion<Value> = (Result<Value, QueueRefusal>) -> Void

    let id: UInt64
    private let session: QueueSession
    /// Receiver of the channel's events. It is released when the channel's end is committed.
    package var delegate: (any QueueChannelDelegate)?
    /// Whether publishes and settlements wait for `commit`.
    package var isTransactional = false
    /// Whether the client publishes without confirms or transactions. Its messages then outlive a lost session.
    package var isUnconfirmed = false
    private(set) var isClosed = false
    /// Number of the operation that has failed; nil if none has.
    private(set) var failedAt: UInt64?
    /// Number of the last `settle` operation; 0 if `QueueSession.takeBackSettlements` has taken all.
    var lastSettlement: UInt64 = 0
    /// Value of `lastTag` when the node last gave up on a publish. Acks and rejects of the deliveries up to this tag
    /// become requeues; see `onGivenUp`.
    private var lastTagInDoubt: UInt64 = 0
    /// Sum of the `PendingOperation.cost` of this channel's operations.
    var pendingBytes = 0
    /// Messages of the open transaction.
    var staged: [MessageBatch] = []
    private var stagedSettlements: [(claim: Claim, disposition: Disposition)] = []
    private var unacked = UnackedDeliveries<Claim>()
    /// Auto-ack deliveries that are not written to the client's socket yet. `onWritten` settles them.
    private var unwritten = Deque<Claim>()
    private var lastTag: UInt64 = 0
    package private(set) var sharedPrefetch: UInt16 = 0
    private var subscriptions: [UInt64: ChannelConsumer] = [:]
    /// Subscription of the last delivery, to save a lookup.
    private var recent: ChannelConsumer?

    init(id: UInt64, of session: QueueSession) {
        self.id = id
        self.session = session
    }

    /// Number of deliveries that the client has not settled, or only in its open transaction.
    package var unackedCount: Int { unacked.count + stagedSettlements.count }
    package var uncommittedAckCount: Int { stagedSettlements.count }
    package var hasUnwritten: Bool { !unwritten.isEmpty }
    /// Whether a publish or a transaction of this channel has no outcome yet.
    package var awaitsOutcomes: Bool { pendingBytes > 0 || session.isCollectingMessages(of: self) }

    // MARK: Operations

    /// Publishes a message, exactly once and after the earlier ones. Check `QueueSession.hasCapacity` first.
    package func publish(_ message: RoutableMessage, _ options: PublishOptions) {
        session.add(message, options, of: self)
    }

    /// Settles the delivery with `tag`, and with `multiple` all earlier ones. With `multiple`, tag 0 stands for all
    /// deliveries. Returns false, and settles nothing, if no unacked delivery has the tag.
    package func settle(_ tag: UInt64, multiple: Bool, _ disposition: Disposition) -> Bool {
        guard multiple && tag == 0 || unacked.contains(tag) else { return false }
        unacked.remove((multiple ? 0 : tag)...(tag == 0 ? .max : tag)) {
            if $0.tag <= lastTagInDoubt, disposition.removesMessage {
                session.countGivenUpAcks(1)
                return session.add($0, .requeue, of: self)
            }
            guard isTransactional else { return session.add($0, disposition, of: self) }
            stagedSettlements.append(($0, disposition))
        }
        return true
    }

    /// Settles the auto-ack deliveries up to `tag`, because the client's socket has taken them.
    package func onWritten(through tag: UInt64) {
        while let first = unwritten.first, first.tag <= tag { session.add(unwritten.removeFirst(), .ack, of: self) }
    }

    /// Requeues the unacked deliveries at once, even in a transaction.
    package func requeueAll() { unacked.remove(0...UInt64.max) { session.add($0, .requeue, of: self) } }

    /// Commits the transaction. The response to the next request tells that it is stored, unless `onFailed` is called.
    package func commit(isFromSpool: Bool) {
        session.finishOpenOperation()
        var builder = SettlementBuilder()
        for (claim, disposition) in stagedSettlements { builder.add(claim, disposition) }
        let pending = PendingOperation(.commit(builder.settlements, isFromSpool: isFromSpool), of: self)
        pending.claims = builder.claims
        pending.staged = staged
        staged = []
        stagedSettlements = []
        session.submit(pending)
    }

    /// Drops the transaction's messages. The deliveries that it has settled are unacked again.
    package func rollBack() {
        session.finishOpenOperation()
        if !staged.isEmpty { submit(.rollBack) }
        unacked.restore(stagedSettlements.map(\.claim))
        staged = []
        stagedSettlements = []
    }

    /// Limits the unacked deliveries of all consumers together; 0 is no limit.
    package func limitChannel(to count: UInt16) {
        if count != sharedPrefetch { submit(.limitChannel(count)) }
        sharedPrefetch = count
    }

    /// Limits the unacked deliveries of each running consumer; 0 is no limit.
    package func limitConsumers(to count: UInt16) {
        for subscription in subscriptions.values { subscription.description.prefetch = count }
        if !subscriptions.isEmpty { submit(.limitConsumers(count)) }
    }

    /// Cancels the consumers, drops the transaction, and requeues the unacked deliveries. Earlier publishes still get
    /// their results. The deliveries count as failed, unless the node stops: that is not the consumer's fault.
    package func close() {
        guard !isClosed else { return }
        while let claim = unwritten.popFirst() { session.add(claim, .requeue, of: self) }
        let lastTag = session.isNodeStopping ? 0 : lastTag
        submit(.close(lastTag: lastTag, hasFailed: failedAt != nil))
        isClosed = true
        staged = []
        stagedSettlements = []
        unacked = UnackedDeliveries()
    }

    private func submit(_ operation: ChannelOperation) { session.submit(PendingOperation(operation, of: self)) }

    // MARK: Requests

    /// Sends a request. `completion` is called once, unless the session ends first. The caller must not publish
    /// on this channel until then. Use `consume` and `cancel` for consumers.
    package func request(_ request: QueueRequest, _ completion: @escaping Completion<QueueResponse>) {
        session.submit(request, of: self, completion)
    }

    /// Subscribes a consumer. `completion` is called before the first delivery.
    package func consume(
        _ name: QueueName, tag: ByteString, _ options: ConsumerOptions, prefetch: UInt16,
        _ completion: @escaping Completion<ChannelConsumer>
    ) {
        let description = ConsumerDescription(id: session.newID(), tag: tag, options: options, prefetch: prefetch)
        session.beginConsuming()
        request(.consume(name, description)) { [self] response in
            let result = response.map { ChannelConsumer(description, $0, named: name) }
            if case .success(let subscription) = result { subscriptions[description.id] = subscription }
            completion(result)
        }
    }

    /// Ends a subscription, after the deliveries that earlier operations have caused. The client keeps its unacked
    /// messages.
    package func cancel(_ subscription: ChannelConsumer, _ completion: @escaping Completion<QueueResponse>) {
        subscription.isLeaving = true
        request(.cancel(consumer: subscription.description.id)) { [self] in
            subscriptions[subscription.description.id] = nil
            recent = nil
            completion($0)
        }
    }

    // MARK: Events

    /// Keeps the claim for a delivery. Returns false if the client cannot get it. `close` then requeues the message.
    @discardableResult func accept(_ delivery: ChannelDelivery) -> Bool {
        guard !isClosed, delivery.tag > lastTag, delegate?.reachesClient == true else { return false }
        lastTag = delivery.tag
        let claim = Claim(tag: delivery.tag, consumer: delivery.consumer, receipt: delivery.content.receipt)
        if claim.receipt.needsAck { unacked.append(claim) } else { unwritten.append(claim) }
        return true
    }

    func onDelivery(_ delivery: ChannelDelivery) {
        if recent?.description.id != delivery.consumer { recent = subscriptions[delivery.consumer] }
        guard let recent, accept(delivery) else { return }
        recent.wasActive = true
        // The next leader goes on from here.
        if recent.readsStream { recent.description.options.streamStart = .offset(delivery.content.receipt.offset &+ 1) }
        delegate?.onDelivery(delivery, for: recent)
    }

    func onCancelled(_ consumer: UInt64) {
        recent = nil
        guard let subscription = subscriptions.removeValue(forKey: consumer), !isClosed, !subscription.isLeaving else {
            return
        }
        delegate?.onCancelled(subscription)
    }

    func onTimedOut(_ tag: UInt64, after milliseconds: Int64) {
        guard unacked.contains(tag) || stagedSettlements.contains(where: { $0.claim.tag == tag }) else { return }
        delegate?.onTimedOut(milliseconds: milliseconds)
    }

    /// Called when the node has given up on the publish `number`, and has nacked it. Turns the channel's later acks and
    /// rejects into requeues. For example, a worker receives a job, publishes the result, and acks the job without
    /// waiting for the confirm. The result may be lost, so the job must be delivered again. This also applies to future
    /// acks of all deliveries so far, because the client may not have seen the nack when it sends them.
    func onGivenUp(_ number: UInt64) {
        lastTagInDoubt = lastTag
        guard lastSettlement > number else { return }
        session.submit(session.takeBackSettlements(of: self, after: number...number))
    }

    /// Called when the leader has refused the publishes `numbers`. As in `onGivenUp`, the acks and rejects that the
    /// client has sent since then become requeues. Those that arrive after the nack take effect: a worker must be able
    /// to settle its job even if the queue for its results stays full.
    func onRefused(_ numbers: ClosedRange<UInt64>) {
        session.submit(session.takeBackSettlements(of: self, after: numbers))
        // The leader ignores a `close` that this node sent before it learned of the refusal, so send it again.
        if isClosed { submit(.close(lastTag: lastTag, hasFailed: failedAt != nil)) }
    }

    func fail(at number: UInt64, _ refusal: QueueRefusal, inCommit: Bool) {
        guard failedAt == nil else { return }
        failedAt = number
        // The leader ignores a `close` that this node sent before it learned of the failure, so send it again.
        if isClosed { submit(.close(lastTag: lastTag, hasFailed: true)) }
        delegate?.onFailed(refusal, inCommit: inCommit)
    }

    /// Describes the channel for a leader. `pending` has the claims of its operations that may not be committed.
    func attachment(with pending: [Claim]) -> Attachment.Channel {
        let consumers = subscriptions.sorted { $0.key < $1.key }.map { _, own in
            Attachment.Consumer(
                description: own.description, queue: own.queue, wasActive: own.wasActive,
                isLeaving: own.isLeaving || isClosed)
        }
        let held: [Claim] = unacked.all + Array(unwritten)
        let claims = (pending + stagedSettlements.map(\.claim) + held).sorted { $0.tag < $1.tag }
        return Attachment.Channel(
            id: id, lastTag: lastTag, sharedPrefetch: sharedPrefetch, consumers: consumers, claims: claims)
    }
}

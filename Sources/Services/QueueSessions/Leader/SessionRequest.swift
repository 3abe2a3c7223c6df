import HoldfastBroker
import HoldfastQueues

/// Carries out one `QueueRequest` on the leader, such as `queue.declare`, `basic.consume` or `basic.get`, and sends the
/// response to the client's node.
///
/// The request may take several turns of the event loop, and does not block its session. While channel 1 waits for a
/// `queue.declare`, channel 2 goes on publishing. Channel 1 itself can only send acks, nacks and its close meanwhile.
struct SessionRequest {
    private let request: QueueRequest
    /// Operation number of the request in its session. The response carries the same number.
    private let number: UInt64
    private let session: LeaderSession
    /// Nil if the leader has no state for the channel, for example because it has closed.
    private let channel: LeaderChannel?
    /// Id of the channel, even if `channel` is nil.
    private let channelID: UInt64
    private let permissions: RequestPermissions

    init(_ request: QueueRequest, number: UInt64, of session: LeaderSession, _ channel: LeaderChannel?, id: UInt64) {
        self.request = request
        self.number = number
        self.session = session
        self.channel = channel
        channelID = id
        permissions = RequestPermissions(request, of: session)
    }

    private var manager: QueueManager { session.manager }
    /// Permission check that the manager repeats when it gets to the request.
    private var permit: RequestPermit { { [permissions] () throws(QueueError) in try permissions.permit() } }

    /// Starts the request. `retry` calls this again at the next tick.
    func run() {
        guard session.isAttached else { return }
        do { try permissions.check() } catch { return finish(.failure(error)) }
        if dependsOnOtherConsumers, manager.awaitsSessions { return retry() }
        let client = session.id
        switch request {
        case .declareQueue(let queue, let isExclusive):
            if isExclusive { recordClaims() }
            manager.declare(queue, isExclusive: isExclusive, by: client, permit: permit) { result in
                if case .failure(.locked) = result, isEnding(manager.owner(of: queue.name)) { return retry() }
                respond(result.map(QueueResponse.init))
            }
        case .inspectQueue(let name):
            manager.inspect(queue: name, by: client, permit: permit) { respond($0.map(QueueResponse.init)) }
        case .purge(let name):
            let operation = OperationID(client, number)
            manager.purge(queue: name, by: client, as: operation, permit: permit, check: removalCheck(nil, name)) {
                respond($0.map { QueueResponse(messages: UInt32(clamping: $0)) })
            }
        case .deleteQueue(let name, let ifUnused, let ifEmpty): delete(name, nil, ifUnused: ifUnused, ifEmpty: ifEmpty)
        case .resumeDeletion(let name, let removal, let ifUnused, let ifEmpty):
            delete(name, removal, ifUnused: ifUnused, ifEmpty: ifEmpty)
        case .declareExchange(let exchange): manager.declare(exchange, by: client, permit: permit, finish)
        case .inspectExchange(let name): manager.inspect(exchange: name, by: client, permit: permit, finish)
        case .deleteExchange(let name, let ifUnused):
            manager.delete(exchange: name, ifUnused: ifUnused, permit: permit, finish)
        case .bind(let binding): manager.bind(binding, by: client, permit: permit, finish)
        case .unbind(let binding): manager.unbind(binding, by: client, permit: permit, finish)
        case .consume(let name, let description): consume(name, description)
        case .cancel(let consumer): cancel(channel?.consumers[consumer])
        case .get(let name, let options): get(name, options)
        case .sync: session.whenAcknowledged { finishAfterAutoDeletes($0) }
        case .close where !session.isStored: finish(.success(()))
        case .close:
            manager.disconnect(client, session.cascades.all, absentSince: session.absentSince)
            manager.whenStored { if $0, session.isAttached { session.cascades.all.whenDone { finish(.success(())) } } }
        }
    }

    /// Whether the request must wait until all sessions have attached after a failover. A new leader knows no consumers
    /// at first, so a `queue.delete` with `if-unused` would delete a queue that is in use.
    private var dependsOnOtherConsumers: Bool {
        switch request {
        case .deleteQueue(_, let ifUnused, _), .resumeDeletion(_, _, let ifUnused, _): ifUnused
        case .consume(_, let description): description.options.isExclusive
        default: false
        }
    }

    /// Whether the session that holds an exclusive queue or consumer will probably end soon. The request is then
    /// retried instead of refused, because both sessions may belong to the same application:
    /// 1. A client at node 2 declares the exclusive queue `replies`. Node 2 crashes.
    /// 2. The client connects to node 3, and declares `replies` again. Its old session still owns the queue.
    /// 3. The leader ends the old session, and the retried declaration succeeds.
    private func isEnding(_ other: QueueClient?) -> Bool { other.map(session.server.isEnding) ?? false }

    private func retry() { session.server.atNextTick(run) }

    /// Records in the log that this session may hold unacked messages, consumers or exclusive queues. After a failover,
    /// the new leader then waits for the session to attach. The manager runs the request only after this is committed.
    private func recordClaims() {
        if !session.hasClaims { manager.change(session.id, .claim) }
        session.hasClaims = true
    }

    // MARK: Removing

    /// Returns the last check before a purge or a deletion. It fails in two cases:
    /// - The session has lost its node. The node will send the request again, so it must not take effect now.
    /// - A failover has interrupted the deletion `begun`, and somebody has declared a new queue with that name since.
    private func removalCheck(_ begun: QueueRemoval?, _ name: QueueName) -> RemovalCheck {
        { queue throws(QueueError) in
            guard session.isAttached else { throw .disconnected }
            if let begun, begun.queue != queue { throw .notFound(.queue(name)) }
        }
    }

    private func delete(_ name: QueueName, _ begun: QueueRemoval?, ifUnused: Bool, ifEmpty: Bool) {
        manager.delete(
            queue: name, ifUnused: ifUnused, ifEmpty: ifEmpty, by: session.id, as: OperationID(session.id, number),
            permit: permit, check: removalCheck(begun, name)
        ) { respond($0.map { QueueResponse(messages: begun?.messages ?? UInt32(clamping: $0)) }) }
    }

    // MARK: Consuming

    private func consume(_ name: QueueName, _ description: ConsumerDescription) {
        guard let channel, !channel.isClosed else { return finish(.failure(.disconnected)) }
        recordClaims()
        let consumer = LeaderConsumer(description, of: channel)
        manager.consume(name, with: consumer, options: description.options, by: session.id, permit: permit) { result in
            switch result {
            case .success(let queue) where !session.isAttached: manager.suspend(consumer, of: queue)
            case .success(let queue):
                consumer.queue = queue
                consumer.description.options.streamStart = manager.streamStart(of: consumer, in: queue)
                channel.consumers[description.id] = consumer
                if channel.isClosed { consumer.cancel() }
            case .failure(.exclusiveConsumer):
                let others = manager.consumers(of: name).lazy.map { ($0 as? LeaderConsumer)?.channel.session.id }
                if others.allSatisfy(isEnding) { return retry() }
            case .failure: break
            }
            respond(result.map { QueueResponse(queue: $0, streamStart: manager.streamStart(of: consumer, in: $0)) })
        }
    }

    /// Cancels a consumer. Deliveries that are in flight to it are sent before the response.
    private func cancel(_ consumer: LeaderConsumer?) {
        let end = {
            // A detached session keeps the consumer. Its node reports it again, and retries this request.
            guard session.isAttached else { return }
            consumer?.cancel()
            finishAfterAutoDeletes(true)
        }
        guard let consumer, let queue = consumer.queue, manager.hasPendingDeliveries(to: consumer, of: queue) else {
            return end()
        }
        manager.whenServed(queue) { _ in end() }
    }

    /// Whether the client's node has room for the message of a `basic.get`.
    private var nodeHasRoom: Bool {
        !session.origin.isOverloaded && session.fetchedBytes < SessionCommand.maximumFetchedBytes
    }

    /// Takes one message for a `basic.get`. The message goes back to its queue if it cannot be sent after all.
    private func get(_ name: QueueName, _ options: ConsumerOptions) {
        guard let channel, !channel.isClosed else { return finish(.failure(.disconnected)) }
        guard nodeHasRoom else { return retry() }
        recordClaims()
        manager.get(name, options, by: session.id, permit: permit) { result in
            // Check again: the user may have lost the permission while the request waited for its queue.
            if case .success(let taken) = result {
                do throws(QueueError) { try permissions.check() } catch {
                    if let taken { manager.unclaim(taken.delivery.receipt) }
                    return finish(.failure(error))
                }
            }
            guard case .success(let (delivery, ready)?) = result else { return finish(result.map { _ in }) }
            guard session.isAttached, !channel.isClosed, nodeHasRoom else {
                manager.unclaim(delivery.receipt)
                return retry()
            }
            let recorded = channel.record(delivery, for: nil)
            session.fetchedBytes &+= recorded.size
            respond(.success(QueueResponse(messages: UInt32(clamping: ready), delivery: recorded)))
        }
    }

    // MARK: Responding

    /// Responds when the automatic deletions that this channel has caused are done. So a client that has cancelled the
    /// last consumer of an auto-delete queue no longer finds that queue. `isStored` is false if leadership has ended.
    private func finishAfterAutoDeletes(_ isStored: Bool) {
        if isStored, session.isAttached { session.cascades.whenDone(for: channelID) { finish(.success(())) } }
    }

    private func finish(_ result: Result<Void, QueueError>) { respond(result.map { QueueResponse() }) }

    /// Sends the response, unless leadership has ended. The node then retries the request at the next leader.
    private func respond(_ result: Result<QueueResponse, QueueError>) {
        guard manager.isOpen else { return }
        switch result {
        case .success(let response):
            session.send(.response(number: number, response), bytes: response.delivery?.size ?? 0)
        case .failure(.notLeading): retry()
        case .failure(let error): session.send(.refusal(number: number, manager.refusal(for: error)))
        }
    }
}

extension QueueResponse {
    fileprivate init(_ counts: QueueCounts) {
        self.init(messages: UInt32(clamping: counts.ready), consumers: UInt32(clamping: counts.consumers))
    }
}

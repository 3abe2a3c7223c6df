import HoldfastBroker
import HoldfastQueues

/// One `QueueRequest` on the leader, until its response. Later operations of the session do not wait for it. Those of
/// its own channel can only be settlements, and the channel's end.
struct SessionRequest {
    private let request: QueueRequest
    private let number: UInt64
    private let session: LeaderSession
    private let channel: LeaderChannel?
    /// Id of the channel, also if that has ended.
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
    private var permit: RequestPermit { { [permissions] () throws(QueueError) in try permissions.permit() } }

    func run() {
        guard session.isAttached else { return }
        do { try permissions.check() } catch { return finish(.failure(error)) }
        if needsAllConsumers, manager.awaitsSessions { return retry() }
        let client = session.id
        switch request {
        case .declareQueue(let queue, let isExclusive):
            if isExclusive { announceClaims() }
            manager.declare(queue, isExclusive: isExclusive, by: client, permit: permit) { result in
                if case .failure(.locked) = result, isEnding(manager.owner(of: queue.name)) { return retry() }
                respond(result.map(QueueResponse.init))
            }
        case .inspectQueue(let name):
            manager.inspect(queue: name, by: client, permit: permit) { respond($0.map(QueueResponse.init)) }
        case .purge(let name):
            let operation = OperationID(client, number)
            manager.purge(queue: name, by: client, as: operation, permit: permit, check: check(nil, name)) {
                respond($0.map { QueueResponse(messages: UInt32(clamping: $0)) })
            }
        case .deleteQueue(let name, let ifUnused, let ifEmpty): delete(name, nil, ifUnused: ifUnused, ifEmpty: ifEmpty)
        case .resumeDeletion(let name, let removal, let ifUnused, let ifEmpty):
            delete(name, removal, ifUnused: ifUnused, ifEmpty: ifEmpty)
        case .declareExchange(let exchange): manager.declare(exchange, permit: permit, finish)
        case .inspectExchange(let name): manager.inspect(exchange: name, permit: permit, finish)
        case .deleteExchange(let name, let ifUnused):
            manager.delete(exchange: name, ifUnused: ifUnused, permit: permit, finish)
        case .bind(let binding): manager.bind(binding, by: client, permit: permit, finish)
        case .unbind(let binding): manager.unbind(binding, by: client, permit: permit, finish)
        case .consume(let name, let description): consume(name, description)
        case .cancel(let consumer): cancel(channel?.consumers[consumer])
        case .get(let name, let options): get(name, options)
        case .sync: session.whenAcknowledged { finishAfterCascade($0) }
        case .close:
            manager.disconnect(client, session.cascades.all, absentSince: session.absentSince)
            manager.whenStored { if $0, session.isAttached { session.cascades.all.whenDone { finish(.success(())) } } }
        }
    }

    /// Whether the result depends on consumers that their nodes may not have reported yet.
    private var needsAllConsumers: Bool {
        switch request {
        case .deleteQueue(_, let ifUnused, _), .resumeDeletion(_, _, let ifUnused, _): ifUnused
        case .consume(_, let description): description.options.isExclusive
        default: false
        }
    }

    /// Whether another session will probably end soon. Its client may be the one that has sent this request, after it
    /// has lost its node. That client should get its exclusive queue or consumer again, and no error.
    private func isEnding(_ other: QueueClient?) -> Bool { other.map(session.server.isEnding) ?? false }

    private func retry() { session.server.atNextTick(run) }

    /// Makes the next leader wait for this session. The manager runs the request only after that is committed.
    private func announceClaims() {
        if !session.hasClaims { manager.change(session.id, .claim) }
        session.hasClaims = true
    }

    // MARK: Removing

    /// Prevents a removal that the node is about to retry, and the deletion of a queue that is newer than `begun`.
    private func check(_ begun: QueueRemoval?, _ name: QueueName) -> RemovalCheck {
        { queue throws(QueueError) in
            guard session.isAttached else { throw .disconnected }
            if let begun, begun.queue != queue { throw .notFound(.queue(name)) }
        }
    }

    private func delete(_ name: QueueName, _ begun: QueueRemoval?, ifUnused: Bool, ifEmpty: Bool) {
        manager.delete(
            queue: name, ifUnused: ifUnused, ifEmpty: ifEmpty, by: session.id, as: OperationID(session.id, number),
            permit: permit, check: check(begun, name)
        ) { respond($0.map { QueueResponse(messages: begun?.messages ?? UInt32(clamping: $0)) }) }
    }

    // MARK: Consuming

    private func consume(_ name: QueueName, _ description: ConsumerDescription) {
        guard let channel, !channel.isClosed else { return finish(.failure(.disconnected)) }
        announceClaims()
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

    private func cancel(_ consumer: LeaderConsumer?) {
        let end = {
            // A detached session keeps the consumer. Its node reports it again, and retries this request.
            guard session.isAttached else { return }
            consumer?.cancel()
            finishAfterCascade(true)
        }
        guard let consumer, let queue = consumer.queue, manager.hasPendingDeliveries(to: consumer, of: queue) else {
            return end()
        }
        manager.whenServed(queue) { _ in end() }
    }

    /// Whether the client's node has room for the message of a `get`.
    private var mayFetch: Bool {
        !session.origin.isOverloaded && session.fetchedBytes < SessionCommand.maximumFetchedBytes
    }

    private func get(_ name: QueueName, _ options: ConsumerOptions) {
        guard let channel, !channel.isClosed else { return finish(.failure(.disconnected)) }
        guard mayFetch else { return retry() }
        announceClaims()
        manager.get(name, options, by: session.id, permit: permit) { result in
            // The request may have waited for its queue.
            if case .success(let taken) = result {
                do throws(QueueError) { try permissions.check() } catch {
                    if let taken { manager.unclaim(taken.delivery.receipt) }
                    return finish(.failure(error))
                }
            }
            guard case .success(let (delivery, ready)?) = result else { return finish(result.map { _ in }) }
            guard session.isAttached, !channel.isClosed, mayFetch else {
                manager.unclaim(delivery.receipt)
                return retry()
            }
            let recorded = channel.record(delivery, for: nil)
            session.fetchedBytes &+= recorded.size
            respond(.success(QueueResponse(messages: UInt32(clamping: ready), delivery: recorded)))
        }
    }

    // MARK: Responding

    private func finishAfterCascade(_ isStored: Bool) {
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

import HoldfastBytes
import HoldfastKafkaWire

/// Finds brokers, and keeps one connection to each. A broker serves the requests of a connection in turn, so state
/// machines that must not delay each other have separate instances.
package final class KafkaClient: @unchecked Sendable {
    package enum Target: Hashable, Sendable {
        case any
        case controller
        case broker(Int32)
        case leader(TopicPartition)
        /// Coordinator of a group.
        case group(String)
        /// Coordinator of a transactional id.
        case transaction(String)
    }

    /// Number of attempts before an unknown topic counts as missing. A new topic reaches some brokers a little later.
    static let unknownTopicAttempts = 8

    package let engine: ClientEngine
    private var connections: [BrokerConnection] = []
    /// Coordinator that was last looked up.
    private var coordinator: (target: Target, node: Int32)?
    /// Position of the address that `Target.any` tries first.
    private var preferred: Int?
    private var isClosed = false

    package init(_ engine: ClientEngine) { self.engine = engine }

    /// Closes all connections, for good.
    package func close() {
        isClosed = true
        for connection in exchange(&connections, with: []) { connection.close() }
    }

    // MARK: Requests

    /// Sends a request, and retries it after temporary errors.
    /// - Parameters:
    ///   - request: evaluated for each attempt.
    ///   - read: returns the result from a response, or throws a `HoldfastError`.
    @discardableResult
    package func call<Response: KafkaResponseBody, Value>(
        _ operation: String, _ target: Target, _ request: @escaping @autoclosure () -> any KafkaRequestBody,
        timeout: Duration? = nil, read: @escaping (Response, RetryLoop) throws -> Value,
        completion: @escaping Completion<Value>
    ) -> RetryLoop {
        RetryLoop(
            engine, operation, timeout: timeout,
            attempt: { loop, done in
                self.connect(to: target, failures: loop.failures) { result in
                    guard loop.isActive else { return }
                    result.then(done) { connection in
                        connection.send(request(), Response.self) { result in
                            if loop.isActive { result.then(done) { done(.success(try read($0, loop))) } }
                        }
                    }
                }
            }, completion: completion)
    }

    /// Makes one attempt to update `engine.metadata`, with the partitions of `topics`. The error of a topic is the
    /// error of the call. After `failures` > 0 it asks another broker, because the last one may be cut off.
    package func refresh(
        topics: [String], createsTopics: Bool = false, failures: Int, _ done: @escaping Completion<Void>
    ) {
        let request = MetadataRequest(
            topics: topics.map { .init(name: ByteString($0)) }, allowAutoTopicCreation: createsTopics)
        lookUp(request, failures, done) { [engine] (response: MetadataResponse) in
            try engine.metadata.update(response, isLastAttempt: failures + 1 >= Self.unknownTopicAttempts)
            done(.success(()))
        }
    }

    private func lookUp<Response: KafkaResponseBody, Value>(
        _ request: some KafkaRequestBody, _ failures: Int, _ done: @escaping Completion<Value>,
        next: @escaping (Response) throws -> Void
    ) {
        // A failed lookup says nothing about the caller's request.
        let fail: Completion<Value> = { done($0.mapError { $0.with(mayBeStored: false) }) }
        engine.lookups.connect(to: .any, failures: failures) { result in
            result.then(fail) { $0.send(request, Response.self) { $0.then(fail, next) } }
        }
    }

    // MARK: Connections

    /// Makes one attempt to get a ready connection. After `failures` > 0 it looks the target up again. `done` may run
    /// before this call returns.
    package func connect(to target: Target, failures: Int = 0, _ done: @escaping Completion<BrokerConnection>) {
        if isClosed { return done(.failure(.shutDown)) }
        if failures == 0, let node = node(of: target) { return connect(toBroker: node, done) }
        let proceed: Completion<Void> = { [self] result in
            result.then(done) {
                if let node = node(of: target) { return connect(toBroker: node, done) }
                if case .leader(let key) = target, failures + 1 >= Self.unknownTopicAttempts {
                    try engine.metadata.requirePartition(key)
                }
                throw HoldfastError.noLeader
            }
        }
        switch target {
        case .any: connectToAny(rotating: failures > 0, done)
        case .controller, .broker: refresh(topics: [], failures: failures, proceed)
        case .leader(let key): refresh(topics: [key.topic], failures: failures, proceed)
        case .group(let name), .transaction(let name):
            let isGroup = target == .group(name)
            let subject = "\(isGroup ? "group" : "transactional id") '\(name)'"
            let request = FindCoordinatorRequest(keyType: isGroup ? 0 : 1, coordinatorKeys: [ByteString(name)])
            lookUp(request, failures, done) { [self] (response: FindCoordinatorResponse) in
                let found = try response.coordinators.first.required(subject)
                try found.errorCode.check(subject, found.errorMessage)
                engine.metadata.add(found.nodeId, found.host.description, found.port)
                coordinator = (target, found.nodeId)
                proceed(.success(()))
            }
        }
    }

    /// Connection to the broker `node`, if one is ready.
    func readyConnection(to node: Int32) -> BrokerConnection? {
        let address = engine.metadata.brokers[node]
        return connections.first { $0.isReady && $0.address == address }
    }

    /// Whether a broker answers at the address that the cluster names for it.
    var reachesListedBroker: Bool { engine.metadata.brokers.keys.contains { readyConnection(to: $0) != nil } }

    private func node(of target: Target) -> Int32? {
        switch target {
        case .any: nil
        case .controller: engine.metadata.controller
        case .broker(let node): node
        case .leader(let key): engine.metadata.leader(of: key.topic, key.partition)
        case .group, .transaction: coordinator?.target == target ? coordinator?.node : nil
        }
    }

    private func connect(toBroker node: Int32, _ done: @escaping Completion<BrokerConnection>) {
        guard let address = engine.metadata.brokers[node] else {
            // Metadata lists only listeners with the same security as the client's.
            let problem =
                switch (engine.settings.tls != nil, engine.settings.credentials != nil) {
                case (false, false): "has not announced its address yet"
                case (true, false): "has no port for clients with TLS; set ssl-port-offset on every node"
                case (false, true): "has no port for clients with authentication; set sasl-port-offset on every node"
                case (true, true):
                    "has no port for clients with TLS and authentication; set sasl-ssl-port-offset on every node"
                }
            return done(.failure(.temporary("the leader, broker \(node), \(problem)")))
        }
        connect(to: address) { [engine] result in
            if result.error == nil { engine.hasReachedKafka = true }
            done(
                result.mapError { error in
                    guard error.code == .unreachable, !engine.bootstrap.contains(address) else { return error }
                    return .unreachable(
                        "\(error) (the cluster says that broker \(node) is at \(address); if that is wrong, set "
                            + "kafka-advertise on that node)")
                })
        }
    }

    private func connect(to address: BrokerAddress, _ done: @escaping Completion<BrokerConnection>) {
        if isClosed { return done(.failure(.shutDown)) }
        connections.removeAll { $0.failure != nil }
        if let known = connections.first(where: { $0.address == address }) { return known.whenReady(done) }
        let connection = BrokerConnection(engine, address)
        connections.append(connection)
        connection.whenReady(done)
    }

    /// Tries all addresses. The next attempt starts when the last one has failed or is slow, as in RFC 8305.
    private func connectToAny(rotating: Bool, _ done: @escaping Completion<BrokerConnection>) {
        let known = engine.metadata.brokers.sorted { $0.key < $1.key }.map(\.value)
        let candidates = engine.bootstrap + known.filter { !engine.bootstrap.contains($0) }
        guard !candidates.isEmpty else {
            return done(.failure(HoldfastError(.invalidArgument, "no bootstrap address was given")))
        }
        // Rotate by a random step. With a step of 1 and two addresses, two callers that retry in turn would each get
        // the same broker forever.
        let step = rotating || preferred == nil ? Int(engine.network.random() % UInt64(candidates.count)) : 0
        let first = (preferred ?? 0) + step
        preferred = first % candidates.count
        var started = 0
        var isDone = false
        var timer = ClientTimer?.none
        var errors = [HoldfastError?](repeating: nil, count: candidates.count)
        func tryNext() {
            guard started < candidates.count else { return }
            let position = (first + started) % candidates.count
            started += 1
            timer = engine.after(.milliseconds(250), tryNext)
            connect(to: candidates[position]) { [self] result in
                if isDone { return }
                timer?.cancel()
                // The other brokers would refuse the same login.
                guard let error = result.error, error.code != .authenticationFailed, error.code != .shutDown else {
                    isDone = true
                    preferred = position
                    return done(result)
                }
                errors[position] = error
                let all = errors.compactMap { $0 }
                guard all.count == candidates.count else { return tryNext() }
                let reasons = all.map(\.description).joined(separator: "; ")
                done(.failure(all.first { !$0.isRetriable } ?? .unreachable(reasons)))
            }
        }
        tryNext()
    }
}

extension HoldfastError {
    package static let noLeader = temporary(
        "no leader is known; more than half of the nodes must be running and able to reach each other")
}

import HoldfastBytes

/// A state machine that a shutdown waits for. It calls `ClientEngine.remove` when it has ended.
package protocol ClientService: AnyObject {
    /// Asks the service to finish its work and to end.
    func beginShutdown()
    /// Ends the service at once, and fails its work.
    func abort(_ error: HoldfastError)
    /// Adds the present size of its buffers, and its lag.
    func report(to statistics: inout Statistics)
}

package enum BrokerPort { case kafka, amqp }

/// Timers, settings and metadata that the state machines of one client share.
///
/// The engine and all state machines belong to one thread. Other threads may only create them, pass them on, and read
/// their constants; that is why they are `Sendable`. They do no I/O, so the simulator runs the same code.
package final class ClientEngine: @unchecked Sendable {
    package let network: any ClientNetwork
    package let settings: ClientSettings
    let bootstrap: [BrokerAddress]
    let amqp: [BrokerAddress]
    let requestTimeout: Duration
    package let operationTimeout: Duration
    package var metadata = ClusterMetadata()
    /// Time at which this client has last created a topic or added partitions.
    var lastCreation: Instant?
    /// Id that the brokers must have; nil before the first connection.
    package var clusterID: String?
    /// Whether a broker has ever answered at the Kafka address that the cluster names for it.
    var hasReachedKafka = false
    /// Whether a node has ever answered at an AMQP address.
    var hasReachedAMQP = false
    /// AMQP addresses at which a connection has failed. Each attempt tries only one address.
    var failedAMQP: Set<BrokerAddress> = []
    var counters = Statistics()
    private(set) var services: [any ClientService] = []
    package private(set) var isShuttingDown = false
    private var sharedClient: KafkaClient?
    private var timers = Heap<ClientTimer>()
    private var timerCount = 0
    /// Size of `timers` at which the cancelled ones are removed.
    private var timerLimit = 64

    package init(_ settings: ClientSettings, network: any ClientNetwork) throws(HoldfastError) {
        let parse = { (text: String) throws(HoldfastError) -> BrokerAddress in
            if let address = BrokerAddress(text) { return address }
            throw HoldfastError(.invalidArgument, "'\(text)' is not an address; write host:port")
        }
        bootstrap = try settings.bootstrap.map(parse)
        amqp = try settings.amqp.map(parse)
        if bootstrap.isEmpty && amqp.isEmpty { throw HoldfastError(.invalidArgument, "no bootstrap address was given") }
        try checkName(settings.clientID, "the client id")
        self.settings = settings
        self.network = network
        clusterID = settings.clusterID
        requestTimeout = Duration(settings.requestTimeout)
        operationTimeout = Duration(settings.operationTimeout)
    }

    package var now: Instant { network.now }

    /// Whether this client has created a topic or partitions so recently that a broker may not know them yet. Kafka's
    /// brokers can learn of them after the response was sent.
    var mayMissPartitions: Bool { lastCreation.map { now < $0 + .seconds(2) } ?? false }

    /// Connections for metadata and coordinators. No long request delays these lookups.
    package var lookups: KafkaClient {
        if let sharedClient { return sharedClient }
        let client = KafkaClient(self)
        sharedClient = client
        return client
    }

    /// Value for the `timeoutMs` field of requests. It is three quarters of `requestTimeout`, so that the broker
    /// responds before the client gives up.
    package var brokerTimeout: Int32 { Int32(clamping: max((requestTimeout * 3 / 4).wholeMilliseconds, 1)) }

    // MARK: Time

    /// Calls `action` after `delay`, and never before this call returns. Timers that are due together keep their order.
    @discardableResult
    package func after(_ delay: Duration, _ action: @escaping () -> Void) -> ClientTimer {
        if timers.count >= timerLimit {
            timers.removeAll { $0.action == nil }
            timerLimit = max(timers.count * 2, 64)
        }
        timerCount += 1
        let timer = ClientTimer(due: now + max(delay, .zero), number: timerCount, action)
        timers.insert(timer)
        return timer
    }

    /// Runs the timers that are due. Returns the time of the next one; nil if there is none.
    package func runTimers() -> Instant? {
        while let timer = timers.min, timer.action == nil || timer.due <= now {
            _ = timers.popMin()
            timer.action.take()?()
        }
        return timers.min?.due
    }

    /// Exponential backoff before a retry, with random jitter so that clients do not all retry at the same time.
    package func backoff(after failures: Int) -> Duration {
        backoff(Backoff(initial: settings.backoff, maximum: settings.maximumBackoff), after: failures)
    }

    func backoff(_ limits: Backoff, after failures: Int) -> Duration {
        let doubled = Duration(limits.initial) * (1 << min(failures, 16))
        let pause = max(min(doubled, Duration(limits.maximum)), .milliseconds(1))
        return pause + .nanoseconds(network.random() % UInt64((pause / 4).wholeNanoseconds + 1))
    }

    /// Whether an operation gives up after `error`, because its addresses are probably wrong. After the first answer at
    /// that kind of port, such an error means an outage, and the operation goes on.
    /// - Parameter since: time at which the operation has begun to fail.
    func isWrongAddress(_ error: HoldfastError, of port: BrokerPort, since: Instant) -> Bool {
        guard error.code == .unreachable, now >= since + Duration(settings.reachTimeout) else { return false }
        switch port {
        case .kafka: return !hasReachedKafka
        case .amqp: return !hasReachedAMQP && amqp.allSatisfy(failedAMQP.contains)
        }
    }

    /// Asks the application for the password, with a deadline. Returns a function that cancels the request.
    func password(of credentials: SASLCredentials, _ completion: @escaping Completion<String>) -> () -> Void {
        var timer: ClientTimer?
        let cancel = network.password(of: credentials) { result in
            timer?.cancel()
            completion(result)
        }
        timer = after(requestTimeout) {
            cancel()
            completion(
                .failure(.unreachable("the application did not provide the password of '\(credentials.user)' in time")))
        }
        return {
            timer?.cancel()
            cancel()
        }
    }

    // MARK: Hooks

    func emit(_ kind: ClientEvent.Kind, _ text: String, _ fields: [String: String] = [:]) {
        if kind == .connected { counters.connectionsOpened += 1 }
        if kind == .retry { counters.retries += 1 }
        if kind == .rebalance { counters.rebalances += 1 }
        settings.observer?(ClientEvent(kind: kind, description: text, fields: fields))
    }

    var statistics: Statistics { services.reduce(into: counters) { $1.report(to: &$0) } }

    // MARK: Services

    package func add(_ service: any ClientService) {
        services.append(service)
        if isShuttingDown { service.beginShutdown() }
    }

    package func remove(_ service: any ClientService) { services.removeAll { $0 === service } }

    package func beginShutdown() {
        guard !isShuttingDown else { return }
        isShuttingDown = true
        for service in services { service.beginShutdown() }
    }

    func abortServices() { while let service = services.popLast() { service.abort(.shutDown) } }

    /// Aborts all services, and drops all timers.
    package func stop() {
        abortServices()
        sharedClient.take()?.close()
        while let timer = timers.popMin() { timer.cancel() }
    }
}

/// An action that the engine runs at a certain time.
package final class ClientTimer: Comparable {
    let due: Instant
    private let number: Int
    fileprivate var action: (() -> Void)?

    fileprivate init(due: Instant, number: Int, _ action: @escaping () -> Void) {
        self.due = due
        self.number = number
        self.action = action
    }

    var isPending: Bool { action != nil }
    package func cancel() { action = nil }

    package static func == (a: ClientTimer, b: ClientTimer) -> Bool { a === b }
    package static func < (a: ClientTimer, b: ClientTimer) -> Bool { (a.due, a.number) < (b.due, b.number) }
}

extension Duration {
    /// Converts a duration of the public API. A negative one becomes zero.
    package init(_ duration: Swift.Duration) {
        self = .nanoseconds(max(duration.attoseconds, 0) / Swift.Duration.nanoseconds(1).attoseconds)
    }
}

/// Throws if a name does not fit into a string of Kafka's protocol.
func checkName(_ name: String, _ subject: @autoclosure () -> String) throws(HoldfastError) {
    guard name.utf8.count > Int16.max else { return }
    throw HoldfastError(.invalidArgument, "\(subject()) is \(name.utf8.count) bytes; the limit is \(Int16.max)")
}

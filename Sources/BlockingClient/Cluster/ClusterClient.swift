import HoldfastBytes
import HoldfastKafkaWire

/// Finds brokers and leaders, sends requests and retries them. Every call blocks. Not thread-safe.
final class ClusterClient {
    enum Target {
        case any
        case controller
        case leader(topic: String, partition: Int32)
    }

    let network: any ClientNetwork
    let settings: ClientSettings
    var metadata = ClusterMetadata()
    private let bootstrap: [BrokerAddress]
    private var connections: [BrokerAddress: BrokerConnection] = [:]
    /// Index of the broker address that `anyConnection` tries first, modulo the number of addresses. A `refresh` with
    /// `rotating` increments it.
    private var preferred: Int
    /// Time at which the current call stops trying to connect; nil between calls.
    private var connectDeadline: Instant?

    init(
        bootstrap: [BrokerAddress], settings: ClientSettings, network: any ClientNetwork
    ) throws(HoldfastError) {
        guard !bootstrap.isEmpty else { throw .invalidArgument("no bootstrap address is given") }
        self.bootstrap = bootstrap
        self.settings = settings
        self.network = network
        preferred = Int(network.random() % UInt64(bootstrap.count))
    }

    /// Deadline of a call that starts now.
    var operationDeadline: Instant {
        network.now + .milliseconds(max(settings.operationTimeoutMilliseconds, 0))
    }

    // MARK: Metadata

    /// Requests the brokers, the controller and the partitions of `topics`, and updates `metadata`.
    /// - Parameters:
    ///   - topics: names of the topics; nil requests all topics.
    ///   - rotating: uses the next broker, because the previous one may be cut off from the rest of the cluster.
    ///   - target: broker to ask. The controller knows new and deleted topics at once, other brokers a little later.
    func refresh(
        topics: [String]?, createsTopics: Bool = false, rotating: Bool = false, from target: Target = .any
    ) throws(RequestError) {
        if rotating { preferred &+= 1 }
        if case .controller = target, rotating || metadata.controller == nil { try refresh(topics: []) }
        let request = MetadataRequest(
            topics: topics.map { $0.map { MetadataRequest.Topic(name: $0) } }, allowAutoTopicCreation: createsTopics)
        let response = try requestMetadata(request, target)
        if response.errorCode.isError { throw .retriable("metadata: \(response.errorCode)") }
        metadata.update(response)
        for topic in response.topics where topic.errorCode.isError {
            if topic.errorCode == .unknownTopicOrPartition { throw .unknownTopic(topic.name ?? "?") }
            throw Self.failure(topic.errorCode, "topic '\(topic.name ?? "?")'")
        }
    }

    /// Sends a metadata request. If the broker closes the connection without a response, the error names the likely
    /// cause. On a new connection that is a missing login; otherwise the broker probably cannot reach the leader.
    private func requestMetadata(_ request: MetadataRequest, _ target: Target) throws(RequestError) -> MetadataResponse
    {
        let connection = try connection(for: target)
        let hadServed = connection.hasServed
        do throws(RequestError) {
            return try exchange(request, MetadataResponse.self, on: connection)
        } catch {
            guard case .lost(let lost) = error, lost.kind == .closed else { throw error }
            if hadServed { throw .retriable("\(lost.reason); it may have no connection to a leader") }
            if settings.login != nil { throw error }
            throw .unreachable("\(lost.reason) at the first request; it may want a login")
        }
    }

    /// Number of attempts before an unknown topic counts as missing. A new topic reaches some brokers a little later.
    static let unknownTopicAttempts = 8

    /// Fetches the metadata of one topic. An unknown topic is a retriable error until `maximumAttempts` is reached.
    func refreshTopic(
        _ topic: String, createsTopics: Bool = false, attempt: Int, maximumAttempts: Int, from target: Target = .any
    ) throws(RequestError) {
        do {
            try refresh(topics: [topic], createsTopics: createsTopics, rotating: attempt > 0, from: target)
        } catch {
            guard case .unknownTopic(let name) = error, attempt + 1 >= maximumAttempts else { throw error }
            let code = KafkaErrorCode.unknownTopicOrPartition
            throw .failed(.refused(code: code.rawValue, name: code.name, detail: "there is no topic '\(name)'"))
        }
    }

    /// Partitions of topic `name`. Asks a broker only if `metadata` does not have the topic.
    /// - Parameter createsTopics: lets the broker create a missing topic, if its setting `auto-create-topics` is on.
    func topic(_ name: String, createsTopics: Bool) throws(HoldfastError) -> ClusterMetadata.Topic {
        if let known = metadata.topics[name] { return known }
        return try retrying("looking up topic '\(name)'") { attempt throws(RequestError) in
            try self.refreshTopic(
                name, createsTopics: createsTopics, attempt: attempt, maximumAttempts: Self.unknownTopicAttempts)
            guard let known = self.metadata.topics[name] else {
                throw .retriable("the brokers do not know topic '\(name)'")
            }
            return known
        }
    }

    /// Converts an error code to a retriable or permanent error. `what` begins the message, e.g. "topic 'orders'".
    static func failure(_ code: KafkaErrorCode, _ what: String, _ message: String? = nil) -> RequestError {
        // Do not repeat the subject: many brokers' messages already begin with it.
        let detail = message.map { $0.hasPrefix(what) ? $0 : "\(what): \($0)" } ?? what
        if code == .unknownTopicOrPartition || code.isRetriable { return .retriable("\(detail): \(code)") }
        return .failed(.refused(code: code.rawValue, name: code.name, detail: detail))
    }

    // MARK: Requests

    /// Sends a request and waits for its response, without retries.
    func exchange<Request: KafkaRequestBody, Response: KafkaResponseBody>(
        _ request: Request, _ type: Response.Type, _ target: Target
    ) throws(RequestError) -> Response {
        try exchange(request, type, on: connection(for: target))
    }

    private func exchange<Request: KafkaRequestBody, Response: KafkaResponseBody>(
        _ request: Request, _ type: Response.Type, on connection: BrokerConnection
    ) throws(RequestError) -> Response {
        do {
            let response = try connection.exchange(
                request, type, timeoutMilliseconds: settings.requestTimeoutMilliseconds)
            connection.hasServed = true
            return response
        } catch {
            // Close the connection: the next bytes on it could be the late response to this request.
            connections[connection.address] = nil
            throw error
        }
    }

    /// Calls `attempt` until it succeeds, throws `failed`, or the operation times out. The argument of `attempt` is the
    /// number of earlier attempts.
    func retrying<Result>(
        _ operation: String, _ attempt: (Int) throws(RequestError) -> Result
    ) throws(HoldfastError) -> Result {
        let deadline = operationDeadline
        let connectTimeout = Duration.milliseconds(max(settings.reachTimeoutMilliseconds, 0))
        var lastReached = network.now
        defer { connectDeadline = nil }
        var attempts = 0
        var previous: RequestError?
        while true {
            connectDeadline = min(deadline, lastReached + connectTimeout)
            let failure: RequestError
            do throws(RequestError) {
                return try attempt(attempts)
            } catch {
                failure = error
            }
            var end = deadline
            switch failure {
            case .failed(let error): throw error
            case .unreachable: end = min(deadline, lastReached + connectTimeout)
            case .lost, .retriable, .unknownTopic: lastReached = network.now
            }
            let pause = backoff(after: attempts)
            if network.now + pause >= end {
                guard case .unreachable(let reason) = failure else {
                    throw .timedOut(operation: operation, reason: failure.reason)
                }
                // If the deadline interrupted this attempt, its error is only a timeout. Report the previous error.
                let wasCutShort = network.now + .milliseconds(1) >= end
                if wasCutShort, case .unreachable(let earlier) = previous { throw .unreachable(earlier) }
                throw .unreachable(reason)
            }
            previous = failure
            settings.onRetry?(failure.reason)
            network.pause(for: pause)
            attempts += 1
        }
    }

    /// Exponential backoff before a retry, with random jitter so that clients do not all retry at the same time.
    func backoff(after attempts: Int) -> Duration {
        let limit = UInt64(max(settings.maximumBackoffMilliseconds, 1))
        let first = UInt64(max(settings.backoffMilliseconds, 1))
        let pause = Duration.milliseconds(min(first << UInt64(min(max(attempts, 0), 16)), limit))
        return pause + .nanoseconds(network.random() % UInt64((pause / 4).wholeNanoseconds + 1))
    }

    // MARK: Connections

    /// Opens a new connection to the leader `node`. The connection is not cached or shared with other callers.
    func connect(to node: Int32) throws(RequestError) -> BrokerConnection {
        let address = try address(ofLeader: node)
        return try explainingAddress(node) { () throws(RequestError) in try open(address, sharedBy: 1) }
    }

    /// Broker id of the cluster's leader, as far as `metadata` knows.
    func controller() throws(RequestError) -> Int32 {
        if let controller = metadata.controller { return controller }
        throw .retriable("no leader is known; more than half of the nodes must run and reach each other")
    }

    private func connection(for target: Target) throws(RequestError) -> BrokerConnection {
        switch target {
        case .any: return try anyConnection()
        case .controller: return try connection(toLeader: controller())
        case .leader(let topic, let partition):
            guard let leader = metadata.leader(of: topic, partition) else {
                throw .retriable("no leader is known for \(topic)-\(partition)")
            }
            return try connection(toLeader: leader)
        }
    }

    private func connection(toLeader node: Int32) throws(RequestError) -> BrokerConnection {
        let address = try address(ofLeader: node)
        return try explainingAddress(node) { () throws(RequestError) in try connection(to: address, sharedBy: 1) }
    }

    /// Address of the leader `node`. Metadata lists only listeners with the same security (TLS, login) as the client's.
    /// If the leader has no such listener, the error names the setting that adds one.
    private func address(ofLeader node: Int32) throws(RequestError) -> BrokerAddress {
        if let address = metadata.brokers[node] { return address }
        let problem =
            switch (settings.tls != nil, settings.login != nil) {
            case (false, false): "has not announced its address yet"
            case (true, false): "has no port for clients with TLS; set ssl-port-offset on every node"
            case (false, true): "has no port for clients with a login; set sasl-port-offset on every node"
            case (true, true): "has no port for clients with TLS and a login; set sasl-ssl-port-offset on every node"
            }
        throw .retriable("the leader, broker \(node), \(problem)")
    }

    /// Calls `connect` for the broker `node`. If an advertised address is unreachable, adds a hint to the error that
    /// the broker's `kafka-advertise` setting may be wrong.
    private func explainingAddress(
        _ node: Int32, _ connect: () throws(RequestError) -> BrokerConnection
    ) throws(RequestError) -> BrokerConnection {
        do throws(RequestError) {
            return try connect()
        } catch {
            guard case .unreachable(let reason) = error, let address = metadata.brokers[node],
                !bootstrap.contains(address)
            else { throw error }
            throw .unreachable(
                "\(reason) (the cluster says that broker \(node) is at \(address); if that is wrong, set "
                    + "kafka-advertise on that node)")
        }
    }

    private func connection(
        to address: BrokerAddress, sharedBy count: Int
    ) throws(RequestError) -> BrokerConnection {
        if let open = connections[address] { return open }
        let made = try open(address, sharedBy: count)
        connections[address] = made
        return made
    }

    /// Opens a connection. The time until `connectDeadline` is divided among the `count` addresses still to try.
    private func open(_ address: BrokerAddress, sharedBy count: Int) throws(RequestError) -> BrokerConnection {
        var milliseconds = settings.connectTimeoutMilliseconds
        if let connectDeadline {
            let now = network.now
            let left = connectDeadline > now ? Int((connectDeadline - now).wholeMilliseconds) : 0
            milliseconds = min(milliseconds, max(left / count, 1))
        }
        return try BrokerConnection(network, address, settings, timeoutMilliseconds: milliseconds)
    }

    /// Connection to the preferred broker, or to the next one that can be reached.
    private func anyConnection() throws(RequestError) -> BrokerConnection {
        let known = metadata.brokers.keys.sorted().compactMap { metadata.brokers[$0] }
        let candidates = known + bootstrap.filter { !known.contains($0) }
        var reasons = [String](repeating: "", count: candidates.count)
        var refusal: RequestError?
        for step in 0..<candidates.count {
            let position = (preferred &+ step) % candidates.count
            do throws(RequestError) {
                let connection = try connection(to: candidates[position], sharedBy: candidates.count - step)
                preferred = position
                return connection
            } catch {
                // The other brokers would refuse the same login.
                if case .failed(.refused) = error { throw error }
                if case .failed = error { refusal = error }
                reasons[position] = error.reason
            }
        }
        throw refusal ?? .unreachable(reasons.joined(separator: "; "))
    }
}

import HoldfastBytes
import HoldfastKafkaWire
import HoldfastSimulatedIO

/// Base class of the simulated Kafka clients: keeps connections, finds the leader, and times out slow requests.
class KafkaClient {
    let name: String
    private(set) unowned var simulation: Simulation
    var random: SimulationRandom
    /// Index of the leader's machine, according to the last metadata; nil if unknown.
    private(set) var leader: Int?
    private var sockets: [ClientSocket?]
    private var nextCorrelation: Int32 = 1
    private var isFetchingMetadata = false
    private var leaderWaiters: [() -> Void] = []
    private(set) lazy var fetches = Fetcher(self)
    /// Request timeout, in microseconds.
    let timeout: UInt64
    var timeoutMs: Int32 { Int32(timeout.converted(from: .microseconds, to: .milliseconds)) }

    init(name: String, simulation: Simulation, random: SimulationRandom) {
        self.name = name
        self.simulation = simulation
        self.random = random
        sockets = Array(repeating: nil, count: simulation.machines.count)
        var random = random
        timeout = random.between(300_000...1_500_000)
    }

    /// Sends `request` to a machine. `then` gets nil if there is no response; the request may still have been executed.
    func call<Response: KafkaResponseBody>(
        _ request: some KafkaRequestBody, to machine: Int, version: Int16? = nil, extraTime: UInt64 = 0,
        as type: Response.Type, then: @escaping (Response?) -> Void
    ) {
        let version = version ?? request.newestVersion
        let socket = openSocket(to: machine)
        let correlation = nextCorrelation
        socket.expect(correlation) { [unowned self] frame in
            guard let frame else { return then(nil) }
            do {
                let response = try Response.decode(frame: frame, version: version).body
                if let code = KafkaErrorCheck.forbiddenCode(in: response, version: version) {
                    return self.simulation.fail("Java's clients do not expect \(code) in \(Response.apiKey)")
                }
                then(response)
            } catch {
                self.simulation.fail("client \(self.name) cannot read a \(Response.apiKey) response: \(error)")
            }
        }
        transmit(request, version: version, over: socket)
        simulation.after(timeout + extraTime) { [unowned self] in
            if !socket.isClosed, socket.isWaiting(for: correlation) { self.simulation.clientCloses(socket) }
        }
    }

    /// Sends a request that has no response.
    func sendOneWay(_ request: some KafkaRequestBody, to machine: Int, version: Int16) {
        transmit(request, version: version, over: openSocket(to: machine))
    }

    private func transmit<Request: KafkaRequestBody>(_ request: Request, version: Int16, over socket: ClientSocket) {
        var writer = ByteWriter()
        simulation.logEvent(
            name, "sends",
            "\(Request.apiKey) \(nextCorrelation) to node \(socket.machine + 1), connection \(socket.number)")
        request.encodeFrame(into: &writer, version: version, correlationId: nextCorrelation, clientId: .empty)
        nextCorrelation += 1
        simulation.transmitRequest(writer.finish().dropFirst(4), over: socket)
    }

    private func openSocket(to machine: Int) -> ClientSocket {
        if let socket = sockets[machine], !socket.isClosed { return socket }
        let socket = simulation.open(name, to: machine)
        sockets[machine] = socket
        return socket
    }

    func closeAll() {
        for machine in sockets.indices {
            if let socket = sockets[machine] { simulation.clientCloses(socket) }
            sockets[machine] = nil
        }
    }

    // MARK: Finding the leader

    func forgetLeader() { leader = nil }

    /// Calls `then` as soon as a leader is known. Asks one random node after another.
    func findLeader(_ then: @escaping () -> Void) {
        if leader != nil { return then() }
        leaderWaiters.append(then)
        requestMetadata()
    }

    /// Sends `request` to the leader. Retries after retriable errors, as long as `isWanted` returns true. `code` finds
    /// the error code in a response; nil counts as an unknown error of the server.
    func callLeader<Response: KafkaResponseBody>(
        _ request: some KafkaRequestBody, version: Int16? = nil, while isWanted: @escaping () -> Bool = { true },
        code: @escaping (Response) -> KafkaErrorCode?, then: @escaping (Response, KafkaErrorCode) -> Void
    ) {
        guard isWanted() else { return }
        let again = { [unowned self] in
            self.simulation.after(self.random.between(10_000...80_000)) { [unowned self] in
                self.callLeader(request, version: version, while: isWanted, code: code, then: then)
            }
        }
        findLeader { [unowned self] in
            guard let leader = self.leader else { return again() }
            self.call(request, to: leader, version: version, as: Response.self) { [unowned self] response in
                let errorCode = response.map { code($0) ?? .unknownServerError } ?? .networkException
                if let response, !errorCode.isRetriable { return then(response, errorCode) }
                if errorCode != .concurrentTransactions { self.forgetLeader() }
                again()
            }
        }
    }

    /// Creates a topic through a random machine, and retries the request until the topic exists.
    func createTopic(
        _ name: ByteString, partitions: Int, configs: [(name: ByteString, value: ByteString)] = [],
        then: @escaping () -> Void
    ) {
        let topic = CreateTopicsRequest.Topic(
            name: name, numPartitions: Int32(partitions), replicationFactor: -1, assignments: [],
            configs: configs.map { .init(name: $0.name, value: $0.value) })
        call(
            CreateTopicsRequest(topics: [topic], timeoutMs: timeoutMs),
            to: random.below(sockets.count), extraTime: 1_000_000, as: CreateTopicsResponse.self
        ) { [unowned self] response in
            switch response?.topics.first?.errorCode {
            case .some(.none), .some(.topicAlreadyExists): then()
            case let code? where !code.isRetriable: self.simulation.fail("cannot create \(name): \(code.name)")
            default:
                self.simulation.after(self.random.between(20_000...100_000)) { [unowned self] in
                    self.createTopic(name, partitions: partitions, configs: configs, then: then)
                }
            }
        }
    }

    private func requestMetadata() {
        guard !isFetchingMetadata else { return }
        isFetchingMetadata = true
        let machine = random.below(sockets.count)
        call(MetadataRequest(topics: []), to: machine, as: MetadataResponse.self) { [unowned self] response in
            self.isFetchingMetadata = false
            guard let response, response.controllerId > 0, Int(response.controllerId) <= self.sockets.count else {
                return self.simulation.after(self.random.between(20_000...100_000)) { [unowned self] in
                    self.requestMetadata()
                }
            }
            self.leader = Int(response.controllerId) - 1
            let waiters = self.leaderWaiters
            self.leaderWaiters = []
            for waiter in waiters { waiter() }
        }
    }
}

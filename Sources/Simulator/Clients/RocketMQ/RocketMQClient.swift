import HoldfastBytes
import HoldfastRocketMQWire
import HoldfastSimulatedIO

/// Base class of the simulated RocketMQ clients: keeps connections and routes, sends heartbeats, and times out slow
/// requests. A client behaves like Java's or like C++'s.
class RocketMQClient {
    /// Connection to one node, as name server and as broker.
    final class Connection {
        let socket: ClientSocket
        fileprivate var assembler = FrameAssembler(maximumFrame: RemotingCommand.maximumFrameBytes, bufferSize: 2048)
        /// Requests without a response, also those that have timed out.
        fileprivate var calls: [Call] = []
        /// Callbacks of the requests that the node has not read yet, in order.
        fileprivate var unread: [(() -> Void)?] = []
        fileprivate var lastResponse: UInt64 = 0
        /// Time of the first successful heartbeat; nil before it.
        fileprivate(set) var registeredAt: UInt64?

        fileprivate init(_ socket: ClientSocket) { self.socket = socket }
    }

    fileprivate struct Call {
        let opaque: Int32
        let onResponse: ((RemotingCommand) throws -> Void)?
        /// Nil after the timeout.
        var completion: ((RemotingCommand?) throws -> Void)?
    }

    /// Name in the trace, and client id.
    let name: String
    unowned let workload: SimulatedRocketMQ
    var random: SimulationRandom
    let language: Language
    /// Request timeout, in microseconds.
    let timeout: UInt64
    private let format: RemotingCommand.Format
    private(set) var connections: [Connection?]
    private var nameServer: Int
    /// The brokers of each topic, according to its last route.
    private(set) var routes: [String: [TopicRoute.Broker]] = [:]
    /// Machine of each broker name, according to the last route of any topic.
    private(set) var addresses: [String: Int] = [:]
    private var nextOpaque: Int32 = 0
    private(set) var isStopped = false
    /// Whether the client sends nothing for a while, like a process that is being restarted.
    var isAway = false

    init(name: String, workload: SimulatedRocketMQ, random: SimulationRandom) {
        var random = random
        (self.name, self.workload) = (name, workload)
        language = random.pick([.java, .cpp])
        format = language == .java ? random.pick([.json, .binary]) : .json
        timeout = random.between(300_000...1_500_000)
        connections = Array(repeating: nil, count: workload.simulation.machines.count)
        nameServer = random.below(connections.count)
        self.random = random
    }

    var simulation: Simulation { workload.simulation }
    var plan: RocketMQPlan { workload.plan }
    var history: RocketMQHistory { workload.history }

    func check(_ wrong: String?) {
        if let wrong { simulation.fail("\(wrong) (\(name))") }
    }

    /// Calls `body` after a random time with this mean, unless the client has stopped by then.
    func after(about delay: UInt64, _ body: @escaping () -> Void) {
        simulation.after(random.between(delay / 2...delay * 3 / 2)) { [unowned self] in if !isStopped { body() } }
    }

    /// Calls `body` now, and then at random intervals with this mean, until the client stops.
    func every(_ interval: UInt64, _ body: @escaping () -> Void) {
        body()
        after(about: interval) { [unowned self] in every(interval, body) }
    }

    // MARK: For subclasses

    var topics: [String] { [RocketMQPlan.topic] }
    var heartbeat: Heartbeat { Heartbeat(clientID: name) }
    func sendsHeartbeats(to machine: Int) -> Bool { addresses.values.contains(machine) }
    /// Called for a request of the broker.
    func onRequest(_ request: RemotingCommand, from machine: Int) throws {
        throw ViolationError("unexpected request \(request.code)")
    }

    func begin() {
        every(plan.routeInterval) { [unowned self] in
            if isAway { return }
            for topic in topics { requestRoute(of: topic) }
            sendHeartbeats()
        }
    }

    /// Ends the client's process.
    func stop() {
        isStopped = true
        closeAll()
    }

    func closeAll() {
        for connection in connections { if let connection { simulation.clientCloses(connection.socket) } }
    }

    // MARK: Routes and heartbeats

    private func requestRoute(of topic: String, template: String? = nil) {
        let request = RemotingCommand(.getRouteInfoByTopic, fields: TopicRequest(topic: template ?? topic).fields)
        call(request, at: nameServer) { [unowned self] response in
            if response?.responseCode == .topicNotExist, template == nil, self is RocketMQProducer,
                plan.partitions == nil
            {
                return requestRoute(of: topic, template: "TBW102")
            }
            // Real clients change their name server only if it does not respond.
            guard let response else {
                nameServer = (nameServer + 1) % connections.count
                return
            }
            guard response.responseCode == .success else { return }
            var brokers = try TopicRoute(body: response.body).brokers
            let before = addresses
            for (position, broker) in brokers.enumerated() {
                addresses[broker.name] = try machine(at: broker.address)
                if template != nil { brokers[position].partitionCount = min(broker.partitionCount, 4) }
            }
            routes[topic] = brokers
            if before.isEmpty { sendHeartbeats() }
        }
    }

    /// Returns the machine with an address such as "node2:9202".
    private func machine(at address: String) throws -> Int {
        guard let id = Int(address.dropFirst(4).prefix { $0 != ":" }), connections.indices.contains(id - 1) else {
            throw ViolationError("a route has the address '\(address)'")
        }
        return id - 1
    }

    private func sendHeartbeats() {
        for machine in connections.indices where sendsHeartbeats(to: machine) {
            let connection = connect(to: machine)
            call(RemotingCommand(.heartbeat, body: heartbeat.body), at: machine) { [unowned self, unowned connection] in
                if $0?.responseCode == .success { connection.registeredAt = connection.registeredAt ?? simulation.now }
            }
        }
    }

    // MARK: Requests

    /// Sends a request. The request may take effect although it gets no response.
    /// - Parameters:
    ///   - onRead: Called when the node reads the request.
    ///   - onResponse: Called for the response, even after the timeout.
    ///   - completion: Called with the response, or with nil after the timeout. A oneway request has neither.
    func call(
        _ request: RemotingCommand, at machine: Int, timeout: UInt64? = nil, onRead: (() -> Void)? = nil,
        onResponse: ((RemotingCommand) throws -> Void)? = nil,
        completion: @escaping (RemotingCommand?) throws -> Void = { _ in }
    ) {
        guard !isAway else { return complete(completion) }
        let (connection, opaque, start) = (connect(to: machine), nextOpaque, simulation.now)
        nextOpaque += 1
        var request = request
        (request.opaque, request.language, request.format) = (opaque, language, format)
        simulation.logEvent(name, "sends", "\(Self.describe(request)) to node \(machine + 1)")
        transmit(request.encoded.dropFirst(4), over: connection, onRead: onRead)
        guard !request.isOneway else { return }
        connection.calls.append(Call(opaque: opaque, onResponse: onResponse, completion: completion))
        simulation.after(timeout ?? self.timeout) { [unowned self] in
            guard let position = connection.calls.firstIndex(where: { $0.opaque == opaque }) else { return }
            let completion = connection.calls[position].completion.take()
            // Real clients close the connection after some kinds of timeouts only.
            if connection.lastResponse < start, timeout == nil, random.chance(perMille: 700) {
                simulation.clientCloses(connection.socket)
            }
            complete(completion)
        }
    }

    func call(_ request: RemotingCommand, at machine: Int, then: @escaping (RemotingCommand?) throws -> Void) {
        call(request, at: machine, completion: then)
    }

    func transmit(_ frame: ByteSlice, over connection: Connection, onRead: (() -> Void)? = nil) {
        connection.unread.append(onRead)
        simulation.transmitRequest(frame, over: connection.socket)
    }

    private func complete(_ completion: ((RemotingCommand?) throws -> Void)?) {
        do { if !isStopped { try completion?(nil) } } catch { check("\(error)") }
    }

    func connect(to machine: Int) -> Connection {
        if let connection = connections[machine], !connection.socket.isClosed { return connection }
        let connection = Connection(simulation.open(name, to: machine))
        connections[machine] = connection
        workload.keep(connection)
        connection.socket.receiver = ClientSocket.Receiver(
            receive: { [unowned self, unowned connection] in try receive($0, over: connection) },
            closed: { [unowned self, unowned connection] in
                let calls = connection.calls
                connection.calls = []
                for call in calls { complete(call.completion) }
            }, listener: .rocketMQ, onRead: { [unowned connection] in connection.unread.removeFirst()?() })
        return connection
    }

    private func receive(_ bytes: ByteSlice, over connection: Connection) throws {
        connection.assembler.append(bytes)
        connection.lastResponse = simulation.now
        while !connection.socket.isClosed, let frame = try connection.assembler.next() {
            let command = try RemotingCommand(frame: frame)
            simulation.logEvent(name, "gets", "\(Self.describe(command)) from node \(connection.socket.machine + 1)")
            guard command.isResponse else {
                try onRequest(command, from: connection.socket.machine)
                continue
            }
            guard let position = connection.calls.firstIndex(where: { $0.opaque == command.opaque }) else {
                throw ViolationError("response \(command.opaque) has no request")
            }
            let call = connection.calls.remove(at: position)
            try call.onResponse?(command)
            try call.completion?(command)
        }
    }

    private static func describe(_ command: RemotingCommand) -> String {
        let code = command.requestCode.map { "\($0)" } ?? command.responseCode.map { "\($0)" } ?? "\(command.code)"
        let shown = command.fields.all.filter { field in
            ["topic", "queueId", "queueOffset", "commitOffset", "nextBeginOffset", "offset"].contains(field.name)
        }
        return "#\(command.opaque) \(code)" + shown.map { " \($0.name)=\($0.value.text)" }.joined()
            + (command.remark.isEmpty ? "" : " (\(command.remark))")
    }
}

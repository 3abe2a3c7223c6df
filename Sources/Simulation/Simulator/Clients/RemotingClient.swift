import HoldfastBytes
import HoldfastRocketMQWire
import HoldfastSimulatedIO

/// Base class of the clients of RocketMQ's remoting protocol: keeps connections, and times out slow requests. A client
/// behaves like Java's or like C++'s.
class RemotingClient {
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
        var registeredAt: UInt64?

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
    unowned let simulation: Simulation
    var random: SimulationRandom
    let language: Language
    /// Request timeout, in microseconds.
    let timeout: UInt64
    private let format: RemotingCommand.Format
    private(set) var connections: [Connection?]
    /// All connections so far. A node may still read from one that its client has closed.
    private var allConnections: [Connection] = []
    private var nextOpaque: Int32 = 0
    private(set) var isStopped = false
    /// Whether the client sends nothing for a while, like a process that is being restarted.
    var isAway = false

    init(name: String, simulation: Simulation, random: SimulationRandom) {
        var random = random
        self.name = name
        self.simulation = simulation
        language = random.pick([.java, .cpp])
        format = language == .java ? random.pick([.json, .binary]) : .json
        timeout = random.between(300_000...1_500_000)
        connections = Array(repeating: nil, count: simulation.machines.count)
        self.random = random
    }

    func check(_ wrong: String?) {
        if let wrong { simulation.fail("\(wrong) (\(name))") }
    }

    /// Throws unless a request has got no response, or an error after which a client tries again. A node that is behind
    /// may not know the topic.
    func requireRetriable(_ response: RemotingCommand?) throws {
        guard let response, ![.serviceNotAvailable, .topicNotExist].contains(response.responseCode) else { return }
        throw ViolationError("a request gets code \(response.code): \(response.remark)")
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

    /// Called for a request of the broker.
    func onRequest(_ request: RemotingCommand, from machine: Int) throws {
        throw ViolationError("unexpected request \(request.code)")
    }

    /// Terminates the client's process.
    func stop() {
        isStopped = true
        closeAll()
    }

    func closeAll() {
        for connection in connections { if let connection { simulation.clientCloses(connection.socket) } }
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
        let connection = connect(to: machine)
        let opaque = nextOpaque
        let start = simulation.now
        nextOpaque += 1
        var request = request
        request.opaque = opaque
        request.language = language
        request.format = format
        // The binary format has only 16 bits for the code, which is too little for POP.
        if request.code > Int16.max { request.format = .json }
        simulation.logEvent(name, "sends", "\(Self.describe(request)) to node \(machine + 1)")
        transmit(request.encoded.dropFirst(4), over: connection, onRead: onRead)
        guard !request.isOneway else { return }
        connection.calls.append(Call(opaque: opaque, onResponse: onResponse, completion: completion))
        simulation.after(timeout ?? self.timeout) { [unowned self] in
            guard let position = connection.calls.firstIndex(where: { $0.opaque == opaque }) else { return }
            let completion = connection.calls[position].completion.take()
            // Real clients close the connection after some kinds of timeouts only. A rebooted machine resets it.
            let isReset = simulation.machines[machine].incarnation != connection.socket.incarnation
            if connection.lastResponse < start, timeout == nil, random.chance(perMille: 700) || isReset {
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
        allConnections.append(connection)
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

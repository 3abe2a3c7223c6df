import HoldfastBytes
import HoldfastRocketMQWire
import HoldfastSimulatedIO

/// Base class of the clients of RocketMQ's gRPC protocol. It sends whole calls, without HTTP/2.
class GRPCClient {
    /// Gets the status and all responses of a call; the status is nil if no answer has come.
    typealias Completion = (GRPCCode?, [ProtobufMessage]) throws -> Void

    /// Time after which the client gives up a call and its connection, in microseconds.
    private static let timeouts: ClosedRange<UInt64> = 600_000...1_800_000

    let name: String
    unowned let simulation: Simulation
    var random: SimulationRandom
    private var sockets: [ClientSocket?]
    private var calls: [(stream: Int32, machine: Int, completion: Completion)] = []
    private(set) var lastStream: Int32 = 0
    private(set) var isStopped = false

    init(name: String, simulation: Simulation, random: SimulationRandom) {
        self.name = name
        self.simulation = simulation
        self.random = random
        sockets = Array(repeating: nil, count: simulation.machines.count)
    }

    func anyMachine() -> Int { random.below(sockets.count) }

    /// Terminates the client's process. The nodes of half of the clients do not notice that.
    func stop() {
        isStopped = true
        let isSilent = random.chance(perMille: 500)
        for case let socket? in sockets { if isSilent { socket.closeClientEnd() } else { close(socket.machine) } }
    }

    /// Calls `body` after a random time, unless the client has stopped by then.
    func pause(_ time: ClosedRange<UInt64>, _ body: @escaping () -> Void) {
        simulation.after(random.between(time)) { [unowned self] in if !isStopped { body() } }
    }

    /// Sends a call. `completion` is not called after `stop`.
    func call(_ method: GRPCMethod, _ message: ByteSlice, at machine: Int, _ completion: @escaping Completion) {
        lastStream += 1
        let stream = lastStream
        var headers = CallHeaders()
        headers[.path] = method.path
        headers[.clientID] = ByteString(name)
        calls.append((stream, machine, completion))
        simulation.logEvent(name, "calls", "#\(stream) \(method) at node \(machine + 1)")
        let input = CallInput(.begin, stream: stream, headers: headers, message: message)
        simulation.transmitRequest(input.frame, over: connect(to: machine))
        pause(Self.timeouts) { [unowned self] in
            if calls.contains(where: { $0.stream == stream }) { close(machine) }
        }
    }

    /// Gives up a call whose response has come, as if that were still on its way. The connection stays open.
    func cancel(_ stream: Int32, at machine: Int) {
        guard let socket = sockets[machine], !socket.isClosed else { return }
        simulation.logEvent(name, "gives up", "#\(stream)")
        simulation.transmitRequest(CallInput(.cancel, stream: stream).frame, over: socket)
    }

    func close(_ machine: Int) {
        if let socket = sockets[machine], !socket.isClosed { simulation.clientCloses(socket) }
    }

    private func connect(to machine: Int) -> ClientSocket {
        if let socket = sockets[machine], !socket.isClosed { return socket }
        let socket = simulation.open(name, to: machine)
        var assembler = FrameAssembler(maximumFrame: CallInput.maximumMessageBytes, bufferSize: 2048)
        socket.receiver = ClientSocket.Receiver(
            receive: { [unowned self] bytes in
                assembler.append(bytes)
                while let frame = try assembler.next() {
                    let output = try CallOutput(frame: frame)
                    complete(output.stream, try output.messages().map(ProtobufMessage.init))
                }
            },
            closed: { [unowned self] in for call in calls where call.machine == machine { complete(call.stream, []) } },
            listener: .grpc)
        sockets[machine] = socket
        return socket
    }

    private func complete(_ stream: Int32, _ responses: [ProtobufMessage]) {
        guard !isStopped, let position = calls.firstIndex(where: { $0.stream == stream }) else { return }
        do {
            let status = try responses.first?.message(1)
            let code = status.flatMap { GRPCCode(rawValue: $0.integer(1)) }
            let reason = try status?.text(2)
            simulation.logEvent(name, "gets", "#\(stream) \(reason ?? "no answer")")
            // A node that is behind may not know the topic.
            guard [nil, .ok, .messageNotFound, .invalidReceipt, .unavailable, .topicNotFound].contains(code) else {
                throw ViolationError("a call fails: \(reason ?? "")")
            }
            try calls.remove(at: position).completion(code, responses)
        } catch {
            simulation.fail("\(error) (\(name))")
        }
    }
}

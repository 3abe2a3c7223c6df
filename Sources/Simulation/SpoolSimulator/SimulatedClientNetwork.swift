import HoldfastAMQPWire
import HoldfastBytes
import HoldfastClient
import HoldfastSimulatedIO
import HoldfastSimulator

/// Gives the client's state machines simulated time and connections. The last two digits of a port are a node's id.
final class SimulatedClientNetwork: RunnableNetwork {
    private let simulation: Simulation
    private var generator: SimulationRandom
    private var streams: [Stream] = []
    private var completions = Deque<() -> Void>()
    /// Opens a socket when its first bytes show the protocol.
    var dial: (BrokerAddress, _ isAMQP: Bool) -> any Socket
    /// Decides whether a connection breaks. It is asked after a send and before a receive.
    var shouldBreak = { false }
    /// Provides the client's OAuth token.
    var token = { "" }
    /// Whether the client's process has exited. All connections fail from then on.
    private var isClosed = false

    init(_ simulation: Simulation, seed: UInt64, logsIn: Bool = false) {
        self.simulation = simulation
        generator = SimulationRandom(seed: seed)
        dial = { simulation.connect(to: Int($0.port % 100), isAMQP: $1, logsIn: logsIn) }
    }

    var now: Instant { Instant(sinceStart: .seconds(1) + .microseconds(simulation.now)) }
    var wallMilliseconds: Int64 { 1_700_000_000_000 + (now - .zero).wholeMilliseconds }
    func random() -> UInt64 { generator.next() }

    func connect(to address: BrokerAddress, handler: any StreamHandler) -> any ClientStream {
        streams.append(Stream(address, handler))
        return streams[streams.count - 1]
    }

    func compute<Value: Sendable>(_ work: @escaping @Sendable () -> Value, then completion: @escaping (Value) -> Void) {
        completions.append { completion(work()) }
    }

    func password(of credentials: SASLCredentials, _ completion: @escaping Completion<String>) -> () -> Void {
        var isCancelled = false
        completions.append { [self] in if !isCancelled { completion(.success(token())) } }
        return { isCancelled = true }
    }

    /// Terminates the client's process. With `isSilent`, the nodes are not notified, as after a power failure.
    func close(isSilent: Bool) {
        isClosed = true
        for stream in streams { stream.socket.take()?.close(isSilent: isSilent) }
    }

    func run(_ engine: ClientEngine, until isDone: () -> Bool) { Self.run([engine], in: simulation, until: isDone) }

    /// Runs the simulation, and engines that have such a network, until `isDone` returns true or a violation occurs.
    static func run(_ engines: [ClientEngine], in simulation: Simulation, until isDone: () -> Bool) {
        let networks = engines.compactMap { $0.network as? SimulatedClientNetwork }
        while true {
            for network in networks { network.serve() }
            let pause = engines.compactMap { engine in engine.runTimers().map { $0 - engine.now } }.min()
            if networks.contains(where: \.hasWork) { continue }
            if isDone() || simulation.violation != nil { return }
            _ = simulation.wait(microseconds: UInt64(min(pause ?? .seconds(1), .seconds(1)).wholeMicroseconds + 1)) {
                networks.contains(where: \.hasWork) || isDone()
            }
        }
    }

    private var hasWork: Bool {
        !completions.isEmpty
            || streams.contains { stream in
                isClosed || !stream.unsent.isEmpty || stream.socket.map { $0.isClosed || !$0.received.isEmpty } == true
            }
    }

    /// Passes all bytes and completions that are due.
    func serve() {
        while let completion = completions.popFirst() { completion() }
        for stream in streams where !serve(stream) {
            let handler = stream.handler
            stream.close()
            handler?.onFailure(.lost("the connection to \(stream.address) has ended"))
        }
        streams.removeAll { $0.handler == nil }
    }

    /// Passes the bytes of both directions. Returns false if the connection has ended.
    private func serve(_ stream: Stream) -> Bool {
        if !isClosed, let first = stream.unsent.first {
            if stream.socket == nil {
                stream.isAMQP = first == AMQPFrame.protocolHeader
                stream.socket = dial(stream.address, stream.isAMQP)
            }
            for bytes in exchange(&stream.unsent, with: []) {
                stream.socket?.send(bytes.dropFirst(stream.isAMQP ? 0 : 4).detached())
            }
            stream.handler?.onDrained()
            if shouldBreak() { return false }
        }
        while let socket = stream.socket, !socket.received.isEmpty {
            if shouldBreak() || isClosed { return false }
            var rest = socket.received.removeFirst()
            while !rest.isEmpty, let handler = stream.handler {
                let buffer = handler.receiveBuffer()
                let part = rest.slice(0, min(rest.count, buffer.count))
                part.withUnsafeBytes { buffer.copyMemory(from: $0) }
                rest = rest.dropFirst(part.count)
                handler.onReceived(part.count)
            }
        }
        return !isClosed && stream.socket?.isClosed != true
    }

    private final class Stream: ClientStream {
        let address: BrokerAddress
        var handler: (any StreamHandler)?
        var socket: (any Socket)?
        var isAMQP = false
        /// Queued bytes. For a Kafka port, each slice is one request.
        var unsent: [ByteSlice] = []

        init(_ address: BrokerAddress, _ handler: any StreamHandler) {
            self.address = address
            self.handler = handler
        }

        func send(_ bytes: ByteSlice) { if handler != nil { unsent.append(bytes) } }

        func close() {
            handler = nil
            unsent = []
            socket.take()?.close(isSilent: false)
        }
    }
}

import HoldfastBytes
import HoldfastBlockingClient
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastNode
import HoldfastPorts
import HoldfastSimulator
import HoldfastSpool

/// A client's end of a simulated connection.
protocol Socket: AnyObject {
    var received: [ByteSlice] { get set }
    var isClosed: Bool { get }
    /// Sends bytes. A Kafka port expects one request at a time, without its length prefix.
    func send(_ bytes: ByteSlice)
    func close(isSilent: Bool)
}

extension BlockingClientSocket: Socket {}

/// Gives a forwarder simulated time and connections. Each wait runs the simulation, and may end in an injected crash.
final class SimulatedHost: ForwarderHost, ClientNetwork {
    fileprivate let process: SpoolProcess
    fileprivate unowned let run: SpoolRun
    /// Whether Kafka connections lead to the spool's own node.
    private let isLocal: Bool

    init(_ process: SpoolProcess, in run: SpoolRun, isLocal: Bool = false) {
        (self.process, self.run, self.isLocal) = (process, run, isLocal)
    }

    var now: Instant { Instant(sinceStart: .seconds(1) + .microseconds(run.simulation.now)) }
    var wallMilliseconds: Int64 { process.kafka.hub.node.clock.wallMilliseconds }
    func random() -> UInt64 { run.random.next() }

    func pause(for duration: Duration) {
        _ = run.simulation.wait(microseconds: UInt64(duration.wholeMicroseconds)) { !process.isRunning }
    }

    /// Runs the simulation until `isDone` is true. Returns false on timeout. Throws after a crash or a violation.
    fileprivate func wait(milliseconds: Int, until isDone: () -> Bool) throws(ConnectionError) -> Bool {
        let limit = UInt64(milliseconds).converted(from: .milliseconds, to: .microseconds)
        let isInTime = run.simulation.wait(microseconds: limit) { isDone() || !process.isRunning }
        if process.isRunning { run.maybeCrash() }
        guard process.isRunning, run.simulation.violation == nil else { throw ConnectionError("the spool has ended") }
        return isInTime
    }

    func clusterConnection() throws -> LeaderConnection {
        try LeaderConnection(bootstrap: run.settings.cluster, settings: run.settings.client, network: self)
    }

    func localConnection() throws -> LeaderConnection {
        let network = SimulatedHost(process, in: run, isLocal: true)
        return try LeaderConnection(bootstrap: [run.settings.cluster[0]], settings: ClientSettings(), network: network)
    }

    func connect(to address: BrokerAddress) throws -> any ByteStream { try stream(to: address, isAMQP: true) }

    func connect(to address: BrokerAddress, timeoutMilliseconds: Int) throws(ConnectionError) -> any ClientStream {
        try stream(to: address, isAMQP: false)
    }

    /// Opens a stream. The last two digits of the port are the id of the simulated node.
    private func stream(to address: BrokerAddress, isAMQP: Bool) throws(ConnectionError) -> SimulatedStream {
        guard process.isRunning else { throw ConnectionError("the spool has ended") }
        if isLocal { return SimulatedStream(LocalSocket(to: process), self) }
        return SimulatedStream(run.simulation.connect(to: Int(address.port % 100), isAMQP: isAMQP), self)
    }

    func post(_ body: @escaping @Sendable (Backlog) -> Void) {
        process.soon { [unowned process] in process.backlog.map(body) }
    }

    func call(_ body: @escaping @Sendable (Backlog, @escaping () -> Void) -> Void) throws {
        var isCompleted = false
        process.soon { [unowned process] in process.backlog.map { body($0) { isCompleted = true } } }
        if try wait(milliseconds: 20_000, until: { isCompleted }) { return }
        run.simulation.fail("spool: the event loop does not answer its forwarder")
        throw ConnectionError("the spool has ended")
    }
}

private final class SimulatedStream: ClientStream, ByteStream {
    private let socket: any Socket
    private let host: SimulatedHost
    private var assembler = FrameAssembler(maximumFrame: 16 << 20, bufferSize: 2048)

    init(_ socket: any Socket, _ host: SimulatedHost) { (self.socket, self.host) = (socket, host) }

    deinit { socket.close(isSilent: host.process.hasVanished) }

    func send(_ bytes: ByteSlice, timeoutMilliseconds: Int) throws(ConnectionError) {
        var (rest, frames) = (bytes, [ByteSlice]())
        while !rest.isEmpty {
            frames.append(rest.slice(4, Int(rest.uint32(at: 0))))
            rest = rest.dropFirst(4 + frames[frames.count - 1].count)
        }
        try send(frames)
    }

    func send(_ pieces: [ByteSlice]) throws(ConnectionError) {
        guard host.process.isRunning else { throw ConnectionError("the spool has ended") }
        for piece in pieces { socket.send(piece.detached()) }
    }

    /// Returns the next bytes; nil on timeout. May inject a broken connection, before or after the bytes arrive.
    private func chunk(milliseconds: Int) throws(ConnectionError) -> ByteSlice? {
        try maybeBreak()
        guard try host.wait(milliseconds: milliseconds, until: { !socket.received.isEmpty || socket.isClosed }) else {
            return nil
        }
        try maybeBreak()
        guard !socket.received.isEmpty else { throw ConnectionError("the node has closed the connection", .closed) }
        return socket.received.removeFirst()
    }

    private func maybeBreak() throws(ConnectionError) {
        guard socket is BlockingClientSocket, host.run.shouldBreakLink() else { return }
        socket.close(isSilent: false)
        throw ConnectionError("the connection has broken")
    }

    func receive() throws -> ByteSlice {
        guard let chunk = try chunk(milliseconds: host.run.settings.client.requestTimeoutMilliseconds) else {
            throw ConnectionError("the node has not answered")
        }
        return chunk
    }

    func receiveFrame(maximum: Int, timeoutMilliseconds: Int) throws(ConnectionError) -> ByteSlice? {
        while true {
            do throws(FrameError) {
                if let frame = try assembler.next() { return frame }
            } catch {
                host.run.simulation.fail("spool: \(error)")
                throw ConnectionError("\(error)")
            }
            guard let chunk = try chunk(milliseconds: timeoutMilliseconds) else { return nil }
            assembler.append(chunk)
        }
    }
}

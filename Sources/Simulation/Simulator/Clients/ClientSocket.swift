import HoldfastAMQPGateway
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastNode
import HoldfastRocketMQGateway
import HoldfastSimulatedIO

/// Connection between a client and the process on a machine, with the state of both ends.
final class ClientSocket: ClientConnection {
    let number: Int
    let machine: Int
    let incarnation: Int
    /// Name of the client.
    let client: String
    private unowned let simulation: Simulation

    // State of the broker's end.
    private var link: ClientLink?
    private var backlog: [ByteSlice] = []
    /// Number of requests that have arrived while the process was paused, and that it has not handled yet.
    var frozenRequests = 0
    private var isReading = true
    /// Number of bytes that the node has read before it closed the connection.
    private(set) var readBytes = 0
    private(set) var hasSessionEnded = false
    /// Whether the broker's process has exited while the connection was open and intact.
    private(set) var hasDiedWithProcess = false

    /// True if a fault has dropped bytes. The connection then delivers nothing more.
    var isBroken = false

    // State of the client's end.
    private var assembler = FrameAssembler(maximumFrame: 16 << 20, bufferSize: 2048)
    private var calls: [PendingCall] = []
    private(set) var isClosed = false
    /// Number of bytes that an `AMQPClient` has sent.
    var requestBytes = 0
    var lastRequestArrival: UInt64 = 0
    var lastResponseArrival: UInt64 = 0

    /// Callbacks of a client that parses the byte stream itself; nil for a `KafkaClient`.
    var receiver: Receiver?
    /// Whether the connection goes to a Kafka or AMQP port that requires authentication.
    var mustLogIn = false

    struct Receiver {
        let receive: (ByteSlice) throws -> Void
        let closed: () -> Void
        var listener = Listener.amqp
        /// Called when the node reads the next request.
        var onRead: (() -> Void)?
    }

    enum Listener { case kafka, amqp, rocketMQ, grpc }

    struct PendingCall {
        let correlation: Int32
        /// Called with the response frame, without its length prefix, or with nil if the connection closes first.
        let completion: (ByteSlice?) -> Void
    }

    init(number: Int, machine: Machine, client: String, simulation: Simulation) {
        self.number = number
        self.machine = machine.number
        incarnation = machine.incarnation
        self.client = client
        self.simulation = simulation
    }

    var queuedBytes: Int { 0 }
    var hasUnreadInput: Bool { frozenRequests > 0 || !backlog.isEmpty }
    var hasClientClosed: Bool { isClosed }
    var clientHost: ByteString { receiver == nil ? "client" : "127.0.0.1" }

    // MARK: The broker's end

    func send(_ pieces: [StoredBytes]) {
        var writer = ByteWriter()
        for piece in pieces {
            switch piece {
            case .memory(let slice): writer.bytes(slice)
            case .file(let file, let offset, let length):
                do {
                    writer.bytes(try simulation.machines[machine].disk.read(file, offset: offset, count: length))
                } catch {
                    return close(reason: "\(error)")
                }
            }
        }
        simulation.transmitResponse(writer.finish(), over: self)
    }

    func setReading(_ enabled: Bool) {
        isReading = enabled
        // Deliver the backlog in a later event: as with a real socket, the caller must not be re-entered.
        guard receiver != nil else { return readBacklog() }
        if enabled, !backlog.isEmpty { simulation.runOnBroker(of: self, after: 0) { self.readBacklog() } }
    }

    private func readBacklog() {
        while isReading, let link, !backlog.isEmpty { pass(backlog.removeFirst(), to: link) }
    }

    private func pass(_ request: ByteSlice, to link: ClientLink) {
        receiver?.onRead?()
        if link.isOpen { readBytes += request.count }
        link.receive(request)
    }

    func close(reason: String) {
        simulation.logEvent("node \(machine + 1)", "closes", "connection \(number): \(reason)")
        simulation.brokerClosed(self)
    }

    func arrived(_ request: ByteSlice, at machine: Machine) {
        guard let link = self.link ?? open(at: machine) else { return }
        self.link = link
        if isReading, backlog.isEmpty { pass(request, to: link) } else { backlog.append(request) }
    }

    private func open(at machine: Machine) -> ClientLink? {
        if machine.gateways?.outage != nil {
            simulation.coverage[.connectionRefused] += 1
            close(reason: "the client ports are closed")
            endSession()
            return nil
        }
        let user = simulation.plan.mixed.has(.tenants) ? Tenants.user(ofClient: client) : nil
        // A real node that lacks the rules does not know the user either, and refuses the login.
        if user != nil, machine.node?.replica.broker.acls.entries.isEmpty == true {
            close(reason: "the node does not know the user yet")
            endSession()
            return nil
        }
        switch receiver?.listener ?? .kafka {
        case .kafka:
            let listener = (mustLogIn ? KafkaListener.sasl : .plain).listener
            return machine.kafka.map { $0.hub.open(self, by: listener, of: $0, user: user) }
        case .amqp:
            let listener = AMQPListener.plain.listener(needsAuthentication: mustLogIn)
            return machine.amqp.flatMap { machine.gateways?.open(self, by: listener, of: $0, user: user) }
        case .grpc:
            let listener = RocketMQListener.plain.listener(needsAuthentication: false)
            return machine.rocketMQ.flatMap { machine.gateways?.open(self, by: listener, of: $0.grpc, user: user) }
        case .rocketMQ:
            let listener = RocketMQListener.plain.listener(needsAuthentication: false)
            return machine.rocketMQ.flatMap { machine.gateways?.open(self, by: listener, of: $0, user: user) }
        }
    }

    /// Called just before the broker's process exits, which closes all its links.
    func onProcessEnding() { if !isBroken, link?.isOpen == true { hasDiedWithProcess = true } }

    /// Ends the broker's side of the connection. `isNoticed` is false if the broker's process has exited.
    func endSession(isNoticed: Bool = true) {
        hasSessionEnded = true
        if isNoticed { link?.connectionEnded() }
        link = nil
        backlog = []
    }

    // MARK: The client's end

    func expect(_ correlation: Int32, _ completion: @escaping (ByteSlice?) -> Void) {
        calls.append(PendingCall(correlation: correlation, completion: completion))
    }

    func isWaiting(for correlation: Int32) -> Bool { calls.contains { $0.correlation == correlation } }

    func receive(_ bytes: ByteSlice) throws {
        if let receiver { return try receiver.receive(bytes) }
        assembler.append(bytes)
        while !isClosed, let frame = try assembler.next() {
            guard !calls.isEmpty, frame.count >= 4 else { throw ViolationError("a response nobody asked for") }
            let call = calls.removeFirst()
            guard frame.int32(at: 0) == call.correlation else {
                throw ViolationError(
                    "node \(machine + 1) answered request \(frame.int32(at: 0)) of connection \(number) "
                        + "before request \(call.correlation)")
            }
            call.completion(frame)
        }
    }

    /// Closes the client's end, and completes all pending calls with nil.
    func closeClientEnd() {
        guard !isClosed else { return }
        isClosed = true
        receiver?.closed()
        let pending = calls
        calls = []
        for call in pending { call.completion(nil) }
    }
}

/// Violation that a client has found in a response.
struct ViolationError: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}

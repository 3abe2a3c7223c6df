import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode

/// A client from another module that makes blocking calls. While it waits, it runs the simulation itself
/// (`Simulation.wait`). So it needs no thread, and the run still depends only on the seed.
package protocol BlockingClient: AnyObject {
    /// Called at each start of a node, before it accepts connections.
    func configure(_ hub: GatewayHub)
    /// Called when the nodes have started, before the first fault.
    func prepare()
    /// Works while faults happen, until the time `end` in microseconds.
    func work(until end: UInt64)
    /// Completes the client's work and checks the result. Called after the faults, when a majority serves again.
    func finish()
}

extension BlockingClient {
    package func configure(_ hub: GatewayHub) {}
}

extension Simulation {
    /// Name of the only queue that a blocking client may declare. The run deletes it after `finish`.
    package static let guestQueue = "jobs"

    /// Runs until `isDone` returns true. Returns false if a violation occurs or `microseconds` pass first.
    package func wait(microseconds: UInt64, until isDone: () -> Bool) -> Bool {
        run(until: now + microseconds, isDone)
    }

    /// Connects to the node with the id `node`. With `logsIn`, the port requires authentication.
    package func connect(to node: Int, isAMQP: Bool, logsIn: Bool = false) -> BlockingClientSocket {
        let socket = open("guest", to: node - 1)
        socket.mustLogIn = logsIn
        return BlockingClientSocket(socket, isAMQP: isAMQP, in: self)
    }
}

/// Blocking client's end of a connection to a node.
package final class BlockingClientSocket {
    private let socket: ClientSocket
    private weak var simulation: Simulation?
    /// Bytes that have arrived. The client removes them.
    package var received: [ByteSlice] = []

    fileprivate init(_ socket: ClientSocket, isAMQP: Bool, in simulation: Simulation) {
        self.socket = socket
        self.simulation = simulation
        socket.receiver = .init(
            receive: { [weak self] in self?.received.append($0) }, closed: {}, listener: isAMQP ? .amqp : .kafka)
    }

    package var isClosed: Bool { socket.isClosed }

    /// Sends bytes. A Kafka port expects one request at a time, without its length prefix.
    package func send(_ bytes: ByteSlice) { if !isClosed { simulation?.transmitRequest(bytes, over: socket) } }

    /// Closes the connection. The node still serves requests in flight. With `isSilent`, the node is not notified.
    package func close(isSilent: Bool) {
        if isClosed { return }
        if isSilent { socket.closeClientEnd() } else { simulation?.clientCloses(socket) }
    }
}

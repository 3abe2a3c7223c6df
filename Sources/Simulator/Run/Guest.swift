import HoldfastBytes
import HoldfastNode

/// A client from another module that makes blocking calls. While it waits, it runs the simulation itself
/// (`Simulation.wait`). So it needs no thread, and the run still depends only on the seed.
package protocol Guest: AnyObject {
    /// Called when the nodes have started, before the first fault.
    func prepare()
    /// Works while faults happen, until the time `end` in microseconds.
    func work(until end: UInt64)
    /// Called when a healthy majority serves again. Completes the work, and checks it.
    func finish()
}

extension SimulationPlan {
    /// Plan in which a guest takes the place of most other clients.
    package init(forGuest seed: UInt64) {
        self.init(seed: seed)
        (queues, groups, compaction, transactors) = (nil, nil, nil, 0)
        faults.removeAll { [.crashAtAnswer, .leaderFrozen].contains($0) }
        (producers, consumers, maximumValueBytes) = (1, 0, 16)
        produceInterval = max(produceInterval, 100_000)
        settings.levels = SimulationPlan(seed: Self.firstSeedWithQueues).settings.levels
    }
}

extension Simulation {
    /// Runs until `isDone` returns true. Returns false if a violation or the end of the time comes first.
    package func wait(microseconds: UInt64, until isDone: () -> Bool) -> Bool {
        run(until: now + microseconds, isDone)
    }

    /// `node` is a node's id.
    package func connect(to node: Int, isAMQP: Bool) -> GuestSocket {
        GuestSocket(open("guest", to: node - 1), isAMQP: isAMQP, in: self)
    }
}

/// A guest's end of a connection to a node.
package final class GuestSocket {
    private let socket: ClientSocket
    private weak var simulation: Simulation?
    /// Bytes that have arrived. The guest removes them.
    package var received: [ByteSlice] = []

    fileprivate init(_ socket: ClientSocket, isAMQP: Bool, in simulation: Simulation) {
        (self.socket, self.simulation) = (socket, simulation)
        socket.receiver = .init(receive: { [weak self] in self?.received.append($0) }, closed: {}, isKafka: !isAMQP)
    }

    package var isClosed: Bool { socket.isClosed }

    /// A Kafka port takes one request at a time, without its length.
    package func send(_ bytes: ByteSlice) { if !isClosed { simulation?.carryRequest(bytes, over: socket) } }

    /// The node still serves the requests that are on their way. With `isSilent`, it never learns of the end.
    package func close(isSilent: Bool) {
        if isClosed { return }
        if isSilent { socket.closeClientEnd() } else { simulation?.clientCloses(socket) }
    }
}

import HoldfastBytes
import HoldfastClient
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
final class SimulatedHost: ForwarderHost {
    private let process: SpoolProcess
    private unowned let run: SpoolRun

    init(_ process: SpoolProcess, in run: SpoolRun) {
        self.process = process
        self.run = run
    }

    var now: Instant { Instant(sinceStart: .seconds(1) + .microseconds(run.simulation.now)) }
    func random() -> UInt64 { run.random.next() }

    func pause(for duration: Duration) {
        _ = run.simulation.wait(microseconds: UInt64(duration.wholeMicroseconds)) { !process.isRunning }
    }

    func clusterNetwork() throws -> any RunnableNetwork { try network(mayBreak: true) }
    func clusterConnection() throws -> LeaderConnection { LeaderConnection(run.settings.client, try clusterNetwork()) }

    func localConnection() throws -> LeaderConnection {
        let network = try network(mayBreak: false)
        network.dial = { [unowned process] _, _ in LocalSocket(to: process) }
        return LeaderConnection(ClientSettings(bootstrap: ["spool:1"]), network)
    }

    private func network(mayBreak: Bool) throws -> SimulatedClientNetwork {
        guard process.isRunning else { throw SpoolError("the spool has exited") }
        let network = SimulatedClientNetwork(run.simulation, seed: random())
        network.shouldBreak = { [unowned run] in
            run.maybeCrash()
            return mayBreak && run.shouldBreakLink()
        }
        process.networks.append(network)
        return network
    }

    func post(_ body: @escaping @Sendable (Backlog) -> Void) {
        process.soon { [unowned process] in process.backlog.map(body) }
    }

    func call(_ body: @escaping @Sendable (Backlog, @escaping () -> Void) -> Void) throws {
        var isCompleted = false
        process.soon { [unowned process] in process.backlog.map { body($0) { isCompleted = true } } }
        _ = run.simulation.wait(microseconds: 20_000_000) { isCompleted || !process.isRunning }
        if process.isRunning, run.simulation.violation == nil {
            if !isCompleted { run.simulation.fail("spool: the event loop does not answer its forwarder") }
            run.maybeCrash()
        }
        guard process.isRunning, run.simulation.violation == nil else { throw SpoolError("the spool has exited") }
    }
}

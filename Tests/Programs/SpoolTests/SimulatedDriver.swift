import HoldfastBytes
import HoldfastCPosix
import HoldfastLockstep
import HoldfastSimulator

@testable import HoldfastClient
@testable import HoldfastSpoolSimulator

/// Runs a simulated cluster without faults on the thread of a whole client.
final class SimulatedDriver: ClientDriver, BlockingClient, @unchecked Sendable {
    let jobs: JobQueue
    let network: SimulatedClientNetwork
    private let simulation = Simulation(plan: SimulationPlan(seed: 1, fixing: SimulationPlan.quiet))
    private var sockets: [any Socket] = []
    private var serve: (() -> Void)?

    /// Runs `body` with a client of a new cluster. The suite needs the trait `.lockstep`.
    static func withClient(
        _ change: (inout ClientSettings) -> Void = { _ in }, _ body: (Holdfast, SimulatedDriver) async throws -> Void
    ) async throws {
        Lockstep.shared.requireCurrent()
        let (driver, nodes) = (try SimulatedDriver(), (1...3).map { "node\($0):900\($0)" })
        var settings = ClientSettings(bootstrap: nodes, amqp: nodes)
        change(&settings)
        let client = Holdfast(try ClientRuntime(settings, network: driver))
        try await body(client, driver)
        try await client.shutdown()
    }

    private init() throws {
        (jobs, network) = (try JobQueue(), SimulatedClientNetwork(simulation, seed: 1))
        network.dial = { [unowned self, dial = network.dial] in
            sockets.append(dial($0, $1))
            return sockets[sockets.count - 1]
        }
    }

    func breakConnections() { jobs.post { for socket in self.sockets { socket.close(isSilent: false) } } }

    var now: Instant { network.now }
    var wallMilliseconds: Int64 { network.wallMilliseconds }
    func random() -> UInt64 { network.random() }
    func password(of credentials: SASLCredentials, _ done: @escaping Completion<String>) -> () -> Void {
        fatalError("no authentication")
    }
    func close() { network.close(isSilent: false) }

    func connect(to address: BrokerAddress, handler: any StreamHandler) -> any ClientStream {
        network.connect(to: address, handler: handler)
    }

    func compute<Value: Sendable>(_ work: @escaping @Sendable () -> Value, then completion: @escaping (Value) -> Void) {
        network.compute(work, then: completion)
    }

    func run(_ engine: ClientEngine, until isDone: () -> Bool) {
        withoutActuallyEscaping(isDone) { isDone in
            serve = { [self] in
                var isFinished = false
                while !isFinished {
                    isFinished = Lockstep.shared.whenSuspended {
                        takeStep(engine)
                        return isDone() || simulation.violation != nil
                    }
                }
            }
            simulation.blockingClient = self
            _ = simulation.run()
        }
    }

    /// Runs the posted jobs. Without any, lets 2 ms of simulated time pass.
    private func takeStep(_ engine: ClientEngine) {
        var entry = pollfd(fd: jobs.descriptor, events: Int16(POLLIN), revents: 0)
        if poll(&entry, 1, 0) == 0 { _ = simulation.wait(microseconds: 2_000) { false } }
        jobs.run()
        network.serve()
        _ = engine.runTimers()
    }

    func prepare() {
        serve.take()?()
        simulation.fail("the test ends before the faults")
    }

    func work(until end: UInt64) {}
    func finish() {}
}

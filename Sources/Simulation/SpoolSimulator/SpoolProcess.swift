import HoldfastAMQPGateway
import HoldfastAccess
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastNode
import HoldfastRocketMQGateway
import HoldfastSimulatedIO
import HoldfastSimulator
import HoldfastSpool
import HoldfastSystemIO

/// One process of a simulated spool: the event loop around its node, from a start until a crash.
final class SpoolProcess: SpoolLoop {
    private struct Log: SpoolLog {
        unowned let simulation: Simulation

        func log(_ level: LogLevel, _ event: String, _ fields: @autoclosure () -> LogFields) {
            simulation.logEvent("spool", event, fields().map { "\($0.key)=\($0.value)" }.joined(separator: " "))
        }
    }

    /// Time that a disk operation takes, in microseconds.
    private static let diskMicroseconds: UInt64 = 300

    unowned let simulation: Simulation
    let kafka: KafkaGateway
    private let machine: SimulatedCluster
    private(set) var backlog: Backlog?
    /// Forwarders of the routes; empty until the node leads.
    private(set) var forwarders: [Forwarder] = []
    private var hooks: [() -> Void] = []
    private var isTurnDue = false
    private(set) var isRunning = true
    /// Networks of the forwarders. They end with the process.
    var networks: [SimulatedClientNetwork] = []

    /// Creates the process around the node of `machine`, which has just started.
    init(on machine: SimulatedCluster, in run: SpoolRun) throws {
        self.machine = machine
        simulation = run.simulation
        var amqpSettings = AMQPSettings()
        amqpSettings.isSpool = true
        var rocketMQSettings = RocketMQSettings()
        rocketMQSettings.isSpool = true
        kafka = machine.member(1).serve(amqp: amqpSettings, rocketMQ: rocketMQSettings).kafka
        let file = try SpoolFile(machine.member(1).disk, nil)
        let log = Log(simulation: simulation)
        backlog = Backlog(kafka, self, log, run.settings, file, at: Address(host: "spool", port: 1))
        backlog?.start { [unowned self, unowned run] route in
            let host = SimulatedHost(self, in: run)
            forwarders.append(Forwarder(route, host, run.settings, file, OpenTransactions(), log))
        }
    }

    /// Terminates the process. A forwarder may be waiting; all its calls fail from now on.
    func crash(losesPower: Bool, vanishes: Bool) {
        isRunning = false
        for network in networks { network.close(isSilent: vanishes) }
        machine.crash(machine.member(1), losesPower: losesPower)
        backlog = nil
        forwarders = []
        hooks = []
    }

    func after(_ delay: Duration, _ action: @escaping () -> Void) {
        simulation.after(UInt64(delay.wholeMicroseconds)) { [weak self] in
            guard let self, isRunning else { return }
            action()
            turn()
        }
    }

    func soon(_ work: @escaping () -> Void) { after(.zero, work) }
    func onTurnEnd(_ hook: @escaping () -> Void) { hooks.append(hook) }

    /// Ends a turn of the event loop. Disk operations follow later, one by one, so that a crash can come in between.
    func turn() {
        guard isRunning else { return }
        for hook in hooks { hook() }
        machine.member(1).endTurn()
        if let fault = machine.member(1).fault { return simulation.fail("the spool has stopped: \(fault)") }
        if isTurnDue { return }
        isTurnDue = true
        simulation.after(Self.diskMicroseconds) { [weak self] in
            guard let self, isRunning else { return }
            isTurnDue = false
            if machine.step() { turn() }
        }
    }
}

/// Connection of a program on the spool's machine. It has no delay, and breaks only when the spool crashes.
final class LocalSocket: ClientConnection, Socket {
    private unowned let process: SpoolProcess
    private var link: ClientLink?
    var received: [ByteSlice] = []
    private(set) var isClosed = false

    init(to process: SpoolProcess, by listener: ClientListener = KafkaListener.plain.listener) {
        self.process = process
        let hub = process.kafka.hub
        guard let gateway = hub.gateways.first(where: { $0.listeners.contains(listener) }) else {
            fatalError("the spool has no listener \(listener.name)")
        }
        link = hub.open(self, by: listener, of: gateway)
    }

    // MARK: The program's end

    func send(_ bytes: ByteSlice) { process.soon { [weak self] in self?.link?.receive(bytes) } }

    func close(isSilent: Bool) {
        isClosed = true
        guard let link = link.take(), process.isRunning else { return }
        process.soon { link.connectionEnded() }
    }

    // MARK: The spool's end

    var queuedBytes: Int { 0 }
    var clientHost: ByteString { "127.0.0.1" }

    func send(_ pieces: [StoredBytes]) {
        do {
            received += try pieces.map(process.read)
        } catch {
            close(reason: "\(error)")
        }
    }

    /// Does nothing: the clients send little, and the link buffers what it cannot serve yet.
    func setReading(_ enabled: Bool) {}
    func close(reason: String) { close(isSilent: false) }
}

extension SpoolProcess {
    fileprivate func read(_ piece: StoredBytes) throws -> ByteSlice {
        switch piece {
        case .memory(let slice): slice.detached()
        case .file(let file, let offset, let length):
            try machine.member(1).disk.read(file, offset: offset, count: length)
        }
    }
}

import HoldfastBytes
import HoldfastCPosix
import HoldfastKafkaWire
import HoldfastLockstep
import HoldfastTestSupport

@testable import HoldfastClient

/// A simulated network to a `FakeCluster`. Its clock moves only when a call waits or a test moves it.
final class FakeNetwork: ClientDriver, @unchecked Sendable {
    private(set) var now = Instant(sinceStart: .seconds(1)) { didSet { cluster.now = now } }
    let wallMilliseconds: Int64 = 1_700_000_000_000
    private var generator = SplitMix64(seed: 7)
    let cluster: FakeCluster
    let jobs: JobQueue
    /// True holds back the answers to produce requests.
    var holdsAnswers = false
    /// Time until a node that is down refuses a connection.
    var refusalMilliseconds = 3
    /// Whether the clock of a client from `client` may move.
    let isClockRunning = Locked(true)
    private let calls = Locked<CallTable?>(nil)
    private var streams: [FakeStream] = []
    private var completions: [() -> Void] = []

    init(_ cluster: FakeCluster) throws { (self.cluster, jobs) = (cluster, try JobQueue()) }

    /// Returns a whole client, whose thread runs this network. The suite needs the trait `.lockstep`.
    func client(_ change: (inout ClientSettings) -> Void = { _ in }) throws -> Holdfast {
        Lockstep.shared.requireCurrent()
        var settings = ClientSettings(bootstrap: FakeCluster.bootstrap)
        change(&settings)
        let runtime = try ClientRuntime(settings, network: self)
        calls.withLock { $0 = runtime.calls }
        return Holdfast(runtime)
    }

    /// Receiver of the newest connection.
    var lastHandler: (any StreamHandler)? { streams.last?.handler }

    func random() -> UInt64 { generator.next() }

    func compute<Value: Sendable>(_ work: @escaping @Sendable () -> Value, then completion: @escaping (Value) -> Void) {
        completions.append { completion(work()) }
    }

    /// The user's name selects the password, because the application's function would need real time.
    func password(of credentials: SASLCredentials, _ completion: @escaping Completion<String>) -> () -> Void {
        completions.append { completion(.success(credentials.user == "alice" ? "secret" : "wrong")) }
        return {}
    }

    func connect(to address: BrokerAddress, handler: any StreamHandler) -> any ClientStream {
        cluster.onConnect(address)
        let stream = FakeStream(address, self, handler)
        streams.append(stream)
        return stream
    }

    /// Does all that is due now. Returns the time of the next event.
    private func settle(_ engine: ClientEngine) -> Instant? {
        while true {
            let due = engine.runTimers()
            streams.removeAll { $0.handler == nil }
            if !completions.isEmpty {
                completions.removeFirst()()
            } else if !streams.contains(where: { $0.step() }) {
                return (streams.map(\.readyAt).filter { $0 > now } + (due.map { [$0] } ?? [])).min()
            }
        }
    }

    /// Runs `engine` on this thread for a simulated time, or until `isDone` returns true.
    func run(_ engine: ClientEngine, for duration: Duration, until isDone: () -> Bool = { false }) {
        let end = now + duration
        while case let next = settle(engine), !isDone(), now < end { now = min(next ?? end, end) }
    }

    func run(_ engine: ClientEngine, until isDone: () -> Bool) {
        var next: Instant?
        var isFinished = false
        while !isFinished {
            let isIdle = Lockstep.shared.whenSuspended {
                let hasProgressed = takeStep(engine, nextEvent: next)
                next = settle(engine)
                isFinished = isDone()
                return !hasProgressed
            }
            // A task can wait for a receipt or start the clock without posting a job, so the wait has a timeout.
            if isIdle, !isFinished { _ = hasJobs(withinMilliseconds: 5) }
        }
    }

    /// Runs the posted jobs. Without any, moves the clock if a call waits. Returns false if it has done neither.
    private func takeStep(_ engine: ClientEngine, nextEvent: Instant?) -> Bool {
        if hasJobs(withinMilliseconds: 0) {
            jobs.run()
            return true
        }
        let isWaiting = engine.isShuttingDown || calls.withLock { $0?.count ?? 0 } > 0
        guard let nextEvent, isWaiting, isClockRunning.withLock({ $0 }) else { return false }
        now = nextEvent
        return true
    }

    private func hasJobs(withinMilliseconds limit: Int32) -> Bool {
        var entry = pollfd(fd: jobs.descriptor, events: Int16(POLLIN), revents: 0)
        return poll(&entry, 1, limit) > 0
    }

    func close() { for stream in streams { stream.handler.take()?.onFailure(.shutDown) } }
}

private final class FakeStream: ClientStream {
    var handler: (any StreamHandler)?
    /// Time before which the client receives nothing.
    private(set) var readyAt = Instant.zero
    private let node: Int32
    private unowned let network: FakeNetwork
    private var inbox: [(frame: ByteSlice, isProduce: Bool)] = []
    private var failure: HoldfastError?
    private var isDraining = false
    private var session = FakeCluster.Session()

    init(_ address: BrokerAddress, _ network: FakeNetwork, _ handler: any StreamHandler) {
        (node, self.network, self.handler) = (network.cluster.node(at: address) ?? 0, network, handler)
        guard node == 0 || network.cluster.down.contains(node) else { return }
        failure = .unreachable("connection refused by \(address)")
        readyAt = network.now + .milliseconds(network.refusalMilliseconds)
    }

    func send(_ bytes: ByteSlice) {
        guard failure == nil, !network.cluster.down.contains(node) else { return }
        isDraining = true
        switch network.cluster.answer(bytes.dropFirst(4), node: node, session: &session) {
        case .frame(let answer): inbox.append((answer, bytes.load(4, as: Int16.self) == ApiKey.produce.rawValue))
        case .silence: break
        case .hangUp: failure = .lost("node \(node) closed the connection")
        }
        readyAt = max(readyAt, network.now + network.cluster.heldBack)
    }

    func close() { handler = nil }

    /// Makes one call to the handler. Returns false if there is none to make.
    func step() -> Bool {
        guard let handler, network.now >= readyAt else { return false }
        if exchange(&isDraining, with: false) {
            handler.onDrained()
        } else if let next = inbox.first, !(next.isProduce && network.holdsAnswers) {
            let buffer = handler.receiveBuffer()
            let count = min(buffer.count, next.frame.count)
            next.frame.slice(0, count).withUnsafeBytes { buffer.copyMemory(from: $0) }
            if count == next.frame.count { inbox.removeFirst() } else { inbox[0].frame = next.frame.dropFirst(count) }
            handler.onReceived(count)
        } else if failure != nil || network.cluster.down.contains(node) {
            self.handler.take()?.onFailure(failure ?? .lost("node \(node) closed the connection"))
        } else {
            return false
        }
        return true
    }
}

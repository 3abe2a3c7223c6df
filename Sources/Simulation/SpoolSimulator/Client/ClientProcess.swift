import HoldfastBytes
import HoldfastClient
import HoldfastSimulatedIO
import HoldfastSimulator

/// One life of a simulated application, with its own client. Subclasses do the work.
class ClientProcess {
    unowned let run: ClientRun
    /// Number of the application. Its next process has the same one.
    let slot: Int
    let number: Int
    let engine: ClientEngine
    private let network: SimulatedClientNetwork
    /// Time until which the process does not run, in microseconds.
    var pausedUntil: UInt64 = 0
    /// Whether the process has nothing more to do, or is being killed.
    var hasEnded = false
    /// Calls without a result: name and start time, by number.
    private var calls: [Int: (name: String, time: UInt64)] = [:]
    private var callCount = 0
    /// A token that the process fails to replace, and the time until which it does, in microseconds.
    private var staleToken: (text: String, end: UInt64)?

    required init(_ run: ClientRun, slot: Int) throws {
        run.processCount += 1
        self.run = run
        self.slot = slot
        number = run.processCount
        network = SimulatedClientNetwork(run.simulation, seed: run.random.next(), logsIn: run.issuer != nil)
        var settings = run.settings
        if run.issuer != nil { settings.credentials = .oauth { fatalError("the network provides the tokens") } }
        engine = try ClientEngine(settings, network: network)
        network.token = { [unowned self] in fetchToken() }
        network.shouldBreak = { [unowned run] in run.happens(.brokenConnection) }
        network.dial = { [unowned run, dial = network.dial] in LaggingSocket(dial($0, $1), run) }
    }

    var name: String { "\(Self.self) \(number)" }
    /// Name of a call that has waited since before `time`.
    func call(before time: UInt64) -> String? { calls.values.filter { $0.time < time }.map(\.name).min() }

    private func fetchToken() -> String {
        if let staleToken, run.simulation.now < staleToken.end { return staleToken.text }
        let token = run.issuer?.token(at: network.wallMilliseconds) ?? ""
        if run.happens(.staleToken) { staleToken = (token, run.simulation.now + run.random.between(0...8_000_000)) }
        return token
    }

    func start() {}
    /// Ends the work in an orderly way.
    func stop() { hasEnded = true }
    /// Closes the machines that are not services of the engine.
    func abort() {}

    /// Terminates the process. The nodes hear nothing more from it, but each call must still get its result.
    final func kill() {
        hasEnded = true
        network.close(isSilent: run.happens(.silentEnd))
        abort()
        engine.stop()
        network.run(engine) { true }
        engine.stop()
        if let call = call(before: .max) { fail("\(call) never ends") }
    }

    final func log(_ what: String, _ detail: @autoclosure () -> String = "") {
        run.simulation.logEvent(name, what, detail())
    }

    final func fail(_ reason: String) { run.simulation.fail("client: \(name): \(reason)") }

    /// Fails the run for a permanent error. A login with an expired token only ends the process.
    final func fail(_ action: String, with error: HoldfastError) {
        guard error.code == .authenticationFailed else { return fail("\(action) fails: \(error)") }
        hasEnded = true
    }

    final func chance(_ perMille: Int) -> Bool { run.random.chance(perMille: perMille) }

    /// Runs `action` after a random time of at most `milliseconds`.
    final func within(_ milliseconds: Int, _ action: @escaping () -> Void) {
        engine.after(.milliseconds(run.random.below(milliseconds + 1))) { if !self.hasEnded { action() } }
    }

    /// Checks that a call ends exactly once, and with no error that the faults do not explain.
    final func once<Value>(
        _ name: String, allowing codes: [HoldfastError.Code] = [], _ completion: @escaping Completion<Value>
    ) -> Completion<Value> {
        callCount += 1
        calls[callCount] = (name, run.simulation.now)
        return { [self, callCount] result in
            guard calls.removeValue(forKey: callCount) != nil else { return fail("\(name) ends twice") }
            if case .failure(let error) = result {
                log("error", "\(name): \(error)\(error.mayBeStored ? "; may be stored" : "")")
                if !error.isRetriable, !hasEnded, !codes.contains(error.code) { fail(name, with: error) }
            }
            completion(result)
        }
    }

    /// Adds a message to the history. Its value begins with its number.
    final func record(
        for topic: String, partitions: Int = ClientRun.partitions, padding: Int = 0, isIdempotent: Bool = true
    ) -> (record: ProducerRecord, token: SendToken) {
        let index = run.history.messages.count
        let partition = Int32(run.random.below(partitions))
        run.history.messages.append(
            .init(place: .init(topic: topic, partition: partition), sender: number, isIdempotent: isIdempotent))
        let value = Payload("\(index)" + String(repeating: " ", count: padding))
        return (ProducerRecord(topic: topic, partition: partition, value: value), SendToken(number: index))
    }

    /// Notes the result of sending a message: its offset, or -1.
    final func note(_ result: Result<Int64, HoldfastError>, of message: Int) {
        switch result {
        case .success(let offset):
            log("confirmed", "message \(message) at \(offset)")
            run.history.messages[message].outcome = .confirmed(offset: offset)
            run.servedSlots.insert(slot)
        case .failure(let error): if !error.mayBeStored { run.history.messages[message].outcome = .refused }
        }
    }
}

/// A connection whose requests can arrive long after the client has given it up.
final class LaggingSocket: Socket {
    private let socket: any Socket
    private unowned let run: ClientRun
    private var held: [() -> Void] = []

    init(_ socket: any Socket, _ run: ClientRun) {
        self.socket = socket
        self.run = run
    }

    var isClosed: Bool { socket.isClosed }
    var received: [ByteSlice] {
        get { socket.received }
        set { socket.received = newValue }
    }

    func send(_ bytes: ByteSlice) {
        if held.isEmpty {
            guard run.happens(.lateRequest) else { return socket.send(bytes) }
            run.simulation.after(run.random.between(100_000...ClientRun.longestDelay)) {
                for action in exchange(&self.held, with: []) { action() }
            }
        }
        held.append { [socket] in socket.send(bytes) }
    }

    func close(isSilent: Bool) {
        if held.isEmpty { return socket.close(isSilent: isSilent) }
        held.append { [socket, unowned run] in run.simulation.after(20_000) { socket.close(isSilent: isSilent) } }
    }
}

extension ByteSlice {
    /// Number of the message with this value; -1 if it has none.
    var messageNumber: Int { Int(text.prefix { $0 != " " }) ?? -1 }
}

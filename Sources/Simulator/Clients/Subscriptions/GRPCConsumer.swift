import HoldfastBytes
import HoldfastQueues
import HoldfastRocketMQWire
import HoldfastSimulatedIO

/// RocketMQ's simple or push consumer. It sends whole gRPC calls, and changes its node after each failure.
final class GRPCConsumer: Subscriber {
    /// Gets the status and all responses of a call; the status is nil if no answer has come.
    private typealias Completion = (GRPCCode?, [ProtobufMessage]) throws -> Void

    private static let wait: UInt64 = 300_000

    private let name: String
    private unowned let group: SubscribedGroup
    private var random: SimulationRandom
    /// Whether the consumer's node renews its messages.
    private let isPush: Bool
    private var machine: Int
    private var sockets: [ClientSocket?]
    private var calls: [(stream: Int32, machine: Int, completion: Completion)] = []
    private var lastStream: Int32 = 0
    /// Receipts by token and message.
    private var receipts: [Int: [SubscriptionHistory.Place: String]] = [:]
    /// Acknowledgements that wait for the answer to an earlier one with the same receipt.
    private var queued: [String: [() -> Void]] = [:]
    private var isStopped = false

    init(_ name: String, _ group: SubscribedGroup, _ random: SimulationRandom) {
        var random = random
        sockets = Array(repeating: nil, count: group.simulation.machines.count)
        (isPush, machine) = (random.chance(perMille: 400), random.below(sockets.count))
        (self.name, self.group, self.random) = (name + (isPush ? "-push" : ""), group, random)
    }

    private var simulation: Simulation { group.simulation }

    func begin() { receive(token: group.nextNumber(), isRepeat: false) }

    /// The nodes of half of the consumers do not notice the end.
    func stop() {
        isStopped = true
        let isSilent = random.chance(perMille: 500)
        for case let socket? in sockets { if isSilent { socket.closeClientEnd() } else { close(socket.machine) } }
    }

    private func pause(_ time: ClosedRange<UInt64>, _ body: @escaping () -> Void) {
        simulation.after(random.between(time)) { [unowned self] in if !isStopped { body() } }
    }

    // MARK: Messages

    private func receive(token: Int, isRepeat: Bool) {
        var take = group.beginTake(token: token, holdTime: isPush ? SubscriptionPlan.renewalTime : group.plan.holdTime)
        take.isRepeat = isRepeat
        let hasAttemptID = isPush || token % 3 != 0
        var request = ProtobufWriter()
        request.message(1) { $0.text(2, group.plan.name) }
        request.message(2) { $0.message(1) { $0.text(2, SubscriptionPlan.topic) } }
        request.message(3) { [filter = group.plan.filter] in
            $0.integer(1, filter == .sql ? 2 : 1)
            $0.text(2, filter == .sql ? "rest > 0 AND TAGS <> 'x'" : filter == .tags ? "t1 || t2 || t3" : "*")
        }
        request.integer(4, [1, 2, 4, 32][token % 4])
        if isPush { request.integer(6, 1) } else { request.duration(5, .microseconds(take.holdTime)) }
        request.duration(7, .microseconds(Self.wait))
        if hasAttemptID { request.text(8, "\(token)") }
        call(.receiveMessage, request.finish(), at: machine) { [unowned self] code, responses in
            let answer = try responses.filter { $0.has(2) }.map { try record(try $0.message(2), take) }
            if isRepeat, !answer.isEmpty { simulation.coverage[.takeRepeated] += 1 }
            // The consumer drops some answers, as if they were lost. Only so does the history know what they had.
            let isLost = !answer.isEmpty && !group.workload.isClosing && random.chance(perMille: 100)
            if !isLost, code == .ok || code == .messageNotFound {
                group.process(answer, by: self, mayForget: !isPush)
                return pause(0...20_000) { [unowned self] in begin() }
            }
            close(machine)
            machine = random.below(sockets.count)
            pause(10_000...100_000) { [unowned self] in
                if hasAttemptID { receive(token: token, isRepeat: true) } else { begin() }
            }
        }
    }

    private func record(_ message: ProtobufMessage, _ take: SubscribedGroup.Take) throws -> SubscribedGroup.Delivery {
        let system = try message.message(3)
        let place = SubscriptionHistory.Place(partition: Int32(system.integer(13)), offset: system.integer(14))
        receipts[take.token, default: [:]][place] = try system.text(12)
        return group.receive(place, value: Int(message.bytes(4).text), count: Int(system.integer(16)), take, by: name)
    }

    /// A simple consumer renews a message by changing its invisible time.
    func acknowledge(_ delivery: SubscriptionHistory.Delivery, _ type: AckType, delay: UInt64) {
        guard !isStopped, !isPush || type != .renew, let receipt = receipts[delivery.take.token]?[delivery.place] else {
            return
        }
        let start = { [unowned self] in send(type, of: delivery, receipt, delay: delay) }
        queued[receipt, default: []].append(start)
        if queued[receipt]?.count == 1 { start() }
    }

    /// Sends an acknowledgement until it has an answer, often through another node than the message came from.
    private func send(_ type: AckType, of delivery: SubscribedGroup.Delivery, _ receipt: String, delay: UInt64) {
        let method: GRPCMethod =
            type == .accept
            ? .ackMessage : type == .reject ? .forwardMessageToDeadLetterQueue : .changeInvisibleDuration
        var request = ProtobufWriter()
        request.message(1) { $0.text(2, group.plan.name) }
        request.message(2) { $0.text(2, SubscriptionPlan.topic) }
        if type == .accept { request.message(3) { $0.text(2, receipt) } } else { request.text(3, receipt) }
        if method == .changeInvisibleDuration { request.duration(4, .microseconds(delay)) }
        let record = group.send(type, of: delivery, delay: delay, by: name)
        let node = random.chance(perMille: 300) ? random.below(sockets.count) : machine
        call(method, request.finish(), at: node) { [unowned self] code, _ in
            guard code == .ok || code == .invalidReceipt else {
                return pause(20_000...200_000) { [unowned self] in send(type, of: delivery, receipt, delay: delay) }
            }
            record(code == .ok)
            _ = queued[receipt]?.removeFirst()
            queued[receipt]?.first?()
        }
    }

    // MARK: Calls

    private func call(_ method: GRPCMethod, _ message: ByteSlice, at machine: Int, _ completion: @escaping Completion) {
        lastStream += 1
        let stream = lastStream
        var headers = CallHeaders()
        (headers[.path], headers[.clientID]) = (method.path, name)
        calls.append((stream, machine, completion))
        simulation.logEvent(name, "calls", "#\(stream) \(method) at node \(machine + 1)")
        let input = CallInput(.begin, stream: stream, headers: headers, message: message)
        simulation.transmitRequest(input.frame, over: connect(to: machine))
        pause(2 * Self.wait...6 * Self.wait) { [unowned self] in
            if calls.contains(where: { $0.stream == stream }) { close(machine) }
        }
    }

    private func close(_ machine: Int) {
        if let socket = sockets[machine], !socket.isClosed { simulation.clientCloses(socket) }
    }

    private func connect(to machine: Int) -> ClientSocket {
        if let socket = sockets[machine], !socket.isClosed { return socket }
        let socket = simulation.open(name, to: machine)
        var assembler = FrameAssembler(maximumFrame: CallInput.maximumMessageBytes, bufferSize: 2048)
        socket.receiver = ClientSocket.Receiver(
            receive: { [unowned self] bytes in
                assembler.append(bytes)
                while let frame = try assembler.next() {
                    let output = try CallOutput(frame: frame)
                    complete(output.stream, try output.messages().map(ProtobufMessage.init))
                }
            },
            closed: { [unowned self] in for call in calls where call.machine == machine { complete(call.stream, []) } },
            listener: .grpc)
        sockets[machine] = socket
        return socket
    }

    private func complete(_ stream: Int32, _ responses: [ProtobufMessage]) {
        guard !isStopped, let position = calls.firstIndex(where: { $0.stream == stream }) else { return }
        do {
            let status = try responses.first?.message(1)
            let (code, reason) = (status.flatMap { GRPCCode(rawValue: $0.integer(1)) }, try status?.text(2))
            simulation.logEvent(name, "gets", "#\(stream) \(reason ?? "no answer")")
            // A node that is behind may not know the topic.
            guard [nil, .ok, .messageNotFound, .invalidReceipt, .unavailable, .topicNotFound].contains(code) else {
                throw ViolationError("a call fails: \(reason ?? "")")
            }
            try calls.remove(at: position).completion(code, responses)
        } catch {
            simulation.fail("\(error) (\(name))")
        }
    }
}

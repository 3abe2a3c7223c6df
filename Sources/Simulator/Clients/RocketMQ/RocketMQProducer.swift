import HoldfastBytes
import HoldfastCompression
import HoldfastRocketMQWire
import HoldfastSimulatedIO

/// Producer that takes turns among the partitions of both broker names. After a failure it tries the other name.
class RocketMQProducer: RocketMQClient {
    enum Style: CaseIterable {
        /// Waits for each response.
        case sync
        /// Sends bursts without waiting, and sometimes pauses for long.
        case async
        case oneway, batch
    }

    private static let attempts = 3
    /// The codes after which all real clients try again.
    private static let retriable: [ResponseCode?] = [.systemError, .serviceNotAvailable, .topicNotExist]

    let style: Style
    private var turn = 0
    /// Time of the last SEND_OK, in microseconds.
    private(set) var lastAcknowledgement: UInt64 = 0

    init(name: String, workload: SimulatedRocketMQ, random: SimulationRandom, style: Style) {
        self.style = style
        super.init(name: name, workload: workload, random: random)
    }

    override var heartbeat: Heartbeat { Heartbeat(clientID: name, producerGroups: [name]) }

    override func begin() {
        super.begin()
        pause()
    }

    private func pause() {
        let factor: UInt64 = style == .async ? random.pick([2, 2, 2, 10]) : 1
        after(about: plan.sendInterval * factor * simulation.slowdown) { [unowned self] in
            guard !workload.isClosing else { return }
            guard style == .async else { return send { [unowned self] in pause() } }
            for _ in 0...random.below(8) { send {} }
            pause()
        }
    }

    private func send(attempt: Int = 1, avoiding failed: String? = nil, then: @escaping () -> Void) {
        let writable = (routes[RocketMQPlan.topic] ?? []).filter { $0.permission.contains(.write) }
        let others = writable.filter { $0.name != failed }
        let queues = (others.isEmpty ? writable : others).flatMap { broker in
            (0..<broker.partitionCount).map { (broker: broker.name, partition: $0) }
        }
        turn += random.below(2)
        guard !queues.isEmpty, case let queue = queues[turn % queues.count], let machine = addresses[queue.broker]
        else { return then() }
        let batch = history.send(
            count: style == .batch ? 1 + random.below(4) : 1, to: RocketMQPartition(index: queue.partition),
            connection: connect(to: machine).socket.number, machine: machine, at: simulation.now)
        simulation.logEvent(name, "produces", "messages \(batch) for partition \(queue.partition)")
        simulation.nemesis.onCrashPoint(.storing, in: simulation)
        let elections = simulation.observer.elections
        call(
            request(for: batch, partition: queue.partition), at: machine,
            onResponse: { [unowned self] in try record($0, to: batch, elections: elections) },
            completion: { [unowned self] response in
                if response?.responseCode == .success || attempt == Self.attempts { return then() }
                simulation.coverage[.sendRetried] += 1
                send(attempt: attempt + 1, avoiding: queue.broker, then: then)
            })
        if style == .oneway { then() }
    }

    private func request(for batch: Range<Int>, partition: Int32) -> RemotingCommand {
        var header = SendRequest.with {
            ($0.producerGroup, $0.topic, $0.partition) = (ByteSlice(utf8: name), RocketMQPlan.topic, partition)
            ($0.defaultTopic, $0.hasShortNames) = (ByteSlice(utf8: "TBW102"), language == .java)
            $0.isBatch = style == .batch
        }
        var body = workload.body(of: batch.lowerBound)
        if header.isBatch {
            var writer = ByteWriter()
            for message in batch {
                var properties = SimulatedRocketMQ.properties(of: message)
                BatchMessage(body: workload.body(of: message), properties: properties.finish()).encode(into: &writer)
            }
            body = writer.finish()
        } else {
            var properties = SimulatedRocketMQ.properties(of: batch.lowerBound)
            header.properties = properties.finish()
            do {
                if body.count > 2_000 { (body, header.systemFlags.rawValue) = (try Zlib.compress(body), 1) }
            } catch {
                check("\(error)")
            }
        }
        return RemotingCommand(header.code, isOneway: style == .oneway, fields: header.fields, body: body)
    }

    /// Records the response to a send. `elections` is the number of elections before the request.
    private func record(_ response: RemotingCommand, to batch: Range<Int>, elections: Int) throws {
        guard response.responseCode == .success else {
            guard Self.retriable.contains(response.responseCode) else {
                throw ViolationError("a send gets code \(response.code): \(response.remark)")
            }
            return history.failed(batch, at: simulation.now)
        }
        check(history.acknowledged(batch, at: try SendResponse(response.fields).offset))
        lastAcknowledgement = simulation.now
        if simulation.observer.elections > elections { simulation.coverage[.sendOutlivedLeader] += 1 }
        simulation.nemesis.onCrashPoint(.confirmed, in: simulation)
    }
}

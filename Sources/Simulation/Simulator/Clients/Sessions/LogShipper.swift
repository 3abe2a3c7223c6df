import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastQueueSessions
import HoldfastQueues
import HoldfastRecords
import HoldfastSimulatedIO

/// Client that publishes without confirms, even while it is blocked, and never repeats a message. Its node is isolated
/// once. After the faults, the client reads its queue and checks the rule S12.
final class LogShipper: AMQPClient {
    private static let queue = ByteString(SessionWorkload.prefix + "shipped")
    private static let maximumMessages = 100

    private var history = UnconfirmedHistory()
    /// Connections whose node may still have some of their messages in its memory.
    private var pending: [ClientSocket] = []
    /// The node's count of discarded publishes when each connection began.
    private var earlierDiscards: [Int: Int] = [:]
    /// Connections that were pending while a disk was low. A node gives up publishes that wait for space once their
    /// connection has ended, but it must count them.
    private var metLowDisk: Set<Int> = []
    /// Number of the message at which the client's node is isolated.
    private lazy var isolatedAt = random.below(10)
    private var isAuditing = false
    private var isConsuming = false

    override var keepsChannel: Bool { true }
    override var isPatient: Bool { true }

    func begin() {
        connect()
        watchNodes()
    }

    override func channelOpened() {
        call(.queueDeclare(name: Self.queue, options: .durable)) { [unowned self] _ in
            guard isOpen else { return }
            if isAuditing {
                return call(.consume(queue: Self.queue, consumer: "", options: [])) { [unowned self] _ in
                    isConsuming = true
                }
            }
            pending.append(simulation.sockets[connection])
            earlierDiscards[connection] = discards(at: simulation.machines[machine])
            publish()
        }
    }

    private func publish() {
        guard !simulation.workload.isClosing, history.count < Self.maximumMessages else { return }
        send(.publish(exchange: "", key: Self.queue))
        send(MessageProperties(), body: ByteSlice(utf8: "\(history.count)"))
        let number = history.add(on: connection, end: writtenBytes)
        simulation.logEvent(name, "publishes", "number \(number) on connection \(connection)")
        if number == isolatedAt {
            // The isolation begins before or just after the commit of this message.
            let span = 4 * simulation.plan.latency.upperBound + simulation.plan.diskLatency.upperBound
            simulation.after(random.between(0...span)) { [unowned self, machine] in
                simulation.nemesis.isolateBeyondSessionTimeout(machine, in: simulation)
            }
        }
        schedule(random.between(0...300_000 * simulation.slowdown)) { [unowned self] in
            if random.chance(perMille: 20) { disconnect() } else { publish() }
        }
    }

    private func discards(at machine: Machine) -> Int { Int(machine.gateways?.metrics.discardedUnconfirmed ?? 0) }

    /// Requires the messages of each ended connection once its node has none pending. An earlier crash may lose them.
    private func watchNodes() {
        // A leader also blocks writes for the low disk of a node that is down.
        let disks = simulation.machines.compactMap { $0.node?.replica.diskSpace }
        if disks.contains(where: { $0.lastReading?.isLow == true || $0.areWritesBlocked }) {
            metLowDisk.formUnion(pending.map(\.number))
        }
        pending.removeAll { socket in
            let machine = simulation.machines[socket.machine]
            guard machine.isUp, machine.incarnation == socket.incarnation else { return true }
            guard socket.hasSessionEnded, machine.gateways?.proxy.queues.unconfirmedCount == 0 else { return false }
            let counted = discards(at: machine) - earlierDiscards[socket.number, default: 0]
            let excused = metLowDisk.contains(socket.number) ? counted : 0
            history.require(bytes: socket.readBytes, of: socket.number, discarded: excused)
            return true
        }
        if !isAuditing || !pending.isEmpty { simulation.after(50_000) { [unowned self] in watchNodes() } }
    }

    override func received(_ method: AMQPMethod, _ properties: MessageProperties, _ body: ByteSlice) {
        guard case .deliver(_, let tag, let isRedelivered, _, _) = method, let number = Int(body.text) else {
            return super.received(method, properties, body)
        }
        simulation.logEvent(name, "gets", "number \(number), tag \(tag)")
        check(history.receive(number, isRedelivered: isRedelivered))
        if isOpen { send(.ack(tag: tag, multiple: false)) }
    }

    /// Reads the whole queue on a new connection, checks the history, and stops the client.
    func audit() {
        isAuditing = true
        disconnect()
        if simulation.wait(for: { backlog ?? history.audit() }) { stop() }
    }

    /// Describes messages that are still on their way; nil if there are none. A removed node cannot store its messages.
    private var backlog: String? {
        if let socket = pending.first(where: { one in simulation.members.contains { $0.number == one.machine } }) {
            return "S12: node \(socket.machine + 1) never stores the publishes of connection \(socket.number)"
        }
        let manager = simulation.machines.first(where: \.isLeader)?.node?.replica.leader?.queues
        let report = manager?.reports(host: "/", from: "", limit: 500).first { $0.declaration.name.name == Self.queue }
        return isConsuming && report?.ready == 0 && report?.unacked == 0 ? nil : "Q4: \(Self.queue) is not drained"
    }
}

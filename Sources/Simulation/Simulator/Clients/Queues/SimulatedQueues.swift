import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastQueues
import HoldfastRecords
import HoldfastSimulatedIO

/// The queues of a run, with their clients.
final class SimulatedQueues {
    /// Size of the bodies that `fillLog` publishes, in bytes.
    private static let fillingBytes = 4_000
    /// Percentage of a rewritten log that live messages can be expected to fill. Its entries are tiny, so their headers
    /// take the rest.
    private static let densestPercent = 70

    unowned let simulation: Simulation
    let plan: QueuePlan
    let history: QueueHistory
    private var random: SimulationRandom
    private var declarers: [QueueDeclarer] = []
    private var isDeclaring = false
    private var hostile: HostileWorkload?
    private var policies: PolicyOperator?
    private var publishers: [QueuePublisher] = []
    private var receivers: [QueueConsumer] = []
    private var reader: QueueTopicReader?
    private var writer: QueueTopicWriter?
    private(set) var isClosing = false
    /// Number of messages that may be stored in `roomy`.
    private var roomyCount = 0
    /// Id of the first message that `fillLog` publishes.
    private var firstFilling = Int.max
    /// `PartitionState.generation` of `archive` at its last counted move.
    private var archiveGeneration: UInt64 = 0

    init(simulation: Simulation, plan: QueuePlan) {
        self.simulation = simulation
        self.plan = plan
        history = QueueHistory(queues: plan.queues, clock: simulation.judgeClock)
        random = SimulationRandom(seed: plan.seed)
    }

    private var sessions: SessionWorkload { simulation.workload.sessions }

    func begin() {
        declare()
        if plan.hasHostileClients { hostile = HostileWorkload(queues: self, random: random.fork()) }
        hostile?.begin()
        sessions.startClients()
    }

    private func declare() {
        isDeclaring = true
        declarers.append(QueueDeclarer(name: "declarer", queues: self, random: random.fork()))
        declarers.last?.connect()
    }

    /// Starts the clients when the queues have been declared for the first time. Later calls start nothing.
    func onDeclared() {
        isDeclaring = false
        guard declarers.count == 1 else { return }
        for (number, style) in plan.publishers.enumerated() {
            publishers.append(
                QueuePublisher(name: "\(style) publisher \(number)", queues: self, random: random.fork(), style: style))
            publishers[number].connect()
        }
        for receiver in plan.receivers { addReceiver(receiver.style, of: receiver.queue) }
        if plan.hasKafkaReader { reader = QueueTopicReader(queues: self, random: random.fork()) }
        if plan.hasKafkaWriter { writer = QueueTopicWriter(queues: self, random: random.fork()) }
        reader?.step()
        writer?.begin()
        if plan.hasPolicies { policies = PolicyOperator(queues: self, random: random.fork()) }
        policies?.step()
    }

    private func addReceiver(_ style: QueueConsumer.Style, of queue: String, onlyAt machine: Int? = nil) {
        let receiver = QueueConsumer(queues: self, random: random.fork(), style: style, queue: queue)
        receivers.append(receiver)
        receiver.connect(onlyTo: machine)
    }

    /// Starts a new client that waits at this machine; nil if the queues are not declared yet.
    func connectSleeper(to machine: Int) -> QueueConsumer? {
        guard !publishers.isEmpty else { return nil }
        addReceiver(.sleeper, of: plan[.work].name, onlyAt: machine)
        return receivers.last
    }

    /// Reserves room for `count` messages in the queue `roomy`. Returns false if they would exceed its length limit.
    func reserveRoom(for count: Int) -> Bool {
        guard plan.hasKafkaWriter, roomyCount + count <= plan[.roomy].maximumLength ?? 0 else { return false }
        roomyCount += count
        return true
    }

    /// Whether every publisher has got a confirm or committed a transaction since `time`.
    func hasConfirms(since time: UInt64) -> Bool {
        !publishers.isEmpty && publishers.allSatisfy { $0.lastConfirmTime >= time }
    }

    /// Place of the last byte of the oldest entry that `archive` needs. Shared batches are at the end of their entry.
    func oldestSharedByte(at machine: Machine) -> (path: String, byte: Int)? {
        guard plan.fanOut.contains(.archive), let replica = machine.node?.replica,
            let topic = replica.broker.topicNumber(named: ByteString(plan[.archive].name)),
            let index = replica.broker.partition(PartitionKey(queue: topic))?.lowestLiveIndex,
            let location = replica.log.location(of: index)
        else { return nil }
        let segments = machine.disk.paths.filter { $0.hasSuffix(".log") }
        let path = segments.last { (UInt64(String($0.dropLast(4).suffix(20))) ?? UInt64.max) <= index }
        return path.map { ($0, Int(location.payloadOffset) + location.payloadLength - 1) }
    }

    /// The leader's state of the queue `archive`, if that has batches and shares them with other queues.
    private var sharedArchive: (broker: Broker, topic: UInt32, partition: PartitionState, oldest: UInt64)? {
        guard plan.fanOut.contains(.archive), let broker = leader?.broker,
            let topic = broker.topicNumber(named: ByteString(plan[.archive].name)),
            let partition = broker.partition(PartitionKey(queue: topic)), let oldest = partition.lowestLiveIndex
        else { return nil }
        return (broker, topic, partition, oldest)
    }

    /// Counts the moves of the batches of `sharedArchive`.
    func countCoverage(of event: BrokerEvent) {
        guard case .rewritten = event, let partition = sharedArchive?.partition,
            partition.generation > archiveGeneration
        else { return }
        archiveGeneration = partition.generation
        simulation.coverage[.sharedMoved] += 1
    }

    /// Counts the snapshots and repairs that meet the batches of `sharedArchive`.
    func countCoverage(of event: ReplicaEvent) {
        guard let (broker, topic, _, oldest) = sharedArchive else { return }
        switch event {
        case .snapshotReceived(let index, _) where oldest <= index: simulation.coverage[.sharedInSnapshot] += 1
        case .repaired(let first, let last, _):
            let stored = broker.records(near: Array(first...last))
            if stored.contains(where: { $0.records.key.topic == topic }) { simulation.coverage[.sharedRepaired] += 1 }
        default: break
        }
    }

    // MARK: Bodies

    /// Returns the body of a message: its id, followed by padding whose length and value depend only on the id.
    func body(of message: Int) -> ByteSlice {
        var random = SimulationRandom(seed: UInt64(message))
        var writer = ByteWriter()
        writer.uint64(UInt64(message))
        let size = message < firstFilling ? random.skewed(below: plan.maximumBodyBytes) : Self.fillingBytes
        writer.bytes([UInt8](repeating: UInt8(message & 0xff), count: size))
        return writer.finish()
    }

    /// Returns the id of the message with this body; nil if no message has it.
    func message(in bytes: ByteSlice) -> Int? {
        guard bytes.count >= 8, let message = Int(exactly: bytes.uint64(at: 0)) else { return nil }
        return bytes == body(of: message) ? message : nil
    }

    // MARK: End of the run

    /// Stops all clients except the `holder`, which keeps its unacked message for the check of the log's size.
    func close() {
        isClosing = true
        sessions.stop()
        hostile?.stop()
        for publisher in publishers { publisher.stop() }
        for receiver in receivers where receiver.style != .holder { receiver.stop() }
    }

    /// Empties the queues, checks the log's size while one message is still held, and then checks the whole history.
    func audit() {
        damageSharedBatch()
        guard simulation.violation == nil else { return }
        let holders = receivers.filter { $0.style == .holder }
        if !holders.isEmpty { fillLog() }
        let held = holders.count
        // Q4 gives the queues all of `livenessBound` to drain. The leader can free their space only afterwards.
        guard simulation.wait(for: { self.backlog(unacked: held) }, backlog: readyCount) else { return }
        simulation.letFollowersCatchUp()
        guard simulation.wait(for: { self.backlog(unacked: held) ?? self.checkLogSize(held: held) }) else { return }
        for holder in holders { holder.stop() }
        guard simulation.wait(for: { self.backlog(unacked: 0) ?? self.history.audit() ?? self.hostile?.ledger.audit() })
        else { return }
        hostile?.stop()
        for receiver in receivers where receiver.style == .collector { receiver.stop() }
    }

    /// Damages the leader's copy of a shared batch that `archive` still needs. Then either its consumer meets the
    /// damage, or the repair must come first. Once the queue is drained, deleting the log would hide a failed repair.
    private func damageSharedBatch() {
        guard plan.fanOut.contains(.archive),
            let machine = simulation.machines.first(where: \.isLeader), let replica = machine.node?.replica,
            let key = replica.broker.topicNumber(named: ByteString(plan[.archive].name)).map({ PartitionKey(queue: $0) }
            ),
            let partition = replica.broker.partition(key)
        else { return }
        let intactLogs = simulation.members.filter { $0 !== machine && !$0.health.isDamaged && !$0.health.hasBadEntry }
            .compactMap { $0.node?.replica.log }
        for offset in partition.logStartOffset..<partition.endOffset {
            guard let range = replica.reader.locateInMemory(key, at: offset), range.isShared,
                range.index < replica.log.flushedIndex, let place = replica.log.location(of: range.index),
                intactLogs.contains(where: { $0.location(of: range.index)?.chain == place.chain }),
                let path = machine.disk.path(of: place.file)
            else { continue }
            let end = Int(place.payloadOffset) + range.position + range.length
            guard end <= machine.disk.contents(path)?.count ?? 0 else { continue }
            machine.health.hasBadEntry = true
            machine.disk.flip(path, byte: end - 1 - random.below(range.length - RecordBatchHeader.size), mask: 1)
            simulation.logEvent("phase", "shared batch", "node \(machine.id), entry \(range.index) is damaged")
            if random.chance(perMille: 500) { simulation.checkDisks(of: [machine]) }
            return
        }
    }

    /// Publishes six log segments' worth of messages after the message that the `holder` keeps unacked.
    private func fillLog() {
        firstFilling = history.messageCount
        let goal = history.confirmedCount + 6 * Int(simulation.plan.settings.log.segmentBytes) / Self.fillingBytes
        let filler = QueuePublisher(name: "filling publisher", queues: self, random: random.fork(), style: .filling)
        publishers.append(filler)
        filler.connect()
        _ = simulation.wait { self.history.confirmedCount < goal ? "I17: publishes are not confirmed" : nil }
        filler.stop()
    }

    var leader: Replica? { simulation.machines.first(where: \.isLeader)?.node?.replica }

    /// Number of ready messages in all queues; nil without a leader.
    private func readyCount() -> Int? {
        leader?.leader?.queues?.reports(host: nil, from: "", limit: 500).reduce(0) { $0 + Int($1.ready) }
    }

    /// Describes a queue that is not drained yet, and starts a consumer for each such queue. Returns nil if all are
    /// drained. The queue `work` may keep `unacked` unacked messages.
    private func backlog(unacked: Int) -> String? {
        guard let manager = leader?.leader?.queues, writer?.isIdle ?? true else {
            return "I17: the queues are not served"
        }
        var wrong = leader.flatMap { simulation.stuckPendingMessages($0.broker) }
        for report in manager.reports(host: nil, from: "", limit: 500) {
            let name = report.declaration.name.name
            if SpareClient.owns(name) { continue }
            guard report.ready > 0 || report.unacked > (name == ByteString(plan[.work].name) ? unacked : 0) else {
                continue
            }
            wrong = "Q4: \(report.ready) ready and \(report.unacked) unacked messages stay in queue \(name)"
            if name.hasPrefix(ByteString(SessionWorkload.prefix)) || name.hasPrefix("amq.rabbitmq.reply-to") {
                // The operator deletes the queues that clients have left. An exclusive one must go by itself.
                guard sessions.haveClientsGone, manager.owner(of: report.declaration.name) == nil else { continue }
                manager.delete(queue: report.declaration.name, ifUnused: false, ifEmpty: false, by: 0) { _ in }
                continue
            }
            if name.description.split(separator: ".").contains("hostile") {
                hostile?.collect(name.description)
                continue
            }
            // Dead letters wait if a client deleted their queue and was stopped before it declared the queue again.
            if report.deadLettersPending > 0, !isDeclaring { declare() }
            let isServed = receivers.contains { $0.style == .collector && $0.queue == name }
            if !isServed, name != ByteString(plan[.wait].name) { addReceiver(.collector, of: name.description) }
        }
        return wrong
    }

    /// Checks Q9 on the leader, while all queues are empty except for `held` messages.
    private func checkLogSize(held: Int) -> String? {
        guard let leader else { return "I17: no node leads" }
        let broker = leader.broker
        let settings = simulation.plan.settings
        var topicBytes = LiveBytes(lastIndexes: [.max])
        // Parked half messages stay for ever. The other internal queues are empty by now.
        let parked = broker.internalQueue(named: "parked").map { [$0.topic] } ?? []
        for topic in broker.topicNumbers.filter({ broker.queue(ofTopic: $0) == nil }) + parked {
            let partitions = 0..<(broker.partitionCount(ofTopic: topic) ?? 0)
            _ = broker.addLiveBytes(ofTopic: topic, partitions, to: &topicBytes)
        }
        // A held message keeps its whole batch, and a burst of `fillLog` can be one batch.
        let holdsFilling = receivers.contains { $0.style == .holder && $0.heldMessage ?? -1 >= firstFilling }
        let kept = holdsFilling ? held * QueuePublisher.fillingBurst : held
        let first = broker.lowestLiveIndex ?? .max
        let needed = leader.log.sealedSegments(through: leader.appliedIndex).filter { $0.last >= first }
        return QueueHistory.checkSpace(
            needed: needed.reduce(0) { $0 + Int($1.bytes - LogStore.segmentHeaderBytes) },
            left: Int(topicBytes.bySegment[0]) + kept * (max(plan.maximumBodyBytes, Self.fillingBytes) + 200),
            livePercent: min(settings.rewriteLivePercent, Self.densestPercent),
            segmentBytes: Int(settings.log.segmentBytes))
    }
}

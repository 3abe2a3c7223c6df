import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaWire
import HoldfastNode
import HoldfastRecords
import HoldfastRocketMQWire
import HoldfastSimulatedIO

/// Position of a client that reads the `TieredTopic`s at the leader, in turns, each from its start to its end.
final class TieredCursor {
    /// One request.
    struct Visit {
        let topic: TieredTopic
        let key: PartitionKey
        let offset: Int64
        /// The partition's local start when the request is sent.
        let localStart: Int64
        unowned let machine: Machine
        let term: UInt64

        /// Whether the machine has led all the time, and still has the record. Only then must an answer begin with it.
        var isLive: Bool {
            guard let replica = machine.node?.replica, replica.leader?.term == term else { return false }
            return replica.broker.partition(key)?.logStartOffset ?? .max <= offset
        }
    }

    /// Number of times that the client has read a topic to its end.
    private(set) var passes = 0
    private var offset: Int64 = 0
    private unowned let simulation: Simulation
    private let event: FaultClass

    /// `event` counts the records that come from remote segments.
    init(_ simulation: Simulation, counting event: FaultClass) {
        self.simulation = simulation
        self.event = event
    }

    /// The next request; nil if the client has nothing to ask now.
    func next() -> Visit? {
        guard let machine = simulation.machines.first(where: { $0.isLeader && !$0.isPaused }),
            let replica = machine.node?.replica
        else { return nil }
        let topic = TieredTopic.allCases[passes % TieredTopic.allCases.count]
        guard let (key, state) = topic.partition(in: replica.broker),
            max(offset, state.logStartOffset) < state.endOffset
        else {
            passes += 1
            offset = 0
            return nil
        }
        return Visit(
            topic: topic, key: key, offset: max(offset, state.logStartOffset), localStart: state.localStartOffset,
            machine: machine, term: replica.term)
    }

    /// Checks the records of an answer, and moves behind them.
    func take(_ records: [(offset: Int64, value: ByteSlice?)], _ visit: Visit) throws(ViolationError) {
        var next = visit.offset
        for record in records where record.offset >= visit.offset {
            guard record.offset == next || !visit.isLive else {
                throw ViolationError("O3: \(visit.topic.rawValue) skips from offset \(next) to \(record.offset)")
            }
            guard record.value == TieredTopic.value(at: record.offset) else {
                throw ViolationError("O3: \(visit.topic.rawValue) has a wrong value at offset \(record.offset)")
            }
            if record.offset < visit.localStart { simulation.coverage[event] += 1 }
            next = record.offset + 1
        }
        offset = next
    }

    /// Checks an answer that tells the client to give up its offset.
    func onMoved(_ visit: Visit) throws(ViolationError) {
        guard visit.isLive else { return }
        throw ViolationError("O3: a reader must leave the live offset \(visit.offset) of \(visit.topic.rawValue)")
    }
}

/// Kafka consumer of the `TieredTopic`s. It also searches them by time.
final class TieredFetcher: KafkaClient {
    /// Time by which a fetch may exceed its wait in a cluster without faults, in microseconds.
    private static let lateness: UInt64 = 1_000_000

    private(set) lazy var cursor = TieredCursor(simulation, counting: .remoteSegmentFetched)
    var isStopped = false

    func step() {
        guard !isStopped else { return }
        guard let visit = cursor.next() else { return pause() }
        if random.chance(perMille: 150) { search(visit) } else { fetch(visit) }
    }

    private func pause() {
        let time = simulation.workload.isClosing ? 20_000 : random.between(20_000...200_000)
        simulation.after(time) { [unowned self] in step() }
    }

    private func fetch(_ visit: TieredCursor.Visit) {
        let wait: UInt64 = random.pick([0, 100_000])
        let bytes: Int32 = random.pick([300, 1 << 16, 1 << 16])
        var request = FetchRequest(
            maxWaitMs: Int32(wait.converted(from: .microseconds, to: .milliseconds)), minBytes: 1, maxBytes: bytes,
            isolationLevel: random.pick([0, 1]))
        request.append(
            topic: ByteSlice(visit.topic.name),
            partitions: [.init(index: 0, fetchOffset: visit.offset, maxBytes: bytes)])
        let deadline = simulation.now + wait + Self.lateness
        call(request, to: visit.machine.number, extraTime: 3 * Self.lateness, as: FetchResponse.self) {
            [unowned self] response in
            defer { pause() }
            guard let fetched = response?.partitions.first else { return }
            do {
                if simulation.now > deadline, simulation.isUndisturbed {
                    throw ViolationError("O5: a fetch waits for the bucket beyond its own time")
                }
                if fetched.errorCode == .offsetOutOfRange { try cursor.onMoved(visit) }
                guard case .inline(let batches) = fetched.records, !batches.isEmpty else { return }
                let records = try RecordBatch.split(batches).flatMap { try RecordBatch.allRecords(of: $0) }
                try cursor.take(records.map { ($0.offset, $0.value) }, visit)
            } catch {
                simulation.fail("\(error) (\(name))")
            }
        }
    }

    private func search(_ visit: TieredCursor.Visit) {
        let request = ListOffsetsRequest(
            visit.topic.name, partitions: [0], timestamp: TieredTopic.timestamp(at: visit.offset))
        call(request, to: visit.machine.number, as: ListOffsetsResponse.self) { [unowned self] response in
            defer { pause() }
            guard let found = response?.topics.first?.partitions.first, found.errorCode == .none, visit.isLive else {
                return
            }
            if visit.offset < visit.localStart { simulation.coverage[.remoteSegmentSearched] += 1 }
            if found.offset == visit.offset { return }
            simulation.fail("O3: the time of offset \(visit.offset) of \(visit.topic.rawValue) finds \(found.offset)")
        }
    }
}

/// RocketMQ consumer that pulls the `TieredTopic`s.
final class TieredPuller: RemotingClient {
    private(set) lazy var cursor = TieredCursor(simulation, counting: .remoteSegmentPulled)

    func step() {
        let pause = { [unowned self] in
            after(about: simulation.workload.isClosing ? 20_000 : 150_000) { [unowned self] in step() }
        }
        guard let visit = cursor.next() else { return pause() }
        let header = PullRequest.with {
            $0.group = "old-readers"
            $0.topic = visit.topic.name
            $0.partition = 0
            $0.offset = visit.offset
            $0.flags = .hasSubscription
            $0.subscription = "*"
        }
        call(RemotingCommand(.pullMessage, fields: header.fields), at: visit.machine.number) { [unowned self] in
            defer { pause() }
            if $0?.responseCode == .pullOffsetMoved { return try cursor.onMoved(visit) }
            guard let response = $0, [.success, .pullNotFound, .pullRetryImmediately].contains(response.responseCode)
            else { return try requireRetriable($0) }
            let messages = try StoredMessage.list(from: response.body)
            try cursor.take(messages.map { ($0.offset, $0.body) }, visit)
            if try PullResponse(response.fields).nextOffset > visit.offset + Int64(messages.count) {
                try cursor.onMoved(visit)
            }
        }
    }
}

extension Simulation {
    /// Whether nothing but the bucket has been able to delay a node so far.
    fileprivate var isUndisturbed: Bool {
        plan.faults.isEmpty && plan.bandwidth == nil && plan.upgradeTime == nil && nemesis.isActive
    }
}

import HoldfastBroker
import HoldfastBytes
import HoldfastRocketMQWire
import HoldfastSimulatedIO

/// The only consumer of a RocketMQ group. It changes between pulling and POP, resets its group, and checks the rules
/// T13 and T14 of `Testing/Simulator.md`.
///
/// While it pulls, it sends the multiples of 7 back once. While it pops, it lets the multiples of 5 expire once.
final class ChangingConsumer: RemotingClient {
    private typealias Place = SubscriptionHistory.Place

    static let group: ByteString = "changers"
    static let configs = [("holdfast.delivery.limit", "1000000"), ("share.auto.offset.reset", "earliest")].map {
        ConfigChange(name: ByteString($0), value: ByteString($1))
    }
    /// Time for which a POP request may wait, in microseconds.
    private static let wait: UInt64 = 200_000

    private unowned let workload: SubscriptionWorkload
    private var pops = false
    private var machine = 0
    private var rounds = 0
    private var resets = 0
    /// Whether the consumer knows the outcome of each request that may have changed the group.
    private var isCertain = true
    /// Offset below which the group has confirmed all messages, by partition. It counts only while `isCertain`.
    private var thresholds: [Int32: Int64] = [:]
    /// Popped messages whose acknowledgement is not confirmed.
    private var unacknowledged: Set<Place> = []
    private var finished: Set<Place> = []
    /// Finished messages that a reset has returned to the group.
    private var returned: Set<Place> = []
    /// Numbers of the messages on which the consumer has failed once.
    private var failed: Set<Int> = []
    /// Numbers of the messages that were sent back, and whose retries have not come.
    private var awaited: Set<Int> = []

    init(_ workload: SubscriptionWorkload, _ random: SimulationRandom) {
        self.workload = workload
        super.init(name: "changer", simulation: workload.simulation, random: random)
    }

    func begin() {
        machine = random.below(connections.count)
        rounds = rounds + 1
        let count = workload.mixed.plan.partitions
        if !workload.isClosing, random.chance(perMille: 250) {
            pops.toggle()
            simulation.coverage[.groupChangedKind] += 1
        }
        if !workload.isClosing, resets < 2, !finished.isEmpty, random.chance(perMille: 80) {
            return reset(Int32(random.below(count)))
        }
        if pops { return pop() }
        let index = rounds % (count + 1)
        let retries = RocketMQPartition(topic: "%RETRY%\(Self.group)")
        query(index == count ? retries : RocketMQPartition(topic: SubscriptionPlan.topic, index: Int32(index)))
    }

    private func endRound() { after(about: workload.isClosing ? 10_000 : 100_000) { [unowned self] in begin() } }

    /// Sends a request that may change the group. `then` gets nil unless the response has one of `codes`.
    private func change(
        _ request: RemotingCommand, expecting codes: [ResponseCode] = [.success],
        then: @escaping (RemotingCommand?) throws -> Void
    ) {
        let elections = simulation.observer.elections
        let completion = { [unowned self] (response: RemotingCommand?) throws in
            let isAnswered = response?.responseCode.map(codes.contains) == true
            // A node repeats its calls at a new leader, and the answer may lack what the old leader has done.
            if !isAnswered || elections != simulation.observer.elections { isCertain = false }
            if response == nil { closeAll() }
            try then(isAnswered ? response : nil)
        }
        call(request, at: machine, timeout: Self.wait + timeout, completion: completion)
    }

    private func requireNoDuplicate(at place: Place) throws {
        guard isCertain, let threshold = thresholds[place.partition], place.offset < threshold else { return }
        throw ViolationError("T13: the group goes back to \(place), but has confirmed the offsets below \(threshold)")
    }

    private func number(of message: StoredMessage) throws -> Int {
        guard let number = workload.mixed.number(in: message.body) else {
            throw ViolationError("T13: nobody has sent the message at offset \(message.offset)")
        }
        return number
    }

    // MARK: Pulling

    private func query(_ partition: RocketMQPartition) {
        let header = QueryOffsetRequest.with {
            $0.group = Self.group
            $0.topic = partition.topic
            $0.partition = partition.index
        }
        call(RemotingCommand(.queryConsumerOffset, fields: header.fields), at: machine) { [unowned self] in
            guard let response = $0, response.responseCode == .success,
                case let offset = try OffsetResponse(response.fields).offset, offset >= 0
            else { return endRound() }
            if partition.topic == SubscriptionPlan.topic {
                try requireNoDuplicate(at: Place(partition: partition.index, offset: offset))
            }
            pull(partition, from: offset)
        }
    }

    private func pull(_ partition: RocketMQPartition, from offset: Int64) {
        let header = PullRequest.with {
            $0.group = Self.group
            $0.topic = partition.topic
            $0.partition = partition.index
            $0.offset = offset
            $0.flags = .hasSubscription
            $0.subscription = "*"
        }
        call(RemotingCommand(.pullMessage, fields: header.fields), at: machine) { [unowned self] in
            let codes: [ResponseCode?] = [.success, .pullNotFound, .pullRetryImmediately, .pullOffsetMoved]
            guard let response = $0, codes.contains(response.responseCode),
                case let next = try PullResponse(response.fields).nextOffset, next > offset
            else { return endRound() }
            var failures: [StoredMessage] = []
            for message in try StoredMessage.list(from: response.body) {
                let number = try number(of: message)
                guard partition.topic == SubscriptionPlan.topic else {
                    awaited.remove(number)
                    continue
                }
                finished.insert(Place(partition: message.partition, offset: message.offset))
                guard number % 7 == 0, !workload.isClosing, failed.insert(number).inserted else { continue }
                awaited.insert(number)
                failures.append(message)
            }
            sendBack(failures[...]) { [unowned self] in commit(next, of: partition) }
        }
    }

    private func sendBack(_ messages: ArraySlice<StoredMessage>, then: @escaping () -> Void) {
        guard let message = messages.first else { return then() }
        let header = SendBackRequest.with {
            $0.group = Self.group
            $0.locator = message.locator
        }
        call(RemotingCommand(.consumerSendMessageBack, fields: header.fields), at: machine) { [unowned self] in
            if $0?.responseCode == .success { return sendBack(messages.dropFirst(), then: then) }
            machine = random.below(connections.count)
            after(about: 200_000) { [unowned self] in sendBack(messages, then: then) }
        }
    }

    private func commit(_ offset: Int64, of partition: RocketMQPartition) {
        let header = UpdateOffsetRequest.with {
            $0.group = Self.group
            $0.topic = partition.topic
            $0.partition = partition.index
            $0.offset = offset
        }
        change(RemotingCommand(.updateConsumerOffset, fields: header.fields)) { [unowned self] response in
            if response != nil, partition.topic == SubscriptionPlan.topic {
                thresholds[partition.index] = offset
                unacknowledged = unacknowledged.filter { $0.partition != partition.index || $0.offset >= offset }
            }
            endRound()
        }
    }

    // MARK: POP

    private func pop() {
        let header = PopRequest.with {
            $0.group = Self.group
            $0.topic = SubscriptionPlan.topic
            $0.invisibleMilliseconds = 400
            $0.waitMilliseconds = Duration.microseconds(Self.wait).wholeMilliseconds
        }
        let codes: [ResponseCode] = [.success, .pollingTimeout, .topicNotExist]
        change(RemotingCommand(.popMessage, fields: header.fields), expecting: codes) { [unowned self] response in
            var done = [StoredMessage]()
            var places = [Place]()
            for message in try StoredMessage.list(from: response?.body ?? .empty) {
                let number = try number(of: message)
                let place = Place(partition: message.partition, offset: message.offset)
                if message.properties["RETRY_TOPIC"] == nil {
                    try requireNoDuplicate(at: place)
                    unacknowledged.insert(place)
                    places.append(place)
                    if number % 5 == 0, !workload.isClosing, failed.insert(number).inserted { continue }
                    finished.insert(place)
                } else {
                    awaited.remove(number)
                }
                done.append(message)
            }
            acknowledge(done, of: places)
        }
    }

    /// `places` are those of all messages of the topic in the answer.
    private func acknowledge(_ messages: [StoredMessage], of places: [Place]) {
        if messages.isEmpty { return endRound() }
        var open = messages.count
        for message in messages {
            let header = PopAckRequest.with {
                $0.group = Self.group
                $0.topic = message.topic
                $0.partition = message.partition
                $0.offset = message.offset
                $0.receipt = message.properties["POP_CK"] ?? .empty
            }
            change(RemotingCommand(.ackMessage, fields: header.fields), expecting: [.success, .noMessage]) {
                [unowned self] response in
                if response?.responseCode == .success, message.properties["RETRY_TOPIC"] == nil {
                    unacknowledged.remove(Place(partition: message.partition, offset: message.offset))
                }
                open -= 1
                if open > 0 { return }
                for place in places {
                    let first = unacknowledged.filter { $0.partition == place.partition }.map(\.offset).min() ?? .max
                    thresholds[place.partition] = max(thresholds[place.partition] ?? 0, min(first, place.offset + 1))
                }
                endRound()
            }
        }
    }

    // MARK: Resets

    private func reset(_ partition: Int32) {
        resets += 1
        let offset = isCertain ? thresholds[partition, default: 0] / 2 : 0
        let fields: HeaderFields = [
            "topic": SubscriptionPlan.topic, "group": Self.group, "timestamp": 0, "isForce": true, "queueId": partition,
            "offset": offset,
        ]
        change(RemotingCommand(.invokeBrokerToResetOffset, fields: fields)) { [unowned self] _ in
            defer { endRound() }
            // Otherwise a late commit may undo the reset.
            guard isCertain else { return }
            let again = finished.filter { $0.partition == partition && $0.offset >= offset }
            finished.subtract(again)
            returned.formUnion(again)
            unacknowledged = unacknowledged.filter { $0.partition != partition }
            thresholds[partition] = offset
        }
    }

    // MARK: End of the run

    /// Describes each message that the group has yet to get. `messages` are all records of the topic.
    func missing(of messages: [SubscriptionHistory.Message]) -> [String] {
        messages.filter { !$0.isAborted && !finished.contains($0.place) }.map {
            returned.contains($0.place)
                ? "T14: \($0.place) does not come again after a reset" : "T13: a group that changes skips \($0.place)"
        } + awaited.sorted().map { "T13: a group that changes never gets the retry of mixed message \($0)" }
    }
}

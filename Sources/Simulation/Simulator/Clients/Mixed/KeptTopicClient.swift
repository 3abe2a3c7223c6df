import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaWire
import HoldfastNode
import HoldfastRecords
import HoldfastSimulatedIO

/// Client of a topic that keeps unread records, and whose retention would delete nearly all. It produces, commits for a
/// fast and a slow group, and checks the rule M10: the topic's start passes no offset that a group has not passed.
final class KeptTopicClient: KafkaClient {
    static let topic: ByteString = "kept-topic"
    private static let groups: [ByteString] = ["kept-fast", "kept-slow"]
    private static let maximumRounds = 60

    /// Highest offset that was sent for each group. A commit without a response may have taken effect.
    private var sent: [Int64] = [0, 0]
    /// Offset after the last acknowledged record.
    private var end: Int64 = 0
    private var rounds = 0

    init(_ simulation: Simulation, _ random: SimulationRandom) {
        super.init(name: "kept topic's client", simulation: simulation, random: random)
    }

    /// Both groups commit before the first record, so that they count for all records.
    func begin() {
        if simulation.workload.isClosing { return }
        let configs: [(name: ByteString, value: ByteString)] = [
            (ConfigCatalog.keepUnreadName, "true"), ("retention.bytes", "1"), ("retention.ms", "-1"),
        ]
        createTopic(Self.topic, partitions: 1, configs: configs) { [unowned self] in
            commit(0, of: 0) { [unowned self] in commit(0, of: 1) { [unowned self] in produce() } }
        }
    }

    /// Retries a request until it succeeds, or until the run closes.
    private func ask<Response: KafkaResponseBody>(
        _ request: some KafkaRequestBody, _ code: @escaping (Response) -> KafkaErrorCode?,
        then: @escaping (Response) -> Void
    ) {
        let isWanted = { [unowned self] in !simulation.workload.isClosing }
        let retrying = { (response: Response) -> KafkaErrorCode in code(response) ?? .networkException }
        callLeader(request, while: isWanted, code: retrying) { [unowned self] response, code in
            if code.isError { return simulation.fail("\(name): \(Response.apiKey) gets \(code.name)") }
            then(response)
        }
    }

    private func commit(_ offset: Int64, of group: Int, then: @escaping () -> Void) {
        sent[group] = max(sent[group], offset)
        let request = OffsetCommitRequest(
            groupId: Self.groups[group], generationIdOrMemberEpoch: -1, memberId: "",
            topics: [.init(name: Self.topic, partitions: [.init(partitionIndex: 0, committedOffset: offset)])])
        ask(request, \OffsetCommitResponse.topics.first?.partitions.first?.errorCode) { _ in then() }
    }

    private func produce() {
        var builder = RecordBatchBuilder(producerId: -1, producerEpoch: -1, baseSequence: -1, attributes: 0)
        builder.append(key: nil, value: ByteSlice(utf8: "kept \(rounds)"), timestamp: 0)
        let request = produceRequest(builder.finish(), to: Self.topic)
        ask(request, \ProduceResponse.partitions.first?.errorCode) { [unowned self] response in
            end = max(end, (response.partitions.first?.baseOffset ?? 0) + 1)
            let group = random.chance(perMille: 200) ? 1 : 0
            commit(end, of: group) { [unowned self] in checkStart() }
        }
    }

    /// Retention follows the slow group closely, and must count nothing as missed (rule M11).
    private func checkMessageCounts() -> String? {
        guard let broker = simulation.machines.first(where: \.isLeader)?.node?.replica.broker,
            let topic = broker.topicNumber(named: Self.topic)
        else { return nil }
        let key = PartitionKey(topic: topic, partition: 0)
        let loser = Self.groups.first { broker.record(ofGroup: $0).position(in: key)?.missed ?? 0 > 0 }
        return loser.map { "M11: \($0) counts records of \(Self.topic) as missed" }
    }

    private func checkStart() {
        let request = ListOffsetsRequest(Self.topic, partitions: [0], timestamp: -2)
        ask(request, \ListOffsetsResponse.topics.first?.partitions.first?.errorCode) { [unowned self] response in
            let start = response.topics.first?.partitions.first?.offset ?? 0
            for (group, offset) in zip(Self.groups, sent) where offset < start {
                return simulation.fail("M10: \(Self.topic) begins at \(start), but \(group) has read only to \(offset)")
            }
            if let wrong = checkMessageCounts() { return simulation.fail(wrong) }
            rounds += 1
            guard rounds < Self.maximumRounds else { return }
            simulation.after(random.between(50_000...400_000) * simulation.slowdown) { [unowned self] in produce() }
        }
    }
}

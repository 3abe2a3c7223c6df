import HoldfastBytes
import HoldfastKafkaWire
import HoldfastSimulatedIO
import HoldfastSimulator

/// One broker of Apache Kafka, as far as an import needs it. It has no groups, and one partition in each topic.
final class SimulatedKafka {
    struct Topic {
        let name: ByteString
        let habits: ModelPartition.Habits
        var partition = ModelPartition()
    }

    static let address = "kafka:9092"
    private static let apis: [ApiKey] = [
        .apiVersions, .metadata, .describeConfigs, .listOffsets, .fetch, .offsetForLeaderEpoch, .listGroups,
        .describeGroups, .findCoordinator,
    ]

    private(set) var topics: [Topic] = []
    /// Whether the topics change, and reads fail.
    var isBusy = true
    private unowned let simulation: Simulation
    private var random: SimulationRandom

    init(_ simulation: Simulation, seed: UInt64) {
        self.simulation = simulation
        random = SimulationRandom(seed: seed)
        for number in 0..<4 {
            topics.append(Topic(name: "kafka-\(number)", habits: .init(isCompacted: number > 0, &random)))
        }
    }

    /// Changes the topics until `isBusy` is cleared.
    func work() {
        guard isBusy else { return }
        for position in topics.indices {
            let habits = topics[position].habits
            topics[position].partition.changeAtRandom(habits, &random)
        }
        simulation.after(random.between(0...200_000)) { [weak self] in self?.work() }
    }

    func connect() -> any Socket { Connection(self) }

    private final class Connection: Socket {
        var received: [ByteSlice] = []
        private(set) var isClosed = false
        private let broker: SimulatedKafka
        private var requests = Deque<ByteSlice>()

        init(_ broker: SimulatedKafka) { self.broker = broker }

        func send(_ bytes: ByteSlice) {
            requests.append(bytes)
            if requests.count == 1 { serveNext() }
        }

        func close(isSilent: Bool) { isClosed = true }

        private func serveNext() {
            guard let frame = requests.first, !isClosed else { return }
            // A fetch waits, so that an idle importer does not spin.
            let isFetch = frame.int16(at: 0) == ApiKey.fetch.rawValue
            broker.simulation.after(broker.random.between(100...(isFetch ? 60_000 : 10_000))) { [self] in
                do {
                    let request = try KafkaRequest.decode(frame: requests.removeFirst())
                    var writer = ByteWriter()
                    try broker.response(to: request.body).encodeFrame(
                        into: &writer, version: request.header.apiVersion, correlationId: request.header.correlationId)
                    received.append(writer.finish())
                } catch {
                    broker.simulation.fail("importer: Kafka cannot serve its request: \(error)")
                }
                serveNext()
            }
        }
    }

    private struct Unserved: Error {}

    private func partition(of name: ByteString) throws -> ModelPartition {
        guard let topic = topics.first(where: { $0.name == name }) else { throw Unserved() }
        return topic.partition
    }

    private func response(to request: KafkaRequest.Body) throws -> any KafkaResponseBody {
        switch request {
        case .apiVersions:
            var response = ApiVersionsResponse.served
            response.apiKeys.removeAll { api in !Self.apis.contains { $0.rawValue == api.apiKey } }
            return response
        case .metadata: return metadata
        case .listGroups: return ListGroupsResponse()
        case .findCoordinator: return FindCoordinatorResponse()
        case .describeGroups: return DescribeGroupsResponse()
        case .describeConfigs(let request):
            return DescribeConfigsResponse.with { $0.results = request.resources.map { settings(of: $0.resourceName) } }
        case .listOffsets(let request):
            var response = ListOffsetsResponse()
            for topic in request.topics {
                let offsets = try partition(of: topic.name).offsets
                let offset = topic.partitions[0].timestamp == -1 ? offsets.upperBound : offsets.lowerBound
                response.topics.append(.init(name: topic.name, partitions: [.init(partitionIndex: 0, offset: offset)]))
            }
            return response
        case .offsetForLeaderEpoch(let request):
            var response = OffsetForLeaderEpochResponse()
            for topic in request.topics {
                let end = try partition(of: topic.name).end(ofEpoch: topic.partitions[0].leaderEpoch)
                response.topics.append(
                    .init(
                        name: topic.name,
                        partitions: [.init(partition: 0, leaderEpoch: end.epoch, endOffset: end.offset)]))
            }
            return response
        case .fetch(let request): return try fetch(request)
        default: throw Unserved()
        }
    }

    private func fetch(_ request: FetchRequest) throws -> FetchResponse {
        var response = FetchResponse()
        for topic in request.topics {
            // A read from tiered storage may fail, or end without records.
            let count = isBusy ? random.pick([0, 1, 3, 100, 100]) : random.pick([1, 3, 100])
            var fetched = try partition(of: topic.nameText)
                .fetch(from: request.partitions[topic.partitions.lowerBound].fetchOffset, count: count)
            if isBusy, random.chance(perMille: 30) {
                fetched = .init(index: 0, errorCode: .unknownServerError, highWatermark: -1, records: .null)
            }
            response.append(topic: topic.name, partitions: [fetched])
        }
        return response
    }

    private var metadata: MetadataResponse {
        var response = MetadataResponse.with { $0.clusterId = "kafka" }
        response.controllerId = 0
        response.brokers = [.init(nodeId: 0, host: "kafka", port: 9092)]
        response.topics = topics.map { topic in
            .with {
                $0.name = topic.name
                $0.partitions = [.with { $0.leaderEpoch = topic.partition.epoch }]
            }
        }
        return response
    }

    private func settings(of name: ByteString) -> DescribeConfigsResponse.Resource {
        let isCompacted = topics.contains { $0.name == name && $0.habits.isCompacted }
        let policy = DescribeConfigsResponse.Config.with {
            $0.name = "cleanup.policy"
            $0.value = isCompacted ? "compact,delete" : "delete"
        }
        return .with {
            $0.resourceName = name
            $0.configs = [policy]
        }
    }
}

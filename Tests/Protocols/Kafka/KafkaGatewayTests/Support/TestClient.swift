import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastKafkaWire
import HoldfastSimulatedIO
import HoldfastTestGateways
import HoldfastTestSupport

/// Client with one connection. Encodes requests, decodes responses and checks their order.
final class TestClient {
    private let cluster: TestCluster
    private let gateway: KafkaGateway
    let connection: TestConnection
    let link: ClientLink
    private var nextCorrelation: Int32 = 100
    /// Requests that are not answered yet, oldest first.
    private var awaited: [(correlation: Int32, version: Int16)] = []

    init(
        _ cluster: TestCluster, _ gateway: KafkaGateway, disk: SimulatedDisk, by door: KafkaListener = .plain,
        user: ByteString? = nil
    ) {
        self.cluster = cluster
        self.gateway = gateway
        connection = TestConnection(disk: disk)
        link = gateway.hub.open(connection, by: door.listener, of: gateway, user: user)
        connection.link = link
    }

    /// Client id of the next requests.
    var clientID = "test"

    func disconnect() { gateway.hub.close(link) }

    /// Sends a request without running the cluster: time, disks and links stand still.
    func send<Request: KafkaRequestBody>(_ request: Request, version: Int16? = nil, isAnswered: Bool = true) throws {
        let version = version ?? request.newestVersion
        var writer = ByteWriter()
        request.encodeFrame(
            into: &writer, version: version, correlationId: nextCorrelation, clientId: ByteSlice(utf8: clientID))
        if isAnswered { awaited.append((nextCorrelation, version)) }
        nextCorrelation += 1
        connection.deliver(writer.finish().dropFirst(4).detached())
    }

    /// Takes the next response. Throws if there is none, or if it does not belong to the oldest unanswered request.
    func receive<Response: KafkaResponseBody>(_ type: Response.Type = Response.self) throws -> Response {
        guard let frame = connection.takeFrame() else {
            throw TestError("no \(Response.apiKey) response; close reason: \(connection.closeReason ?? "none")")
        }
        let expected = awaited.removeFirst()
        let response = try Response.decode(frame: frame, version: expected.version)
        guard response.correlationId == expected.correlation else {
            throw TestError("correlation id \(response.correlationId) instead of \(expected.correlation)")
        }
        if let code = KafkaErrorCheck.forbiddenCode(in: response.body, version: expected.version) {
            throw TestError("Java's clients do not expect \(code) in \(Response.apiKey)")
        }
        return response.body
    }

    func call<Response: KafkaResponseBody>(
        _ request: some KafkaRequestBody, version: Int16? = nil, as type: Response.Type = Response.self
    ) throws -> Response {
        try send(request, version: version)
        cluster.settle()
        return try receive(type)
    }
}

extension TestClient {
    /// Creates a topic. Throws if that fails.
    @discardableResult func create(
        _ name: ByteString, partitions: Int32 = 1, configs: [CreateTopicsRequest.Config] = []
    ) throws -> CreateTopicsResponse.Topic {
        let request = CreateTopicsRequest(topics: [
            .init(name: name, numPartitions: partitions, replicationFactor: -1, assignments: [], configs: configs)
        ])
        let response = try call(request, as: CreateTopicsResponse.self)
        guard response.topics.count == 1, response.topics[0].errorCode == .none else {
            throw TestError("cannot create topic \(name): \(response)")
        }
        return response.topics[0]
    }

    /// Produces to one partition. Returns the response for that partition.
    func produce(
        _ records: ByteSlice?, to topic: ByteString, partition: Int32 = 0, acks: Int16 = -1, version: Int16? = nil
    ) throws -> ProduceResponse.Partition {
        var request = ProduceRequest(acks: acks, timeoutMs: 5000)
        request.append(
            topic: ByteSlice(topic), id: version ?? 0 >= 13 ? try topicID(topic) : nil,
            partitions: [.init(index: partition, records: records)])
        let response: ProduceResponse = try call(request, version: version)
        guard response.partitions.count == 1 else { throw TestError("\(response)") }
        return response.partitions[0]
    }

    func fetch(
        _ topic: ByteString, partition: Int32 = 0, from offset: Int64, version: Int16? = nil
    ) throws -> FetchResponse.Partition {
        let isByID = (version ?? 0) >= 13
        let request =
            isByID
            ? FetchRequest.one(id: try topicID(topic), partition: partition, from: offset)
            : FetchRequest.one(topic, partition: partition, from: offset)
        let response: FetchResponse = try call(request, version: version)
        guard response.partitions.count == 1 else { throw TestError("\(response)") }
        return response.partitions[0]
    }

    func topicID(_ name: ByteString) throws -> KafkaUUID {
        let response: MetadataResponse = try call(MetadataRequest(topics: [.init(name: name)]))
        return response.topics[0].topicId
    }

    func offset(
        of timestamp: Int64, in topic: ByteString, partition: Int32 = 0, version: Int16? = nil
    ) throws -> ListOffsetsResponse.Partition {
        let response: ListOffsetsResponse = try call(
            .one(timestamp, in: topic, partition: partition), version: version)
        guard response.topics.count == 1, response.topics[0].partitions.count == 1 else {
            throw TestError("\(response)")
        }
        return response.topics[0].partitions[0]
    }
}

import HoldfastBytes
import HoldfastKafkaWire
import HoldfastRecords

@testable import HoldfastClient

/// Three brokers that share their topics and play back scripted faults. Requests and answers use the real codec.
final class FakeCluster {
    enum Reply {
        case frame(ByteSlice)
        case silence
        case hangUp
    }

    /// State of one connection to a broker.
    struct Session {
        var isLoggedIn = false
        var hasReportedNoLeader = false
    }

    /// Treatment of one produce or admin request. "Before" and "after" refer to its execution.
    enum Fault {
        case none
        case hangUpBefore
        case hangUpAfter
        case silenceAfter
        case code(KafkaErrorCode)
        /// Refuses with NOT_LEADER_OR_FOLLOWER. With `hint`, the answer names the leader.
        case notLeader(hint: Bool)
        /// Stores the records but answers with this code, like a broker whose quorum was too slow.
        case codeAfter(KafkaErrorCode)
    }

    struct StoredBatch {
        let bytes: ByteSlice
        let header: RecordBatchHeader
        let baseOffset: Int64
    }

    struct Partition {
        var batches: [StoredBatch] = []
        var start: Int64 = 0
        var end: Int64 = 0
        /// Leader of this partition alone, as in Kafka.
        var leader: Int32?
        var aborted: [FetchResponse.AbortedTransaction] = []
    }

    struct SeenProduce {
        let node: Int32
        let partition: Int32
        let producer: Int64
        let sequence: Int32
        let count: Int32
        let acks: Int16
    }

    var topics: [String: [Partition]] = [:]
    /// Broker id; -1 while there is no leader.
    var leader: Int32 = 1
    var epoch: Int32 = 1
    var id = "fake"
    /// Brokers that metadata leaves out, like Holdfast nodes that lack the port by which the client came.
    var unlisted: Set<Int32> = []
    /// Largest batch that is accepted, in bytes.
    var maximumBatchBytes = Int.max
    /// Leader that metadata names instead of the real one.
    var staleLeader: (node: Int32, epoch: Int32)?
    /// Whether each metadata response names another broker as the controller, as in Kafka.
    var rotatesController = false
    /// Topics that the brokers describe instead of the real ones, for some time.
    var staleTopics: (topics: [String: [Partition]], until: Instant) = ([:], .zero)
    private var describedTopics: [String: [Partition]] { now < staleTopics.until ? staleTopics.topics : topics }
    var down: Set<Int32> = []
    /// Time of `FakeNetwork`.
    var now = Instant.zero
    /// Faults for the next produce requests, one for each.
    var faults: [Fault] = []
    /// Faults for the next requests that change topics or their settings, one for each.
    var adminFaults: [Fault] = []
    var fetchFaults: [KafkaErrorCode] = []
    var group = FakeGroup()
    private(set) var seen: [SeenProduce] = []
    private(set) var producerIds: Int64 = 100
    /// Producer ids whose next batch is refused with UNKNOWN_PRODUCER_ID.
    var forgotten: Set<Int64> = []
    private(set) var requests: [ApiKey] = []
    /// Changed settings of each topic.
    private(set) var settings: [String: [String: String]] = [:]

    /// Delay of the last answer. A fetch request without new records waits like this.
    private(set) var heldBack = Duration.zero

    static let nodes: [Int32] = [1, 2, 3]
    static func address(_ node: Int32) -> BrokerAddress { BrokerAddress(host: "node\(node)", port: 9092) }
    static var bootstrap: [String] { nodes.map { address($0).description } }

    init(topic: String? = "t", partitions: Int = 1) {
        if let topic { topics[topic] = [Partition](repeating: Partition(), count: partitions) }
    }

    func node(at address: BrokerAddress) -> Int32? { Self.nodes.first { Self.address($0) == address } }

    func id(of topic: String) -> KafkaUUID {
        KafkaUUID(high: group.topicGeneration, low: UInt64(CRC32C.checksum(ByteSlice(utf8: topic))))
    }

    func moveLeader(to node: Int32) {
        leader = node
        epoch += 1
    }

    /// Called when a client is about to connect.
    var onConnect: (BrokerAddress) -> Void = { _ in }
    /// Password that clients need to log in by PLAIN, under any name. Nil requires no authentication.
    var password: String?

    // MARK: Requests

    func answer(_ frame: ByteSlice, node: Int32, session: inout Session) -> Reply {
        let request: KafkaRequest
        do throws(KafkaRequestError) {
            request = try KafkaRequest.decode(frame: frame)
        } catch {
            return .hangUp
        }
        requests.append(request.header.apiKey)
        heldBack = .zero
        switch request.body {
        case .saslHandshake(let body):
            let code: KafkaErrorCode = body.mechanism == "PLAIN" ? .none : .unsupportedSaslMechanism
            return encode(
                SaslHandshakeResponse.with {
                    $0.errorCode = code
                    $0.mechanisms = ["PLAIN"]
                }, request)
        case .saslAuthenticate(let body):
            session.isLoggedIn = body.authBytes.text.hasSuffix("\0" + (password ?? ""))
            let code: KafkaErrorCode = session.isLoggedIn ? .none : .saslAuthenticationFailed
            return encode(
                SaslAuthenticateResponse.with {
                    $0.errorCode = code
                    $0.authBytes = .empty
                    $0.sessionLifetimeMs = 0
                }, request)
        case .apiVersions: return encode(group.versions, request)
        case _ where password != nil && !session.isLoggedIn: return .hangUp
        case .metadata(let body):
            // A Holdfast node without a leader sends its clients to other nodes at the second request.
            if leader < 0 && session.hasReportedNoLeader { return .hangUp }
            session.hasReportedNoLeader = leader < 0
            return encode(metadata(body), request)
        case .initProducerId:
            producerIds += 1
            return encode(InitProducerIdResponse(errorCode: .none, producerId: producerIds, producerEpoch: 0), request)
        case .produce(let body): return produce(body, request, node)
        case .fetch(let body): return encode(fetch(body, node), request)
        case .listOffsets(let body): return encode(offsets(body, node), request)
        case .createTopics(let body): return create(body, request)
        case .deleteTopics(let body): return delete(body, request)
        case .incrementalAlterConfigs(let body): return alter(body, request)
        case .createPartitions(let body):
            topics[body.topics[0].name.description]?.append(Partition())
            return encode(
                CreatePartitionsResponse.with { $0.results = [.with { $0.name = body.topics[0].name }] }, request)
        case .describeConfigs(let body):
            var result = DescribeConfigsResponse.Resource()
            if describedTopics[body.resources[0].resourceName.description] == nil {
                result.errorCode = .unknownTopicOrPartition
            }
            return encode(DescribeConfigsResponse.with { $0.results = [result] }, request)
        case .listGroups:
            // Each partition has one group.
            let led = (topics["__consumer_offsets"] ?? []).enumerated().filter { $0.element.leader == node }
            let groups = led.map { ListGroupsResponse.Group(groupId: "g\($0.offset)", protocolType: "") }
            return encode(ListGroupsResponse.with { $0.groups = groups }, request)
        default:
            let topic = id(of: "t")
            return group.answer(request, topic: topic).map { encode($0, request) } ?? .hangUp
        }
    }

    private func encode(_ body: some KafkaResponseBody, _ request: KafkaRequest) -> Reply {
        var writer = ByteWriter()
        body.encodeFrame(
            into: &writer, version: request.header.apiVersion, correlationId: request.header.correlationId)
        return .frame(writer.finish())
    }

    private func metadata(_ request: MetadataRequest) -> MetadataResponse {
        let topics = describedTopics
        let names = request.topics.map { $0.compactMap(\.name?.description) } ?? topics.keys.sorted()
        let (node, told) = staleLeader ?? (leader, epoch)
        return MetadataResponse.with {
            $0.brokers = Self.nodes.filter { !unlisted.contains($0) || now < staleTopics.until }.map {
                .init(nodeId: $0, host: "node\($0)", port: 9092)
            }
            $0.clusterId = ByteString(id)
            $0.controllerId = rotatesController ? Self.nodes[requests.count { $0 == .metadata } % 3] : leader
            $0.topics = names.map { name in
                guard let partitions = topics[name] else {
                    return .init(errorCode: .unknownTopicOrPartition, name: ByteString(name), partitions: [])
                }
                return .init(
                    name: ByteString(name), topicId: id(of: name),
                    partitions: partitions.indices.map { index in
                        .with {
                            $0.partitionIndex = Int32(index)
                            $0.leaderId = partitions[index].leader ?? node
                            $0.leaderEpoch = told
                            $0.replicaNodes = Self.nodes
                            $0.isrNodes = Self.nodes
                        }
                    })
            }
        }
    }

    // MARK: Producing

    private func produce(_ request: ProduceRequest, _ frame: KafkaRequest, _ node: Int32) -> Reply {
        let fault = faults.isEmpty ? Fault.none : faults.removeFirst()
        var response = ProduceResponse()
        for topic in request.topics {
            response.append(
                topic: topic.name,
                partitions: request.partitions[topic.partitions].map {
                    produce($0, topic.nameText.description, acks: request.acks, node, fault)
                })
        }
        switch fault {
        case .hangUpBefore, .hangUpAfter: return .hangUp
        case .silenceAfter: return .silence
        case _ where request.acks == 0 && node != leader: return .hangUp
        default: return request.acks == 0 ? .silence : encode(response, frame)
        }
    }

    private func produce(
        _ part: ProduceRequest.Partition, _ topic: String, acks: Int16, _ node: Int32, _ fault: Fault
    ) -> ProduceResponse.Partition {
        func refusal(_ code: KafkaErrorCode, hint: Bool = false) -> ProduceResponse.Partition {
            let known = hint ? KafkaLeader(leaderId: leader, leaderEpoch: epoch) : nil
            return .init(index: part.index, errorCode: code, baseOffset: -1, currentLeader: known)
        }
        guard let records = part.records, let header = Self.header(records) else { return refusal(.corruptMessage) }
        seen.append(
            SeenProduce(
                node: node, partition: part.index, producer: header.producerId, sequence: header.baseSequence,
                count: header.recordCount, acks: acks))
        switch fault {
        case .hangUpBefore: return refusal(.networkException)
        case .code(let code): return refusal(code)
        case .notLeader(let hint): return refusal(.notLeaderOrFollower, hint: hint)
        case .none, .hangUpAfter, .silenceAfter, .codeAfter: break
        }
        if node != leader { return refusal(.notLeaderOrFollower) }
        if records.count > maximumBatchBytes { return refusal(.messageTooLarge) }
        let result = store(records, header, topic, part.index)
        if case .codeAfter(let code) = fault { return refusal(code) }
        return result
    }

    private static func header(_ records: ByteSlice) -> RecordBatchHeader? {
        do throws(RecordError) {
            return try RecordBatch.validate(records)
        } catch {
            return nil
        }
    }

    /// Checks sequence numbers by Kafka's rules, in the simplest way: it looks at all batches ever stored.
    private func store(
        _ records: ByteSlice, _ header: RecordBatchHeader, _ topic: String, _ index: Int32
    ) -> ProduceResponse.Partition {
        guard var partition = topics[topic]?[Int(index)] else {
            return .init(index: index, errorCode: .unknownTopicOrPartition, baseOffset: -1)
        }
        if header.hasProducer {
            if forgotten.remove(header.producerId) != nil {
                return .init(index: index, errorCode: .unknownProducerId, baseOffset: -1)
            }
            let own = partition.batches.filter { $0.header.producerId == header.producerId }
            if let known = own.suffix(5).first(where: { $0.header.baseSequence == header.baseSequence }) {
                return .init(index: index, baseOffset: known.baseOffset)
            }
            let expected = own.last.map { $0.header.baseSequence + $0.header.recordCount } ?? header.baseSequence
            if header.baseSequence != expected {
                return .init(index: index, errorCode: .outOfOrderSequenceNumber, baseOffset: -1)
            }
        }
        let base = partition.end
        let copy = ByteSlice(records.withUnsafeBytes { Array($0) })
        RecordBatch.assign(baseOffset: base, leaderEpoch: epoch, in: copy)
        partition.batches.append(StoredBatch(bytes: copy, header: header, baseOffset: base))
        partition.end += Int64(header.recordCount)
        topics[topic]?[Int(index)] = partition
        return .init(index: index, baseOffset: base)
    }

    /// Stored values as text, in order.
    func values(_ topic: String = "t", _ partition: Int = 0) throws -> [String] {
        try (topics[topic]?[partition].batches ?? []).flatMap { batch in
            try RecordBatch.allRecords(of: batch.bytes).map { $0.value?.text ?? "null" }
        }
    }

    // MARK: Reading

    private func fetch(_ request: FetchRequest, _ node: Int32) -> FetchResponse {
        var response = FetchResponse()
        defer {
            let isEmpty = response.partitions.allSatisfy { $0.errorCode == .none && $0.records == .empty }
            if isEmpty { heldBack = .milliseconds(request.maxWaitMs) }
        }
        let fault = fetchFaults.isEmpty ? KafkaErrorCode.none : fetchFaults.removeFirst()
        for topic in request.topics {
            let (stored, asked) = (topics.first { id(of: $0.key) == topic.id }, request.partitions[topic.partitions])
            response.append(
                topic: topic.name, id: topic.id,
                partitions: asked.map { wanted in
                    guard let partition = stored?.value[Int(wanted.index)] else {
                        return failed(wanted.index, .unknownTopicId)
                    }
                    if fault.isError { return failed(wanted.index, fault) }
                    if node != partition.leader ?? leader { return failed(wanted.index, .notLeaderOrFollower) }
                    if wanted.fetchOffset < partition.start || wanted.fetchOffset > partition.end {
                        return failed(wanted.index, .offsetOutOfRange)
                    }
                    let found = partition.batches.filter {
                        $0.baseOffset + Int64($0.header.recordCount) > wanted.fetchOffset
                    }
                    var bytes = found.flatMap { batch in batch.bytes.withUnsafeBytes { Array($0) } }
                    // Brokers may cut the last batch, never the first.
                    let limit = max(Int(wanted.maxBytes), found.first?.bytes.count ?? 0)
                    if bytes.count > limit { bytes.removeLast(bytes.count - limit) }
                    return .init(
                        index: wanted.index, highWatermark: partition.end, lastStableOffset: partition.end,
                        logStartOffset: partition.start,
                        abortedTransactions: request.isolationLevel == 1 ? partition.aborted : nil,
                        records: .inline(ByteSlice(bytes)))
                })
        }
        return response
    }

    private func failed(_ index: Int32, _ code: KafkaErrorCode) -> FetchResponse.Partition {
        .init(index: index, errorCode: code, highWatermark: -1, lastStableOffset: -1, records: .empty)
    }

    private func offsets(_ request: ListOffsetsRequest, _ node: Int32) -> ListOffsetsResponse {
        ListOffsetsResponse.with {
            $0.topics = request.topics.map { topic in
                .init(
                    name: topic.name,
                    partitions: topic.partitions.map { wanted in
                        guard let partition = topics[topic.name.description]?[Int(wanted.partitionIndex)] else {
                            return .init(partitionIndex: wanted.partitionIndex, errorCode: .unknownTopicOrPartition)
                        }
                        if node != partition.leader ?? leader {
                            return .init(partitionIndex: wanted.partitionIndex, errorCode: .notLeaderOrFollower)
                        }
                        let offset: Int64
                        switch wanted.timestamp {
                        case -1: offset = partition.end
                        case -2: offset = partition.start
                        default:
                            offset =
                                partition.batches.first { $0.header.maxTimestamp >= wanted.timestamp }?.baseOffset ?? -1
                        }
                        return .init(partitionIndex: wanted.partitionIndex, offset: offset)
                    })
            }
        }
    }

    // MARK: Topics

    private func create(_ request: CreateTopicsRequest, _ frame: KafkaRequest) -> Reply {
        let fault = adminFaults.isEmpty ? Fault.none : adminFaults.removeFirst()
        if case .hangUpBefore = fault { return .hangUp }
        if case .code(let code) = fault {
            let failed = request.topics.map { topic in
                CreateTopicsResponse.Topic.with {
                    $0.name = topic.name
                    $0.errorCode = code
                    $0.errorMessage = nil
                }
            }
            return encode(CreateTopicsResponse.with { $0.topics = failed }, frame)
        }
        let results = request.topics.map { topic -> CreateTopicsResponse.Topic in
            guard topics[topic.name.description] == nil else {
                return .with {
                    $0.name = topic.name
                    $0.errorCode = .topicAlreadyExists
                    $0.errorMessage = "it exists"
                }
            }
            topics[topic.name.description] = [Partition](
                repeating: Partition(), count: Int(max(topic.numPartitions, 1)))
            return .with {
                $0.name = topic.name
                $0.errorMessage = nil
            }
        }
        if case .hangUpAfter = fault { return .hangUp }
        return encode(CreateTopicsResponse.with { $0.topics = results }, frame)
    }

    private func alter(_ request: IncrementalAlterConfigsRequest, _ frame: KafkaRequest) -> Reply {
        let fault = adminFaults.isEmpty ? Fault.none : adminFaults.removeFirst()
        if case .hangUpBefore = fault { return .hangUp }
        let results = request.resources.map { resource -> IncrementalAlterConfigsResponse.Resource in
            let name = resource.resourceName.description
            var code: KafkaErrorCode = topics[name] == nil ? .unknownTopicOrPartition : .none
            if case .code(let refusal) = fault { code = refusal }
            for config in resource.configs where !code.isError {
                settings[name, default: [:]][config.name.description] =
                    config.operation == 0 ? config.value?.description : nil
            }
            return .with {
                $0.errorCode = code
                $0.resourceType = resource.resourceType
                $0.resourceName = resource.resourceName
            }
        }
        if case .hangUpAfter = fault { return .hangUp }
        return encode(IncrementalAlterConfigsResponse.with { $0.responses = results }, frame)
    }

    private func delete(_ request: DeleteTopicsRequest, _ frame: KafkaRequest) -> Reply {
        let fault = adminFaults.isEmpty ? Fault.none : adminFaults.removeFirst()
        let results = request.topics.map { topic -> DeleteTopicsResponse.Topic in
            let isKnown = topics.removeValue(forKey: topic.name?.description ?? "") != nil
            return .with {
                $0.name = topic.name
                $0.errorCode = isKnown ? .none : .unknownTopicOrPartition
            }
        }
        if case .hangUpAfter = fault { return .hangUp }
        return encode(DeleteTopicsResponse.with { $0.responses = results }, frame)
    }
}

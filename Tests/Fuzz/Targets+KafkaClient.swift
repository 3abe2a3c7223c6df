import HoldfastBytes
import HoldfastDigests
import HoldfastKafkaWire
import HoldfastRecords
import HoldfastTestSupport

@testable import HoldfastClient

extension FuzzTarget {
    /// Input: a byte that selects the `KafkaApplication`, then a list of responses that replace the honest ones. Each
    /// is its number (u8), then the counted bytes after the correlation id. An empty one closes the connection.
    static let clientKafka = FuzzTarget(
        "client-kafka", "the Swift client's producers and consumers, with a broker that lies in some responses",
        budget: .node,
        seeds: {
            try KafkaApplication.allCases.flatMap { application in
                try application.run(replacing: [:]).enumerated().map {
                    ByteSlice.joined([ByteSlice([application.rawValue, UInt8($0)]), $1.counted])
                }
            }
        },
        run: { input in
            var (choices, responses) = (ByteReader(input), [Int: ByteSlice]())
            let application = KafkaApplication.allCases[choices.choice() % KafkaApplication.allCases.count]
            while !choices.isAtEnd {
                let number = choices.choice()
                responses[number] = choices.counted()
            }
            _ = try application.run(replacing: responses)
        })

    /// Input: the broker's two messages, each with its length in front.
    static let clientScram = FuzzTarget(
        "client-scram", "a broker's SCRAM messages; the Swift client trusts no broker that lacks the password",
        seeds: {
            [("r=abcxyz,s=c2FsdA==,i=4096", "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="), ("r=,s=,i=", "e=other")]
                .map { .joined([ByteSlice(utf8: $0).counted, ByteSlice(utf8: $1).counted]) }
        },
        run: { input in
            var choices = ByteReader(input)
            let challenge = choices.counted()
            // The client accepts so many iterations that they alone would exceed the budget.
            let iterations = ScramMessage.attributes(ByteString(challenge))["i"].flatMap { UInt32($0) } ?? 0
            if iterations > 5_000, ScramClient.iterations.contains(iterations) { return }
            var client = ScramClient(.sha256, user: "user", password: "secret", nonce: "abc")
            _ = accepted { try client.finalMessage(for: challenge) }
            require(accepted { try client.verify(choices.counted()) } == nil, "no signature is right by chance")
        })
}

/// Uses of the Swift client, against one broker with the topic "t".
private enum KafkaApplication: UInt8, CaseIterable {
    case reader, groupMember, producer, transaction

    /// Number of responses after which the broker is silent.
    private static let maximumResponses = 32
    private static let topicID = KafkaUUID(high: 1, low: 2)

    /// Runs the application, and returns the responses that it got.
    func run(replacing replacements: [Int: ByteSlice]) throws -> [ByteSlice] {
        var settings = ClientSettings(bootstrap: ["node:9092"])
        settings.maximumResponseBytes = 1 << 20
        if self == .producer { settings.credentials = .plain(user: "user") { "secret" } }
        let network = ScriptedNetwork()
        let engine = try ClientEngine(settings, network: network)
        var responses: [ByteSlice] = []
        network.onSent = { request, stream in
            guard responses.count < Self.maximumResponses else { return }
            let body = replacements[responses.count] ?? Self.honestResponse(to: request)
            responses.append(body)
            if body.isEmpty { return stream.hangUp() }
            let length = ByteWriter.bytes { $0.uint32(UInt32(4 + body.count)) }
            stream.deliver(.joined([length, request.slice(8, 4), body]))
        }
        switch self {
        case .reader: Self.consume(.topic("t", partitions: nil), engine, network)
        case .groupMember: Self.consume(.group("g", topics: ["t"], .every(.milliseconds(250))), engine, network)
        case .producer, .transaction: produce(engine, network)
        }
        network.stop(engine)
        return responses
    }

    private static func consume(_ source: ConsumerMachine.Source, _ engine: ClientEngine, _ network: ScriptedNetwork) {
        var settings = ConsumerSettings()
        (settings.maximumBatchBytes, settings.outOfRange) = (64 << 10, .latest)
        let consumer = ConsumerMachine(engine, source, from: .earliest, until: .never, settings)
        var (cursor, isWaiting) = (RecordCursor(settings), false)
        consumer.start()
        for _ in 0..<8 {
            if !exchange(&isWaiting, with: true) {
                consumer.next(hasRecords: false) { step in
                    if case .success(.records(let batches)) = step { cursor.add(batches) }
                    let end: Void? = accepted { while try cursor.nextBatch() != nil { cursor.finishCurrent() } }
                    isWaiting = end == nil
                }
            }
            network.run(engine, for: .milliseconds(200))
            _ = engine.statistics
        }
        consumer.abort(.shutDown)
    }

    private func produce(_ engine: ClientEngine, _ network: ScriptedNetwork) {
        let settings = ProducerSettings()
        let transaction = self == .producer ? nil : TransactionMachine(engine, id: "x", timeout: .seconds(9), settings)
        let producer = transaction?.producer ?? ProducerMachine(engine, settings)
        var (sent, outcomes) = (0, 0)
        producer.onOutcome = { tokens, _ in outcomes += tokens.count }
        let send = {
            sent = 3
            producer.append((0..<sent).map { (ProducerRecord(topic: "t", value: nil), SendToken(number: $0)) })
        }
        if transaction == nil { send() }
        transaction?.begin { result in
            guard result.error == nil else { return }
            send()
            transaction?.end(commits: true) { _ in }
        }
        network.run(engine, for: .seconds(2))
        transaction?.close(.shutDown)
        producer.close(.shutDown)
        require(outcomes == sent, "each record has one outcome")
    }

    /// Bytes after the correlation id. `request` begins with its length.
    private static func honestResponse(to request: ByteSlice) -> ByteSlice {
        guard let body = ApiKey(rawValue: request.load(4, as: Int16.self)).flatMap(honestBody) else { return .empty }
        let version = request.load(6, as: Int16.self)
        return ByteWriter.bytes { body.encodeFrame(into: &$0, version: version, correlationId: 0) }.dropFirst(8)
    }

    private static func honestBody(_ key: ApiKey) -> (any KafkaResponseBody)? {
        switch key {
        case .apiVersions: return ApiVersionsResponse.served
        case .saslHandshake: return SaslHandshakeResponse.with { $0.mechanisms = ["PLAIN"] }
        case .saslAuthenticate: return SaslAuthenticateResponse()
        case .metadata:
            let partition = MetadataResponse.Partition.with {
                $0.partitionIndex = 0
                $0.leaderId = 1
                $0.leaderEpoch = 1
                $0.replicaNodes = [1]
                $0.isrNodes = [1]
            }
            return MetadataResponse.with {
                $0.brokers = [.init(nodeId: 1, host: "node", port: 9092)]
                $0.clusterId = "cluster"
                $0.controllerId = 1
                $0.topics = [.init(name: "t", topicId: topicID, partitions: [partition])]
            }
        case .findCoordinator:
            return FindCoordinatorResponse.with {
                $0.coordinators = [
                    .with {
                        $0.key = ""
                        $0.nodeId = 1
                        $0.host = "node"
                        $0.port = 9092
                    }
                ]
            }
        case .consumerGroupHeartbeat:
            return ConsumerGroupHeartbeatResponse(
                memberId: "member", memberEpoch: 1, heartbeatIntervalMs: 1000,
                assignment: [.init(topicId: topicID, partitions: [0])])
        case .offsetFetch:
            let found = OffsetFetchResponse.Partition.with {
                $0.partitionIndex = 0
                $0.committedOffset = 1
                $0.errorCode = .none
            }
            return OffsetFetchResponse.with {
                $0.groups = [.init(groupId: "g", topics: [.init(name: "t", topicId: topicID, partitions: [found])])]
            }
        case .offsetCommit:
            let code = KafkaPartitionCode(partitionIndex: 0, errorCode: .none)
            return OffsetCommitResponse.with { $0.topics = [.init(name: "t", topicId: topicID, partitions: [code])] }
        case .listOffsets:
            return ListOffsetsResponse.with {
                $0.topics = [.init(name: "t", partitions: [.init(partitionIndex: 0, offset: 0)])]
            }
        case .fetch:
            var response = FetchResponse()
            let partition = FetchResponse.Partition(
                index: 0, highWatermark: 3, lastStableOffset: 3,
                abortedTransactions: [.init(producerId: 5, firstOffset: 0)], records: .inline(sampleBatch(count: 3)))
            response.append(topic: ByteSlice(utf8: "t"), id: topicID, partitions: [partition])
            return response
        case .produce:
            var response = ProduceResponse()
            response.append(topic: ByteSlice(utf8: "t"), partitions: [.init(index: 0, baseOffset: 0)])
            return response
        case .initProducerId: return InitProducerIdResponse(errorCode: .none, producerId: 5, producerEpoch: 0)
        case .addPartitionsToTxn: return AddPartitionsToTxnResponse()
        case .endTxn: return EndTxnResponse()
        default: return nil
        }
    }
}

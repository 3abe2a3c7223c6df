import HoldfastBytes
import HoldfastKafkaGateway
import HoldfastKafkaWire
import HoldfastNode
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

/// Producers on three nodes whose links fail at random. Acknowledged records must be at their offsets, and records of
/// idempotent producers must be there exactly once.
struct WorkloadTests {
    /// Sends values in order, with up to five requests at a time. Retries each value until it is acknowledged.
    private final class Producer {
        let name: String
        let identity: Int64?
        private var client: TestClient?
        private var inFlight: [Int] = []
        private var next = 0
        /// Whether the producer must connect to the leader: at the start, and after each error.
        private(set) var isLost = true
        /// Offset of each acknowledged value, by number. Value n also has sequence number n.
        private(set) var acknowledged: [Int: Int64] = [:]

        init(name: String, identity: Int64?) {
            self.name = name
            self.identity = identity
        }

        func value(_ number: Int) -> String { "\(name)-\(number)" }

        /// Changes to a new connection, and begins again with the first value that is not acknowledged.
        func connect(to client: TestClient) {
            self.client?.disconnect()
            self.client = client
            inFlight = []
            isLost = false
            next = 0
            while acknowledged[next] != nil { next += 1 }
        }

        func send(upTo limit: Int) throws {
            guard let client, !isLost else { return }
            while inFlight.count < 5, next < limit {
                let batch = ByteSlice.batch(
                    [value(next)], producer: identity ?? -1, epoch: identity == nil ? -1 : 0,
                    sequence: identity == nil ? -1 : Int32(next))
                try client.send(.one(batch, to: "t", acks: -1, timeoutMs: 300))
                inFlight.append(next)
                next += 1
            }
        }

        func receive() throws {
            guard let client else { return }
            while !isLost, client.connection.frameCount > 0 {
                let number = inFlight.removeFirst()
                let answer = try client.receive(ProduceResponse.self).partitions[0]
                guard answer.errorCode == .none else {
                    let isExpected = answer.errorCode.isRetriable || answer.errorCode == .outOfOrderSequenceNumber
                    #expect(isExpected, "unexpected \(answer.errorCode.name)")
                    isLost = true
                    return
                }
                if let before = acknowledged[number], identity != nil { #expect(before == answer.baseOffset) }
                acknowledged[number] = answer.baseOffset
            }
        }
    }

    private static let valueCount = 200

    @Test(.slow, arguments: [UInt64(1), 2, 5, 6]) func acknowledgedRecordsStay(seed: UInt64) throws {
        let cluster = try TestCluster.ready(nodes: 3, seed: seed)
        let admin = try cluster.connect()
        try admin.create("t")
        var producers = [Producer(name: "plain", identity: nil)]
        for number in 0..<3 {
            let identity: InitProducerIdResponse = try admin.call(
                InitProducerIdRequest(transactionalId: nil, transactionTimeoutMs: 0))
            producers.append(Producer(name: "idempotent\(number)", identity: identity.producerId))
        }
        let random = SeededEntropy(seed: seed &* 77)
        for step in 0..<600 {
            try advance(cluster, producers, upTo: min(step / 3, Self.valueCount))
            disturb(cluster, random)
            cluster.run(milliseconds: Int(random.next() % 4) * 10)
        }
        try finish(cluster, producers)
        // Without elections and errors, this run would test nothing.
        #expect(cluster.gateways.contains { $0.node.replica.term > 3 })
        #expect(cluster.gateways.contains { $0.metrics.produceErrors > 10 })
        let stored = try storedValues(cluster)
        for producer in producers {
            #expect(producer.acknowledged.count == Self.valueCount)
            for (number, offset) in producer.acknowledged {
                #expect(stored[Int(offset)] == producer.value(number), "offset \(offset)")
            }
            guard producer.identity != nil else { continue }
            let isOnce = stored.filter { $0.hasPrefix(producer.name) } == (0..<Self.valueCount).map(producer.value)
            #expect(isOnce, "records of \(producer.name) are missing, duplicated or in the wrong order")
        }
    }

    private func advance(_ cluster: TestCluster, _ producers: [Producer], upTo limit: Int) throws {
        for producer in producers {
            try producer.receive()
            if producer.isLost, cluster.leader != nil { producer.connect(to: try cluster.connect()) }
            try producer.send(upTo: limit)
        }
    }

    /// At random: cuts off a node, connects all again, moves leadership, or ends a turn without disk work.
    private func disturb(_ cluster: TestCluster, _ random: SeededEntropy) {
        switch random.next() % 100 {
        case 0...2: cluster.isolate(Int(random.next() % 3))
        case 3...4: for position in 0..<3 { cluster.isolate(position, false) }
        case 5: for gateway in cluster.gateways { gateway.node.beginLeadershipTransfer() }
        case 6...40: cluster.turn()
        default: break
        }
    }

    private func finish(_ cluster: TestCluster, _ producers: [Producer]) throws {
        for position in 0..<3 { cluster.isolate(position, false) }
        for _ in 0..<200 where producers.contains(where: { $0.acknowledged.count < Self.valueCount }) {
            cluster.run(milliseconds: 50)
            try advance(cluster, producers, upTo: Self.valueCount)
        }
    }

    private func storedValues(_ cluster: TestCluster) throws -> [String] {
        try cluster.elect()
        let client = try cluster.connect()
        let end = try client.offset(of: -1, in: "t").offset
        var values: [String] = []
        while values.count < Int(end) {
            let records = try client.fetch("t", from: Int64(values.count)).allRecords()
            guard let first = records.first, first.offset <= Int64(values.count) else {
                throw TestError("no record at offset \(values.count), but the end is \(end)")
            }
            values += records.dropFirst(values.count - Int(first.offset)).map { $0.value?.text ?? "" }
        }
        return values
    }
}

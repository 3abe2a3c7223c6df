import HoldfastBytes
import HoldfastKafkaWire

@testable import HoldfastClient

/// A producer's state machine on a simulated cluster, with the outcomes that it has reported.
final class ProducerHarness {
    enum Outcome: Equatable {
        case stored(offset: Int64)
        case failed(HoldfastError.Code, kafka: Int16, mayBeStored: Bool)
    }

    let cluster: FakeCluster
    let network: FakeNetwork
    let producer: ProducerMachine
    private(set) var outcomes: [UInt64: Outcome] = [:]
    private(set) var reportCount = 0
    private var sentCount = 0

    init(_ cluster: FakeCluster = FakeCluster(), _ change: (inout ProducerSettings) -> Void = { _ in }) throws {
        (self.cluster, network) = (cluster, try FakeNetwork(cluster))
        var (client, settings) = (ClientSettings(bootstrap: FakeCluster.bootstrap), ProducerSettings())
        client.requestTimeout = .milliseconds(400)
        change(&settings)
        producer = ProducerMachine(try ClientEngine(client, network: network), settings)
        producer.onOutcome = { [unowned self] tokens, outcome in
            reportCount += tokens.count
            for (index, token) in tokens.enumerated() {
                outcomes[UInt64(token.number)] =
                    switch outcome[index] {
                    case .success(let position): .stored(offset: position.offset)
                    case .failure(let e): .failed(e.code, kafka: e.kafkaCode.rawValue, mayBeStored: e.mayBeStored)
                    }
            }
        }
    }

    deinit {
        producer.onOutcome = nil
        producer.close(.shutDown)
        producer.engine.stop()
    }

    /// Sends a record. The records are numbered from 0.
    func send(_ value: String, key: String? = nil, partition: Int32? = nil, topic: String = "t") {
        let record = ProducerRecord(topic: topic, partition: partition, key: key?.payload, value: value.payload)
        producer.append([(record, SendToken(number: sentCount))])
        sentCount += 1
        advance(.zero)
    }

    /// Stores the record "v0". After a success, the partition may have several batches in flight.
    func warmUp() {
        send("v0", partition: 0)
        flush()
    }

    func advance(_ duration: Duration) { network.run(producer.engine, for: duration) }

    func flush() {
        producer.flush()
        network.run(producer.engine, for: .hours(1)) { producer.pendingRecords == 0 }
    }
}

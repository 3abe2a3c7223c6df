import HoldfastBytes
import HoldfastBlockingClient
import HoldfastKafkaWire
import HoldfastRecords
import HoldfastSystemIO

struct BenchRun {
    let plan: BenchPlan

    func run() throws(CommandError) -> String {
        switch plan.mode {
        case .consume: return try consume()
        case .produce, .latency, .pipeline:
            try createTopic()
            return try produce()
        }
    }

    private func createTopic() throws(CommandError) {
        let admin = try plan.cluster.admin()
        do throws(CommandError) {
            try Command.withProgress { () throws(HoldfastError) in
                try admin.createTopic(plan.topic, partitions: plan.partitions)
            }
        } catch {
            if case .cluster(.refused(KafkaErrorCode.topicAlreadyExists.rawValue, _, _)) = error { return }
            throw error
        }
    }

    /// Builds a record value of pseudo-random bytes. Constant bytes would inflate the results if disks or networks
    /// compress data.
    private func payload() -> ByteSlice {
        let storage = ByteStorage(capacity: plan.size)
        var state: UInt64 = 0x9e37_79b9_7f4a_7c15
        for position in 0..<plan.size {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            storage.bytes[position] = UInt8(truncatingIfNeeded: state >> 56)
        }
        return ByteSlice(storage: storage, lower: 0, count: plan.size)
    }

    // MARK: Producing

    private func produce() throws(CommandError) -> String {
        let meter = BenchMeter("produced")
        let tally = DeliveryTally()
        let settings = plan.producerSettings
        let times = SendTimes(capacity: plan.pendingLimit(settings))
        let producer = try Command.withProgress { () throws(HoldfastError) in
            try HoldfastProducer(bootstrap: plan.cluster.bootstrap, settings: settings) { delivery in
                tally.count(delivery)
                guard delivery.isDelivered else { return }
                meter.count(bytes: plan.size)
                meter.record(latency: SystemClock.now - times[delivery.ticket])
            }
        }
        let value = payload()
        let limit = plan.pendingLimit(settings)
        for number in 0..<plan.records {
            while producer.pendingRecords >= limit {
                producer.poll(timeoutMilliseconds: 100)
                meter.report()
            }
            times.record(UInt64(number), SystemClock.now)
            try Command.translatingErrors { () throws(HoldfastError) in
                _ = try producer.send(topic: plan.topic, key: nil, value: value)
            }
            if number % 256 == 0 { meter.report() }
        }
        while producer.pendingRecords > 0 {
            producer.flush(forMilliseconds: 500)
            meter.report()
        }
        producer.close()
        if tally.failed > 0 { throw .failed(tally.summary) }
        return meter.summary(of: "send to delivery")
    }

    // MARK: Consuming

    private func consume() throws(CommandError) -> String {
        var settings = plan.cluster.consumerSettings
        settings.maximumPartitionBytes = max(plan.batchBytes, 4 << 20)
        let consumer = try Command.withProgress { () throws(HoldfastError) in
            let consumer = try HoldfastConsumer(bootstrap: plan.cluster.bootstrap, settings: settings)
            try consumer.assign(topic: plan.topic)
            return consumer
        }
        let meter = BenchMeter("consumed")
        while meter.records < plan.records {
            let polledAt = SystemClock.now
            let batches = try Command.translatingErrors { () throws(HoldfastError) in
                try consumer.pollBatches(timeoutMilliseconds: 500)
            }
            if !batches.isEmpty { meter.record(latency: SystemClock.now - polledAt) }
            for part in batches {
                try Command.translatingErrors { () throws(HoldfastError) in
                    try part.forEachRecord(limit: settings.maximumDecompressedBytes) { record in
                        if meter.records < plan.records { meter.count(bytes: record.value?.count ?? 0) }
                    }
                }
            }
            meter.report()
            if batches.isEmpty, consumer.isAtEnd { break }
        }
        return meter.summary(of: "per poll")
    }
}

extension BenchPlan {
    func pendingLimit(_ settings: ProducerSettings) -> Int {
        switch mode {
        case .latency: 1
        case .pipeline: inFlight
        case .produce, .consume: max(settings.bufferBytes / (size + 64), 1)
        }
    }
}

extension Delivery {
    var isDelivered: Bool {
        if case .failed = outcome { return false }
        return true
    }
}

/// Sending times of the pending records, by ticket: the number that `HoldfastProducer.send` returns for a record.
private final class SendTimes {
    private var ring: [Instant]

    init(capacity: Int) { ring = [Instant](repeating: .zero, count: capacity + 1) }

    func record(_ ticket: UInt64, _ time: Instant) { ring[Int(ticket % UInt64(ring.count))] = time }
    subscript(ticket: UInt64) -> Instant { ring[Int(ticket % UInt64(ring.count))] }
}

import HoldfastBytes
import HoldfastClient
import HoldfastKafkaWire
import HoldfastRecords

/// Finds how much disk space the import needs.
extension Importer {
    private static let sampleBytes = 256 << 10
    /// Upper limit for the size of a topic or a partition, so that sums do not overflow.
    fileprivate static let largestSize: Int64 = 1 << 46

    /// - Parameter reported: sizes from the source's DescribeLogDirs. Hosted services refuse that request, and it does
    ///   not count tiered storage. Those topics get an estimate.
    func addSizes(to plan: inout ImportPlan, _ planned: [PlannedTopic], reported: [String: Int64]) throws {
        let copies = try destination.disks()
        plan.freeBytes = copies.freeBytes
        let estimates = try estimateRest(of: planned.filter { reported[$0.name] == nil || $0.settings.isTiered })
        var needed: Int64 = 0
        for (position, topic) in planned.enumerated() {
            let copied = copies.topicBytes[settings.prefix + topic.name] ?? 0
            let size = max(reported[topic.name] ?? 0, estimates[topic.name].map { copied + $0 } ?? 0)
            plan.topics[position].bytes = size
            plan.topics[position].isEstimate = size != reported[topic.name]
            needed = needed.saturatingAdding(max(size - copied, 0))
        }
        plan.neededBytes = needed
    }

    /// Estimates the bytes of each topic that are not copied yet, from a few fetches at even distances.
    private func estimateRest(of planned: [PlannedTopic]) throws -> [String: Int64] {
        let keys = planned.flatMap(\.keys)
        let starts = try source.offsets(of: keys, at: OffsetLookup.earliest)
        let ends = try source.offsets(of: keys, at: OffsetLookup.latest, isCommitted: true)
        let resumed = planned.flatMap { topics[$0.name]?.partitions ?? [] }.map(\.copyKey)
        let copiedEnds = try destination.offsets(of: resumed, at: OffsetLookup.latest)
        var rests: [String: [(key: TopicPartition, offsets: Range<Int64>)]] = [:]
        for key in keys {
            let start = max(starts[key] ?? 0, copiedEnds[settings.copyKey(of: key)] ?? 0)
            if let end = ends[key], start < end { rests[key.topic, default: []].append((key, start..<end)) }
        }
        var estimates = Dictionary(uniqueKeysWithValues: planned.map { ($0.name, 0.0) })
        // A broker reads only one remote segment at a time for this client.
        let count = max(min(64 / max(rests.count, 1), 8), 1)
        for number in 0..<count {
            let places = rests.values.compactMap { Self.place(at: (Double(number) + 0.5) / Double(count), in: $0) }
            for (key, density) in try bytesPerOffset(at: Dictionary(uniqueKeysWithValues: places)) {
                let offsets = rests[key.topic]?.reduce(0.0) { $0 + Double($1.offsets.count) } ?? 0
                estimates[key.topic]? += density * offsets / Double(count)
            }
        }
        return estimates.mapValues { Int64(min($0, Double(Self.largestSize))) }
    }

    /// The offset that lies at this share of all offsets of `rests`.
    private static func place(at share: Double, in rests: [(key: TopicPartition, offsets: Range<Int64>)])
        -> (TopicPartition, Int64)?
    {
        var distance = share * rests.reduce(0.0) { $0 + Double($1.offsets.count) }
        for (key, offsets) in rests {
            if distance < Double(offsets.count) { return (key, offsets.lowerBound + Int64(distance)) }
            distance -= Double(offsets.count)
        }
        return nil
    }

    private func bytesPerOffset(at offsets: [TopicPartition: Int64]) throws -> [TopicPartition: Double] {
        let samples = try source.retry(offsets.keys.sorted()) { keys in
            let places = keys.map { ($0, (offset: offsets[$0] ?? 0, maximumBytes: Self.sampleBytes)) }
            let fetched = try source.fetch(
                Dictionary(uniqueKeysWithValues: places), maximumBytes: 8 << 20, wait: source.engine.slowFetchWait)
            return Dictionary(
                uniqueKeysWithValues: keys.map { key in
                    let density = fetched[key]?.flatMap { records -> Result<Double, HoldfastError> in
                        guard let first = records.batches.first else {
                            return .failure(.temporary("the source sends no records of \(key.name)"))
                        }
                        let start = min(first.header.baseOffset, offsets[key] ?? 0)
                        return .success(Double(records.byteCount) / (Double(records.end) - Double(start)))
                    }
                    return (key, density ?? .failure(.cancelled))
                })
        }
        return try samples.values(of: offsets.keys.sorted())
    }
}

extension ImportCluster {
    /// Size of the largest replicas of each topic, and the least free space of a broker (KIP-113, KIP-827). Brokers
    /// that do not answer are left out, unless none answers.
    func disks() throws -> (topicBytes: [String: Int64], freeBytes: Int64?) {
        let responses: [Result<DescribeLogDirsResponse, HoldfastError>] = try results(
            of: engine.metadata.brokers.keys.sorted()
        ) { kafka.attempt(DescribeLogDirsRequest(topics: nil), at: $0, $1) }
        let answers = responses.compactMap(\.value)
        if answers.isEmpty { _ = try responses.first.required("the brokers").get() }
        var sizes: [TopicPartition: Int64] = [:]
        var free: [Int64] = []
        for response in answers {
            try response.errorCode.check("\(title): describing the log directories")
            for directory in response.results {
                if directory.usableBytes >= 0 { free.append(directory.usableBytes) }
                for topic in directory.topics where topic.name.isPossibleTopic {
                    for partition in topic.partitions {
                        let key = TopicPartition(topic: topic.name.description, partition: partition.partitionIndex)
                        sizes[key] = max(sizes[key, default: 0], min(partition.partitionSize, Importer.largestSize))
                    }
                }
            }
        }
        return (Dictionary(sizes.map { ($0.key.topic, $0.value) }) { $0.saturatingAdding($1) }, free.min())
    }
}

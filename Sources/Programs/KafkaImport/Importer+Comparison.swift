import HoldfastBytes
import HoldfastClient
import HoldfastKafkaWire
import HoldfastRecords

/// The committed batches that one fetch has returned for a partition.
private struct Sample {
    struct Batch: Equatable {
        let recordCount: Int32
        let maxTimestamp: Int64
        /// CRC-32C of the records. The import changes only the header.
        let checksum: UInt32
    }

    /// Batches by their base offsets.
    var batches: [Int64: Batch] = [:]
    /// Offset up to which `batches` is complete.
    var end: Int64

    /// First offset at which the samples differ; nil if there is none. The source of a compacted topic may have
    /// removed records since, so only batches with the same number of records are compared then.
    func difference(from other: Sample, isCompacted: Bool) -> Int64? {
        Set(batches.keys).union(other.batches.keys).sorted().first { offset in
            guard offset < min(end, other.end), batches[offset] != other.batches[offset] else { return false }
            return !isCompacted || batches[offset]?.recordCount == other.batches[offset]?.recordCount
        }
    }
}

extension Importer {
    /// Number of offsets at the end of a partition that are compared. The last ones may be markers.
    private static let comparedOffsets: Int64 = 4

    /// Compares the last copied batches with the source's. If the source has lost records and given their offsets to
    /// others, these batches differ. That fails their topic.
    func compareLastRecords(of partitions: [CopiedPartition]) throws {
        let keys = partitions.map(\.copyKey)
        let ends = try destination.offsets(of: keys, at: OffsetLookup.latest)
        let starts = try destination.offsets(of: keys.filter { ends[$0] != 0 }, at: OffsetLookup.earliest)
        var wanted: [(partition: CopiedPartition, offset: Int64)] = []
        for partition in partitions {
            guard let start = starts[partition.copyKey], let end = ends[partition.copyKey], start < end else {
                continue
            }
            wanted.append((partition, max(start, end - Self.comparedOffsets)))
        }
        let copies = try destination.samples(at: wanted.map { ($0.partition.copyKey, $0.offset) })
        let originals = try source.samples(at: wanted.map { ($0.partition.key, $0.offset) })
        for (partition, _) in wanted {
            do throws(HoldfastError) {
                let copy = try copies[partition.copyKey].required(partition.key.name).get()
                let original = try originals[partition.key].required(partition.key.name).get()
                partition.lastTimestamp = partition.lastTimestamp ?? copy.batches.values.map(\.maxTimestamp).max()
                let isCompacted = partition.topic.tombstoneMilliseconds != nil
                guard let offset = copy.difference(from: original, isCompacted: isCompacted) else { continue }
                throw HoldfastError(.refused, "the source now has other records at offset \(offset) than were copied")
            } catch {
                if error.isRetriable { throw error }
                fail(topic: partition.topic.name, "partition \(partition.key.partition): \(error)")
            }
        }
    }
}

extension ImportCluster {
    /// Fetches at least one batch of each partition. The sample is empty if the partition lacks the offset.
    fileprivate func samples(at places: [(TopicPartition, Int64)]) throws -> Results<Sample> {
        let offsets = Dictionary(uniqueKeysWithValues: places)
        return try askLeaders("fetching the last records", about: places.map(\.0)) { keys in
            var request = FetchRequest(maxWaitMs: 0, minBytes: 0, maxBytes: 16 << 20, isolationLevel: 1)
            for run in keys.runs(by: \.topic) {
                request.append(
                    topic: ByteSlice(utf8: run[0].topic),
                    partitions: run.map { .init(index: $0.partition, fetchOffset: offsets[$0] ?? 0, maxBytes: 1 << 20) }
                )
            }
            return request
        } read: { (response: FetchResponse) in
            var samples = Results<Sample>()
            for topic in response.topics where topic.nameText.isPossibleTopic {
                for result in response.partitions[topic.partitions] {
                    let key = TopicPartition(topic: topic.nameText.description, partition: result.index)
                    samples[key] = offsets[key].flatMap { Self.sample(result, from: $0) }
                }
            }
            return samples
        }
    }

    /// Returns nil if the response had no room for a batch of the partition.
    private static func sample(_ result: FetchResponse.Partition, from offset: Int64) -> Result<Sample, HoldfastError>?
    {
        var sample = Sample(end: .min)
        if result.errorCode == .offsetOutOfRange { return .success(sample) }
        if result.errorCode.isError { return .failure(HoldfastError(kafka: result.errorCode, "fetching records")) }
        do {
            try result.forEachBatch(from: offset) { batch, header, isHidden in
                sample.end = header.lastOffset + 1
                guard !isHidden else { return true }
                sample.batches[header.baseOffset] = Sample.Batch(
                    recordCount: header.recordCount, maxTimestamp: header.maxTimestamp,
                    checksum: CRC32C.checksum(batch.dropFirst(RecordBatchHeader.size)))
                return true
            }
        } catch {
            return .failure(.malformed("\(error)"))
        }
        return sample.end > offset || result.lastStableOffset <= offset ? .success(sample) : nil
    }
}

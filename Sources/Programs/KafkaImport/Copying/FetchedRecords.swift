import HoldfastBytes
import HoldfastClient
import HoldfastKafkaWire
import HoldfastRecords

/// The batches that one fetch has returned for a partition, all in message format 2.
package struct FetchedRecords {
    struct Batch {
        let bytes: ByteSlice
        let header: RecordBatchHeader
        /// Whether it has no records for a consumer: it is a marker, it is empty, or it was aborted.
        let isHidden: Bool
    }

    /// Largest decompressed size of a batch that has to be read record by record, in bytes.
    static let maximumBodyBytes = 256 << 20

    private(set) var batches: [Batch] = []
    /// Offset after the last batch; the offset of the fetch if there is none.
    private(set) var end: Int64
    /// The partition's last stable offset.
    let stableEnd: Int64

    /// Ends before a batch that cannot be read. Throws if that is the first one, or if the fetch has failed.
    package init(_ fetched: FetchResponse.Partition, from offset: Int64) throws(HoldfastError) {
        try fetched.errorCode.checkReading("fetching records")
        end = offset
        stableEnd = max(fetched.lastStableOffset, 0)
        var fetched = fetched
        do {
            if case .inline(let bytes) = fetched.records {
                fetched.records = .inline(try LegacyMessages.upgrade(bytes, from: offset))
            }
            try fetched.forEachBatch(from: offset) { bytes, header, isHidden in
                batches.append(Batch(bytes: bytes, header: header, isHidden: isHidden))
                end = header.lastOffset + 1
                return true
            }
        } catch {
            if batches.isEmpty {
                throw HoldfastError(.malformed, "the batch at offset \(end) cannot be read: \(error)")
            }
        }
    }

    var byteCount: Int { batches.reduce(0) { $0 + $1.bytes.count } }
}

extension KafkaErrorCode {
    /// Like `check`, for a request that only reads. Like Kafka's consumer, it retries UNKNOWN_SERVER_ERROR, which is
    /// how Kafka reports a failed read from tiered storage. After OFFSET_OUT_OF_RANGE, the `Copier` finds the cause.
    func checkReading(_ subject: String) throws(HoldfastError) {
        guard isError else { return }
        let isTemporary = self == .unknownServerError || self == .offsetOutOfRange
        throw HoldfastError(kafka: self, subject, isRetriable: isTemporary ? true : nil)
    }
}

extension ClientEngine {
    /// Longest wait of a fetch for records that exist. In Kafka 3.6 and 3.7, it limits a read from tiered storage.
    var slowFetchWait: Duration { operationTimeout / 2 }

    /// Time for which a fetch may wait. `wanted` are partitions in which the source has records to send.
    func fetchWait(for wanted: some Sequence<CopiedPartition>) -> Duration {
        wanted.contains(where: \.isSlow) ? slowFetchWait : .milliseconds(250)
    }
}

extension ImportCluster {
    typealias FetchPlace = (offset: Int64, maximumBytes: Int)

    /// Makes one attempt to fetch committed records. A partition gets no batch if the response has no room for it.
    func fetch(_ places: [TopicPartition: FetchPlace], maximumBytes: Int, wait: Duration) throws
        -> Results<FetchedRecords>
    {
        try askLeadersOnce("fetching records", about: places.keys.sorted(), wait: wait) { keys in
            var request = FetchRequest(
                maxWaitMs: Int32(clamping: wait.wholeMilliseconds), minBytes: wait > .zero ? 1 : 0,
                maxBytes: Int32(clamping: maximumBytes),
                isolationLevel: 1)
            for run in keys.runs(by: \.topic) {
                let rows = run.compactMap { key in
                    places[key].map {
                        FetchRequest.Partition(
                            index: key.partition, fetchOffset: $0.offset, maxBytes: Int32(clamping: $0.maximumBytes))
                    }
                }
                request.append(topic: ByteSlice(utf8: run[0].topic), partitions: rows)
            }
            return request
        } read: { (response: FetchResponse) in
            var found = Results<FetchedRecords>()
            for topic in response.topics where topic.nameText.isPossibleTopic {
                for fetched in response.partitions[topic.partitions] {
                    let key = TopicPartition(topic: topic.nameText.description, partition: fetched.index)
                    guard let offset = places[key]?.offset else { continue }
                    found[key] = Result { () throws(HoldfastError) in try FetchedRecords(fetched, from: offset) }
                }
            }
            return found
        }
    }
}

extension [CopiedPartition] {
    /// The first partitions that have enough to fill a response. Naming all of them in each fetch would cost both sides
    /// more than the records do. Several are always taken, so that one which gets no records holds up no others.
    func enoughForOneFetch(backlog: (CopiedPartition) -> Int64) -> Self {
        var offsets: Int64 = 0
        var behind = 0
        return Self(
            prefix { partition in
                guard behind < 16 || offsets < 20_000 else { return false }
                let count = Swift.min(backlog(partition), 20_000)
                if count > 0 { behind += 1 }
                offsets += Swift.max(count, 0)
                return true
            })
    }
}

import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastOperations
import HoldfastRecords

/// Serves one ListOffsets request. Lookups by timestamp read the log, one at a time, because there may be many.
/// Lookups in partitions with remote segments overlap, because they mostly wait for the bucket.
final class OffsetLookup {
    private static let partitionsPerSlice = 512
    /// Maximum number of open searches in partitions with remote segments.
    private static let maximumSearches = 16

    private let session: KafkaSession
    private let version: Int16
    private let request: ListOffsetsRequest
    private let completion: (ListOffsetsResponse) -> Void
    private var finishedTopics: [ListOffsetsResponse.Topic] = []
    private var partitions: [ListOffsetsResponse.Partition] = []
    private var topic = 0
    private var visited = 0
    /// Partitions that the request has named so far.
    private var seen: Set<PartitionKey> = []
    /// Whether a search has failed after a long wait. The request then does not wait again for each partition.
    private var isBucketSilent = false
    /// Number of open searches. A search in a partition without remote segments counts as `maximumSearches`.
    private var openSearches = 0
    /// Whether the loop goes on only when a search ends.
    private var awaitsSearch = false

    private enum Step {
        case result(ListOffsetsResponse.Partition)
        /// Search for the first record whose timestamp is at least `reaching`. Nil selects the largest timestamp.
        case search(PartitionKey, Grant, reaching: Int64?)
    }

    init(
        for session: KafkaSession, version: Int16, request: ListOffsetsRequest,
        completion: @escaping (ListOffsetsResponse) -> Void
    ) {
        self.session = session
        self.version = version
        self.request = request
        self.completion = completion
    }

    private var gateway: KafkaGateway { session.gateway }

    static func failing(_ request: ListOffsetsRequest, _ code: KafkaErrorCode) -> ListOffsetsResponse {
        ListOffsetsResponse.with {
            $0.topics = request.topics.map { topic in
                topic.mapPartitions { .init(partitionIndex: $0.partitionIndex, errorCode: code) }
            }
        }
    }

    func run() { StepLoop.run(lookUpNextPartition) }

    private func lookUpNextPartition(_ loop: StepLoop) {
        awaitsSearch = openSearches >= (topic < request.topics.count ? Self.maximumSearches : 1)
        if awaitsSearch { return }
        guard topic < request.topics.count else {
            session.logFirstStarts()
            return completion(ListOffsetsResponse.with { $0.topics = finishedTopics })
        }
        // Only a request with many partitions waits for the next turn.
        visited += 1
        if visited % Self.partitionsPerSlice == 0 {
            session.scans.charge(Self.partitionsPerSlice * Steps.item)
            return session.scans.whenFree(session.link, loop.next)
        }
        let current = request.topics[topic]
        guard partitions.count < current.partitions.count else {
            finishedTopics.append(.init(name: current.name, partitions: partitions))
            partitions = []
            topic += 1
            return loop.next()
        }
        switch step(current.partitions[partitions.count], of: current.name) {
        case .result(let result):
            partitions.append(result)
            loop.next()
        case .search(let key, let grant, let timestamp): search(key, grant, reaching: timestamp, loop)
        }
    }

    private func step(_ requested: ListOffsetsRequest.Partition, of topic: ByteString) -> Step {
        let index = requested.partitionIndex
        guard let grant = session.permissions.grant(.describe, .topic, topic) else {
            return .result(.init(partitionIndex: index, errorCode: .topicAuthorizationFailed))
        }
        let number = grant.topic
        // As in Kafka, a repeated partition is an error: the same records could otherwise be read a million times.
        if let number, !seen.insert(PartitionKey(topic: number, partition: UInt32(bitPattern: index))).inserted {
            return .result(.init(partitionIndex: index, errorCode: .invalidRequest))
        }
        let state: PartitionState
        let key = PartitionKey(topic: number ?? 0, partition: UInt32(bitPattern: index))
        let ownCopy = request.replicaId == KafkaGateway.debuggingReplica
        switch gateway.find(index, of: grant, leaderEpoch: requested.currentLeaderEpoch, ownCopy: ownCopy) {
        case .failed(let code): return .result(.init(partitionIndex: index, errorCode: code))
        case .found(let found): state = found
        }
        let reset = requested.timestamp == -1 ? session.takeResetOffset(in: key, state) : nil
        session.observeListing(of: requested.timestamp, in: key, state)
        if let reset {
            return .result(.init(partitionIndex: index, offset: reset, leaderEpoch: epoch(at: reset, state)))
        }
        switch requested.timestamp {
        case -3 where version < 7, -4 where version < 8, -5 where version < 9, -6 where version < 11:
            return .result(.init(partitionIndex: index, errorCode: .unsupportedVersion))
        case -1:
            gateway.starts.onListed(end: end(of: state), in: key, client: session.fingerprint)
            return .result(
                .init(partitionIndex: index, offset: end(of: state), leaderEpoch: gateway.leaderEpoch))
        // Timestamp -2 asks for the first offset, -4 for the first on local disks.
        case -2, -4:
            let start = requested.timestamp == -2 ? state.logStartOffset : state.localStartOffset
            return .result(.init(partitionIndex: index, offset: start, leaderEpoch: epoch(at: start, state)))
        // Timestamp -5 asks for the last offset in the bucket, -6 for the first that has not moved there yet.
        case -5, -6:
            let isTiered = session.permissions.view.settings(ofTopic: key.topic)?.storesRemotely == true
            if requested.timestamp == -5 ? state.remoteSegments.isEmpty : !isTiered {
                return .result(.init(partitionIndex: index))
            }
            let offset = state.localStartOffset - (requested.timestamp == -5 ? 1 : 0)
            return .result(.init(partitionIndex: index, offset: offset, leaderEpoch: epoch(at: offset, state)))
        case ImportExtensions.checkpointTimestamp:
            guard case .verified(let end, let epoch) = state.importState else {
                return .result(.init(partitionIndex: index, offset: 0))
            }
            return .result(.init(partitionIndex: index, offset: end, leaderEpoch: epoch))
        case (-3)... where isBucketSilent && !state.remoteSegments.isEmpty:
            return .result(.init(partitionIndex: index, errorCode: .kafkaStorageError))
        case (-3)...: return .search(key, grant, reaching: requested.timestamp == -3 ? nil : requested.timestamp)
        default: return .result(.init(partitionIndex: index, errorCode: .unsupportedVersion))
        }
    }

    private func search(_ key: PartitionKey, _ grant: Grant, reaching timestamp: Int64?, _ loop: StepLoop) {
        let start = gateway.hub.now
        let place = (topic: topic, partition: partitions.count)
        let weight = grant.partition(key.partition)?.remoteSegments.isEmpty == false ? 1 : Self.maximumSearches
        openSearches += weight
        partitions.append(.init(partitionIndex: Int32(key.partition)))
        gateway.hub.batches.findRecord(
            in: key, with: grant, reaching: timestamp,
            schedule: { [lookups = gateway.lookups, link = session.link] in lookups.add(link, $0) }
        ) { [self] outcome in
            if case .failure(.unreadable) = outcome, gateway.hub.now - start > .seconds(1) { isBucketSilent = true }
            let found = result(outcome, of: key, grant)
            if place.topic == topic {
                partitions[place.partition] = found
            } else {
                finishedTopics[place.topic].partitions[place.partition] = found
            }
            openSearches -= weight
            if awaitsSearch { loop.next() }
        }
        loop.next()
    }

    private func result(
        _ outcome: Result<TimestampedOffset?, OperationError>, of key: PartitionKey, _ grant: Grant
    ) -> ListOffsetsResponse.Partition {
        let index = Int32(key.partition)
        switch outcome {
        case .success(let record?):
            guard let state = grant.partition(key.partition) else {
                return .init(partitionIndex: index, errorCode: .unknownTopicOrPartition)
            }
            if record.offset >= end(of: state) { return .init(partitionIndex: index) }
            return .init(
                partitionIndex: index, timestamp: record.timestamp, offset: record.offset,
                leaderEpoch: epoch(at: record.offset, state))
        case .success(nil): return .init(partitionIndex: index)
        case .failure(let error): return .init(partitionIndex: index, errorCode: KafkaErrorCode(error))
        }
    }

    /// Offset after the last record that the consumer may read.
    private func end(of state: PartitionState) -> Int64 {
        request.isolationLevel == 1 ? state.lastStableOffset : state.endOffset
    }

    /// Leader epoch in which the record at `offset` was written; the current epoch if there is no such record yet.
    private func epoch(at offset: Int64, _ state: PartitionState) -> Int32 {
        state.leaderEpochs.starts.last { $0.offset <= offset }?.epoch ?? gateway.leaderEpoch
    }
}

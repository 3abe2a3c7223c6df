import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaWire
import HoldfastRecords

/// Delivers Kafka topics as a transactional producer (KIP-98). Stored batches keep their records, and get a new
/// header. The progress record goes to a compacted topic named after the transactional id.
///
/// The cluster acknowledges a commit only when it has its `min.insync.replicas`. A commit that a new session finds in
/// the progress record may lack them. The spool keeps its records until a later commit for their topic succeeds.
final class TopicSender: Sender {
    struct Destination: Hashable {
        let topic: ByteString
        let partition: Int32
    }

    /// Time after which the cluster aborts the transaction of a spool that has died. Consumers wait that long.
    static let transactionMilliseconds: Int32 = 30_000
    static let requestMilliseconds: Int32 = 8_000
    /// Maximum number of requests in flight.
    private static let window = 2_000
    private static let copyCheckInterval = Duration.seconds(1)
    /// Errors which mean that a batch will never be accepted.
    private static let finalErrors: [KafkaErrorCode] = [
        .messageTooLarge, .invalidRecord, .invalidTimestamp, .corruptMessage, .invalidTopicException,
        .topicAuthorizationFailed, .unsupportedCompressionType,
    ]

    let cluster: LeaderConnection
    let store: LocalStore
    let host: any ForwarderHost
    let logger: any SpoolLog
    let transactionBytes = Int.max
    let copiesTopicTypes: Bool
    /// Checkpoints whose commit may not have reached `min.insync.replicas` nodes. Each progress record repeats them,
    /// because the spool still keeps their records.
    private var unconfirmed: [KeptCheckpoint] = []
    private var nextCopyCheck = Instant.zero
    /// Topics of `unconfirmed` that the last check has left out, because the spool may not write to them.
    private var forbiddenTopics: Set<ByteString> = []
    private let file: SpoolFile
    private(set) var name: ByteString = ""
    private var producer: (id: Int64, epoch: Int16) = (-1, -1)
    /// Size of the largest batch that fits into a request, in bytes.
    private var maximumBatchBytes = Int.max
    private var sequences: [Destination: Int32] = [:]
    /// Partition counts of the cluster's topics that this session has looked up, by topic name.
    var partitionCounts: [ByteString: Int] = [:]
    /// Topics with fewer partitions in the cluster than in the spool. A warning is logged once for each.
    var topicsWithFewerPartitions: Set<ByteString> = []
    /// Topics that the cluster will not create yet, because an unreachable shard may have them. Values are the reasons.
    var heldTopics: [ByteString: String] = [:]
    /// Times of the next check of the connection, copy of all topics, and check of `heldTopics`.
    var due: (check: Instant, copy: Instant, held: Instant) = (.zero, .zero, .zero)

    init(
        _ host: any ForwarderHost, _ settings: SpoolSettings, _ file: SpoolFile, _ store: LocalStore,
        _ logger: any SpoolLog
    ) throws {
        cluster = LeaderConnection(settings.client, try host.clusterNetwork())
        self.host = host
        self.file = file
        self.store = store
        self.logger = logger
        copiesTopicTypes = settings.copiesTopicTypes
    }

    private var progressDestination: Destination { Destination(topic: name, partition: 0) }

    func open(as id: String) throws -> Progress {
        name = ByteString(id)
        sequences = [:]
        partitionCounts = [:]
        unconfirmed = []
        try cluster.open()
        let metadata = try cluster.exchange(MetadataRequest(topics: []), MetadataResponse.self)
        if metadata.brokers.contains(where: { $0.rack == SpoolSettings.rack }) {
            throw SpoolError("--to is the address of a spool, not of a cluster", isOutage: false)
        }
        try file.require(cluster: metadata.clusterId?.description ?? "")
        maximumBatchBytes = try maximumRequestBytes(of: metadata.controllerId).map { $0 - 2_048 } ?? .max
        // The new epoch aborts an open transaction of the last session, and fences its late requests.
        let granted = try cluster.exchange(
            InitProducerIdRequest(transactionalId: name, transactionTimeoutMs: Self.transactionMilliseconds),
            InitProducerIdResponse.self)
        try granted.errorCode.require("using the transactional id '\(name)'")
        producer = (granted.producerId, granted.producerEpoch)
        let settings = [
            ConfigEntry(name: "cleanup.policy", value: "compact"), ConfigEntry(name: "delete.retention.ms", value: "0"),
            ConfigEntry(name: "message.timestamp.type", value: "LogAppendTime"),
            // Only the last progress matters, and each start reads the topic.
            ConfigEntry(name: "segment.ms", value: "10000"),
        ]
        if let reason = try findOrCreate(name, partitions: 1, settings)?.text {
            throw SpoolError("topic '\(name)', which has the spool's progress: \(reason)", isOutage: false)
        }
        return Progress(checkpoints: try lastProgress())
    }

    /// Returns the node's request size limit in bytes, above which it closes the connection. Nil if the spool has no
    /// permission to read the setting.
    private func maximumRequestBytes(of broker: Int32) throws -> Int? {
        let request = DescribeConfigsRequest(resources: [
            .init(resourceType: 4, resourceName: "\(broker)", configurationKeys: ["socket.request.max.bytes"])
        ])
        let response = try cluster.exchange(request, DescribeConfigsResponse.self)
        return response.results.first?.configs.first?.value.flatMap { Int($0) }
    }

    /// Returns the last committed progress record; empty if there is none. Searches backwards from the end of the topic
    /// in growing steps, because aborted transactions may follow that record.
    private func lastProgress() throws -> ByteSlice {
        let lookup = ListOffsetsRequest(
            replicaId: -1,
            topics: [
                .init(name: name, partitions: [.init(partitionIndex: 0, timestamp: -1)])
            ])
        guard let latest = try cluster.exchange(lookup, ListOffsetsResponse.self).topics.first?.partitions.first else {
            throw SpoolError("the cluster did not respond for topic '\(name)'")
        }
        try latest.errorCode.require("reading topic '\(name)'")
        var end = latest.offset
        var step = Int64(16)
        while end > 0 {
            let start = max(end - step, 0)
            if let chunk = try lastChunk(in: start..<end) { return try chunk.records().last?.value ?? .empty }
            end = start
            step = step * 8
        }
        return .empty
    }

    private func lastChunk(in offsets: Range<Int64>) throws -> Chunk? {
        var offset = offsets.lowerBound
        var found = Chunk?.none
        while offset < offsets.upperBound {
            var request = FetchRequest(maxWaitMs: 0, minBytes: 0, isolationLevel: 1)
            request.append(
                topic: ByteSlice(name), partitions: [.init(index: 0, fetchOffset: offset, maxBytes: 1 << 20)])
            let partition = try cluster.exchange(request, FetchResponse.self).partitions.first ?? .init()
            if partition.errorCode == .offsetOutOfRange, offset < partition.logStartOffset {
                offset = partition.logStartOffset
                continue
            }
            try partition.errorCode.require("reading topic '\(name)'")
            let stored = try StoredBatches(partition, from: offset)
            guard let end = stored.end else { throw SpoolError("topic '\(name)' cannot be read at offset \(offset)") }
            offset = end
            found = stored.chunks.last ?? found
        }
        return found
    }

    // MARK: Copies

    func lacksCopies(of key: PartitionKey) -> Bool { unconfirmed.contains { $0.source.key == key } }

    var uncheckableTopic: ByteString? {
        forbiddenTopics.isEmpty ? nil : unconfirmed.map(\.source.topic).filter(forbiddenTopics.contains).min()
    }

    func resume(keeping undeleted: [KeptCheckpoint]) {
        unconfirmed = undeleted
        nextCopyCheck = .zero
    }

    /// Commits a transaction without records for the topics of `unconfirmed`. The cluster acknowledges it when they
    /// have their copies, and a node that has this commit has all earlier ones, too. A deleted topic needs no copies.
    /// A forbidden topic cannot be checked, so its checkpoints stay until the spool has the permission again.
    func checkCopiesIfDue() throws {
        guard !unconfirmed.isEmpty, host.now >= nextCopyCheck else { return }
        defer { nextCopyCheck = host.now + Self.copyCheckInterval }
        var destinations = try describe(Set(unconfirmed.map(\.source.topic)).sorted())
            .filter { $0.errorCode != .unknownTopicOrPartition }.map { Destination(topic: $0.name ?? "", partition: 0) }
        forbiddenTopics = []
        while !destinations.isEmpty, let forbidden = try begin(destinations) {
            forbiddenTopics.formUnion(forbidden)
            destinations.removeAll { forbidden.contains($0.topic) }
        }
        if !destinations.isEmpty {
            let code = try commit()
            if code == .coordinatorNotAvailable { return }
            try code.require("checking the copies of delivered records")
        }
        unconfirmed = unconfirmed.filter { forbiddenTopics.contains($0.source.topic) }
    }

    // MARK: One transaction

    func send(_ batches: inout [DeliveryBatch]) throws {
        var destinations = try destinations(of: &batches)
        while !destinations.isEmpty, let forbidden = try begin(destinations.map(\.destination)) {
            for (batch, destination) in destinations where forbidden.contains(destination.topic) {
                batches[batch].refusal = .all(reason: KafkaErrorCode.topicAuthorizationFailed.explained(nil))
            }
            destinations.removeAll { forbidden.contains($0.destination.topic) }
        }
        guard !destinations.isEmpty else { return }
        var inFlight: [(batch: Int, destination: Destination)] = []
        for (batch, destination) in destinations {
            for chunk in batches[batch].chunks where batches[batch].refusal == nil {
                guard chunk.bytes.count <= maximumBatchBytes else {
                    try receiveResponses(&inFlight, &batches)
                    let reason = "\(chunk.bytes.count) bytes do not fit into the cluster's max-request-bytes"
                    batches[batch].refusal = batches[batch].refusal ?? .one(among: 1, reason: reason)
                    break
                }
                // Deduplication needs the time at which the spool has stored the batch. The cluster assigns its own
                // offsets, so that time travels as the base offset. `forwardedEpoch` tells the cluster to read it.
                let time = RecordBatch.storedTime(inEpoch: chunk.epoch, near: batches[batch].source.time) ?? 0
                RecordBatch.assign(baseOffset: time, leaderEpoch: RecordBatch.forwardedEpoch, in: chunk.bytes)
                try produce(chunk.bytes, count: chunk.offsets.count, to: destination)
                inFlight.append((batch, destination))
                if inFlight.count == Self.window { try receiveResponses(&inFlight, &batches) }
            }
        }
        try receiveResponses(&inFlight, &batches)
        let remaining = unconfirmed.filter { kept in
            !batches.contains { $0.acceptedCount > 0 && $0.source.key == kept.source.key }
        }
        let checkpoints = Checkpoint.list(batches) + remaining.map(\.checkpoint)
        var progress = RecordBatchBuilder()
        progress.append(key: ByteSlice(utf8: "progress"), value: Checkpoint.encode(checkpoints), timestamp: -1)
        try produce(progress.finish(), count: 1, to: progressDestination)
        try receiveResponse().errorCode.require("writing to topic '\(name)'")
        try commit().require("committing a transaction")
        unconfirmed = remaining
    }

    private func commit() throws -> KafkaErrorCode {
        let request = EndTxnRequest(
            transactionalId: name, producerId: producer.id, producerEpoch: producer.epoch, committed: true)
        return try cluster.exchange(request, EndTxnResponse.self).errorCode
    }

    /// Adds the partitions to a new transaction, and returns nil. If the spool lacks write permission for some topics,
    /// adds no partition and returns the names of those topics.
    private func begin(_ destinations: [Destination]) throws -> Set<ByteString>? {
        let topics = Dictionary(grouping: destinations + [progressDestination], by: \.topic).sorted { $0.key < $1.key }
            .map {
                KafkaTopicIndexes(name: $0.key, partitions: $0.value.map(\.partition))
            }
        let request = AddPartitionsToTxnRequest(
            transactionalId: name, producerId: producer.id, producerEpoch: producer.epoch, topics: topics)
        var forbidden: Set<ByteString> = []
        var skipped = KafkaErrorCode.none
        for topic in try cluster.exchange(request, AddPartitionsToTxnResponse.self).topics {
            for code in topic.partitions.map(\.errorCode) {
                switch code {
                case .topicAuthorizationFailed where topic.name != name: forbidden.insert(topic.name)
                case .operationNotAttempted: skipped = code
                default: try code.require("adding topic '\(topic.name)' to a transaction")
                }
            }
        }
        if forbidden.isEmpty { try skipped.require("beginning a transaction") }
        return forbidden.isEmpty ? nil : forbidden
    }

    private func produce(_ batch: ByteSlice, count: Int, to destination: Destination) throws {
        let sequence = sequences[destination, default: 0]
        RecordBatch.stamp(
            producer: producer.id, epoch: producer.epoch, baseSequence: sequence, isTransactional: true, in: batch)
        sequences[destination] = (sequence &+ Int32(count)) & Int32.max
        var request = ProduceRequest(transactionalId: name, acks: -1, timeoutMs: Self.requestMilliseconds)
        request.append(
            topic: ByteSlice(destination.topic), partitions: [.init(index: destination.partition, records: batch)]
        )
        try cluster.send(request, size: batch.count + destination.topic.count)
    }

    private func receiveResponse() throws -> ProduceResponse.Partition {
        guard let result = try cluster.receive().partitions.first else {
            throw SpoolError("the cluster's response to a produce request is empty")
        }
        return result
    }

    /// Reads the pending produce responses, and records in `batches` what was accepted. After a refused batch the
    /// cluster refuses the partition's later batches too (sequence gap), but the earlier batches can still be
    /// committed.
    private func receiveResponses(
        _ inFlight: inout [(batch: Int, destination: Destination)], _ batches: inout [DeliveryBatch]
    ) throws {
        for (batch, destination) in inFlight {
            let result = try receiveResponse()
            if batches[batch].refusal != nil {
                if result.errorCode.isError { continue }
                throw SpoolError("topic '\(destination.topic)' accepted a batch after a refused one")
            }
            let isFinal = Self.finalErrors.contains(result.errorCode)
            // Only the text tells a full queue from a timeout, after which the batch may be stored.
            let isFull =
                result.errorCode == .requestTimedOut && result.errorMessage == BrokerError.queueFull.description
            if isFinal || isFull || result.errorCode == .notEnoughReplicas {
                let reason = result.errorCode.explained(result.errorMessage)
                batches[batch].refusal = isFinal ? .one(among: 1, reason: reason) : .temporary(reason: reason)
                let refused = batches[batch].chunks[batches[batch].acceptedCount]
                sequences[destination] = try RecordBatchHeader(refused.bytes).baseSequence
            } else {
                try result.errorCode.require("writing to topic '\(destination.topic)'", result.errorMessage)
                batches[batch].acceptedCount += 1
            }
        }
        inFlight = []
    }
}

import HoldfastBroker
import HoldfastBytes
import HoldfastClient
import HoldfastKafkaWire
import HoldfastRecords

/// Delivers Kafka topics as a transactional producer (KIP-98). Batches go as they are stored, with a new producer id
/// and sequence. The progress is a record in a compacted topic that has the name of the transactional id.
final class TopicSender: Sender {
    struct Place: Hashable {
        let topic: String
        let partition: Int32
    }

    /// Time after which the cluster aborts the transaction of a spool that has died. Consumers wait that long.
    private static let transactionMilliseconds: Int32 = 30_000
    static let requestMilliseconds: Int32 = 8_000
    /// Largest number of unanswered requests. A node stops reading if too many of its answers are unread.
    private static let window = 2_000
    /// Errors that say that a batch will never be taken.
    private static let finalErrors: [KafkaErrorCode] = [
        .messageTooLarge, .invalidRecord, .invalidTimestamp, .corruptMessage, .invalidTopicException,
        .topicAuthorizationFailed, .unsupportedCompressionType,
    ]

    let cluster: LeaderConnection
    let store: LocalStore
    let host: any ForwarderHost
    let logger: any SpoolLog
    private let file: SpoolFile
    private(set) var name = ""
    private var producer: (id: Int64, epoch: Int16) = (-1, -1)
    /// Size of the largest batch that fits into a request, in bytes.
    private var largestBatch = Int.max
    private var sequences: [Place: Int32] = [:]
    /// Number of partitions of the cluster's topics, as far as this session has asked.
    var partitionCounts: [String: Int] = [:]
    /// Topics that have fewer partitions in the cluster than here, and for which a warning was logged.
    var narrowTopics: Set<String> = []
    /// Times of the next check of the connection and of the next copy of all topics.
    var due: (check: Instant, copy: Instant) = (.zero, .zero)

    init(_ host: any ForwarderHost, _ file: SpoolFile, _ store: LocalStore, _ logger: any SpoolLog) throws {
        cluster = try host.clusterConnection()
        (self.host, self.file, self.store, self.logger) = (host, file, store, logger)
    }

    private var progressPlace: Place { Place(topic: name, partition: 0) }

    func open(as name: String) throws -> Progress {
        (self.name, sequences, partitionCounts) = (name, [:], [:])
        try cluster.open()
        let metadata = try cluster.ask(MetadataRequest(topics: []), MetadataResponse.self)
        if metadata.brokers.contains(where: { $0.rack == SpoolSettings.rack }) {
            throw SpoolProblem("--to is the address of a spool, not of a cluster", isOutage: false)
        }
        try file.require(cluster: metadata.clusterId ?? "")
        largestBatch = try largestRequest(of: metadata.controllerId).map { $0 - 2_048 } ?? .max
        // The new epoch aborts an open transaction of the last session, and fences its late requests.
        let granted = try cluster.ask(
            InitProducerIdRequest(transactionalId: name, transactionTimeoutMs: Self.transactionMilliseconds),
            InitProducerIdResponse.self)
        try granted.errorCode.require("using the transactional id '\(name)'")
        producer = (granted.producerId, granted.producerEpoch)
        let settings = [
            ConfigEntry(name: "cleanup.policy", value: "compact"), ConfigEntry(name: "delete.retention.ms", value: "0"),
            ConfigEntry(name: "message.timestamp.type", value: "LogAppendTime"),
        ]
        if let reason = try findOrCreate(name, partitions: 1, settings) {
            throw SpoolProblem("topic '\(name)', which has the spool's progress: \(reason)", isOutage: false)
        }
        return Progress(marks: try lastProgress())
    }

    /// Size in bytes above which the node closes the connection instead of answering; nil if the spool may not ask.
    private func largestRequest(of broker: Int32) throws -> Int? {
        let request = DescribeConfigsRequest(resources: [
            .init(resourceType: 4, resourceName: "\(broker)", configurationKeys: ["socket.request.max.bytes"])
        ])
        let response = try cluster.ask(request, DescribeConfigsResponse.self)
        return response.results.first?.configs.first?.value.flatMap { Int($0) }
    }

    /// Searches backwards from the end of the topic, in growing steps: aborted transactions may follow the record.
    private func lastProgress() throws -> ByteSlice {
        let lookup = ListOffsetsRequest(replicaId: -1, topics: [
            .init(name: name, partitions: [.init(partitionIndex: 0, timestamp: -1)])
        ])
        guard let latest = try cluster.ask(lookup, ListOffsetsResponse.self).topics.first?.partitions.first else {
            throw SpoolProblem("the cluster has not answered for topic '\(name)'")
        }
        try latest.errorCode.require("reading topic '\(name)'")
        var (end, step) = (latest.offset, Int64(16))
        while end > 0 {
            let start = max(end - step, 0)
            if let piece = try lastPiece(in: start..<end) { return try piece.records().last?.value ?? .empty }
            (end, step) = (start, step * 8)
        }
        return .empty
    }

    private func lastPiece(in offsets: Range<Int64>) throws -> Piece? {
        var (offset, found) = (offsets.lowerBound, Piece?.none)
        while offset < offsets.upperBound {
            var request = FetchRequest(maxWaitMs: 0, minBytes: 0, isolationLevel: 1)
            request.append(
                topic: ByteSlice(utf8: name), partitions: [.init(index: 0, fetchOffset: offset, maxBytes: 1 << 20)])
            let partition = try cluster.ask(request, FetchResponse.self).partitions.first ?? .init()
            if partition.errorCode == .offsetOutOfRange, offset < partition.logStartOffset {
                offset = partition.logStartOffset
                continue
            }
            try partition.errorCode.require("reading topic '\(name)'")
            let stored = try StoredBatches(partition, from: offset)
            guard let end = stored.end else { throw SpoolProblem("topic '\(name)' cannot be read at offset \(offset)") }
            (offset, found) = (end, stored.pieces.last ?? found)
        }
        return found
    }

    // MARK: One transaction

    func send(_ parcels: inout [Parcel]) throws {
        var places = try places(of: &parcels)
        while !places.isEmpty, let forbidden = try begin(places.map(\.place)) {
            for (parcel, place) in places where forbidden.contains(place.topic) {
                parcels[parcel].refusal = .all(reason: KafkaErrorCode.topicAuthorizationFailed.explained(nil))
            }
            places.removeAll { forbidden.contains($0.place.topic) }
        }
        guard !places.isEmpty else { return }
        var unanswered: [(parcel: Int, place: Place)] = []
        for (parcel, place) in places {
            for piece in parcels[parcel].pieces where parcels[parcel].refusal == nil {
                guard piece.bytes.count <= largestBatch else {
                    try takeAnswers(&unanswered, &parcels)
                    let reason = "\(piece.bytes.count) bytes do not fit into the cluster's max-request-bytes"
                    parcels[parcel].refusal = parcels[parcel].refusal ?? .one(among: 1, reason: reason)
                    break
                }
                try produce(piece.bytes, count: piece.offsets.count, to: place)
                unanswered.append((parcel, place))
                if unanswered.count == Self.window { try takeAnswers(&unanswered, &parcels) }
            }
        }
        try takeAnswers(&unanswered, &parcels)
        var progress = RecordBatchBuilder()
        progress.append(key: ByteSlice(utf8: "progress"), value: Mark.encode(parcels), timestamp: -1)
        try produce(progress.finish(), count: 1, to: progressPlace)
        try answer().errorCode.require("writing to topic '\(name)'")
        let commit = EndTxnRequest(
            transactionalId: name, producerId: producer.id, producerEpoch: producer.epoch, committed: true)
        try cluster.ask(commit, EndTxnResponse.self).errorCode.require("committing a transaction")
    }

    /// Adds the partitions to a new transaction. If the spool may not write to some of their topics, it adds none and
    /// returns the names of these topics.
    private func begin(_ places: [Place]) throws -> Set<String>? {
        let topics = Dictionary(grouping: places + [progressPlace], by: \.topic).sorted { $0.key < $1.key }.map {
            KafkaTopicIndexes(name: $0.key, partitions: $0.value.map(\.partition))
        }
        let request = AddPartitionsToTxnRequest(
            transactionalId: name, producerId: producer.id, producerEpoch: producer.epoch, topics: topics)
        var forbidden: Set<String> = []
        var skipped = KafkaErrorCode.none
        for topic in try cluster.ask(request, AddPartitionsToTxnResponse.self).topics {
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

    private func produce(_ batch: ByteSlice, count: Int, to place: Place) throws {
        let sequence = sequences[place, default: 0]
        RecordBatch.stamp(
            producer: producer.id, epoch: producer.epoch, baseSequence: sequence, isTransactional: true, in: batch)
        sequences[place] = (sequence &+ Int32(count)) & Int32.max
        var request = ProduceRequest(transactionalId: name, acks: -1, timeoutMs: Self.requestMilliseconds)
        request.append(topic: ByteSlice(utf8: place.topic), partitions: [.init(index: place.partition, records: batch)])
        try cluster.send(request)
    }

    private func answer() throws -> ProduceResponse.Partition {
        let response = try cluster.receive(ProduceResponse.self)
        cluster.throttleMilliseconds = Int(min(max(response.throttleTimeMs, 0), Self.transactionMilliseconds))
        guard let result = response.partitions.first else {
            throw SpoolProblem("the cluster's answer to a produce request is empty")
        }
        return result
    }

    /// A refused batch leaves a gap in the sequence. So the cluster refuses the partition's later batches, too, and the
    /// transaction can commit with the earlier ones.
    private func takeAnswers(_ unanswered: inout [(parcel: Int, place: Place)], _ parcels: inout [Parcel]) throws {
        for (parcel, place) in unanswered {
            let result = try answer()
            if parcels[parcel].refusal != nil {
                if result.errorCode.isError { continue }
                throw SpoolProblem("topic '\(place.topic)' has taken a batch after a refused one")
            }
            let isFinal = Self.finalErrors.contains(result.errorCode)
            if isFinal || result.errorCode == .notEnoughReplicas {
                let reason = result.errorCode.explained(result.errorMessage)
                parcels[parcel].refusal = isFinal ? .one(among: 1, reason: reason) : .forNow(reason: reason)
                let refused = parcels[parcel].pieces[parcels[parcel].taken]
                sequences[place] = try RecordBatchHeader(refused.bytes).baseSequence
            } else {
                try result.errorCode.require("writing to topic '\(place.topic)'", result.errorMessage)
                parcels[parcel].taken += 1
            }
        }
        unanswered = []
    }
}

import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastOperations
import HoldfastRecords

/// One produce request on its way to the log. `Leader.admit` gives each batch its offset and adds it to a log entry.
struct ProduceTask {
    private let session: KafkaSession
    private let request: ProduceRequest
    /// Producer that owns the request's transactional id; -1 if no producer does; nil without a transactional id.
    private let owner: Int64?
    /// Id that the owner had before it used up its epochs; nil if there is none.
    private let previousOwner: Int64?
    /// Whether a transactional batch adds its partition to the transaction (transaction version 2).
    private let mayJoin: Bool
    /// Position in `request.partitions` of the partition that is being added.
    private var position = 0
    private(set) var write: Write

    private enum Outcome {
        case stored(ProduceResult.Appended)
        case refused(ProduceResponse.Partition)
    }

    /// Result of looking up one topic of the request.
    private enum Target {
        /// The client may write to the topic, which need not exist.
        case granted(Grant)
        case denied
        case unknownID
    }

    /// `transaction` is the state of the request's transactional id; nil if there is none.
    init(_ request: ProduceRequest, version: Int16, transaction: Transaction?, _ session: KafkaSession) {
        mayJoin = request.transactionalId != nil && version >= ProduceRequest.firstJoining
        self.request = request
        self.session = session
        owner = request.transactionalId == nil ? nil : transaction?.producer.id ?? -1
        previousOwner = transaction?.previous?.id
        let level: AcknowledgementLevel = request.acks == 0 ? .none : request.acks == 1 ? .leader : .quorum
        write = Write(level, session.link.hub.acknowledgements, isTransactional: owner != nil)
    }

    private var gateway: KafkaGateway { session.gateway }

    /// Adds the batches of all partitions to the log. The response may be sent once the condition of `write` is met.
    mutating func run(_ header: KafkaRequestHeader, frame: ByteSlice, throttleTimeMs: Int32) -> ProduceResult {
        let isSingle = request.partitions.count == 1 && request.topics.count == 1
        var response = ProduceResponse(throttleTimeMs: throttleTimeMs)
        var origins: [BatchOrigin?] = []
        for topic in request.topics {
            var results: [ProduceResponse.Partition] = []
            let target = target(of: topic)
            for position in topic.partitions {
                self.position = position
                let partition = request.partitions[position]
                let origin = partition.records.flatMap { BatchOrigin($0) }
                switch append(partition, to: topic, target, origin) {
                case .stored(let appended) where isSingle:
                    return ProduceResult(
                        to: frame, header, topic: topic, appended, origin, throttleTimeMs: throttleTimeMs)
                case .stored(let appended): results.append(ProduceResponse.Partition(appended))
                case .refused(let refusal): results.append(refusal)
                }
                origins.append(origin)
            }
            response.append(topic: topic.name, id: topic.id, partitions: results)
        }
        return ProduceResult(to: frame, header, response, origins)
    }

    private func target(of topic: KafkaTopicRange) -> Target {
        let grant: Grant?
        if let id = topic.id, topic.name.isEmpty {
            guard let number = session.view.topicNumber(id: TopicID(id)) else { return .unknownID }
            grant = session.grantToWrite(number)
        } else if let number = session.topicNumber(topic.name) {
            grant = session.grantToWrite(number)
        } else {
            grant = session.permissions.grant(.write, .topic, ByteString(topic.name))
        }
        return grant.map { .granted($0) } ?? .denied
    }

    /// Adds the batches of one partition to the log. If they are refused, `SequenceGaps` may change the error code.
    private mutating func append(
        _ partition: ProduceRequest.Partition, to topic: KafkaTopicRange, _ target: Target, _ origin: BatchOrigin?
    ) -> Outcome {
        let outcome: Outcome
        switch target {
        case .unknownID: outcome = .refused(session.failure(partition.index, .unknownTopicId))
        case .denied:
            let error = session.permissions.denialOnTopic(.write)
            outcome = .refused(session.failure(partition.index, error.code, message: error.message))
        case .granted(let grant):
            if let refusal = refusal(of: partition, topic.name) {
                outcome = .refused(refusal)
            } else if let records = partition.records, let number = grant.topic {
                let key = PartitionKey(topic: number, partition: UInt32(partition.index))
                outcome = append(records, key, grant, topic, origin)
            } else {
                outcome = .refused(session.failure(partition.index, .unknownTopicOrPartition))
            }
        }
        guard case .refused(var refusal) = outcome else {
            if !session.gaps.isEmpty { _ = session.recordGap(origin, topic, partition.index, .none) }
            return outcome
        }
        let code = session.recordGap(origin, topic, partition.index, refusal.errorCode)
        if code == refusal.errorCode { return outcome }
        refusal.errorCode = code
        refusal.errorMessage = nil
        return .refused(refusal)
    }

    /// Reason to refuse a partition's batches that is known without reading their records; nil if there is none.
    private func refusal(of partition: ProduceRequest.Partition, _ topic: ByteSlice) -> ProduceResponse.Partition? {
        if InternalTopics.contains(topic) {
            return session.failure(
                partition.index, .invalidTopicException, message: InternalTopics.reservationReason)
        }
        guard let records = partition.records else { return session.failure(partition.index, .invalidRecord) }
        if partition.index < 0 { return session.failure(partition.index, .unknownTopicOrPartition) }
        if owner == nil, session.permissions.areUnlimited { return nil }
        guard let writer = BatchOrigin(transactional: records)?.producer else {
            return BatchOrigin(records).flatMap { refusal(ofProducer: $0.producer, in: partition.index) }
        }
        // The batch is in a transaction, but the request has no transactional id for which to check the permissions.
        if owner == nil { return session.failure(partition.index, .transactionalIdAuthorizationFailed) }
        if writer == owner { return refusal(ofProducer: writer, in: partition.index) }
        // The producer used up its epochs and got a new id, so this batch is from an ended transaction. Report a wrong
        // epoch, because other errors are fatal for the producer.
        if previousOwner == writer { return session.failure(partition.index, .invalidProducerEpoch) }
        return session.failure(
            partition.index, .invalidProducerIdMapping,
            message: "producer \(writer) does not have the request's transactional id")
    }

    private func refusal(ofProducer id: Int64, in partition: Int32) -> ProduceResponse.Partition? {
        session.permissions.refusal(ofProducer: id, foreign: .clusterAuthorizationFailed, unknown: .notLeaderOrFollower)
            .map { session.failure(partition, $0, message: "producer id \(id) does not belong to this user") }
    }

    private mutating func append(
        _ records: ByteSlice, _ key: PartitionKey, _ grant: Grant, _ topic: KafkaTopicRange, _ origin: BatchOrigin?
    ) -> Outcome {
        let partition = Int32(key.partition)
        gateway.metrics.producedBytes += UInt64(records.count)
        // In transaction version 2, each transaction has its own epoch. Its sequence numbers begin at 0.
        let earlier = mayJoin ? .missing : session.earlierBatches(origin, topic, partition)
        let rejection = session.recordCheck?.error(at: position)
        let ids = session.recordCheck?.ids(at: position)
        let result =
            if let place = request.partitions[position].placement {
                write.appendImported(
                    records, to: key, at: place.isStart ? .start(place.offset) : .after(place.offset), with: grant)
            } else {
                write.append(
                    records, to: key, with: grant, rejection: rejection, ids: ids, earlier: earlier, mayJoin: mayJoin)
            }
        switch result {
        case .success(let appended):
            if !appended.isDuplicate {
                gateway.metrics.producedBatches += 1
                gateway.traffic.countIn(records, topic: key.topic)
            }
            return .stored(.init(partition, appended.baseOffset, appended.logAppendTime, appended.logStartOffset))
        case .failure(.refused(let error)): return .refused(session.failure(partition, error))
        case .failure(let error): return .refused(session.failure(partition, KafkaErrorCode(error)))
        }
    }
}

/// Idempotent producer of a batch, and the sequence numbers of its records.
struct BatchOrigin {
    let producer: Int64
    let sequence: Int32
    let recordCount: Int32
    let epoch: Int16

    /// Reads only the first batch; nil if no idempotent producer wrote it. `Leader.admit` checks all batches.
    init?(_ records: ByteSlice) {
        guard records.count >= RecordBatchHeader.size else { return nil }
        let batch = RecordBatchFields(records)
        producer = batch.producerId
        epoch = batch.producerEpoch
        sequence = batch.baseSequence
        recordCount = batch.recordCount
        if producer < 0 { return nil }
    }

    /// Reads the first batch; nil if it does not belong to a transaction.
    init?(transactional records: ByteSlice) {
        self.init(records)
        if !RecordBatchFields(records).isTransactional { return nil }
    }
}

extension TopicTraffic {
    /// Counts the records and bytes that a client has produced. `batches` must be valid record batches.
    fileprivate func countIn(_ batches: ByteSlice, topic: UInt32) {
        var position = 0
        var count = Int64(0)
        while position < batches.count {
            let batch = RecordBatchFields(batches, at: position)
            count &+= Int64(batch.recordCount)
            position += batch.totalLength
        }
        countIn(count, bytes: batches.count, topic: topic)
    }
}

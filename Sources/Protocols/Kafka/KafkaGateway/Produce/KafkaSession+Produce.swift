import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastOperations
import HoldfastRecords

extension KafkaSession {
    /// Produce (key 0). With `acks=all` or `acks=1`, the response waits until the log entry is applied. If all topics
    /// allow it, `acks=1` waits only for the leader's disk. With `acks=0` there is no response, but an error closes the
    /// connection.
    func produce(_ header: KafkaRequestHeader, _ request: ProduceRequest, frame: ByteSlice) {
        if request.acks == 0 { note(.acksZero, forTopicsOf: request) }
        if let code = refusal(of: request) { return refuse(header, request, code) }
        var transaction: Transaction?
        if let name = request.transactionalId {
            do { transaction = try permissions.requireGrant(.write, .transactionalID, name).transaction } catch {
                return refuse(header, request, error.code)
            }
            if transaction == nil, request.acks != 0, view.isEvicted(transaction: name) {
                return restore(name, header, request)
            }
            transactionalWriter = transaction?.producer.id
        }
        let throttle = link.chargeProduce(frame.count, hasResponse: request.acks != 0)
        writes.isTransactional = request.transactionalId != nil
        var task = ProduceTask(request, version: header.apiVersion, transaction: transaction, self)
        let result = task.run(header, frame: frame, throttleTimeMs: throttle)
        if task.write.isUpgraded { gateway.metrics.upgradedAcks += 1 }
        if request.acks == 0 { return finishWithoutResponse(request, result) }
        let timeout = Duration.milliseconds(max(request.timeoutMs, 1))
        guard let condition = task.write.condition(deadline: link.hub.now + timeout) else {
            if request.transactionalId != nil, result.hasError { return confirm(header, request, result.response) }
            return respond(header, result.response)
        }
        if request.acks == 1, !task.write.isUpgraded { note(.leaderAcks, forTopicsOf: request) }
        responses.add(condition, result)
        writes.wait(for: condition)
    }

    private func refusal(of request: ProduceRequest) -> KafkaErrorCode? {
        guard (-1...1).contains(request.acks) else { return .invalidRequiredAcks }
        return Write.error(on: replica).map { KafkaErrorCode($0) }
    }

    func refuse(_ header: KafkaRequestHeader, _ request: ProduceRequest, _ code: KafkaErrorCode) {
        guard request.acks == 0 else { return respond(header, failing(request, code)) }
        link.hub.metrics.discardedAcksZero += request.recordCount
        link.close(reason: "a produce request with acks=0 failed: \(code)")
    }

    private func finishWithoutResponse(_ request: ProduceRequest, _ result: ProduceResult) {
        guard result.hasError else { return gateway.unacknowledged.add(request.recordCount, on: replica) }
        for (partition, outcome) in zip(request.partitions, result.response.partitions) {
            if outcome.errorCode.isError {
                link.hub.metrics.discardedAcksZero += partition.recordCount
            } else {
                gateway.unacknowledged.add(partition.recordCount, on: replica)
            }
        }
        link.close(reason: "a produce request with acks=0 failed")
    }

    package func onDropped(_ frame: ByteSlice) {
        guard !link.mustLogIn else { return }
        var request = ProduceRequest()
        do {
            guard try KafkaRequest.decodeProduce(frame: frame, into: &request) != nil, request.acks == 0 else { return }
            link.hub.metrics.discardedAcksZero += request.recordCount
        } catch {
            gateway.metrics.malformedRequests += 1
        }
    }

    /// Restores an evicted transactional id, and lets its producer send the request again.
    private func restore(_ name: ByteString, _ header: KafkaRequestHeader, _ request: ProduceRequest) {
        // Producers of all versions retry after this error (KIP-890).
        let response = failing(request, .notEnoughReplicas)
        let ticket = reserve(holding: response.partitions.count * MemoryLayout<ProduceResponse.Partition>.size)
        gateway.hub.submit([.transactions(.restore(name: name))], for: permissions) { [weak self] _ in
            self?.fill(ticket, header, response)
        }
    }

    /// Confirms leadership before a transactional request is refused: a deposed leader may not know that a partition
    /// was added to the transaction, and the producer gives up after this error.
    private func confirm(_ header: KafkaRequestHeader, _ request: ProduceRequest, _ refusal: ProduceResponse) {
        let ticket = reserve(holding: refusal.partitions.count * MemoryLayout<ProduceResponse.Partition>.size)
        replica.readBarrier { [weak self] isCurrent in
            guard let self, !isClosed else { return }
            fill(ticket, header, isCurrent ? refusal : failing(request, .notLeaderOrFollower))
        }
    }

    /// Normalises a request: fills in the names of topics that are given by id, and turns an empty transactional id
    /// into nil. The name stays empty if the topic is unknown, or if the client may not see it.
    func complete(_ request: inout ProduceRequest) {
        if request.transactionalId?.isEmpty == true { request.transactionalId = nil }
        if let cached = topicCache?.number, !view.hasTopic(cached) { topicCache = nil }
        guard request.topics.first?.id != nil else { return }
        request.nameTopics { id in
            guard let number = view.topicNumber(id: TopicID(id)) else { return .empty }
            if let cached = topicCache, cached.number == number { return cached.name }
            guard let name = view.name(ofTopic: number).map({ ByteSlice($0) }) else { return .empty }
            topicCache = (name, number)
            return name
        }
    }

    /// Call `complete` first, which forgets a deleted topic.
    func topicNumber(_ name: ByteSlice) -> UInt32? {
        if let cached = topicCache, cached.name == name { return cached.number }
        guard name.count <= QueueName.maximumTopicLength,
            let number = view.topicNumber(named: ByteString(name))
        else { return nil }
        topicCache = (name.detached(), number)
        return number
    }

    /// Grant to write to the topic with this number; nil if the client lacks the permission.
    func grantToWrite(_ number: UInt32) -> Grant? {
        if let grant = writeGrant, grant.topic == number, grant.permissions === permissions, grant.isCurrent {
            return grant
        }
        writeGrant = permissions.grant(.write, onTopic: number)
        return writeGrant
    }
}

// MARK: - Errors

extension KafkaSession {
    func failure(_ partition: Int32, _ error: BrokerError) -> ProduceResponse.Partition {
        var response = failure(partition, KafkaErrorCode(error), message: error.description)
        response.recordErrors = error.badRecords.map { .init(batchIndex: $0) }
        return response
    }

    func failure(
        _ partition: Int32, _ code: KafkaErrorCode, message: String? = nil
    ) -> ProduceResponse.Partition {
        gateway.metrics.produceErrors += 1
        if code == .unsupportedForMessageFormat { link.note(.refusedVersion) }
        if code == .kafkaStorageError { gateway.metrics.refusedForSpace += 1 }
        // `BrokerError.originalInTransaction` has this code, too, but comes with a message. Do not count it.
        if code == .notEnoughReplicas, message == nil { gateway.metrics.notEnoughReplicas += 1 }
        if code == .notEnoughReplicasAfterAppend { gateway.metrics.notEnoughReplicasAfterAppend += 1 }
        return .init(
            index: partition, errorCode: code, baseOffset: -1, errorMessage: message,
            currentLeader: code == .notLeaderOrFollower ? gateway.currentLeader : nil)
    }

    /// Builds a response that fails every partition with `code`. `SequenceGaps` may substitute another code.
    private func failing(_ request: ProduceRequest, _ code: KafkaErrorCode) -> ProduceResponse {
        let message =
            code == .transactionalIdAuthorizationFailed
            ? permissions.lack(of: "write", on: "the transactional id") : nil
        var response = ProduceResponse()
        for topic in request.topics {
            let partitions = request.partitions[topic.partitions].map { partition in
                let origin = partition.records.flatMap { BatchOrigin($0) }
                return failure(partition.index, recordGap(origin, topic, partition.index, code), message: message)
            }
            response.append(topic: topic.name, id: topic.id, partitions: partitions)
        }
        return response
    }

    /// Tells `gaps` whether a batch was stored or refused, and returns the error code for the client.
    func recordGap(
        _ origin: BatchOrigin?, _ topic: KafkaTopicRange, _ partition: Int32, _ code: KafkaErrorCode
    ) -> KafkaErrorCode {
        guard let origin, topic.name.count <= QueueName.maximumTopicLength else { return code }
        return gaps.record(code, to: origin, at: SequenceGaps.Key(origin, topic, partition))
    }

    /// Whether batches that the producer sent before this one may still arrive, as far as this connection knows.
    func earlierBatches(_ origin: BatchOrigin?, _ topic: KafkaTopicRange, _ partition: Int32) -> EarlierBatches {
        guard !gaps.isEmpty, let origin else { return .unknown }
        return gaps.earlier(than: origin, at: SequenceGaps.Key(origin, topic, partition))
    }
}

// MARK: - Pending responses

extension KafkaSession: WriteTrackerDelegate {
    package var hasPendingWrites: Bool { responses.produceCount > 0 }
    package var hasWritesAwaitingFlush: Bool { responses.flushCount > 0 }
    package var nextWriteDeadline: Instant? { responses.nextDeadline }

    func mayAcknowledge(_ condition: AcknowledgementCondition) -> Bool {
        let state = writes.state(of: condition)
        if state == .metByLeader { gateway.metrics.leaderAcks += 1 }
        return state != .pending
    }

    package func onWriteProgress() { link.markDirty() }

    /// Fails the pending responses whose batches were rejected when the entry at `index` was applied, because their
    /// topic had been deleted.
    ///
    /// A response has only the topic's name, which a new topic may have taken by now. So every batch with the same
    /// partition and offset as a rejected batch fails, and the client resends it: a duplicate is better than a loss.
    package func onRejected(_ rejected: [RejectedItem], at index: UInt64) {
        responses.changeProduces(at: index) { result in
            result.failStored { [self] topic, partition, _ in
                let exists = view.topicNumber(named: topic.nameText) != nil
                let isRejected = !exists || rejected.contains { $0.holds(partition.index, partition.baseOffset) }
                return isRejected ? failure(partition.index, .unknownTopicOrPartition) : nil
            }
        }
    }

    package func failWrites(_ error: (AcknowledgementCondition) -> OperationError?) {
        responses.failProduces(error) { [self] condition, result, error in
            let code = KafkaErrorCode(error)
            result.failStored { topic, partition, origin in
                if error != .notEnoughReplicasAfterAppend {
                    return failure(partition.index, recordGap(origin, topic, partition.index, code))
                }
                guard let number = view.topicNumber(named: ByteString(topic.name)),
                    !writes.hasEnoughCopies(of: condition.lastIndex, topic: number)
                else { return nil }
                return failure(partition.index, code)
            }
        }
    }
}

extension ProduceRequest {
    fileprivate var recordCount: UInt64 { partitions.reduce(0) { $0 + $1.recordCount } }
}

extension ProduceRequest.Partition {
    /// Number of records that the unchecked batches claim to have; at least 1, and at most one for each byte.
    fileprivate var recordCount: UInt64 {
        let batches = records ?? .empty
        var position = 0
        var count = 0
        while position + RecordBatchHeader.size <= batches.count {
            let batch = RecordBatchFields(batches, at: position)
            count += Int(batch.recordCount)
            position += max(batch.totalLength, RecordBatchHeader.size)
        }
        return UInt64(max(min(count, batches.count), 1))
    }
}

extension BrokerError {
    /// Positions in the batch of the records that have caused this error. The producer reports them (KIP-467).
    fileprivate var badRecords: [Int32] {
        switch self {
        case .keyMissing(let positions), .timestampOutOfRange(_, _, let positions): positions
        case .invalidBatch(.malformedRecord(let index, _)), .invalidBatch(.recordOutOfRange(let index)):
            [Int32(clamping: index)]
        default: []
        }
    }
}

extension KafkaSession {
    private func note(_ risk: ClientRisk.Kind, forTopicsOf request: ProduceRequest) {
        for topic in request.topics {
            link.note(risk, at: .topic(topic.nameText.clipped(to: QueueName.maximumTopicLength)))
        }
    }
}

extension SequenceGaps.Key {
    fileprivate init(_ origin: BatchOrigin, _ topic: KafkaTopicRange, _ partition: Int32) {
        self.init(producer: origin.producer, topic: topic.id.map { "\($0)" } ?? topic.nameText, partition: partition)
    }
}

extension RejectedItem {
    /// Whether `offset` was assigned to a record of the rejected batch.
    fileprivate func holds(_ partition: Int32, _ offset: Int64) -> Bool {
        partition >= 0 && key.partition == UInt32(partition) && offset >= baseOffset
            && offset - baseOffset < Int64(recordCount)
    }
}

import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastRecords

extension KafkaSession {
    /// With `acks=all` or `acks=1`, the response waits until the log entry is applied. If all topics allow it, `acks=1`
    /// waits only for the leader's disk. With `acks=0` there is no response, but an error closes the connection.
    func produce(_ header: KafkaRequestHeader, _ request: ProduceRequest, frame: ByteSlice) {
        if let code = refusal(of: request) {
            if request.acks == 0 { return link.close(reason: "a produce request with acks=0 failed: \(code)") }
            return respond(header, failing(request, code))
        }
        let throttle = link.chargeProduce(frame.count, isAnswered: request.acks != 0)
        isTransactional = request.transactionalId != nil
        var task = ProduceTask(request, version: header.apiVersion, self)
        let answer = task.run(header, frame: frame, throttleTimeMs: throttle)
        var gate = task.gate
        if request.acks == 1, !gate.isLeaderEnough { gateway.metrics.upgradedAcks += 1 }
        if request.acks == 0 {
            if answer.hasError { link.close(reason: "a produce request with acks=0 failed") }
            return
        }
        guard gate.index > 0 else {
            if request.transactionalId != nil, answer.hasError { return confirm(header, request, answer.response) }
            return respond(header, answer.response)
        }
        if !hasGatedResponses { gateway.markGated(self) }
        if gate.dependsOnDisks, !awaitsDisks { gateway.markAwaitingDisks(self) }
        gate.deadline = gateway.hub.now + .milliseconds(max(request.timeoutMs, 1))
        _ = responses.add(.gated(gate, answer))
        wait(for: gate.entries)
    }

    private func refusal(of request: ProduceRequest) -> KafkaErrorCode? {
        guard (-1...1).contains(request.acks) else { return .invalidRequiredAcks }
        guard replica.leader != nil else { return .notLeaderOrFollower }
        if replica.diskSpace.isIntakeStopped { return .kafkaStorageError }
        return request.transactionalId.flatMap { rights.refusal(.write, .transactionalID, $0) }
    }

    /// Waits for each of the log entries, because some of the batches can be refused when their entry is applied.
    private func wait(for entries: ClosedRange<UInt64>) {
        // If the entries are already applied, all batches are duplicates. The response only waits for more disks.
        if entries.upperBound <= replica.appliedIndex { return acknowledge(through: replica.appliedIndex) }
        let first = max(entries.lowerBound, replica.appliedIndex + 1, awaitedIndex + 1)
        guard first <= entries.upperBound else { return }
        for index in first...entries.upperBound {
            awaitedIndex = index
            replica.leader?.wait(for: index, waiter: self, ticket: index)
        }
    }

    /// Lets the responses for the applied entries up to `index` go. A spool cannot deliver the records of an open
    /// transaction, so it holds the answer to EndTxn instead of theirs.
    private func acknowledge(through index: UInt64) {
        if isTransactional || !gateway.hub.holdsAcknowledgements { return appliedIndex = max(appliedIndex, index) }
        gateway.hub.whenReleased(index) { [self] in
            appliedIndex = max(appliedIndex, index)
            link.markDirty()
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

    /// Completes a request: topics get the names for their ids, and an empty transactional id becomes nil.
    /// The name of an unknown id stays empty.
    func complete(_ request: inout ProduceRequest) {
        if request.transactionalId?.isEmpty == true { request.transactionalId = nil }
        guard request.topics.first?.id != nil else { return }
        request.nameTopics { id in
            guard let number = gateway.broker.topicNumber(id: TopicID(id)) else { return .empty }
            if let cached = topicCache, cached.number == number { return cached.name }
            let name = ByteSlice(utf8: gateway.broker.name(ofTopic: number) ?? "")
            topicCache = (name, number)
            return name
        }
    }

    func topicNumber(_ name: ByteSlice) -> UInt32? {
        if let cached = topicCache, cached.name == name, gateway.broker.hasTopic(cached.number) {
            return cached.number
        }
        guard name.count <= QueueName.maximumTopicLength, let number = gateway.broker.topicNumber(named: name.text)
        else { return nil }
        topicCache = (name.detached(), number)
        return number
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
        if code == .kafkaStorageError { gateway.metrics.refusedForSpace += 1 }
        if code == .notEnoughReplicas { gateway.metrics.notEnoughReplicas += 1 }
        if code == .notEnoughReplicasAfterAppend { gateway.metrics.notEnoughReplicasAfterAppend += 1 }
        return .init(
            index: partition, errorCode: code, baseOffset: -1, errorMessage: message,
            currentLeader: code == .notLeaderOrFollower ? gateway.currentLeader : nil)
    }

    /// Response with the same error for every partition, unless `gaps` replaces it.
    private func failing(_ request: ProduceRequest, _ code: KafkaErrorCode) -> ProduceResponse {
        var response = ProduceResponse()
        for topic in request.topics {
            let partitions = request.partitions[topic.partitions].map { partition in
                let origin = partition.records.flatMap { BatchOrigin($0) }
                return failure(partition.index, noteGap(origin, topic, partition.index, code))
            }
            response.append(topic: topic.name, id: topic.id, partitions: partitions)
        }
        return response
    }

    /// Tells `gaps` whether a batch was stored or refused, and returns the error code for the client.
    func noteGap(
        _ origin: BatchOrigin?, _ topic: KafkaTopicRange, _ partition: Int32, _ code: KafkaErrorCode
    ) -> KafkaErrorCode {
        guard let origin, topic.name.count <= QueueName.maximumTopicLength else { return code }
        return gaps.answer(code, to: origin, at: ProduceGaps.Place(origin, topic, partition))
    }

    /// Whether batches that the producer sent before this one may still arrive, as far as this connection knows.
    func earlierBatches(_ origin: BatchOrigin?, _ topic: KafkaTopicRange, _ partition: Int32) -> EarlierBatches {
        guard !gaps.isEmpty, let origin else { return .unknown }
        return gaps.earlier(than: origin, at: ProduceGaps.Place(origin, topic, partition))
    }
}

// MARK: - Waiting responses

extension KafkaSession: CommitWaiter {
    var hasGatedResponses: Bool { responses.gatedCount > 0 }
    /// Whether a response waits for more disks than a majority, or for the leader's disk alone.
    var awaitsDisks: Bool { responses.diskCount > 0 }

    func isOpen(_ gate: DurabilityGate) -> Bool {
        let state = gate.state(appliedIndex: appliedIndex, replica)
        if state == .openByLeader { gateway.metrics.leaderAcks += 1 }
        return state != .closed
    }

    /// Called when an entry with this session's batches is applied, or when leadership is lost before that.
    package func onCommitOutcome(ticket index: UInt64, _ outcome: CommitOutcome) {
        guard !isClosed else { return }
        switch outcome {
        case .applied(let result):
            if case .produced(let rejected) = result, !rejected.isEmpty { correct(index: index, rejected) }
            acknowledge(through: index)
        case .unknown:
            fail { [appliedIndex] in $0.index > appliedIndex ? .notLeaderOrFollower : nil }
            awaitedIndex = 0
        }
        link.markDirty()
    }

    /// Corrects the responses for the entry at `index`: some batches were refused, because their topic had been
    /// deleted. A response has only the topic's name, which may belong to a new topic by now. So all batches with the
    /// partition and offset of a refused one get an error and are sent again: a duplicate is better than a loss.
    private func correct(index: UInt64, _ rejected: [RejectedItem]) {
        responses.changeGated(at: index) { answer in
            answer.failStored { [self] topic, partition, _ in
                let exists = gateway.broker.topicNumber(named: topic.nameText) != nil
                let isRejected = !exists || rejected.contains { $0.holds(partition.index, partition.baseOffset) }
                return isRejected ? failure(partition.index, .unknownTopicOrPartition) : nil
            }
        }
    }

    /// Answers produce requests whose timeout has passed.
    func expire(now: Instant) {
        guard let deadline = responses.nextDeadline, deadline <= now else { return }
        fail { [appliedIndex] gate in
            guard gate.deadline <= now else { return nil }
            return gate.index > appliedIndex ? .requestTimedOut : .notEnoughReplicasAfterAppend
        }
        link.markDirty()
    }

    /// Fails responses that wait for copies on more voters than are connected. Their entries are already committed.
    func failUncopied() {
        let inTouch = replica.membership.votersInTouch
        failCommitted { $0.copies > inTouch ? .notEnoughReplicasAfterAppend : nil }
    }

    /// Called when this node stops leading. Fails the responses that wait for more copies of a committed entry, because
    /// only a leader knows which nodes have copies.
    func failCopiesUnknown() { failCommitted { _ in .notLeaderOrFollower } }

    private func failCommitted(_ code: (DurabilityGate) -> KafkaErrorCode?) {
        // First answer the requests whose records are on enough disks by now.
        sendReady()
        fail { [appliedIndex] gate in gate.copies > 0 && gate.index <= appliedIndex ? code(gate) : nil }
        link.markDirty()
    }

    /// Fails every waiting response for which `code` returns an error. The producer then sends its batches again.
    private func fail(_ code: (DurabilityGate) -> KafkaErrorCode?) {
        responses.failGated(code) { [self] gate, answer, code in
            answer.failStored { topic, partition, origin in
                if code != .notEnoughReplicasAfterAppend {
                    return failure(partition.index, noteGap(origin, topic, partition.index, code))
                }
                return hasCopies(topic.name, gate.index) ? nil : failure(partition.index, code)
            }
        }
    }

    /// Whether the topic's own `min.insync.replicas` is met for the committed entry at `index`.
    private func hasCopies(_ topic: ByteSlice, _ index: UInt64) -> Bool {
        let number = gateway.broker.topicNumber(named: topic.text)
        let minimum = number.map { gateway.broker.settings(ofTopic: $0).minimumInsyncReplicas } ?? 1
        let copies = replica.membership.copiesBeyondMajority(minimum)
        return copies == 0 || replica.leader?.hasCopies(copies, of: index) == true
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

extension ProduceGaps.Place {
    fileprivate init(_ origin: BatchOrigin, _ topic: KafkaTopicRange, _ partition: Int32) {
        self.init(producer: origin.producer, topic: topic.id?.description ?? topic.nameText, partition: partition)
    }
}

extension RejectedItem {
    /// Whether `offset` was assigned to a record of the rejected batch.
    fileprivate func holds(_ partition: Int32, _ offset: Int64) -> Bool {
        partition >= 0 && key.partition == UInt32(partition) && offset >= baseOffset
            && offset - baseOffset < Int64(recordCount)
    }
}

import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNamePatterns
import HoldfastNode
import HoldfastOperations
import HoldfastPorts

/// Requests with which administrators inspect and abort transactions (KIP-664).
extension KafkaSession {
    /// ListTransactions (key 66). Clients query every node and merge the results, so only the leader lists any.
    func listTransactions(_ header: KafkaRequestHeader, _ request: ListTransactionsRequest) {
        if let code = gateway.coordinator.emptyListCode {
            return respond(header, ListTransactionsResponse.with { $0.errorCode = code })
        }
        let unknown = request.stateFilters.filter { !Transaction.kafkaStates.contains($0) }
        let known = Set(request.stateFilters.filter { Transaction.kafkaStates.contains($0) })
        let producers = Set(request.producerIdFilters)
        let now = gateway.hub.agreedMilliseconds
        let pattern: NamePattern?
        do throws(NamePatternError) {
            let text = request.transactionalIdPattern ?? ""
            pattern = text.isEmpty ? nil : try NamePattern(text.description)
        } catch {
            return respond(header, ListTransactionsResponse.with { $0.errorCode = .invalidRegularExpression })
        }
        if known.isEmpty, !unknown.isEmpty {
            return respond(header, ListTransactionsResponse.with { $0.unknownStateFilters = unknown })
        }
        fill(reserve(holding: 0), header, from: self.view.describableTransactions) {
            [self] transaction -> ListTransactionsResponse.State? in
            guard let transaction, known.isEmpty || known.contains(transaction.kafkaState),
                producers.isEmpty || producers.contains(transaction.producer.id),
                request.durationFilter < 0
                    || (transaction.isOngoing && now - transaction.startedAt > request.durationFilter),
                try matches(transaction.name, pattern)
            else { return nil }
            return .with {
                $0.transactionalId = transaction.name
                $0.producerId = transaction.producer.id
                $0.transactionState = transaction.kafkaState
            }
        } response: { states in
            ListTransactionsResponse.with {
                $0.unknownStateFilters = unknown
                $0.transactionStates = states.sorted { $0.transactionalId < $1.transactionalId }
            }
        } failure: { error in
            ListTransactionsResponse.with { $0.errorCode = error.code }
        }
    }

    private func matches(_ name: ByteString, _ pattern: NamePattern?) throws(ApiError) -> Bool {
        guard let pattern else { return true }
        do { return try pattern.matches(name, charging: scans) } catch {
            throw ApiError(.invalidRegularExpression, error.description)
        }
    }

    func describeTransactions(_ header: KafkaRequestHeader, _ request: DescribeTransactionsRequest) {
        let names = request.transactionalIds
        let limit = gateway.settings.maximumItemsPerRequest
        fill(reserve(holding: 0), header, from: names.enumerated()) {
            [self] number, name -> DescribeTransactionsResponse.State? in
            if let refusal = permissions.refusal(.describe, .transactionalID, name) ?? gateway.coordinator.refusal {
                return .failed(name, refusal)
            }
            if number >= limit { return .failed(name, .policyViolation) }
            if name.isEmpty { return .failed(name, .invalidRequest) }
            guard let transaction = view.transaction(named: name) else {
                return .failed(name, .transactionalIdNotFound)
            }
            scans.charge(transaction.partitions.count)
            return .with {
                $0.transactionalId = name
                $0.transactionState = transaction.kafkaState
                $0.transactionTimeoutMs = transaction.timeoutMilliseconds
                $0.transactionStartTimeMs = transaction.isOngoing ? transaction.startedAt : -1
                $0.producerId = transaction.producer.id
                $0.producerEpoch = transaction.producer.epoch
                $0.topics = view.describe(transaction.partitions)
            }
        } response: { transactionStates in
            DescribeTransactionsResponse.with { $0.transactionStates = transactionStates }
        } failure: { error in
            DescribeTransactionsResponse.with { $0.transactionStates = names.map { .failed($0, error.code) } }
        }
    }

    /// WriteTxnMarkers (key 27), as `kafka-transactions abort` sends it: one abort for one partition. Unlike in Kafka,
    /// the whole transaction ends, so its producer cannot commit the other partitions.
    func writeTxnMarkers(_ header: KafkaRequestHeader, _ request: WriteTxnMarkersRequest) {
        if let refusal = permissions.refusal(.alter) { return respond(header, request.response(refusal)) }
        guard request.markers.count == 1, let marker = request.markers.first, !marker.transactionResult,
            marker.topics.count == 1, let topic = marker.topics.first, topic.partitions.count == 1
        else { return respond(header, request.response(.invalidRequest)) }
        guard gateway.hub.isActiveLeader else { return respond(header, request.response(.notLeaderOrFollower)) }
        let producer = ProducerIdentity(id: marker.producerId, epoch: marker.producerEpoch)
        permissions.auditChange("abort transaction", "producer id \(producer.id)", "epoch=\(producer.epoch)")
        let ticket = reserve(holding: 0)
        gateway.hub.proposer.abortTransaction(
            of: producer, inTopic: topic.name, partition: topic.partitions[0], for: permissions
        ) { [weak self] error in
            let code = error.map { KafkaErrorCode($0) }
            self?.fill(ticket, header, request.response(code ?? KafkaErrorCode.none))
        }
    }

    /// DescribeProducers (key 61). Each node describes its own copy, as in Kafka.
    func describeProducers(_ header: KafkaRequestHeader, _ request: DescribeProducersRequest) {
        var left = gateway.settings.maximumItemsPerRequest
        let parts = request.topics.lazy.flatMap { topic in topic.partitions.parts(of: 16).lazy.map { (topic.name, $0) }
        }
        fill(reserve(holding: 0), header, from: parts) { [self] name, indexes -> DescribeProducersResponse.Topic? in
            let grant = permissions.grant(.read, .topic, name)
            return KafkaTopicIndexes(name: name, partitions: indexes).mapPartitions { index in
                var result = DescribeProducersResponse.Partition.with { $0.partitionIndex = index }
                left -= 1
                if left < 0 {
                    result.errorCode = .policyViolation
                    return result
                }
                guard let grant else { return .failed(index, permissions.denialOnTopic(.read)) }
                switch gateway.find(index, of: grant, leaderEpoch: -1, ownCopy: true) {
                case .failed(let code): result.errorCode = code
                case .found(let state): result.activeProducers = gateway.describeProducers(of: state)
                }
                return result
            }
        } response: { parts in
            DescribeProducersResponse.with { $0.topics = parts.joiningParts() }
        } failure: { error in
            let topics: [DescribeProducersResponse.Topic] = request.topics.map {
                $0.mapPartitions { .failed($0, error) }
            }
            return DescribeProducersResponse.with { $0.topics = topics }
        }
    }
}

extension WriteTxnMarkersRequest {
    fileprivate func response(_ code: KafkaErrorCode) -> WriteTxnMarkersResponse {
        let results = markers.map { marker in
            let topics = marker.topics.map {
                $0.mapPartitions { KafkaPartitionCode(partitionIndex: $0, errorCode: code) }
            }
            return WriteTxnMarkersResponse.Marker.with {
                $0.producerId = marker.producerId
                $0.topics = topics
            }
        }
        return WriteTxnMarkersResponse.with { $0.markers = results }
    }
}

extension DescribeProducersResponse.Partition {
    fileprivate static func failed(_ index: Int32, _ error: ApiError) -> Self {
        .with(error: error) { $0.partitionIndex = index }
    }
}

extension Transaction {
    /// States that a client may filter by. Here no transaction is in a "Prepare" state, because one log entry ends it.
    fileprivate static let kafkaStates: [ByteString] = [
        "Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "Dead",
        "PrepareEpochFence",
    ]

    fileprivate var kafkaState: ByteString {
        switch phase {
        case .empty: "Empty"
        case .ongoing: "Ongoing"
        case .committed: "CompleteCommit"
        case .aborted: "CompleteAbort"
        }
    }
}

extension BrokerView {
    /// Groups sorted partitions by topic. It leaves out deleted topics, and those that the client may not describe.
    fileprivate func describe(_ keys: [PartitionKey]) -> [DescribeTransactionsResponse.Topic] {
        var topics = [DescribeTransactionsResponse.Topic]()
        var rest = keys[...]
        while let number = rest.first?.topic {
            let run = rest.prefix { $0.topic == number }
            rest = rest.dropFirst(run.count)
            guard let found = summary(ofTopic: number, for: .describe) else { continue }
            topics.append(.init(name: found.name, partitions: run.map { Int32($0.partition) }))
        }
        return topics
    }
}

extension KafkaGateway {
    fileprivate func describeProducers(of state: PartitionState) -> [DescribeProducersResponse.Producer] {
        let starts = Dictionary(state.transactions.open.map { ($0.producer, $0.firstOffset) }) { first, _ in first }
        return state.producers.states.map { producer in
            .with {
                $0.producerId = producer.id
                $0.producerEpoch = Int32(producer.epoch)
                $0.lastSequence = producer.lastSequence
                $0.lastTimestamp = producer.lastTimestamp
                $0.coordinatorEpoch = leaderEpoch
                $0.currentTxnStartOffset = starts[producer.id] ?? -1
            }
        }
    }
}

extension DescribeTransactionsResponse.State {
    fileprivate static func failed(_ name: ByteString, _ code: KafkaErrorCode) -> Self {
        .with {
            $0.errorCode = code
            $0.transactionalId = name
            $0.transactionTimeoutMs = -1
            $0.transactionStartTimeMs = -1
            $0.producerId = -1
            $0.producerEpoch = -1
        }
    }
}

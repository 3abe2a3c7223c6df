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
                request.selects(producer: transaction.producer.id),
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
        fill(reserve(holding: 0), header, from: names) { [self] name -> DescribeTransactionsResponse.State? in
            if let refusal = permissions.refusal(.describe, .transactionalID, name) ?? gateway.coordinator.refusal {
                return .failed(name, refusal)
            }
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
        var partitions = request.topics.lazy.flatMap { topic in topic.partitions.lazy.map { (topic.name, $0) } }
            .makeIterator()
        // A partition with many producers takes several rows. `next` is the id at which its next row begins.
        var unfinished: (name: ByteString, index: Int32, next: Int64)?
        let parts = AnyIterator { unfinished.take() ?? partitions.next().map { ($0, $1, Int64.min) } }
        fill(reserve(holding: 0), header, from: parts) {
            [self] name, index, first -> DescribeProducersResponse.Topic? in
            guard let grant = permissions.grant(.read, .topic, name) else {
                return .init(name: name, partitions: [.failed(index, permissions.denialOnTopic(.read))])
            }
            var result = DescribeProducersResponse.Partition.with { $0.partitionIndex = index }
            switch gateway.find(index, of: grant, leaderEpoch: -1, ownCopy: true) {
            case .failed(let code): result.errorCode = code
            case .found(let state):
                let rest = state.producers.states(from: first, limit: Self.producersPerRow + 1)
                unfinished = rest.dropFirst(Self.producersPerRow).first.map { (name, index, $0.id) }
                scans.charge(state.transactions.open.count)
                result.activeProducers = gateway.describe(rest.prefix(Self.producersPerRow), of: state)
            }
            return .init(name: name, partitions: [result])
        } response: { parts in
            let topics = parts.joiningParts().map {
                KafkaTopic(name: $0.name, partitions: $0.partitions.joiningParts { $0.join($1) })
            }
            return DescribeProducersResponse.with { $0.topics = topics }
        } failure: {
            request.failing($0)
        }
    }

    private static let producersPerRow = 1024
}

extension ListTransactionsRequest {
    /// Whether the filter lets this producer pass. The decoder has sorted the ids.
    fileprivate func selects(producer: Int64) -> Bool {
        let ids = producerIdFilters
        return ids.isEmpty || ids[ids.lowerBound { $0 < producer }...].first == producer
    }
}

extension DescribeProducersRequest {
    func failing(_ error: ApiError) -> DescribeProducersResponse {
        let results: [DescribeProducersResponse.Topic] = topics.map { $0.mapPartitions { .failed($0, error) } }
        return .with { $0.topics = results }
    }
}

extension WriteTxnMarkersRequest {
    func response(_ code: KafkaErrorCode) -> WriteTxnMarkersResponse {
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

    /// Adds the next part of this partition. Returns false if `part` belongs to another partition.
    fileprivate mutating func join(_ part: Self) -> Bool {
        guard part.partitionIndex == partitionIndex else { return false }
        if part.errorCode.isError { self = part } else { activeProducers += part.activeProducers }
        return true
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
    fileprivate func describe(
        _ producers: ArraySlice<ProducerState>, of state: PartitionState
    ) -> [DescribeProducersResponse.Producer] {
        guard let first = producers.first, let last = producers.last else { return [] }
        let open = state.transactions.open.lazy.filter { (first.id...last.id).contains($0.producer) }
        let starts = Dictionary(open.map { ($0.producer, $0.firstOffset) }) { first, _ in first }
        return producers.map { producer in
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

import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNamePatterns
import HoldfastNode
import HoldfastPorts

/// Requests with which administrators inspect transactions (KIP-664).
extension KafkaSession {
    /// ListTransactions (key 66). Clients query every node and merge the results, so only the leader lists any.
    func listTransactions(_ header: KafkaRequestHeader, _ request: ListTransactionsRequest) {
        if let code = gateway.coordinator.emptyListCode {
            return respond(header, ListTransactionsResponse(errorCode: code))
        }
        let unknown = request.stateFilters.filter { !Transaction.kafkaStates.contains($0) }
        let known = Set(request.stateFilters.filter { Transaction.kafkaStates.contains($0) })
        let producers = Set(request.producerIdFilters)
        let now = gateway.node.clock.wallMilliseconds
        var found =
            known.isEmpty && !unknown.isEmpty
            ? []
            : gateway.broker.allTransactions.filter { transaction in
                rights.allow(.describe, .transactionalID, transaction.name)
                    && (known.isEmpty || known.contains(transaction.kafkaState))
                    && (producers.isEmpty || producers.contains(transaction.producer.id))
                    && (request.durationFilter < 0
                        || (transaction.isOngoing && now - transaction.startedAt > request.durationFilter))
            }
        if let pattern = request.transactionalIdPattern, !pattern.isEmpty {
            do throws(NamePatternError) { found = try Self.transactions(of: found, named: pattern) } catch {
                return respond(header, ListTransactionsResponse(errorCode: .invalidRegularExpression))
            }
        }
        respond(
            header,
            ListTransactionsResponse(
                unknownStateFilters: unknown,
                transactionStates: found.sorted { $0.name < $1.name }.map {
                    .init(transactionalId: $0.name, producerId: $0.producer.id, transactionState: $0.kafkaState)
                }))
    }

    private static func transactions(
        of all: [Transaction], named text: ByteString
    ) throws(NamePatternError) -> [Transaction] {
        let pattern = try NamePattern(text.description)
        var found: [Transaction] = []
        for transaction in all where try pattern.matches(transaction.name.description) { found.append(transaction) }
        return found
    }

    func describeTransactions(_ header: KafkaRequestHeader, _ request: DescribeTransactionsRequest) {
        let refusal = gateway.coordinator.refusal
        let limit = gateway.settings.maximumItemsPerRequest
        let names = request.transactionalIds.uniqued { $0 }
        let states = names.enumerated().map { number, name -> DescribeTransactionsResponse.State in
            if let refusal = rights.refusal(.describe, .transactionalID, name) ?? refusal {
                return .failed(name, refusal)
            }
            if number >= limit { return .failed(name, .policyViolation) }
            if name.isEmpty { return .failed(name, .invalidRequest) }
            guard let transaction = gateway.broker.transaction(named: name) else {
                return .failed(name, .transactionalIdNotFound)
            }
            return .init(
                transactionalId: name, transactionState: transaction.kafkaState,
                transactionTimeoutMs: transaction.timeoutMilliseconds,
                transactionStartTimeMs: transaction.isOngoing ? transaction.startedAt : -1,
                producerId: transaction.producer.id, producerEpoch: transaction.producer.epoch,
                topics: gateway.describe(transaction.partitions).filter { rights.allow(.describe, .topic, $0.name) })
        }
        respond(header, DescribeTransactionsResponse(transactionStates: states))
    }

    /// DescribeProducers (key 61). Each node describes its own copy, as in Kafka.
    func describeProducers(_ header: KafkaRequestHeader, _ request: DescribeProducersRequest) {
        var left = gateway.settings.maximumItemsPerRequest
        let topics = request.topics.uniqued(by: \.name).map { topic -> DescribeProducersResponse.Topic in
            let number = gateway.broker.topicNumber(named: topic.name)
            let unauthorized = rights.error(.read, unnamedTopic: topic.name)
            return .init(
                name: topic.name,
                partitions: topic.partitions.uniqued { $0 }.map { index in
                    left -= 1
                    if left < 0 {
                        return .init(partitionIndex: index, errorCode: .policyViolation, activeProducers: [])
                    }
                    if let error = unauthorized {
                        return .init(
                            partitionIndex: index, errorCode: error.code, errorMessage: error.message,
                            activeProducers: [])
                    }
                    switch gateway.find(index, of: number, leaderEpoch: -1, ownCopy: true) {
                    case .failed(let code): return .init(partitionIndex: index, errorCode: code, activeProducers: [])
                    case .found(let state):
                        return .init(partitionIndex: index, activeProducers: gateway.describeProducers(of: state))
                    }
                })
        }
        respond(header, DescribeProducersResponse(topics: topics))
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

extension KafkaGateway {
    /// Groups sorted partitions by topic. Deleted topics are left out.
    fileprivate func describe(_ keys: [PartitionKey]) -> [DescribeTransactionsResponse.Topic] {
        var topics: [DescribeTransactionsResponse.Topic] = []
        var last: UInt32?
        for key in keys {
            guard let name = broker.topic(number: key.topic)?.name else { continue }
            if last != key.topic { topics.append(.init(name: name, partitions: [])) }
            last = key.topic
            topics[topics.count - 1].partitions.append(Int32(key.partition))
        }
        return topics
    }

    fileprivate func describeProducers(of state: PartitionState) -> [DescribeProducersResponse.Producer] {
        state.producers.states.map { producer in
            .init(
                producerId: producer.id, producerEpoch: Int32(producer.epoch), lastSequence: producer.lastSequence,
                lastTimestamp: producer.lastTimestamp, coordinatorEpoch: leaderEpoch,
                currentTxnStartOffset: state.transactions.open.first { $0.producer == producer.id }?.firstOffset ?? -1)
        }
    }
}

extension DescribeTransactionsResponse.State {
    fileprivate static func failed(_ name: ByteString, _ code: KafkaErrorCode) -> Self {
        .init(
            errorCode: code, transactionalId: name, transactionState: "", transactionTimeoutMs: -1,
            transactionStartTimeMs: -1, producerId: -1, producerEpoch: -1, topics: [])
    }
}

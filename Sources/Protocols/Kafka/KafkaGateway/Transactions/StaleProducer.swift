import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastOperations

/// Chooses the error for a producer whose id or epoch is no longer that of its transactional id.
///
/// Kafka returns PRODUCER_FENCED or INVALID_PRODUCER_EPOCH. A listener of spring-kafka then skips the rest of its poll,
/// and those records are lost. After ILLEGAL_GENERATION and INVALID_PRODUCER_ID_MAPPING, both spring-kafka and Kafka
/// Streams repeat their work. The handbook's page "Transactions" has the table of all responses.
struct StaleProducer {
    enum Request {
        /// AddPartitionsToTxn, AddOffsetsToTxn, or an EndTxn that aborts.
        case addOrAbort
        case commitOffsets
        /// InitProducerId, from a producer that asks for its next epoch.
        case renew
        case commit
    }

    /// State of the transactional id; nil if the broker does not know it.
    let transaction: Transaction?
    let producer: ProducerIdentity
    let usesVersion2: Bool
    let isJava: Bool
    /// Whether the client is a producer of Kafka Streams.
    let isStreams: Bool
    /// Whether the producer has written on this connection, so that it was not restored from a checkpoint.
    let hasWritten: Bool

    /// Whether the broker has aborted the transaction, and no other producer has taken the id.
    private var hasTimedOut: Bool { transaction?.hasAborted(producer) == true }

    private var hasUsedOffsets: Bool { transaction?.hasUsedOffsets == true }
    /// Whether the producer may belong to a listener of spring-kafka. Its first transaction shows no offsets yet.
    private var mayBeListener: Bool { isJava && !isStreams }

    /// Whether the client copes with other errors than Kafka's. In transaction version 1, it asks for a new epoch after
    /// them, and librdkafka keeps asking unless it is fenced. Streams before 3.8 exits at INVALID_PRODUCER_ID_MAPPING.
    private var canRepeatWork: Bool { usesVersion2 || hasTimedOut && !isStreams || mayBeListener }

    /// Error for `request`, in place of `kafkaCode`.
    func code(for request: Request, kafkaCode: KafkaErrorCode) -> KafkaErrorCode {
        switch request {
        case .addOrAbort: return canRepeatWork ? .invalidProducerIdMapping : kafkaCode
        case .commitOffsets: return canRepeatWork ? .illegalGeneration : kafkaCode
        case .renew: return mayBeListener ? .invalidProducerIdMapping : kafkaCode
        case .commit:
            // Flink repeats the commits of a checkpoint at each start, and gets past them only with PRODUCER_FENCED.
            if !hasUsedOffsets, !hasWritten { return .producerFenced }
            return canRepeatWork && (hasUsedOffsets || hasTimedOut) ? .invalidProducerIdMapping : kafkaCode
        }
    }
}

extension KafkaSession {
    /// Replaces `code` if it says that `producer` does not have the transactional id.
    func code(
        _ code: KafkaErrorCode, for request: StaleProducer.Request, _ header: KafkaRequestHeader, of name: ByteString,
        _ producer: ProducerIdentity, usesVersion2: Bool = false
    ) -> KafkaErrorCode {
        guard code == .producerFenced || code == .invalidProducerIdMapping else { return code }
        let isStreams = header.clientId.map { ByteString($0).description.contains("-StreamThread-") } ?? false
        let stale = StaleProducer(
            transaction: view.transaction(named: name), producer: producer, usesVersion2: usesVersion2,
            isJava: isJavaClient, isStreams: isStreams, hasWritten: transactionalWriter == producer.id)
        let chosen = stale.code(for: request, kafkaCode: code)
        // TxnOffsetCommit and the first versions of the other requests lack PRODUCER_FENCED (KIP-588).
        let knowsFenced = request != .commitOffsets && header.apiVersion >= (request == .renew ? 4 : 2)
        return chosen == .producerFenced && !knowsFenced ? .invalidProducerEpoch : chosen
    }

    /// Submits commands of a transactional producer, and reports their outcomes. An evicted id is restored first.
    func submit(
        _ commands: [TransactionCommand], of name: ByteString, completion: @escaping ([CommandBatch.Outcome]) -> Void
    ) {
        let submit = { [hub = gateway.hub, permissions] in
            hub.submit(commands.map { .transactions($0) }, for: permissions, completion: completion)
        }
        guard view.isEvicted(transaction: name) else { return submit() }
        gateway.transactions.restore(name, for: permissions, then: submit) { completion([$0]) }
    }
}

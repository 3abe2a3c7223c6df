import HoldfastBytes
import HoldfastKafkaWire

/// Runs the transactions of one transactional id (KIP-98), one after another: `begin`, then records and offsets, then
/// `end`.
///
/// A request on an abandoned connection can arrive late. A late commit would commit half of the next transaction. So
/// after any retry or failure, the next transaction gets a new epoch (KIP-360), which fences such requests.
package final class TransactionMachine: @unchecked Sendable {
    let id: String
    /// Takes the records of the open transaction.
    package let producer: ProducerMachine
    private let engine: ClientEngine
    private let kafka: KafkaClient
    private let timeout: Duration
    private var identity = ProducerIdentity(id: -1, epoch: -1)
    private var needsNewEpoch = true
    /// End of the last transaction, if the coordinator has not confirmed it.
    private var unconfirmedEnd: EndTxnRequest?
    private var partitions: Set<TopicPartition> = []
    private var isAddingPartitions = false
    /// Whether the coordinator may know the transaction.
    private var isStarted = false
    private var pendingOffsets = 0
    /// First failure in the open transaction. After it, the transaction can only abort.
    private var failure: HoldfastError?
    private var ending: (commits: Bool, completion: Completion<Void>)?
    /// Requests under way, each with a function that fails it.
    private var requests: [(loop: RetryLoop, fail: (HoldfastError) -> Void)] = []
    /// Callbacks for the end of the transaction. They get nil if it is committed, and otherwise an error. An error with
    /// `mayBeStored` means that the outcome is unknown.
    var outcomeObservers: [(HoldfastError?) -> Void] = []
    package private(set) var isOpen = false

    package init(_ engine: ClientEngine, id: String, timeout: Duration, _ given: ProducerSettings) {
        var settings = given
        settings.acks = .quorum
        settings.isIdempotent = true
        settings.deliveryTimeout = min(given.deliveryTimeout, .nanoseconds(timeout.wholeNanoseconds))
        self.engine = engine
        self.id = id
        self.timeout = timeout
        producer = ProducerMachine(engine, settings)
        kafka = KafkaClient(engine)
        producer.transaction = self
    }

    /// Opens a transaction. The last one must have ended.
    package func begin(_ completion: @escaping Completion<Void>) {
        if let unconfirmedEnd {
            return send(unconfirmedEnd) { [self] result in
                guard let error = result.error, self.unconfirmedEnd != nil else { return begin(completion) }
                completion(.failure(error.with(mayBeStored: false)))
            }
        }
        guard needsNewEpoch else {
            isOpen = true
            isStarted = false
            partitions = []
            failure = nil
            producer.identity = identity
            return completion(.success(()))
        }
        producer.reset(Self.aborted)
        let request = InitProducerIdRequest(
            transactionalId: ByteString(id), transactionTimeoutMs: Int32(clamping: timeout.wholeMilliseconds),
            producerId: identity.id, producerEpoch: identity.epoch)
        call("beginning a transaction", request) { [self] (response: InitProducerIdResponse) in
            try response.errorCode.check("transactional id '\(id)'")
            identity = .init(id: response.producerId, epoch: response.producerEpoch)
            needsNewEpoch = false
        } completion: { result in
            result.mapError { $0.with(mayBeStored: false) }.then(completion) { self.begin(completion) }
        }
    }

    /// Adds the offsets of a group to the open transaction (KIP-447).
    /// - Parameter member: returns the member's id and present epoch, for each attempt.
    package func addOffsets(
        _ offsets: [TopicPartition: Int64], of group: String, member: @escaping () -> (id: String, epoch: Int32),
        _ completion: @escaping Completion<Void>
    ) {
        guard isOpen, failure == nil else { return completion(.failure(failure ?? Self.ended)) }
        isStarted = true
        pendingOffsets = pendingOffsets + 1
        let done: Completion<Void> = { [self] result in
            pendingOffsets -= 1
            onRecordsFinished(result.error)
            completion(result)
        }
        let operation = "adding offsets to a transaction"
        let subject = "group '\(group)'"
        let commit = { [id, identity] in
            TxnOffsetCommitRequest.with {
                $0.transactionalId = ByteString(id)
                $0.groupId = ByteString(group)
                $0.producerId = identity.id
                $0.producerEpoch = identity.epoch
                $0.generationId = member().epoch
                $0.memberId = ByteString(member().id)
                $0.topics = offsets.byTopic.map { topic, offsets in
                    .init(
                        name: ByteString(topic),
                        partitions: offsets.map { .init(partitionIndex: $0, committedOffset: $1) })
                }
            }
        }
        let request = AddOffsetsToTxnRequest(
            transactionalId: ByteString(id), producerId: identity.id, producerEpoch: identity.epoch,
            groupId: ByteString(group))
        call(operation, request) { (response: AddOffsetsToTxnResponse) in
            try response.errorCode.check(subject)
        } completion: { [self] result in
            if result.error != nil { return done(result) }
            call(
                operation, commit(), to: .group(group),
                read: { (response: TxnOffsetCommitResponse) in
                    for code in response.topics.flatMap(\.partitions).map(\.errorCode) where code.isError {
                        // A heartbeat has raised the member's epoch, or is about to report that.
                        let isStale = code == .illegalGeneration || code == .staleMemberEpoch
                        throw HoldfastError(kafka: code, subject, isRetriable: isStale || code.isRetriable)
                    }
                }, completion: done)
        }
    }

    /// Waits for the records and commits, or aborts. A commit that fails with `mayBeStored` may still take effect.
    package func end(commits: Bool, _ completion: @escaping Completion<Void>) {
        guard isOpen else { return completion(.failure(failure ?? Self.ended)) }
        isOpen = false
        ending = (commits, completion)
        producer.flush()
        if !commits { failure = failure ?? Self.aborted }
        advance()
    }

    /// Makes the open transaction fail, so that it can only abort.
    func fail(_ error: HoldfastError) { onRecordsFinished(error) }

    /// Fails all work and closes the connections. The cluster aborts an open transaction at its timeout.
    package func close(_ error: HoldfastError) {
        isOpen = false
        failure = error
        kafka.close()
        failRequests(error)
        producer.close(error)
        ending.take()?.completion(.failure(error))
        for observer in exchange(&outcomeObservers, with: []) { observer(error) }
    }

    // MARK: For the producer

    func admits(_ key: TopicPartition) -> Bool { failure == nil && partitions.contains(key) }

    func addPartitions(_ keys: [TopicPartition]) {
        if failure != nil, !keys.isEmpty { engine.after(.zero, advance) }
        let added = keys.filter { !partitions.contains($0) }
        guard failure == nil, !added.isEmpty, !isAddingPartitions else { return }
        isStarted = true
        isAddingPartitions = true
        let topics = Dictionary(uniqueKeysWithValues: added.map { ($0, ()) }).byTopic.map {
            KafkaTopicIndexes(name: ByteString($0.topic), partitions: $0.partitions.map(\.number))
        }
        let request = AddPartitionsToTxnRequest(
            transactionalId: ByteString(id), producerId: identity.id, producerEpoch: identity.epoch, topics: topics)
        call("adding partitions to a transaction", request) { [self] (response: AddPartitionsToTxnResponse) in
            let errors = response.topics.flatMap { topic in
                topic.partitions.filter(\.errorCode.isError).map {
                    HoldfastError(kafka: $0.errorCode, "topic '\(topic.name)' in transaction '\(id)'")
                }
            }
            if let error = errors.first(where: { $0.kafkaCode != .operationNotAttempted }) ?? errors.first {
                throw error
            }
            partitions.formUnion(added)
        } completion: { [self] result in
            isAddingPartitions = false
            result.error.map(fail)
            producer.wake(at: engine.now)
        }
    }

    func onRecordsFinished(_ error: HoldfastError?) {
        failure = failure ?? error?.with(mayBeStored: false)
        if error != nil || ending != nil { engine.after(.zero, advance) }
    }

    // MARK: Steps

    static let ended = HoldfastError(.invalidArgument, "the transaction has ended")
    private static let aborted = HoldfastError(.refused, "the transaction was aborted")

    private func advance() {
        guard isOpen || ending != nil else { return }
        if let failure {
            needsNewEpoch = true
            failRequests(failure)
            producer.reset(failure)
        }
        guard producer.pendingRecords == 0, pendingOffsets == 0, let (commits, completion) = ending.take()
        else { return }
        let finish: Completion<Void> = { [self, failure] result in
            for observer in exchange(&outcomeObservers, with: []) { observer(failure ?? result.error) }
            completion(commits ? failure.map { .failure($0) } ?? result : result)
        }
        guard isStarted else { return finish(.success(())) }
        send(
            EndTxnRequest(
                transactionalId: ByteString(id), producerId: identity.id, producerEpoch: identity.epoch,
                committed: failure == nil),
            finish)
    }

    private func send(_ request: EndTxnRequest, _ completion: @escaping Completion<Void>) {
        let operation = "\(request.committed ? "committing" : "aborting") transaction '\(id)'"
        unconfirmedEnd = request
        call(
            operation, request,
            read: { [self] (response: EndTxnResponse) in
                if !response.errorCode.isRetriable { unconfirmedEnd = nil }
                try response.errorCode.check(operation)
            }
        ) { [self] result in
            completion(result.mapError { $0.with(mayBeStored: $0.mayBeStored || unconfirmedEnd != nil) })
        }
    }

    private func call<Response: KafkaResponseBody>(
        _ operation: String, _ request: @escaping @autoclosure () -> any KafkaRequestBody,
        to target: KafkaClient.Target? = nil, read: @escaping (Response) throws -> Void,
        completion: @escaping Completion<Void>
    ) {
        // A `KafkaClient` caches only one coordinator. `kafka` has that of the transaction, so requests to the group's
        // coordinator use `producer.kafka`.
        let client = target == nil ? kafka : producer.kafka
        let loop = client.call(operation, target ?? .transaction(id), request()) { (response: Response, loop) in
            if loop.mayHaveExecuted { self.needsNewEpoch = true }
            try read(response)
        } completion: { result in
            if result.error != nil { self.needsNewEpoch = true }
            completion(result)
        }
        requests = requests.filter(\.loop.isActive) + [(loop, { completion(.failure($0)) })]
    }

    private func failRequests(_ error: HoldfastError) {
        for request in exchange(&requests, with: []) where request.loop.isActive {
            request.loop.cancel()
            request.fail(error)
        }
    }
}

extension Dictionary where Key == TopicPartition {
    /// The values, grouped by topic and sorted, as requests need them.
    var byTopic: [(topic: String, partitions: [(number: Int32, value: Value)])] {
        sorted { $0.key < $1.key }.reduce(into: []) { topics, entry in
            if topics.last?.topic != entry.key.topic { topics.append((entry.key.topic, [])) }
            topics[topics.count - 1].partitions.append((entry.key.partition, entry.value))
        }
    }
}

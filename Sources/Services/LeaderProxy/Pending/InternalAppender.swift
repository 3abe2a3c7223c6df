import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastOperations
import HoldfastQueues
import HoldfastRecords

package typealias PendingCompletion = (Result<PendingPosition, OperationError>) -> Void

/// Call that creates an internal queue unless it exists.
struct DeclareInternalCall: LeaderCall {
    typealias Response = PartitionKey
    static let id: CallID = 20
    static let level = ClusterLevel.first

    let name: ByteString

    init(name: ByteString) { self.name = name }
    init(from reader: inout ByteReader) throws(DecodeError) { name = try reader.shortString() }
    func encode(into writer: inout ByteWriter) { writer.write(ShortName(name)) }
}

/// Call that fails unless the leader reaches `count` nodes. If it `waits`, the response also waits until so many nodes
/// have all that the leader has applied.
struct CopiesCall: LeaderCall {
    typealias Response = EmptyResponse
    static let id: CallID = 25
    static let level = ClusterLevel.first

    let count: UInt32
    let waits: Bool

    init(count: Int, waits: Bool) {
        self.count = UInt32(clamping: count)
        self.waits = waits
    }
    init(from reader: inout ByteReader) throws(DecodeError) {
        count = try reader.read()
        waits = try reader.read()
    }
    func encode(into writer: inout ByteWriter) { writer.write(count, waits) }
}

/// Call that fails if the leader has applied the deletion of a topic.
struct TopicExistsCall: LeaderCall {
    typealias Response = EmptyResponse
    static let id: CallID = 26
    static let level = ClusterLevel.first

    let topic: UInt32

    init(topic: UInt32) { self.topic = topic }
    init(from reader: inout ByteReader) throws(DecodeError) { topic = try reader.read() }
    func encode(into writer: inout ByteWriter) { writer.write(topic) }
}

/// Appends records to internal queues from any node. A queue is created when it is first needed.
package final class InternalAppender {
    private struct Append {
        let record: NewRecord
        let permit: AppendPermit
        let deadline: Instant
        let completion: PendingCompletion
    }

    private let replica: Replica
    private let acknowledgements: Acknowledgements
    private let proposer: Proposer
    private let protocols: ProtocolRegistry
    private let proxy: LeaderProxy
    /// Queues that are being created, each with the appends that wait for it, in order.
    private var declaring: [(name: ByteString, appends: [Append])] = []

    package init(
        replica: Replica, acknowledgements: Acknowledgements, proposer: Proposer, protocols: ProtocolRegistry,
        proxy: LeaderProxy
    ) {
        self.replica = replica
        self.acknowledgements = acknowledgements
        self.proposer = proposer
        self.protocols = protocols
        self.proxy = proxy
        serveCalls()
    }

    private func serveCalls() {
        proxy.serve(DeclareInternalCall.self) { [unowned self] call, _, respond in
            if let key = replica.broker.internalQueue(named: call.name) { return respond(.success(key)) }
            proposer.propose([.queues(.declareInternal(call.name))], deadline: .distantFuture) {
                [unowned self] outcomes in
                let key = replica.broker.internalQueue(named: call.name)
                respond(key.map { .success($0) } ?? .failure(OperationError(outcomes[0]) ?? .notLeader))
            }
        }
        proxy.serve(TopicExistsCall.self) { [unowned self] call, _, respond in
            respond(replica.broker.hasTopic(call.topic) ? .success(EmptyResponse()) : .failure(.unknownTopic))
        }
        proxy.serve(CopiesCall.self) { [unowned self] call, _, respond in
            // The caller's list of voters may be stale, so the leader applies the cap.
            let count = replica.membership.cappedCopies(Int(call.count))
            guard replica.membership.activeVoterCount >= count else {
                return respond(.failure(call.waits ? .notEnoughReplicasAfterAppend : .notEnoughReplicas))
            }
            guard call.waits else { return respond(.success(EmptyResponse())) }
            acknowledgements.whenCopied(acknowledgements.copyWait(for: count)) { copies in
                guard let copies else { return respond(.failure(.notLeader)) }
                respond(copies < count ? .failure(.notEnoughReplicasAfterAppend) : .success(EmptyResponse()))
            }
        }
    }

    /// Appends a record that waits for `event`, unless its target would refuse the record now. An append with a
    /// deadline also needs the target's `min.insync.replicas`. Separate calls ensure that, because a batch of an
    /// internal queue has records for many targets.
    func append(
        _ record: NewRecord, to target: PartitionKey, _ event: PendingEnvelope.Event, _ permit: AppendPermit,
        deadline: Instant,
        completion: @escaping PendingCompletion
    ) {
        if let error = permit.charge(bytes: record.chargedSize) { return completion(.failure(error)) }
        let completion = confirming(target, permit, deadline: deadline, completion)
        let minimum = replica.broker.settings(ofTopic: target.topic).minimumInsyncReplicas
        // This node may have missed the removal of voters, so it cannot rely on a majority of more than two.
        let needed = minimum > 2 ? minimum : replica.membership.copiesBeyondMajority(minimum)
        let copies = deadline == .distantFuture ? 0 : needed
        if copies == 0 {
            return store(record, to: target, event, permit, deadline: deadline, completion: completion)
        }
        guard let record = hold(record, permit, deadline: deadline, completion) else { return }
        proxy.call(CopiesCall(count: copies, waits: false), for: permit.quotaUsage, deadline: deadline) {
            [unowned self] result in
            release(record, permit)
            if case .failure(let error) = result { return completion(.failure(error)) }
            store(record, to: target, event, permit, deadline: deadline) { [unowned self] stored in
                guard case .success = stored else { return completion(stored) }
                proxy.call(CopiesCall(count: copies, waits: true), for: permit.quotaUsage, deadline: deadline) {
                    copied in
                    completion(copied.flatMap { _ in stored })
                }
            }
        }
    }

    /// Counts a record that waits for a call as pending memory, and returns the copy to keep. Returns nil, and fails
    /// the append, if there is no room.
    private func hold(
        _ record: NewRecord, _ permit: AppendPermit, deadline: Instant, _ completion: PendingCompletion
    ) -> NewRecord? {
        let size = record.maximumSize
        let extra = record.overheadBytes
        guard
            let error = proxy.budget.take(
                size, extra: extra, for: permit.quotaUsage, mayRefuse: deadline != .distantFuture)
        else {
            return record.detached()
        }
        completion(.failure(error))
        return nil
    }

    private func release(_ record: NewRecord, _ permit: AppendPermit) {
        proxy.budget.release(record.maximumSize, extra: record.overheadBytes, for: permit.quotaUsage)
    }

    /// Lets the leader confirm after the append that the target still exists, if a queue may replace the target. A
    /// queue can do so while the record is on its way, but not once it is stored (`QueueLifecycle.isTakenByTopic`).
    private func confirming(
        _ target: PartitionKey, _ permit: AppendPermit, deadline: Instant,
        _ completion: @escaping PendingCompletion
    ) -> PendingCompletion {
        guard replica.broker.isAutomatic(topic: target.topic), replica.broker.partition(target)?.endOffset == 0
        else { return completion }
        return { [unowned proxy] stored in
            guard case .success = stored else { return completion(stored) }
            proxy.call(TopicExistsCall(topic: target.topic), for: permit.quotaUsage, deadline: deadline) { exists in
                completion(exists.flatMap { _ in stored })
            }
        }
    }

    private func store(
        _ record: NewRecord, to target: PartitionKey, _ event: PendingEnvelope.Event, _ permit: AppendPermit,
        deadline: Instant,
        completion: @escaping PendingCompletion
    ) {
        do throws(OperationError) {
            let plain = Record(offset: 0, timestamp: 0, key: record.key, value: record.value, headers: record.headers)
            if let error = replica.broker.refusal(of: plain, at: target) { throw .refused(error) }
            if let name = replica.broker.name(ofTopic: target.topic) { try protocols.checkNotReserved(name) }
        } catch {
            return completion(.failure(error))
        }
        var record = record
        let envelope = PendingEnvelope(target: target, event)
        record.headers.append(envelope.header)
        let name = envelope.firstQueue(
            of: permit.payer.client.principal, now: replica.clusterClock.agreedMilliseconds, replica.broker)
        let position = declaring.firstIndex { $0.name == name }
        if position == nil, let key = replica.broker.internalQueue(named: name) {
            return send(Append(record: record, permit: permit, deadline: deadline, completion: completion), to: key)
        }
        guard let held = hold(record, permit, deadline: deadline, completion) else { return }
        let append = Append(record: held, permit: permit, deadline: deadline, completion: completion)
        if let position { return declaring[position].appends.append(append) }
        declaring.append((name, [append]))
        proxy.call(DeclareInternalCall(name: name), deadline: .distantFuture) { [unowned self] result in
            guard let position = declaring.firstIndex(where: { $0.name == name }) else { return }
            for append in declaring.remove(at: position).appends {
                release(append.record, append.permit)
                switch result {
                case .success(let key): send(append, to: key)
                case .failure(let error): append.completion(.failure(error))
                }
            }
        }
    }

    private func send(_ append: Append, to key: PartitionKey) {
        proxy.enqueue([append.record], to: key, append.permit, deadline: append.deadline) {
            [completion = append.completion] in
            completion($0.map { PendingPosition(key: key, offset: $0.baseOffset) })
        }
    }

    package func tick(now: Instant) {
        let late = declaring.flatMap { $0.appends.filter { $0.deadline <= now } }
        for position in declaring.indices { declaring[position].appends.removeAll { $0.deadline <= now } }
        for append in late {
            release(append.record, append.permit)
            append.completion(.failure(.timedOut))
        }
    }

    package func abandon() { declaring = [] }
}

import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastQueues
import HoldfastRecords

package typealias WaitingCompletion = (Result<WaitingPosition, OperationError>) -> Void

/// Call that creates an internal queue unless it exists.
private struct DeclareInternalCall: LeaderCall {
    typealias Response = PartitionKey
    static let id: CallID = 20

    let name: ByteString

    init(name: ByteString) { self.name = name }
    init(from reader: inout ByteReader) throws(DecodeError) { name = try reader.read() }
    func encode(into writer: inout ByteWriter) { writer.write(name) }
}

/// Appends records to internal queues from any node. A queue is created when it is first needed.
final class InternalAppender {
    private struct Append {
        let record: NewRecord
        let deadline: Instant
        let completion: WaitingCompletion
    }

    private unowned let hub: GatewayHub
    /// Queues that are being created, each with the appends that wait for it, in order.
    private var declaring: [(name: ByteString, appends: [Append])] = []

    init(_ hub: GatewayHub) { self.hub = hub }

    func serveCalls(of proxy: LeaderProxy) {
        proxy.serve(DeclareInternalCall.self) { [unowned hub] call, _, respond in
            if let key = hub.broker.internalQueue(named: call.name) { return respond(.success(key)) }
            hub.propose([.queues(.declareInternal(call.name))], deadline: .distantFuture) { outcomes in
                let key = hub.broker.internalQueue(named: call.name)
                respond(key.map { .success($0) } ?? .failure(OperationError(outcomes[0]) ?? .notLeader))
            }
        }
    }

    /// Appends a record that waits for `event`, unless its target would refuse the record now.
    func append(
        _ record: NewRecord, to target: PartitionKey, _ event: WaitingEnvelope.Event, deadline: Instant,
        completion: @escaping WaitingCompletion
    ) {
        do throws(OperationError) {
            let plain = Record(offset: 0, timestamp: 0, key: record.key, value: record.value, headers: record.headers)
            if let error = hub.broker.refusal(of: plain, at: target) { throw .refused(error) }
            if let name = hub.broker.name(ofTopic: target.topic) { try hub.topics.checkNotReserved(name) }
        } catch {
            return completion(.failure(error))
        }
        var record = record
        let envelope = WaitingEnvelope(target: target, event)
        record.headers.append(envelope.header)
        let (name, append) = (envelope.firstQueue, Append(record: record, deadline: deadline, completion: completion))
        if let position = declaring.firstIndex(where: { $0.name == name }) {
            return declaring[position].appends.append(append)
        }
        if let key = hub.broker.internalQueue(named: name) { return send(append, to: key) }
        declaring.append((name, [append]))
        hub.proxy.call(DeclareInternalCall(name: name), deadline: .distantFuture) { [unowned self] result in
            guard let position = declaring.firstIndex(where: { $0.name == name }) else { return }
            for append in declaring.remove(at: position).appends {
                switch result {
                case .success(let key): send(append, to: key)
                case .failure(let error): append.completion(.failure(error))
                }
            }
        }
    }

    private func send(_ append: Append, to key: PartitionKey) {
        hub.proxy.append([append.record], to: key, deadline: append.deadline) { [completion = append.completion] in
            completion($0.map { WaitingPosition(key: key, offset: $0.baseOffset) })
        }
    }

    func tick(now: Instant) {
        let late = declaring.flatMap { $0.appends.filter { $0.deadline <= now } }
        for position in declaring.indices { declaring[position].appends.removeAll { $0.deadline <= now } }
        for append in late { append.completion(.failure(.timedOut)) }
    }

    func abandon() { declaring = [] }
}

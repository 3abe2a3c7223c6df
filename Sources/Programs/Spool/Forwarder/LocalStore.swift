import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaWire
import Synchronization

/// A forwarder's access to the spool's own node. It reads records through the Kafka protocol, and makes changes by
/// running closures on the node's event loop. Every call blocks.
final class LocalStore {
    private final class Reply<Value: Sendable>: Sendable {
        let value = Mutex<Value?>(nil)
    }

    private let route: Route
    private let host: any ForwarderHost
    private var connection: LeaderConnection?

    init(_ route: Route, _ host: any ForwarderHost) {
        self.route = route
        self.host = host
    }

    /// Runs `body` on the event loop, and blocks until `body` passes a result to its completion handler.
    func call<Value: Sendable>(
        _ body: @escaping @Sendable (Backlog, @escaping (Value) -> Void) -> Void
    ) throws -> Value {
        let reply = Reply<Value>()
        try host.call { backlog, done in
            body(backlog) { value in
                reply.value.withLock { $0 = .some(value) }
                done()
            }
        }
        guard let value = reply.value.withLock({ $0 }) else { fatalError("a call has ended without its answer") }
        return value
    }

    func report(_ problem: SpoolError?) { host.post { [route] in $0.report(problem, of: route) } }

    func report(delay: DeliveryDelay?) { host.post { [route] in $0.report(delay: delay, of: route) } }

    func awaitWork(after last: PartitionKey?) throws -> Work {
        try call { [route] in $0.awaitWork(of: route, after: last, $1) }
    }

    func settle(_ results: [DeliveryResult]) throws {
        if let problem: SpoolError = try call({ $0.settle(results, $1) }) { throw problem }
    }

    /// Reads committed records from several partitions: up to about `bytes` from each, starting at `offset`. The result
    /// is limited to about `total` bytes, so later partitions may get no records.
    func read(_ ranges: [(source: SpoolPartition, offset: Int64, bytes: Int)], total: Int) throws -> [StoredBatches] {
        var request = FetchRequest(
            maxWaitMs: 0, minBytes: 0, maxBytes: Int32(total), isolationLevel: 1, rackId: SpoolSettings.rack)
        for (source, offset, bytes) in ranges {
            request.append(
                topic: .empty, id: KafkaUUID(high: source.topicID.high, low: source.topicID.low),
                partitions: [.init(index: Int32(source.key.partition), fetchOffset: offset, maxBytes: Int32(bytes))])
        }
        let response = try fetch(request)
        guard response.partitions.count == ranges.count else { throw SpoolError("reading the spool failed") }
        return try zip(ranges, response.partitions).map { range, partition in
            // An operator may have deleted the topic or its records meanwhile.
            if [.unknownTopicId, .offsetOutOfRange].contains(partition.errorCode) { return StoredBatches() }
            try partition.errorCode.require("reading topic '\(range.source.topic)' of the spool")
            return try StoredBatches(partition, from: range.offset)
        }
    }

    private func fetch(_ request: FetchRequest) throws -> FetchResponse {
        if let connection {
            self.connection = nil
            // The node may have closed an idle connection, so after an error retry once on a new connection.
            if case .success(let response) = Result(catching: { try connection.exchange(request, FetchResponse.self) })
            {
                self.connection = connection
                return response
            }
        }
        let opened = try host.localConnection()
        try opened.open()
        let response = try opened.exchange(request, FetchResponse.self)
        connection = opened
        return response
    }
}

extension KafkaErrorCode {
    /// Throws if this code is an error. `operation` says what has failed, for example "reading topic 'orders'".
    func require(_ operation: @autoclosure () -> String, _ message: String? = nil) throws {
        guard isError else { return }
        let needsOperator = [
            .topicAuthorizationFailed, .transactionalIdAuthorizationFailed, .kafkaStorageError, .notEnoughReplicas,
        ].contains(self)
        throw SpoolError("\(operation()): \(explained(message))", isOutage: !needsOperator)
    }

    func explained(_ message: String?) -> String { message.map { "\($0) (\(self))" } ?? "\(self)" }
}

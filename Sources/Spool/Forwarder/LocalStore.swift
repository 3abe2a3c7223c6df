import HoldfastBroker
import HoldfastBytes
import HoldfastClient
import HoldfastKafkaWire
import Synchronization

/// A forwarder's way to the spool's own node. It reads records as a Kafka consumer does, and makes changes by calls on
/// the event loop. Every call blocks.
final class LocalStore {
    private final class Answer<Value: Sendable>: Sendable {
        let value = Mutex<Value?>(nil)
    }

    private let route: Route
    private let host: any ForwarderHost
    private var connection: LeaderConnection?

    init(_ route: Route, _ host: any ForwarderHost) { (self.route, self.host) = (route, host) }

    /// Runs `body` on the event loop, and waits until it has answered.
    func call<Value: Sendable>(
        _ body: @escaping @Sendable (Backlog, @escaping (Value) -> Void) -> Void
    ) throws -> Value {
        let answer = Answer<Value>()
        try host.call { backlog, done in
            body(backlog) { value in
                answer.value.withLock { $0 = .some(value) }
                done()
            }
        }
        guard let value = answer.value.withLock({ $0 }) else { fatalError("a call has ended without its answer") }
        return value
    }

    func report(_ problem: SpoolProblem?) { host.post { [route] in $0.report(problem, of: route) } }

    func report(holdUp: String?) { host.post { [route] in $0.report(holdUp: holdUp, of: route) } }

    func awaitWork(after last: PartitionKey?) throws -> Work {
        try call { [route] in $0.awaitWork(of: route, after: last, $1) }
    }

    func settle(_ settlements: [Settlement]) throws {
        if let problem: SpoolProblem = try call({ $0.settle(settlements, $1) }) { throw problem }
    }

    /// Reads committed records of several partitions, each from `offset` on and about `bytes` at most. Together they
    /// have about `total` bytes at most, so the later partitions may get none.
    func read(_ places: [(lane: Lane, offset: Int64, bytes: Int)], total: Int) throws -> [StoredBatches] {
        var request = FetchRequest(
            maxWaitMs: 0, minBytes: 0, maxBytes: Int32(total), isolationLevel: 1, rackId: SpoolSettings.rack)
        for (lane, offset, bytes) in places {
            request.append(
                topic: .empty, id: KafkaUUID(high: lane.topicID.high, low: lane.topicID.low),
                partitions: [.init(index: Int32(lane.key.partition), fetchOffset: offset, maxBytes: Int32(bytes))])
        }
        let response = try fetch(request)
        guard response.partitions.count == places.count else { throw SpoolProblem("reading the spool has failed") }
        return try zip(places, response.partitions).map { place, partition in
            // An operator may have deleted the topic or its records meanwhile.
            if [.unknownTopicId, .offsetOutOfRange].contains(partition.errorCode) { return StoredBatches() }
            try partition.errorCode.require("reading topic '\(place.lane.topic)' of the spool")
            return try StoredBatches(partition, from: place.offset)
        }
    }

    private func fetch(_ request: FetchRequest) throws -> FetchResponse {
        if let connection {
            self.connection = nil
            // The node closes a connection that was idle for long. That is no problem, so the fetch is repeated.
            if case .success(let response) = Result(catching: { try connection.ask(request, FetchResponse.self) }) {
                self.connection = connection
                return response
            }
        }
        let opened = try host.localConnection()
        try opened.open()
        let response = try opened.ask(request, FetchResponse.self)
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
        throw SpoolProblem("\(operation()): \(explained(message))", isOutage: !needsOperator)
    }

    func explained(_ message: String?) -> String { message.map { "\($0) (\(self))" } ?? "\(self)" }
}

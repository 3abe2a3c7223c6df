import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastQueues
import HoldfastRecords
import HoldfastReports

/// Helpers for the requests about queues and exchanges. Only the leader knows the consumers, so these requests run on
/// the leader.
extension AdminHandler {
    /// Client id of the operator, who may also use the exclusive queues of clients.
    package var operatorClient: QueueClient { 0 }

    /// Confirms with a majority that this node leads, and then runs `read` through the `ScanScheduler`.
    package func readQueues(
        _ parameters: Parameters, _ respond: @escaping Responder,
        _ read: @escaping (QueueManager) throws(AdminError) -> Void
    ) throws(AdminError) {
        let manager = try queueManager(parameters)
        afterReadBarrier(manager, respond) { [self] in
            scans.schedule {
                guard manager.isOpen else { return respond(AdminError.notReady.response) }
                respondToErrors(respond) { () throws(AdminError) in try read(manager) }
            }
        }
    }

    /// Calls `change` after a majority has confirmed that this node leads.
    package func changeQueues(
        _ parameters: Parameters, _ respond: @escaping Responder,
        _ change: @escaping (QueueManager) throws(AdminError) -> Void
    ) throws(AdminError) {
        let manager = try queueManager(parameters)
        afterReadBarrier(manager, respond) {
            respondToErrors(respond) { () throws(AdminError) in try change(manager) }
        }
    }

    /// Makes the completion handler of a queue operation. `report` builds the response from its result.
    package func completion<Value>(
        _ respond: @escaping Responder, _ report: @escaping (Value) -> Report<ChangeFields> = { _ in [:] }
    ) -> QueueReply<Value> {
        { result in
            switch result {
            case .success(let value): respond(report(value).response)
            case .failure(let error): respond(AdminError(error).response)
            }
        }
    }

    /// Builds a document on a worker thread, because the arguments of queues and bindings can make it large.
    package func compute(_ respond: @escaping Responder, _ document: @escaping @Sendable () -> Document) {
        replica.compute({ document().response }, respond)
    }

    package func computeList(_ respond: @escaping Responder, _ list: @escaping @Sendable () -> Report<ListFields>) {
        compute(respond) { list().document }
    }

    /// Returns the leader's queue manager. Throws if a parameter was not read, or if this node is not a ready leader.
    private func queueManager(_ parameters: Parameters) throws(AdminError) -> QueueManager {
        try parameters.finish()
        guard replica.isLeader else { throw .noLeader(localID) }
        guard let manager = replica.leader?.queues else { throw .notReady }
        return manager
    }

    /// Runs `work` after a majority has confirmed this node's leadership, so that a deposed leader serves no stale
    /// state.
    private func afterReadBarrier(
        _ manager: QueueManager, _ respond: @escaping Responder, _ work: @escaping () -> Void
    ) {
        manager.whenStored { [localID] isLeader in isLeader ? work() : respond(AdminError.noLeader(localID).response) }
    }
}

extension Parameters {
    /// Maximum value of `limit`: the number of rows that one request lists, or of messages that it moves.
    private static let maximumLimit = 1000

    /// Reads the parameters `name` and `vhost`. The virtual host defaults to "/".
    package mutating func qualifiedName() throws(AdminError) -> QueueName {
        guard let name = try shortString("name"), !name.isEmpty else { throw .badRequest("'name' is missing") }
        return QueueName(host: try shortString("vhost") ?? "/", name: name)
    }

    package mutating func limit() throws(AdminError) -> Int {
        try integer("limit", in: 1...Self.maximumLimit) ?? Self.maximumLimit
    }

    /// Reads the parameters `start` and `limit`, as the range of the requested bindings or exchanges.
    package mutating func rows() throws(AdminError) -> Range<Int> {
        let start = try integer("start", in: 0...Int(Int32.max)) ?? 0
        return start..<start + (try limit())
    }

    package mutating func arguments(_ parameter: ByteString = "arguments") throws(AdminError) -> FieldTable {
        guard case .object(let members) = take(parameter) ?? .object([]) else {
            throw .badRequest("'\(parameter)' is not a JSON object")
        }
        var table = FieldTable()
        for (name, value) in members {
            let field = name.unescaped
            guard field.count <= 255 else { throw .badRequest("the name of an argument is longer than 255 bytes") }
            switch value {
            case .bool(let flag): table[field] = .bool(flag)
            case .integer(let number): table[field] = .int64(number)
            case .string(let text): table[field] = .text(ByteString(escaped: text))
            default: throw .badRequest("argument '\(name)' is not a string, a whole number, true or false")
            }
        }
        return table
    }
}

extension AdminError {
    package static func missing(_ kind: ByteString, _ name: QueueName) -> AdminError {
        AdminError(404, "not-found", "no \(kind) '\(name.name.escaped)' in vhost '\(name.host.escaped)'")
    }

    package static func converting(_ body: () throws(QueueError) -> Void) throws(AdminError) {
        do { try body() } catch { throw AdminError(error) }
    }

    package init(_ refusal: QueueError) {
        if case .invalidPolicy = refusal {
            self = .badRequest(refusal.text)
            return
        }
        switch refusal.kind {
        case .notFound: self.init(404, "not-found", refusal.text)
        case .locked, .conflict, .unsupported: self.init(409, "conflict", refusal.text)
        case .forbidden: self.init(403, "forbidden", refusal.text)
        case .notLeading, .unavailable: self = .outcomeUnknown
        }
    }
}

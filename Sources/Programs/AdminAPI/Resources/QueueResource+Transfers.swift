import HoldfastAccess
import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastMonitoring
import HoldfastQueueSessions
import HoldfastQueues
import HoldfastReports

/// Requests that move or delete the ready messages of a queue.
extension QueueResource {
    /// Maximum value of `limit`. The queue's consumers wait while a request runs.
    private static let maximumMoves = 50_000
    private static let maximumOffsets = 1_000
    private static let offsets = 0...1 << 62

    func move(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let name = try parameters.qualifiedName()
        let target = try parameters.moveTarget(besides: name)
        try transfer(from: name, to: .queue(target), &parameters, respond)
    }

    func redrive(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        try transfer(from: try parameters.qualifiedName(), to: .origin, &parameters, respond)
    }

    func deleteMessages(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        try transfer(from: try parameters.qualifiedName(), to: .nowhere, &parameters, respond)
    }

    private func transfer(
        from name: QueueName, to destination: Transfer.Destination, _ parameters: inout Parameters,
        _ respond: @escaping Responder
    ) throws(AdminError) {
        let limit = try parameters.integer("limit", in: 1...Self.maximumMoves) ?? Self.maximumOffsets
        let start = Int64(try parameters.integer("from", in: Self.offsets) ?? 0)
        let end = Int64(try parameters.integer("before", in: Self.offsets) ?? Self.offsets.upperBound)
        let range = min(start, end)..<end
        var request = Transfer(to: destination, limit: limit, range: range)
        if let list = parameters.take("offsets") {
            let offsets = list.elements.compactMap(\.int)
            guard offsets.count == list.elements.count, 1...Self.maximumOffsets ~= offsets.count else {
                throw .badRequest("'offsets' is not a list of 1 to \(Self.maximumOffsets) whole numbers")
            }
            request.offsets = OffsetRanges()
            for offset in offsets where range.contains(offset) { request.offsets.insert(offset..<offset + 1) }
        } else if destination == .nowhere {
            throw .badRequest("'offsets' is missing")
        }
        request.client = parameters.caller.permissions.map(TransferCaller.init)
        let permit = permit(
            destination == .nowhere ? .purge(name) : .get(name, ConsumerOptions()), by: parameters.caller)
        try changeQueues(parameters, respond) { [self, request] manager in
            manager.transfer(
                from: name, request, permit: permit,
                completion(respond) {
                    [
                        \.moved: $0.moved, \.left: $0.left, \.held: $0.held, \.next: $0.next, \.end: min($0.end, end),
                        \.obstacle: $0.obstacle?.text,
                    ]
                })
        }
    }
}

/// A user who moves messages. The copies count for its rate quota, like its own publishes.
struct TransferCaller: TransferClient {
    let permissions: Permissions

    var payer: ByteString? { permissions.client.user }

    func mayWrite(to queue: QueueName) -> Bool { permissions.allowForwarding(to: queue) }

    /// With RabbitMQ's permissions, a user reaches a queue through the default exchange, or through a binding.
    func mayPublish(to name: QueueName, isExchange: Bool) -> Bool {
        permissions.allow(.write, on: name, isExchange: isExchange)
            || !isExchange && permissions.allow(.publishByName, on: name)
    }
}

extension Parameters {
    /// Reads the parameter `to`, which names another queue in the virtual host of `source`.
    mutating func moveTarget(besides source: QueueName) throws(AdminError) -> QueueName {
        guard let name = try shortString("to"), !name.isEmpty else { throw .badRequest("'to' is missing") }
        if name == source.name { throw .badRequest("the source and the target are the same queue") }
        return source.sibling(name)
    }
}

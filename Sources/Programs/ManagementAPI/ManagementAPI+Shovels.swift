import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastDefinitions
import HoldfastMonitoring
import HoldfastQueues
import HoldfastRecords
import HoldfastSystemIO

/// The request behind RabbitMQ's button "Move messages": a shovel that deletes itself when it has emptied a queue.
extension ManagementAPI {
    /// Number of messages that move before the source's consumers get their turn.
    private static let messagesPerStep = 20_000

    /// Moves the messages before it responds, so no shovel is ever listed. The caller is a policymaker, and so has all
    /// permissions in the virtual host.
    func moveMessages(_ call: ManagementCall) throws(AdminError) {
        let shovel = DefinitionFields(call.fields["value"] ?? .null)
        let end = shovel["src-delete-after"] ?? shovel["delete-after"]
        let count = end?.text == "queue-length" ? Int.max : end?.int.map { Int(clamping: $0) }
        let isLocal = ["src-uri", "dest-uri"].allSatisfy { Self.virtualHost(inLocalURI: shovel[$0]) == call.host }
        guard let count, count > 0, isLocal, shovel["src-queue"] != nil, shovel["dest-queue"] != nil else {
            throw .badRequest(
                "Holdfast does not support lasting shovels. One can only move the messages of 'src-queue' to "
                    + "'dest-queue' in its own virtual host, with 'src-delete-after' and addresses without a host")
        }
        let source = call.name.sibling(try shovel.name("src-queue"))
        let target = call.name.sibling(try shovel.name("dest-queue"))
        if source == target { throw .badRequest("'src-queue' and 'dest-queue' are the same") }
        guard let report = replica.report(ofQueue: source) else { throw .missing("queue", source) }
        if report.isExclusive { throw AdminError(QueueError.locked(source)) }
        if report.isStream { throw .badRequest("the messages of a stream cannot be moved") }
        let manager = try manager()
        let request = Transfer(to: .queue(target), limit: count)
        guard broker.number(ofQueue: target) == nil else { return move(from: source, request, manager, call) }
        // As in RabbitMQ, a missing destination is declared.
        if target.name.isEmpty || target.name.hasPrefix("amq.") { throw .missing("queue", target) }
        let queue = QueueDeclaration(
            name: target, isDurable: true, isAutoDelete: false, arguments: [:], owner: call.user)
        manager.declare(queue, isExclusive: false, by: operatorClient) { [self] result in
            if case .failure(let error) = result { return call.fail(AdminError(error)) }
            move(from: source, request, manager, call)
        }
    }

    private func move(
        from source: QueueName, _ whole: Transfer, _ manager: QueueManager, _ call: ManagementCall, moved: Int = 0,
        range: Range<Int64> = 0..<1 << 62
    ) {
        let step = Transfer(to: whole.destination, limit: min(whole.limit - moved, Self.messagesPerStep), range: range)
        manager.transfer(from: source, step) { [self] outcome in
            call.attempt { () throws(AdminError) in
                let result = try outcome.mapError(AdminError.init).get()
                let moved = moved + result.moved
                if let obstacle = result.obstacle {
                    throw .badRequest("\(moved) messages were moved, and \(result.left) stay because \(obstacle.text)")
                }
                guard let next = result.next, moved < whole.limit else { return call.finish(isNew: true) }
                move(from: source, whole, manager, call, moved: moved, range: next..<min(result.end, range.upperBound))
            }
        }
    }

    /// The virtual host of an address such as `amqp:///%2F`; nil if it names a server, or is malformed.
    private static func virtualHost(inLocalURI value: JSONValue?) -> ByteString? {
        guard let uri = (value?.elements.first ?? value)?.name else { return nil }
        if uri == "amqp://" { return "/" }
        let prefix: ByteString = "amqp:///"
        return uri.hasPrefix(prefix) ? HTTPRequest.decode(segment: uri.dropFirst(prefix.count)) : nil
    }
}

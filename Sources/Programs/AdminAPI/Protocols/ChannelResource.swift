import HoldfastAMQPGateway
import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastMonitoring
import HoldfastPorts
import HoldfastQueueSessions
import HoldfastReports

/// Lists the channels of AMQP clients, and closes their connections.
package final class ChannelResource: AdminHandler {
    /// Maximum number of channels that one node reports.
    private static let maximumRows = 500
    /// Maximum number of consumers whose queues a row names.
    private static let maximumQueues = 5

    package let context: AdminContext

    init(_ context: AdminContext) { self.context = context }

    package func list(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let paging = try Paging(&parameters)
        let search = try NameSearch(&parameters)
        let nodes = nodes
        try parameters.finish()
        context.forwarder.gather(
            "/client/channels", ["search": JSONValue.name(search.text)], from: nodes, as: ListFields.self
        ) {
            [self] documents in
            let rows = documents.flatMap { $0?.channels ?? [] }
            let missing = zip(nodes, documents).filter { $0.1 == nil }.map { $0.0 }
            let isCut = documents.contains { $0?.cut == true }
            makePage(rows.count, paging, weigh: { rows[$0].unacked }, row: { rows[$0] }) {
                self.send(list: [\.total: $0, \.missing: missing, \.cut: isCut, \.channels: $1], respond)
            }
        }
    }

    /// Lists the channels of this node that have the most unacked messages.
    func listLocal(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let search = try NameSearch(&parameters)
        parameters.put("limit", Self.maximumRows.jsonValue)
        let paging = try Paging(&parameters)
        var all: [AMQPChannelView] = []
        scans.run(amqp?.connections ?? []) { one in
            let fields = [ByteString(one.address), one.link.summary.name ?? "", one.user, one.host]
            if fields.contains(where: { search.matches($0) }) { all += one.channels }
        } then: { [self] in
            makePage(all.count, paging, weigh: { Int64(all[$0].queues.unackedCount) }, row: { self.row(all[$0]) }) {
                self.send(list: [\.cut: $0 > $1.count, \.channels: $1], respond)
            }
        }
    }

    private func row(_ channel: AMQPChannelView) -> Report<ChannelFields> {
        let connection = channel.connection
        let queues = Set(channel.consumers.values.prefix(Self.maximumQueues).map { $0.queueName.name })
        return [
            \.node: localID, \.connection: connection.address, \.number: channel.number,
            \.client: connection.link.summary.name ?? "", \.user: connection.user, \.vhost: connection.host,
            \.prefetch: channel.prefetch, \.globalPrefetch: channel.queues.sharedPrefetch,
            \.unacked: channel.queues.unackedCount, \.consumers: channel.consumers.count, \.queues: queues.sorted(),
            \.confirms: channel.isConfirming, \.transactional: channel.queues.isTransactional,
        ]
    }

    /// Passes the request to the node that has the connection.
    package func close(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let number = try parameters.integer("node") ?? Int(localID.rawValue)
        let address = try parameters.required("connection")
        let reason = try parameters.text("reason")?.description ?? "closed by an operator"
        try parameters.finish()
        guard let owner = nodes.first(where: { $0.rawValue == number }) else {
            throw AdminError(404, "not-a-member", "node \(number) is not a member")
        }
        context.forwarder.gather(
            "/client/close", ["connection": address, "reason": reason], from: [owner], as: PeerFields.self
        ) {
            switch $0[0]?.closed {
            case true?: respond(Document([]).response)
            case false?: respond(AdminError(404, "not-found", "node \(owner) has no connection \(address)").response)
            case nil: respond(AdminError(504, "no-answer", "node \(owner) did not respond").response)
            }
        }
    }

    func closeLocal(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let address = try parameters.required("connection")
        let reason = try parameters.text("reason") ?? ""
        let found = amqp?.connections.first { ByteString($0.address) == address }
        found?.close(reason: reason.description)
        respond(([\.closed: found != nil] as Report<PeerFields>).response)
    }
}

extension AdminHandler {
    package var amqp: AMQPGateway? { firstReport { $0 as? AMQPGateway } }
}

import HoldfastAccess
import HoldfastAdminCore
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastMonitoring
import HoldfastNode
import HoldfastReports

/// Lists the connections of clients. Connections that differ only in their ports share one row.
package final class ConnectionResource: AdminHandler {
    /// Maximum number of rows that one node reports.
    private static let maximumRows = 500

    package let context: AdminContext

    init(_ context: AdminContext) { self.context = context }

    package func list(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let paging = try Paging(&parameters)
        let search = try NameSearch(&parameters)
        let isByName = try parameters.choice("sort", "count", "name") == "name"
        try parameters.finish()
        let nodes = nodes
        context.forwarder.gather("/clients", ["search": JSONValue.name(search.text)], from: nodes, as: ListFields.self)
        { [self] documents in
            let all = documents.flatMap { $0?.connections ?? [] }
            let missing = zip(nodes, documents).filter { $0.1 == nil }.map { $0.0 }
            let isCut = documents.contains { $0?.cut == true }
            replica.compute({ all.map { (ByteString($0.client), $0) }.sorted { $0.0 < $1.0 }.map { $0.1 } }) {
                [self] rows in
                let weigh = { (position: Int) -> Int64? in isByName ? 0 : rows[position].count }
                makePage(rows.count, paging, weigh: weigh, row: { rows[$0] }) {
                    self.send(list: [\.total: $0, \.missing: missing, \.cut: isCut, \.connections: $1], respond)
                }
            }
        }
    }

    /// Lists the sessions that run on this node.
    func listLocal(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let search = try NameSearch(&parameters)
        let links = hub.clients { _ in true }
        var rows: [[ClientLink]] = []
        var indexes: [[ByteString]: Int] = [:]
        scans.run(links) { link in
            let client = link.client
            let summary = link.summary
            let fields = [summary.name ?? "", client.user, client.host, ByteString(client.listener.name)]
            guard fields.contains(where: { search.matches($0) }) else { return }
            if let index = indexes[fields] { return rows[index].append(link) }
            indexes[fields] = rows.count
            rows.append([link])
        } then: { [self] in
            let largest = rows.sorted { $0.count > $1.count }.prefix(Self.maximumRows)
            send(list: [\.cut: rows.count > largest.count, \.connections: largest.map(row)], respond)
        }
    }

    /// Makes the row for connections that differ only in their ports. `links` has the oldest first.
    private func row(_ links: [ClientLink]) -> Report<ConnectionFields> {
        let client = links[0].client
        let summary = links[0].summary
        let gateway = hub.gateways.first { $0.protocolID == links[0].protocolID }
        var received = 0
        var sent = 0
        let risks = Set(links.flatMap(\.summary.risks).filter { !$0.targetsTemporaryQueue(in: broker) }.map(\.kind))
        for link in links {
            received += link.summary.receivedBytes
            sent += link.summary.sentBytes
        }
        return [
            \.node: localID, \.protocol: gateway?.descriptor.name,
            \.listener: client.listener.name, \.tls: client.listener.usesTLS, \.client: summary.name ?? "",
            \.user: client.user, \.host: client.host, \.count: links.count, \.since: summary.openedAt,
            \.bytesIn: received, \.bytesOut: sent, \.risks: risks.map(\.description.code.rawValue).sorted(),
        ]
    }
}

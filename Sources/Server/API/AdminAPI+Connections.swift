import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastPorts

/// Connections of clients. Those that differ only in their ports are one row.
extension AdminAPI {
    /// Most rows that one node reports.
    private static let maximumRows = 500

    func connections(_ given: inout Parameters, _ answer: @escaping Answer) throws(AdminProblem) {
        let (paging, search) = (try Paging(&given), try NameSearch(&given))
        let isByName = try given.choice("sort", "count", "name") == "name"
        try given.finish()
        let nodes = nodes
        ask(nodes, "/clients", ["search": search.text]) { [self] documents in
            let all = documents.flatMap { $0?["rows"]?.elements ?? [] }
            let missing = zip(nodes, documents).filter { $0.1 == nil }.map { $0.0 }
            let isCut = documents.contains { $0?["cut"]?.flag == true }
            replica.compute({ all.sorted { ($0["client"]?.text ?? "") < ($1["client"]?.text ?? "") } }) { [self] rows in
                let weigh = { (position: Int) -> Int64? in isByName ? 0 : rows[position]["count"]?.int }
                list(rows.count, paging, weigh: weigh, row: { Document(rows[$0]) }) {
                    self.send(["total": $0, "missing": missing, "cut": isCut, "connections": $1], answer)
                }
            }
        }
    }

    /// Rows of the sessions that run on this node.
    func clients(_ given: inout Parameters, _ answer: @escaping Answer) throws(AdminProblem) {
        let search = try NameSearch(&given)
        let links = server.gateways.clients { _ in true }
        var rows: [[ClientLink]] = []
        var places: [[String]: Int] = [:]
        scans.run(links) { link in
            let (client, summary) = (link.client, link.summary)
            let words = [summary.name ?? "", client.user, client.host, client.listener.name]
            guard words.contains(where: { search.matches($0) }) else { return }
            let key = words + [summary.node.description]
            if let place = places[key] { return rows[place].append(link) }
            places[key] = rows.count
            rows.append([link])
        } then: { [self] in
            let largest = rows.sorted { $0.count > $1.count }.prefix(Self.maximumRows)
            send(["cut": rows.count > largest.count, "rows": largest.map(Self.row)], answer)
        }
    }

    /// `links` are alike, oldest first.
    private static func row(_ links: [ClientLink]) -> Document {
        let (client, summary) = (links[0].client, links[0].summary)
        var (received, sent) = (0, 0)
        for link in links {
            received += link.summary.receivedBytes
            sent += link.summary.sentBytes
        }
        return [
            "node": summary.node, "protocol": links[0].channel == .amqp ? "amqp" : "kafka",
            "listener": client.listener.name, "tls": client.listener.usesTLS, "client": summary.name ?? "",
            "user": client.user, "host": client.host, "count": links.count, "since": summary.openedAt,
            "bytesIn": received, "bytesOut": sent,
        ]
    }
}

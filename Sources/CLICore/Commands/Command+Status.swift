import HoldfastBytes
import HoldfastSystemIO

extension Command {
    static let status = Command(
        "status", "show nodes, leader, topics, consumer groups and queues",
        flags: [
            .json
        ] + Flag.cluster,
        details: """
            COMMIT   last log entry that a majority of the nodes has stored
            APPLIED  last log entry that the node has processed
            LAG      of a node: log entries that it has not stored yet and, unless it is in sync, how long ago the first
                     was committed; of a group: records that it has not read yet
            HEARS    nodes from which something has arrived in the last two seconds
            COPIES   nodes that must have a record before it is acknowledged, of all voting nodes

            'holdfast help queue list' explains the columns of the queues.

            One address is enough: that node asks the others. The exit code is 0 if a majority of the nodes agree on a
            leader, otherwise 1.
            """
    ) { arguments throws(CommandError) in
        let nodes = try AdminNodes(arguments)
        let timeout = try nodes.selection.timeoutMilliseconds() ?? 2_000
        Progress.show("asking the nodes")
        var reports = ClusterStatus.query(nodes.addresses, token: nodes.token, timeoutMilliseconds: timeout)
        if nodes.selection.isDefault, reports[0].isOnlyMember { reports = [reports[0]] }
        let isAnswered = reports.contains { $0.document != nil }
        let status = ClusterStatus(nodes: ClusterStatus.complete(reports, token: nodes.token, timeout: timeout))
        Progress.show(nil)
        try Output.printAll(arguments.has("json") ? status.json.encoded + "\n" : status.table)
        for case .refused(_, let response) in reports where !isAnswered { throw nodes.refusal(response) }
        if !isAnswered { throw nodes.selection.unreachable("no node answers") }
        if Set(reports.compactMap { $0.document?["cluster"]?.text }).count > 1 {
            throw .failed("the addresses belong to different clusters")
        }
        return status.leader == nil ? 1 : 0
    }
}

extension ClusterStatus {
    /// Path of one node's whole status. With a query, a node refuses a caller that may see only its role and term.
    package static let fullPath = "/status?all=false"

    /// Asks all nodes at the same time. The reports have the order of the addresses.
    package static func query(
        _ addresses: [AdminAddress], token: AdminToken?, timeoutMilliseconds: Int
    ) -> [NodeReport] {
        addresses.mapInThreads { query($0, fullPath, token, timeoutMilliseconds) }
    }

    /// Adds the other members if there are fewer addresses than members. One node relays their reports, because the
    /// user may be unable to reach them.
    fileprivate static func complete(_ reports: [NodeReport], token: AdminToken?, timeout: Int) -> [NodeReport] {
        let best = reports.first { $0.document?["leader"]?.int != nil } ?? reports.first { $0.document != nil }
        guard case .responded(let address, _)? = best, reports.count < best?.memberCount ?? 0 else { return reports }
        // The node itself waits a second for the others.
        guard let members = query(address, "/status?all=true", token, timeout + 2_000).document?["members"] else {
            Console.error("\(address) does not report on the other nodes; name them all with --admin")
            return reports
        }
        for case .unreachable(_, let reason) in reports { Console.error(reason) }
        for case .refused(let other, let response) in reports { Console.error("\(other): \(response.message)") }
        return members.elements.compactMap { member in
            if let direct = reports.first(where: { $0.document?["node"] == member["id"] }) { return direct }
            if case .object(let fields)? = member["status"] {
                return .responded(address, .object(fields + [("relayed", .bool(true))]))
            }
            let id = member["id"]?.int ?? 0
            guard member["connected"]?.flag == true else { return .silent(id, via: address) }
            Console.error("node \(id) is connected, but sends no report; it is slow, or hangs")
            return nil
        }
    }

    private static func query(_ node: AdminAddress, _ path: String, _ token: AdminToken?, _ limit: Int) -> NodeReport {
        do {
            let response = try BlockingHTTP.get(node, path: path, token: token, timeoutMilliseconds: limit)
            guard response.status == 200 else { return .refused(node, AdminErrorResponse(response)) }
            return .responded(node, try JSONValue(parsing: response.body.text))
        } catch {
            return .unreachable(node, "\(error)")
        }
    }
}

import Glibc
import HoldfastBytes
import HoldfastReports
import HoldfastSystemIO

extension Command {
    static let status = Command(
        "status", "show nodes, leader, topics, consumer groups, queues and alarms",
        flags: [
            .json, Flag(switch: "watch", "refresh every two seconds until Ctrl-C"),
        ] + Flag.cluster,
        details: """
            Columns:
              COMMIT   last log entry stored by a majority of the nodes
              APPLIED  last log entry applied by the node
              LAG      for a node: log entries not stored yet and, if it is out of sync, the time since the first of
                       them was committed; for a group: records not read yet
              PEERS    ok, or the nodes from which this node has received nothing for two seconds
              COPIES   voters that store each record, and how many must have it before it is acknowledged

            For the queue columns, see 'holdfast help queue list'.

            One address is enough, because that node queries the others. The exit code is 0 if a majority of the nodes
            agree on a leader, and 1 otherwise.
            """,
        examples: ["holdfast status", "holdfast status --admin node1:8081 --watch"]
    ) { arguments throws(CommandError) in
        let nodes = try AdminNodes(arguments)
        guard arguments.has("watch") else { return try showStatus(of: nodes, asJSON: arguments.has("json")) }
        let clears = isatty(STDOUT_FILENO) == 1 && !arguments.has("json")
        while true {
            do throws(CommandError) {
                let start = clears ? "\u{1b}[H\u{1b}[2J" : ""
                _ = try showStatus(of: nodes, asJSON: arguments.has("json"), after: start)
            } catch {
                guard case .failed(let reason) = error else { throw error }
                Console.error(reason)
            }
            if !clears, !arguments.has("json") { try Output.printAll("\n") }
            SystemClock.sleep(for: .seconds(2))
        }
    }

    /// Prints `start` and the status. Returns the exit code.
    private static func showStatus(
        of nodes: AdminNodes, asJSON: Bool, after start: String = ""
    ) throws(CommandError) -> Int32 {
        let timeout = try nodes.selection.timeoutMilliseconds() ?? 2_000
        Progress.show("asking the nodes")
        var reports = ClusterStatus.query(nodes.addresses, token: nodes.token, timeoutMilliseconds: timeout)
        if nodes.selection.isDefault, reports[0].isOnlyMember { reports = [reports[0]] }
        var status = ClusterStatus(nodes: ClusterStatus.members(reports, token: nodes.token, timeout: timeout))
        let source = NodeReport.mostCurrent(of: reports)
        if case .responded(let address, _)? = source {
            // The node itself waits up to two seconds for the others.
            status.verdict = Verdict.ask(address, token: nodes.token, timeoutMilliseconds: timeout + 3_000)
        }
        Progress.show(nil)
        try Output.printAll(start + (asJSON ? status.json.encoded + "\n" : status.table))
        guard source != nil else {
            for case .refused(_, let response) in reports { throw nodes.refusal(response) }
            throw nodes.selection.unreachable("no node is responding")
        }
        // The default addresses are only guesses.
        for case .unreachable(_, let reason) in reports where !nodes.selection.isDefault { Console.error(reason) }
        for case .refused(let other, let response) in reports { Console.error("\(other): \(response.message)") }
        if Set(reports.compactMap { $0.document?.cluster }).count > 1 {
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

    /// One report for each member of the cluster, whatever addresses were asked. One node relays the reports of the
    /// members that have not responded, because the user may be unable to reach them.
    static func members(_ reports: [NodeReport], token: AdminToken?, timeout: Int) -> [NodeReport] {
        guard let best = NodeReport.mostCurrent(of: reports), case .responded(let address, _) = best else {
            return reports
        }
        // Two addresses may lead to the same node.
        var direct: [Int64: NodeReport] = [:]
        for report in reports.reversed() where report.document?.cluster == best.document?.cluster {
            if let id = report.document?.node { direct[id] = report }
        }
        let ids = Set(best.memberIDs).union(direct.keys).sorted()
        if ids.count == direct.count { return ids.compactMap { direct[$0] } }
        // The node itself waits a second for the others.
        let relayed = query(address, "/status?all=true", token, timeout + 2_000).document?.members
        if relayed == nil { Console.error("\(address) does not report on the other nodes; list them all with --admin") }
        return ids.map { id in
            if let report = direct[id] { return report }
            let member = relayed?.first { $0.id == id }
            if var status = member?.status {
                status.relayed = true
                return .responded(address, status.jsonValue)
            }
            if member?.connected == true {
                Console.error("node \(id) is connected, but is not sending a report; it is slow, hung or cut off")
            }
            let isEmpty = best.document?.links.contains { $0.node == id && $0.empty } == true
            return isEmpty ? .emptyMember(id, via: address) : .unreachableMember(id, via: address)
        }
    }

    static func query(_ node: AdminAddress, _ path: String, _ token: AdminToken?, _ limit: Int) -> NodeReport {
        do {
            let response = try BlockingHTTP.get(node, path: path, token: token, timeoutMilliseconds: limit)
            guard response.status == 200 else { return .refused(node, AdminErrorResponse(response)) }
            return .responded(node, try JSONValue(parsing: response.body.text))
        } catch {
            return .unreachable(node, "\(error)")
        }
    }
}

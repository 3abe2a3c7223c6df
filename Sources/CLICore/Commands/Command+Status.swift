import HoldfastBytes
import HoldfastSystemIO
import Synchronization

extension Command {
    static let status = Command(
        "status", "show nodes, leader, topics, consumer groups and queues",
        flags: [
            .json
        ] + Flag.adminCluster,
        details: """
            COMMIT   last log entry that a majority of the nodes has stored
            APPLIED  last log entry that the node has processed
            LAG      of a node: log entries that it has not stored yet; of a group: records that it has not read yet
            COPIES   nodes that must have a record before it is acknowledged, of all voting nodes

            'holdfast help queue list' explains the columns of the queues.

            The exit code is 0 if a majority of the nodes in --admin agree on a leader, otherwise 1.
            """
    ) { arguments throws(CommandError) in
        let selection = try ClusterSelection(arguments, .admin)
        let timeout = try selection.timeoutMilliseconds() ?? 2_000
        Progress.show("asking the nodes")
        let status = ClusterStatus(nodes: ClusterStatus.query(
            try selection.adminAddresses(), token: try selection.adminToken(), timeoutMilliseconds: timeout))
        Progress.show(nil)
        try Output.printAll(arguments.has("json") ? status.json.encoded + "\n" : status.table)
        if !status.nodes.contains(where: { $0.document != nil }) { throw selection.unreachable("no node answers") }
        return status.leader == nil ? 1 : 0
    }
}

extension ClusterStatus {
    /// Reports of the nodes, in the order of their addresses. One thread per node fills in its report.
    private final class Reports: Sendable {
        let values: Mutex<[NodeReport]>
        init(_ addresses: [AdminAddress]) { values = Mutex(addresses.map { .unreachable($0, "not asked") }) }
    }

    /// Asks all nodes at the same time. If several are down, the call still takes only one timeout.
    package static func query(
        _ addresses: [AdminAddress], token: AdminToken?, timeoutMilliseconds: Int
    ) -> [NodeReport] {
        let reports = Reports(addresses)
        let threads = addresses.enumerated().compactMap { index, address -> WorkerThread? in
            let fill: @Sendable () -> Void = {
                let report = query(address, token: token, timeoutMilliseconds: timeoutMilliseconds)
                reports.values.withLock { $0[index] = report }
            }
            do throws(SystemError) {
                return try WorkerThread("status", fill)
            } catch {
                fill()
                return nil
            }
        }
        for thread in threads { thread.join() }
        return reports.values.withLock { $0 }
    }

    private static func query(_ address: AdminAddress, token: AdminToken?, timeoutMilliseconds: Int) -> NodeReport {
        do {
            let response = try BlockingHTTP.get(
                address, path: "/status", token: token,
                timeoutMilliseconds: timeoutMilliseconds)
            guard response.status == 200 else {
                return .unreachable(address, AdminErrorResponse(response).message.filter { !$0.isNewline })
            }
            let text = response.body.withUnsafeBytes { String(decoding: $0, as: UTF8.self) }
            return .responded(address, try JSONValue(parsing: text))
        } catch {
            return .unreachable(address, "\(error)")
        }
    }
}

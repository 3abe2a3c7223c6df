import HoldfastBytes
import HoldfastReports
import HoldfastSystemIO

extension Command {
    /// Health check for containers and service managers, where curl may be missing.
    static let health = Command(
        "health", "check whether nodes are ready to serve clients",
        flags: [
            Flag("wait-s", "SECONDS", "maximum time to wait for the nodes to become ready", default: "0"),
            Flag(switch: "container", "check only the node in this container, with or without TLS; skip alarms"),
        ] + Flag.cluster,
        details: """
            A node is ready when it has caught up with the leader and applied the committed entries. The exit code is 0
            if every specified node is ready, and 1 otherwise. If you specify no addresses, all members are checked.

            Alarms are printed to standard error if you have permission to read them. They do not affect the exit code,
            so a problem with a queue never causes a node to be restarted.
            """,
        examples: ["holdfast health --wait-s 30"]
    ) { arguments throws(CommandError) in
        let selection = try ClusterSelection(arguments)
        let timeout = Duration.seconds(try arguments.integer("wait-s", in: 0...1_000_000))
        let deadline = SystemClock.now + timeout
        let isContainer = arguments.has("container")
        let check = { () throws(CommandError) -> (problems: [String], addresses: [AdminAddress]) in
            isContainer ? (unreadyContainer(), []) : try unreadyNodes(selection)
        }
        var (problems, addresses) = try check()
        while !problems.isEmpty, SystemClock.now < deadline {
            SystemClock.sleep(for: .milliseconds(100))
            (problems, addresses) = try check()
        }
        if let address = addresses.first { showAlarms(of: address, token: selection.optionalToken(for: address)) }
        guard problems.isEmpty else {
            let reason = problems.joined(separator: "\n")
            throw addresses.isEmpty && !isContainer ? selection.unreachable(reason) : CommandError.failed(reason)
        }
        try Output.printAll("ready\n")
        return 0
    }

    /// Prints the alarms. The time limits together are below that of a container's health check.
    private static func showAlarms(of address: AdminAddress, token: AdminToken?) {
        // A node answers this path without a token, too. So a health check causes no refusal in the audit trail.
        guard token != nil || !ClusterStatus.query(address, "/status", nil, 500).memberIDs.isEmpty else { return }
        let lines = Verdict.ask(address, token: token, timeoutMilliseconds: 1_500)?.lines ?? ""
        if !lines.isEmpty { Console.error(lines, terminator: "") }
    }

    /// Returns one message for each node that is not ready, and the addresses that answer, the ready ones first.
    private static func unreadyNodes(
        _ selection: ClusterSelection
    ) throws(CommandError) -> (problems: [String], addresses: [AdminAddress]) {
        let timeout = try selection.timeoutMilliseconds() ?? 2_000
        let ports: [NodePort]
        do { ports = try Discovery(selection: selection).find(.admin).ports } catch {
            guard case .failed(let reason) = error else { throw error }
            return ([reason], [])
        }
        var problems: [String] = []
        let named = try selection.namedPorts(.kafka).count
        if try selection.namedPorts(.admin).isEmpty, ports.count < named {
            problems.append("only \(ports.count) of \(named) nodes are responding on their admin port")
        }
        var all = try selection.adminAddresses(of: ports)
        if selection.isDefault {
            // The default addresses are only guesses. The cluster knows its members.
            let token = selection.optionalToken(for: all[0])
            var reports = all.mapInThreads { ClusterStatus.query($0, "/status", token, timeout) }
            if reports[0].isOnlyMember { reports = [reports[0]] }
            let answering = zip(all, reports).filter { !$1.isUnreachable }.map(\.0)
            if !answering.isEmpty { all = answering }
            problems += unreadyMembers(ClusterStatus.members(reports, token: token, timeout: timeout))
        }
        var addresses: [AdminAddress] = []
        for address in all {
            Progress.show("asking \(address)")
            do throws(BlockingError) {
                let response = try BlockingHTTP.get(
                    address, path: "/health/ready", timeoutMilliseconds: timeout)
                addresses.insert(address, at: response.status == 200 ? 0 : addresses.count)
                problems += Self.problems(in: response, of: address)
            } catch {
                problems.append(error.description)
            }
        }
        return (problems, addresses)
    }

    /// Returns a message if the node in this container is not ready. Its certificate is not checked, because it need
    /// not name the loopback address. So the request has no token.
    private static func unreadyContainer() -> [String] {
        let listen = Environment.variables["HOLDFAST_ADMIN_LISTEN"].flatMap { Address($0) }
        let host = listen.flatMap { $0.isReachable ? $0.host : nil } ?? "127.0.0.1"
        func ask(usesTLS: Bool) throws -> [String] {
            let tls =
                usesTLS ? try TLSContext(authorities: nil, certificate: nil, key: nil, verifiesServer: false) : nil
            let address = AdminAddress(host: host, port: listen?.port ?? 8081, tls: tls)
            let response = try BlockingHTTP.get(address, path: "/health/ready", timeoutMilliseconds: 2_000)
            // A port with TLS answers plain HTTP with 400. A flag or a file may have turned TLS on.
            if response.status == 400, !usesTLS { return try ask(usesTLS: true) }
            return problems(in: response, of: address)
        }
        do { return try ask(usesTLS: Environment.variables["HOLDFAST_ADMIN_TLS"] == "true") } catch {
            return ["\(error)"]
        }
    }

    /// Returns a message unless the response to `/health/ready` says that the node is ready.
    private static func problems(in response: BlockingHTTP.Response, of address: AdminAddress) -> [String] {
        switch response.status {
        case 200: return []
        case 503:
            let text = response.body.text.prefix(500).filter { !$0.isNewline }
            return ["\(address) is " + (text.hasPrefix("not ready") ? text : "not ready: " + text)]
        default: return ["\(address): \(AdminErrorResponse(response).message)"]
        }
    }

    /// Returns one message for each member that the command knows only through another node, and that is not ready.
    private static func unreadyMembers(_ members: [NodeReport]) -> [String] {
        members.compactMap { member in
            if case .unreachableMember(let id, _) = member { return "node \(id) is not responding" }
            if case .emptyMember(let id, _) = member { return "node \(id) is empty and waiting to join" }
            guard let status = member.document, status.relayed, !status.ready else {
                return nil
            }
            return "node \(status.node ?? 0) is not ready"
        }
    }
}

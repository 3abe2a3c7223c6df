import HoldfastBytes
import HoldfastSystemIO

extension Command {
    /// Health check for containers and service managers, where curl may be missing.
    static let health = Command(
        "health", "check whether nodes are ready for clients",
        flags: [Flag("wait-s", "SECONDS", "longest time to wait until the nodes are ready", default: "0")]
            + Flag.cluster,
        details: """
            A node is ready when it has caught up with the leader and has processed the committed data. The exit code is
            0 if every named node is ready, otherwise 1.
            """
    ) { arguments throws(CommandError) in
        let selection = try ClusterSelection(arguments)
        let timeout = Duration.seconds(try arguments.integer("wait-s", in: 0...1_000_000))
        let deadline = SystemClock.now + timeout
        var problems = try unreadyNodes(selection)
        while !problems.isEmpty, SystemClock.now < deadline {
            SystemClock.sleep(for: .milliseconds(100))
            problems = try unreadyNodes(selection)
        }
        guard problems.isEmpty else { throw selection.unreachable(problems.joined(separator: "\n")) }
        try Output.printAll("ready\n")
        return 0
    }

    /// Returns one message for each node that is not ready.
    private static func unreadyNodes(_ selection: ClusterSelection) throws(CommandError) -> [String] {
        let timeout = try selection.timeoutMilliseconds() ?? 2_000
        let ports: [NodePort]
        do { ports = try Discovery(selection: selection).find(.admin).ports } catch {
            guard case .failed(let reason) = error else { throw error }
            return [reason]
        }
        var problems: [String] = []
        let named = try selection.namedPorts(.kafka).count
        if try selection.namedPorts(.admin).isEmpty, ports.count < named {
            problems.append("only \(ports.count) of \(named) nodes answer at their admin port")
        }
        let all = try selection.adminAddresses(of: ports)
        let isAlone =
            selection.isDefault
            && ClusterStatus.query([all[0]], token: nil, timeoutMilliseconds: timeout)[0].isOnlyMember
        for address in isAlone ? [all[0]] : all {
            Progress.show("asking \(address)")
            do throws(BlockingError) {
                let response = try BlockingHTTP.get(
                    address, path: "/health/ready", timeoutMilliseconds: timeout)
                switch response.status {
                case 200: break
                case 503:
                    let text = response.body.text.prefix(500).filter { !$0.isNewline }
                    problems.append("\(address) is " + (text.hasPrefix("not ready") ? text : "not ready: " + text))
                default: problems.append("\(address): \(AdminErrorResponse(response).message)")
                }
            } catch {
                problems.append(error.description)
            }
        }
        return problems
    }
}

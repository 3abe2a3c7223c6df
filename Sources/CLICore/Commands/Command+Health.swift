import HoldfastBytes
import HoldfastSystemIO

extension Command {
    /// Health check for containers and service managers, where curl may be missing.
    static let health = Command(
        "health", "check whether nodes are ready for clients",
        flags: [Flag("wait-s", "SECONDS", "longest time to wait until the nodes are ready", default: "0")]
            + Flag.adminCluster,
        details: """
            A node is ready when it knows the leader and has processed all committed data. The exit code is 0 if every
            node in --admin is ready, otherwise 1.
            """
    ) { arguments throws(CommandFailure) in
        let choice = try ClusterChoice(arguments, .admin)
        let patience = Duration.seconds(try arguments.integer("wait-s", in: 0...1_000_000))
        let deadline = SystemClock.now + patience
        var problems = try healthProblems(choice)
        while !problems.isEmpty, SystemClock.now < deadline {
            SystemClock.sleep(for: .milliseconds(100))
            problems = try healthProblems(choice)
        }
        guard problems.isEmpty else { throw choice.unreachable(problems.joined(separator: "\n")) }
        try Output.printAll("ready\n")
        return 0
    }

    /// One sentence for each node that is not ready.
    private static func healthProblems(_ choice: ClusterChoice) throws(CommandFailure) -> [String] {
        let timeout = try choice.timeoutMilliseconds() ?? 2_000
        var problems: [String] = []
        for address in try choice.addresses() {
            Progress.show("asking \(address)")
            do throws(BlockingError) {
                let response = try BlockingHTTP.get(
                    host: address.host, port: address.port, path: "/health/ready", timeoutMilliseconds: timeout)
                switch response.status {
                case 200: break
                case 503: problems.append("\(address) is not ready")
                default: problems.append("\(address): \(ClusterChange.problem(response).words)")
                }
            } catch {
                problems.append(error.description)
            }
        }
        return problems
    }
}

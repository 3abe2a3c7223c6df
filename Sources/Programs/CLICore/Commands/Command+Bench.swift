import HoldfastBytes
import HoldfastReports

extension Command {
    static let bench = Command.awaiting(
        "bench", "measure the throughput and latency of a cluster", flags: BenchPlan.flags,
        details: """
            Modes:
              produce   sends full batches as fast as the cluster accepts them
              latency   sends one record at a time and waits for its acknowledgement
              pipeline  sends one record per request, with up to --in-flight outstanding requests
              consume   reads records from the beginning of the topic

            With more than 5 requests in flight, a retry can create duplicates.
            """,
        examples: ["holdfast bench load-test", "holdfast bench load-test --mode latency --records 1000"]
    ) { arguments in
        let result = try await BenchRun(plan: try BenchPlan(arguments)).run()
        try Output.printAll(result)
        if nodesRunDevelopmentBuild(arguments) {
            Console.error(
                "note: the nodes are running a development build, which is slow; for the fast one: "
                    + "cluster/down; cluster/up --release")
        }
        return 0
    }

    /// Whether any node reports a development build. False if no admin port responds, as with Apache Kafka.
    private static func nodesRunDevelopmentBuild(_ arguments: Arguments) -> Bool {
        let nodes: AdminNodes
        do throws(CommandError) {
            nodes = try AdminNodes(arguments, isOptional: true)
        } catch {
            return false
        }
        return nodes.addresses.contains { address in
            let report = ClusterStatus.query(address, "/status", nodes.token, nodes.connectMilliseconds)
            return report.document?.build == "development"
        }
    }
}

import HoldfastBytes
import HoldfastReports
import HoldfastSystemIO

extension Command {
    static let clusterAdd = Command(
        "cluster add", "add a node to a running cluster",
        flags: [
            Flag("node", "N", "number of the new node", need: .required),
            Flag("peer", "HOST:PORT", "its address for the other nodes", need: .required),
            Flag("kafka", "HOST:PORT", "its address for Kafka clients [the one in its own settings]"),
            Flag(switch: "learner", "only copy the data to it; it does not vote"),
            Flag("wait-s", "SECONDS", "longest time to wait while the copy does not advance", default: "600"),
        ] + Flag.cluster,
        details: """
            Prepare the new node first:
              1. 'holdfast format --join --key-file FILE' prepares an empty data directory with the cluster's key.
              2. 'holdfast serve' starts the node. Its --peers lists the existing nodes and the new one.

            The node first copies all data (as a learner) and then becomes a voting member. If a node has lost its data,
            remove it with 'holdfast cluster remove' before you add it again. It may keep its number.
            """
    ) { arguments throws(CommandError) in
        var run = try ClusterChange(arguments)
        let node = try number("node", arguments)
        var addresses = [("peer", try address("peer", arguments))]
        if arguments.has("kafka") { addresses.append(("kafka", try address("kafka", arguments))) }
        let limit = try arguments.integer("wait-s", in: 1...1_000_000)
        try run.post("add", node, addresses, doneCode: "already-member")
        Console.error("node \(node) is a learner: it copies the data and does not vote")
        if arguments.has("learner") { return 0 }
        try run.awaitCaughtUp(node, seconds: limit)
        Console.error("node \(node) is a voting member")
        return 0
    }

    static let clusterPromote = Command(
        "cluster promote", "make a learner a voting member",
        flags: [Flag("node", "N", "number of the learner", need: .required)] + Flag.cluster,
        details: """
            'holdfast cluster add --learner' adds a learner: a node that copies the data but does not vote. It must have
            caught up with the leader before it can vote.
            """
    ) { arguments throws(CommandError) in
        var run = try ClusterChange(arguments)
        let node = try number("node", arguments)
        try run.post("promote", node, doneCode: "already-member")
        Console.error("node \(node) is a voting member")
        return 0
    }

    static let clusterRemove = Command(
        "cluster remove", "remove a node from the cluster",
        flags: [Flag("node", "N", "number of the node", need: .required)] + Flag.cluster,
        details: """
            The removed node stops with exit code 0. If it is down now, it stops at its next start. Its data directory
            cannot be used again. The leader can be removed, too: another node takes over.

            To replace a node, add the new one before you remove the old one.
            """
    ) { arguments throws(CommandError) in
        var run = try ClusterChange(arguments)
        let node = try number("node", arguments)
        try run.post("remove", node, doneCode: "not-a-member")
        Console.error("node \(node) is no longer a member")
        return 0
    }

    static let clusterTransfer = Command(
        "cluster transfer", "make another node the leader",
        flags: [Flag("to", "N", "number of the new leader, a voting member that has caught up", need: .required)]
            + Flag.cluster
    ) { arguments throws(CommandError) in
        var run = try ClusterChange(arguments)
        let node = try number("to", arguments)
        try run.post("transfer", node, doneCode: "already-leads")
        try run.awaitLeader(node)
        Console.error("node \(node) leads")
        return 0
    }

    static let clusterUpgrade = Command(
        "cluster upgrade", "raise the cluster level after all nodes have got a new build",
        flags: Flag.cluster,
        details: """
            The cluster level says which formats and features the cluster uses. This command raises it to the highest
            level that all nodes support. All nodes must be running.

            Until then, any node can go back to its old build. Afterwards, an old build refuses to start.
            """
    ) { arguments throws(CommandError) in
        var run = try ClusterChange(arguments)
        let level = try run.upgrade().map { "level \($0), the highest" } ?? "the highest level"
        Console.error("the cluster is at \(level) that all nodes support")
        return 0
    }

    static let clusterAcceptLoss = Command(
        "cluster accept-loss", "elect a leader although acknowledged records may be lost",
        flags: [.yes] + Flag.cluster,
        details: """
            A node that may have lost the end of its log waits for the nodes that may still have it. 'holdfast status'
            names them. Start them if you can: nothing is lost then.

            This command lets a majority go on without them, and without committed entries that no node has intact.
            Give it the admin address of a node that waits. If an absent node returns with committed entries that the
            cluster lacks, it stops and keeps them.
            """
    ) { arguments throws(CommandError) in
        var nodes = try AdminNodes(arguments)
        let path = "/cluster/accept-loss"
        let preview = try nodes.request(path, posting: .object([("dryRun", .bool(true))]), skipping: "not-waiting")
        Console.error(preview.loss.printable)
        try arguments.confirm("Go on without these records?")
        _ = try nodes.request(path, posting: .object([("dryRun", .bool(false))]), skipping: "not-waiting")
        Console.error("the loss is accepted; 'holdfast status' shows the leader in a few seconds")
        Console.error("restart all clients: new records get the offsets of the lost ones")
        return 0
    }

    private static func number(_ flag: String, _ arguments: Arguments) throws(CommandError) -> Int {
        try arguments.integer(flag, in: 1...Int(Int32.max))
    }

    private static func address(_ flag: String, _ arguments: Arguments) throws(CommandError) -> String {
        let text = try arguments.text(flag)
        guard let address = Address(text) else { throw .usage("--\(flag) '\(text)' is not HOST:PORT") }
        return "\(address)"
    }
}

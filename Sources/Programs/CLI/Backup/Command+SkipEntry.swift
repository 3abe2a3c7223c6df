import HoldfastBackup
import HoldfastCLICore
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastServer
import HoldfastSystemIO

extension Command {
    static let skipEntry = Command(
        "skip-entry", "skip a log entry that crashes every node",
        flags: [
            Flag("data", "DIR", "data directory of a node, which must be stopped", need: .required),
            Flag("entry", "INDEX:TERM,...", "entries to skip, as shown in the crash report", need: .required),
            Flag("other-logs", "N=INDEX:TERM,...", "last log entry of each other node, as printed by its dry run"),
            Flag(switch: "accept-loss", "skip the entries; without this flag, only print what would be lost"),
            Flag(switch: "unread", "do not decode the entries; use this if one of them crashes the command"),
            Flag("to", "DIR", "write the new cluster to this empty directory and leave --data unchanged"),
            NewDirectory.giveUpFlag, NewDirectory.giveUpRemoteSegmentsFlag, NewDirectory.giveUpAtomicityFlag,
            NewDirectory.segmentFlag, .nodeConfiguration,
        ],
        details: """
            Use this only if a bug crashes at least half of the voters at the same entry, and no other build avoids it.
              1. Stop all nodes and prevent them from restarting.
              2. Run this command on each node. This dry run prints where the log ends and what would be lost.
              3. Choose the node with the highest term, then the highest index. Run the command there again with
                 --other-logs and --accept-loss. The disk needs enough free space for a copy of the log.
              4. Start this node as usual. It is now a single-node cluster with a new id.
              5. Wipe the other nodes, and add them with 'holdfast format --join' and 'holdfast cluster add'.

            This gives all nodes the same log; a node that keeps its old data cannot join. If the command crashes at
            another entry, or reports entries that depend on this one, add them to --entry.

            If the command is interrupted, run it again. The exit code is 0 only if the entries were skipped.
            """,
        examples: ["holdfast skip-entry --data /var/lib/holdfast --entry 4711:3"]
    ) { arguments throws(CommandError) in
        let request = SkipRequest(try skippedEntries(arguments), decodes: !arguments.has("unread"))
        let others = try OtherLogs(arguments.given("other-logs"))
        return try makeCluster(arguments) { disk, directory in
            let survivor = try SurvivingNode(
                disk, settings: directory.settings, entropy: SystemEntropy(), skipping: request,
                observer: try CrashReporter.watchEntries()
            ) { node, end in
                Progress.show(nil)
                try Output.printAll("end of this log, for --other-logs: \(node)=\(end.text)\n")
            }
            try Output.printAll(survivor.image.skipReport.joined(separator: "\n") + "\n")
            try NewDirectory.check(survivor.image.damage, arguments, advice: "Another node may have an intact log")
            guard arguments.has("accept-loss") else {
                throw CommandError.failed("nothing was changed; add --accept-loss on the node with the newest log")
            }
            let end = Position(index: survivor.image.last, term: survivor.lastTerm)
            try others.requireNewest(end, of: survivor.identity.node.rawValue, voters: survivor.voters)
            // The id keeps nodes with the old log out. A node without peers, such as a spool, needs no new one.
            return (survivor, survivor.isAlone ? survivor.identity.cluster : nil)
        }
    }

    private static func skippedEntries(_ arguments: Arguments) throws(CommandError) -> [Position] {
        try arguments.text("entry").split(separator: ",", omittingEmptySubsequences: false).map {
            text throws(CommandError) in
            guard let entry = Position(text: text), entry.index > 0 else {
                throw .usage("--entry '\(text)' is not INDEX:TERM, such as 5123:7")
            }
            return entry
        }
    }
}

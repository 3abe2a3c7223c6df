import HoldfastBackup
import HoldfastCLICore
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastServer
import HoldfastSystemIO

extension Command {
    static let skipEntry = Command(
        "skip-entry", "leave out a log entry at which all nodes crash",
        flags: [
            Flag("data", "DIR", "data directory of a node, which must be stopped", need: .required),
            Flag("entry", "INDEX:TERM,...", "entries to leave out, as the crash names them", need: .required),
            Flag("other-logs", "N=INDEX:TERM,...", "ends of the logs of the other nodes, as their dry runs print them"),
            Flag(switch: "accept-loss", "leave the entries out; without this flag, only print what is lost"),
            Flag(switch: "unread", "do not decode the entries; use it if this command crashes at one of them"),
            Flag("to", "DIR", "write the new cluster into this empty directory, and keep --data as it is"),
            NewDirectory.giveUpFlag, NewDirectory.giveUpPacksFlag, NewDirectory.giveUpAtomicityFlag,
            NewDirectory.segmentFlag,
        ],
        details: """
            Use this only if a bug stops half of the voters or more at the same entry, and no other build helps.
              1. Stop all nodes, and keep them from restarting.
              2. Run this command on each node. It prints where the log ends and what is lost, and changes nothing.
              3. Choose the node with the highest term, then the highest index. Run the command there again, with
                 --other-logs and --accept-loss. The log is copied, so the disk needs space for it.
              4. Start this node as before. It is now a cluster of one, with a new id.
              5. Empty the other nodes, and add them with 'holdfast format --join' and 'holdfast cluster add'.

            All nodes thus get the same log. A node that keeps its old data cannot join. If the command crashes at
            another entry, or names entries that depend on this one, add those to --entry.

            If the command is interrupted, run it again. The exit code is 0 only if the entries were left out.
            """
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

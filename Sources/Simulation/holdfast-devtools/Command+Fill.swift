import HoldfastCLICore
import HoldfastNode
import HoldfastSystemIO

extension Command {
    static let fill = Command(
        "fill", "write a long log into a new data directory, for measurements",
        flags: [
            Flag("data", "DIR", "data directory of a one-node cluster that has never run", need: .required),
            Flag("entries", "N", "number of log entries; each takes about 300 bytes of disk", default: "1000000"),
        ],
        details: """
            The first entry creates the topic '\(LogFiller.topic)'. Each other entry has one record of one byte.
            'cluster/bench --sections long-log' uses this command to measure the start of a node.
            """,
        examples: ["holdfast-devtools fill --data node-1 --entries 100000"]
    ) { arguments throws(CommandError) in
        let path = try arguments.text("data")
        let count = try arguments.integer("entries", in: 100...10_000_000_000)
        let filler: LogFiller?
        do {
            filler = try LogFiller(
                try SystemDisk(root: path, creating: false), settings: NodeSettings(), entropy: SystemEntropy(),
                now: SystemClock.wallMilliseconds)
            try filler?.fill(count: UInt64(count)) { try WorkerThread("indexes", $0).join }
        } catch {
            throw .failed("\(path): \(error)")
        }
        if filler == nil { throw .failed("\(path) has run before or has peers; format a new directory for one node") }
        try Output.printAll("wrote \(count) entries to \(path)\n")
        return 0
    }
}

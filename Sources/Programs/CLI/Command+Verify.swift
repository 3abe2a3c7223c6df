import Glibc
import HoldfastBytes
import HoldfastCLICore
import HoldfastLogStore
import HoldfastMigration
import HoldfastPorts
import HoldfastSystemIO

extension Command {
    static let verify = Command(
        "verify", "check a backup or the log of a stopped node for corruption", operands: "DIR [DIR...]",
        flags: BackupSource.flags,
        details: """
            DIR is the data directory of a stopped node, and is not modified. The command prints the size of each log
            and a checksum of its entire history. If it finds a problem, it prints the first one and exits with code 1.

            To compare nodes, pass several directories: logs that end at the same entry must have the same checksum.

            DIR can also be s3://BUCKET/PREFIX or a backup directory. The command then reads all objects and lists the
            damaged or missing ones. With --until or --until-entry, it reads only the objects that this restore needs.
            """,
        examples: ["holdfast verify /var/lib/holdfast", "holdfast verify s3://backups/production"]
    ) { arguments throws(CommandError) in
        guard !arguments.operands.isEmpty else { throw .usage("specify at least one directory; see --help") }
        var intact: [(path: String, summary: LogVerifier.Summary)] = []
        for path in arguments.operands where try !verifyBackup(path, arguments) {
            for log in try logs(in: path) {
                Progress.show("checking \(log.path)")
                intact.append((log.path, try check(log)))
            }
        }
        Progress.show(nil)
        var output = Output()
        for (path, summary) in intact { try output.write("\(path): \(describe(summary))\n") }
        try output.flush()
        for (position, log) in intact.enumerated() {
            for other in intact[..<position] where other.summary.lastIndex == log.summary.lastIndex {
                guard other.summary.chain == log.summary.chain || name(other.path) != name(log.path) else {
                    let end = "both end at entry \(log.summary.lastIndex)"
                    throw .failed("\(other.path) and \(log.path) \(end), with different histories")
                }
            }
        }
        return 0
    }

    /// Directory with the log of one Raft group, such as "group-0", inside a node's data directory.
    private struct GroupLog {
        let disk: SystemDisk
        let name: String
        var path: String { disk.root == "/" ? "/\(name)" : "\(disk.root)/\(name)" }
    }

    private static func logs(in path: String) throws(CommandError) -> [GroupLog] {
        // `SystemDisk` would create a missing directory, so check first that it exists.
        guard let directory = opendir(path) else {
            throw .failed("\(path): \(String(cString: strerror(errno)))")
        }
        closedir(directory)
        var trimmed = Substring(path)
        while trimmed.count > 1 && trimmed.hasSuffix("/") { trimmed.removeLast() }
        do {
            let node = try SystemDisk(root: String(trimmed))
            let names = try node.list("").filter { $0.isDirectory && $0.name.hasPrefix("group-") }.map(\.name)
            if !names.isEmpty { return names.map { GroupLog(disk: node, name: $0) } }
        } catch {
            throw .failed("\(path): \(error)")
        }
        guard let log = try group(String(trimmed)) else {
            throw .failed("\(path) is neither a node's data directory nor a group directory in one")
        }
        return [log]
    }

    private static func group(_ path: String) throws(CommandError) -> GroupLog? {
        let slash = path.lastIndex(of: "/")
        let parent = slash.map { $0 == path.startIndex ? "/" : String(path[..<$0]) } ?? "."
        let name = slash.map { String(path[path.index(after: $0)...]) } ?? path
        do {
            let disk = try SystemDisk(root: parent)
            return try LogStore.isFormatted(disk, directory: name) ? GroupLog(disk: disk, name: name) : nil
        } catch {
            throw .failed("\(path): \(error)")
        }
    }

    /// Throws if the directory has yet to be migrated, for a command that must not change it.
    static func requireMigrated(_ disk: SystemDisk) throws {
        guard try Migration.isNeeded(on: disk) else { return }
        throw CommandError.failed(
            "\(disk.root) is from an earlier build, and is unchanged. Run this command with that build, or start the "
                + "node once with this one, which migrates the directory")
    }

    private static func check(_ log: GroupLog) throws(CommandError) -> LogVerifier.Summary {
        try namingErrors(with: log.disk.root) { try requireMigrated(log.disk) }
        switch LogVerifier().verify(log.disk, directory: log.name) {
        case .intact(let summary): return summary
        case .damaged(let problem): throw .failed("\(log.disk.root)/\(problem)")
        }
    }

    private static func name(_ path: String) -> Substring { path.split(separator: "/").last ?? "" }

    private static func describe(_ summary: LogVerifier.Summary) -> String {
        let digits = String(summary.chain, radix: 16)
        let chain = String(repeating: "0", count: 16 - digits.count) + digits
        return "\(summary.entryCount.grouped) entries (\(summary.firstIndex) to \(summary.lastIndex)), "
            + "\(summary.segmentCount.grouped) segments, \(summary.snapshotCount) snapshots, chain checksum \(chain)"
    }
}

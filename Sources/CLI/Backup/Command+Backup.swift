import Glibc
import HoldfastCLICore
import HoldfastLogStore
import HoldfastNode
import HoldfastSystemIO

extension Command {
    static let backup = Command(
        "backup", "copy a running cluster into a directory",
        flags: [
            Flag("to", "DIR", "empty directory or unfinished backup; created if missing", need: .required),
            Flag("bytes-per-second", "N", "copy records at most this fast [no limit]"),
        ] + Flag.adminCluster,
        details: """
            The backup has everything that a majority had acknowledged when the command began: records, topics, groups,
            transactions, users, ACLs and quotas. It is not encrypted. The command needs --key-file or --token-file.

            The first node of --admin that works sends the data; it need not be the leader. If the command is
            interrupted, run it again: it keeps what it has copied. A complete backup is never overwritten.

            'holdfast verify DIR' checks a backup, and 'holdfast restore' makes a new cluster from it.
            """
    ) { arguments throws(CommandError) in
        let path = try arguments.text("to")
        let rate = arguments.has("bytes-per-second")
            ? try arguments.integer("bytes-per-second", in: 1024...(1 << 40)) : nil
        let nodes = try AdminNodes(arguments)
        // Keep the files private: they hold all records, and the hashes of all passwords.
        umask(0o077)
        let manifest = try namingErrors(with: path) {
            Progress.show("checking \(path)")
            let writer = try BackupWriter(try SystemDisk(root: path))
            if writer.entryCount > 0 { Console.error("continuing: \(writer.entryCount) entries are copied already") }
            var run = BackupRun(nodes, writer, bytesPerSecond: rate)
            return try run.run()
        }
        try report(verified: manifest, in: path)
        return 0
    }

    /// Verifies the backup in `path` and prints the result. Returns false if `path` holds no backup.
    static func verifyBackup(_ path: String) throws(CommandError) -> Bool {
        guard let directory = opendir(path) else { return false }
        closedir(directory)
        return try namingErrors(with: path) {
            let disk = try SystemDisk(root: path, creating: false, exclusive: false)
            guard try BackupFiles.exists(on: disk) else { return false }
            Progress.show("checking \(path)")
            let files = try BackupFiles(disk)
            try files.verify()
            try report(verified: files.manifest, in: path)
            return true
        }
    }

    private static func report(verified manifest: BackupManifest, in path: String) throws(CommandError) {
        Progress.show(nil)
        try Output.printAll(
            "\(path): complete and verified backup of cluster \(manifest.cluster) at entry \(manifest.last.index)\n")
    }

    /// Runs `body`, and names `path` in its errors.
    static func namingErrors<Value>(with path: String, _ body: () throws -> Value) throws(CommandError) -> Value {
        do {
            return try body()
        } catch {
            throw error as? CommandError ?? .failed("\(path): \(error)")
        }
    }
}

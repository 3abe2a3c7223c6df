import HoldfastCLICore
import HoldfastSystemIO

extension Command {
    static let newKey = Command(
        "new-key", "create a cluster key if none exists",
        flags: [Flag("folder", "DIR", "directory for cluster.key; created if missing", need: .required)],
        details: """
            Pass the file as --cluster-key-file to nodes that use --auto-format true. An existing key is never replaced,
            so the command is safe to run before every start.
            """,
        examples: ["holdfast new-key --folder /etc/holdfast"]
    ) { arguments throws(CommandError) in
        let folder = try arguments.text("folder")
        let isNew: Bool
        do { isNew = try createKey(in: folder) } catch { throw .failed("\(error)") }
        try Output.printAll("\(isNew ? "created" : "kept") \(folder)/\(ClusterKey.fileName)\n")
        return 0
    }

    /// Returns false if the folder has a key already.
    private static func createKey(in folder: String) throws -> Bool {
        let disk = try SystemDisk(root: folder)
        guard try ClusterKey.read(inDirectory: folder) == nil else { return false }
        try ClusterKey.random().write(to: disk)
        return true
    }
}

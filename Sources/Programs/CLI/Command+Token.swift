import HoldfastCLICore
import HoldfastSystemIO

extension Command {
    static let token = Command(
        "token", "print a token for the admin port",
        flags: [
            Flag("key-file", "FILE", "cluster.key from the data directory of a node", need: .required),
            Flag(switch: "read-only", "allow reading only names and metrics, for monitoring"),
            Flag(switch: "read-messages", "also allow reading all messages, but no changes"),
            Flag(
                "scope", "admin|messages|read|backup|shard",
                "access to grant; backup is for 'holdfast backup', and shard for shards-token-file"),
            Flag("to", "FILE", "write the token to this new file, readable only by you"),
        ],
        details: """
            Keep the token in a file that only you can read, and pass it to commands with --token-file. HTTP clients
            send it in the header 'Authorization: Bearer TOKEN'. A token is valid as long as the cluster uses this key.
            """,
        examples: ["holdfast token --key-file /var/lib/holdfast/cluster.key --read-only --to monitoring.token"]
    ) { arguments throws(CommandError) in
        let key = try KeyFile.read(try arguments.text("key-file"))
        var scope: AdminToken.Scope =
            arguments.has("read-messages") ? .messages : arguments.has("read-only") ? .read : .admin
        if arguments.has("scope") {
            guard scope == .admin else { throw .usage("give only one of --scope, --read-only and --read-messages") }
            let name = try arguments.text("scope")
            guard let named = AdminToken.Scope(rawValue: name) else {
                throw .usage("--scope '\(name)' is not admin, messages, read, backup or shard")
            }
            scope = named
        }
        let text = AdminToken(scope, key: key).text + "\n"
        guard let path = arguments.given("to") else {
            try Output.printAll(text)
            return 0
        }
        do throws(CommandError) {
            try TextFile.write(text, to: path, mode: 0o600)
        } catch {
            throw .failed("\(path): \(error.reason)")
        }
        return 0
    }
}

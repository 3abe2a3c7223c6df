import HoldfastCLICore
import HoldfastSystemIO

extension Command {
    static let token = Command(
        "token", "print a token for the admin port",
        flags: [
            Flag("key-file", "FILE", "the file cluster.key in the data directory of a node", need: .required),
            Flag(switch: "read-only", "a token that reads only names and metrics, for monitoring"),
            Flag(switch: "read-messages", "a token that also reads all messages, and changes nothing"),
        ],
        details: """
            Save the token in a file that only you can read, and give it to commands with --token-file. Other programs
            send the header 'Authorization: Bearer TOKEN'. A token is valid as long as the cluster has this key.
            """
    ) { arguments throws(CommandError) in
        let key = try KeyFile.read(try arguments.text("key-file"))
        let scope: AdminToken.Scope =
            arguments.has("read-messages") ? .messages : arguments.has("read-only") ? .read : .admin
        try Output.printAll(AdminToken(scope, key: key).text + "\n")
        return 0
    }
}

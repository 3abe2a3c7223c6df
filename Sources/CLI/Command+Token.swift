import CLICore
import SystemIO

extension Command {
    static let token = Command(
        "token", "print a token for the admin port",
        flags: [
            Flag("key-file", "FILE", "the file cluster.key in the data directory of a node", need: .required),
            Flag(switch: "read-only", "a token that changes nothing, for monitoring"),
        ],
        details: """
            Save the token in a file that only you can read, and give it to commands with --token-file. Other programs
            send the header 'Authorization: Bearer TOKEN'. A token is valid as long as the cluster has this key.
            """
    ) { arguments throws(CommandFailure) in
        let key = try KeyFile.read(try arguments.text("key-file"))
        try Output.printAll(AdminToken(arguments.has("read-only") ? .read : .admin, key: key).text + "\n")
        return 0
    }
}

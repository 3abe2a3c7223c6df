import HoldfastClient

extension Command {
    private static let userFlag = Flag("name", "NAME", "name of the user", need: .required, isOperand: true)

    static let userList = Command(
        "user list", "list the users", flags: [.json] + Flag.kafkaCluster
    ) { arguments throws(CommandError) in
        let admin = try KafkaCluster(arguments).admin()
        let users = try withProgress { () throws(HoldfastError) in try admin.listUsers() }
        try list(users, arguments, titles: [], row: { [$0] }, json: { [("name", .text($0))] })
        return 0
    }

    static let userSet = Command(
        "user set", "create a user, or change the password", flags: [userFlag] + Flag.kafkaCluster,
        details: """
            The command asks for the new password, or reads it from the first line of standard input.

            Users log in at separate ports of the nodes: see --sasl-port-offset and --sasl-ssl-port-offset in
            'holdfast serve --help'.
            """
    ) { arguments throws(CommandError) in
        let name = try arguments.text("name")
        let cluster = try KafkaCluster(arguments)
        let password = try Password.readInput("new password of \(name): ")
        let admin = try cluster.admin()
        try withProgress { () throws(HoldfastError) in try admin.setPassword(of: name, to: password) }
        try Output.printAll("\(name) can log in\n")
        return 0
    }

    static let userDelete = Command(
        "user delete", "delete a user", flags: [userFlag] + Flag.kafkaCluster,
        details: "The user cannot log in any more. Connections that are already open stay open."
    ) { arguments throws(CommandError) in
        let name = try arguments.text("name")
        let admin = try KafkaCluster(arguments).admin()
        try withProgress { () throws(HoldfastError) in try admin.deleteUser(name) }
        try Output.printAll("deleted \(name)\n")
        return 0
    }
}

import HoldfastBytes
import HoldfastReports

extension Command {
    private static let patternNames = ["configure", "write", "read"]

    static let userSetTags = Command(
        "user set-tags", "set a user's roles in RabbitMQ's management API",
        flags: [userFlag, Flag("tags", "TAG,...", "the new tags; '' for none", need: .required, isOperand: true)]
            + Flag.cluster,
        details: "The recognized tags are administrator, monitoring, policymaker and management.",
        examples: ["holdfast user set-tags alice monitoring,policymaker"]
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments, about: "name")
        let result = try admin.post("/user/set-tags", [("tags", .string(arguments.given("tags") ?? ""))])
        return try admin.print(result, or: "set the tags of \(try arguments.text("name"))\n")
    }

    static let permissionList = Command(
        "permission list", "list users with their tags and permissions", flags: [.json] + Flag.cluster,
        examples: ["holdfast permission list"]
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments)
        let users = try admin.list("/users", \.users)
        var rows = [["USER", "TAGS", "VHOST", "CONFIGURE", "WRITE", "READ"]]
        for user in users {
            let tags = user.tags.map(\.printable).joined(separator: ",")
            let permissions = user.permissions
            for permission in permissions.isEmpty ? [.absent] : permissions {
                let cells = permission.cells(\.vhost, \.configure, \.write, \.read)
                rows.append([user.cell(\.name), tags.isEmpty ? "-" : tags] + cells)
            }
        }
        return try admin.print(users, or: TextTable(rows: rows).text)
    }

    static let permissionSet = Command(
        "permission set", "grant a user access to the queues and exchanges that match patterns",
        flags: [userFlag]
            + patternNames.map {
                Flag($0, $0.uppercased(), "regular expression for the names to \($0)", need: .required, isOperand: true)
            } + [.vhost] + Flag.cluster,
        details: """
            As in RabbitMQ, '.*' matches all names and '' matches none. These permissions apply only to RabbitMQ
            clients.
            """,
        examples: ["holdfast permission set worker '^jobs' '' '^jobs' --vhost shop"]
    ) { arguments throws(CommandError) in
        try changePermission("set", arguments, patternNames.map { ($0, .string(arguments.given($0) ?? "")) })
    }

    static let permissionDelete = Command(
        "permission delete", "revoke a user's permissions in a virtual host", flags: [userFlag, .vhost] + Flag.cluster,
        examples: ["holdfast permission delete worker --vhost shop"]
    ) { arguments throws(CommandError) in try changePermission("delete", arguments, []) }

    private static func changePermission(
        _ action: String, _ arguments: Arguments, _ members: [(String, JSONValue)]
    ) throws(CommandError) -> Int32 {
        var admin = try QueueAdmin(arguments, about: "name")
        let result = try admin.post("/permission/\(action)", members)
        let warning = result.authorization ? "" : "; this has no effect while authorization is off"
        let done = action == "set" ? "set" : "deleted"
        return try admin.print(result, or: "\(done) the permission of \(try arguments.text("name"))\(warning)\n")
    }
}

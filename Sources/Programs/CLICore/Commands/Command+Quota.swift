import HoldfastBytes
import HoldfastClient

extension Command {
    private static let ownerFlags = [
        Flag("client", "ID", "set one quota for all clients with this client.id"),
        Flag(switch: "any-client", "set the default for each client.id without its own quota"),
        Flag("user", "NAME", "set one quota for all clients of this user"),
        Flag(switch: "any-user", "set the default for each user without their own quota"),
    ]

    static let quotaList = Command.awaiting(
        "quota list", "list the rate quotas of users and clients", flags: [.json] + Flag.cluster,
        examples: ["holdfast quota list"]
    ) { arguments in
        let admin = try KafkaCluster(arguments).admin()
        let quotas = try await admin.listRateQuotas()
        try list(
            quotas, arguments, titles: ["USER", "CLIENT", "QUOTA", "VALUE"],
            row: { [cell($0.owner.user), cell($0.owner.client), $0.name, number($0.value)] },
            json: { quota in
                json("user", quota.owner.user) + json("client", quota.owner.client)
                    + [("quota", .text(quota.name)), ("value", .double(quota.value))]
            })
        return 0
    }

    static let quotaSet = Command.awaiting(
        "quota set", "set rate quotas for users or clients", operands: "[QUOTA=VALUE]...",
        flags: ownerFlags + [Flag("delete", "QUOTA", "remove this quota", need: .repeated)] + Flag.cluster,
        details: """
            Each node enforces these quotas separately:
              producer_byte_rate   bytes per second that clients may produce
              consumer_byte_rate   bytes per second that clients may consume
              request_percentage   percentage of the node's processing time that clients may use

            Specify both a user and a client.id to limit that combination. If several quotas match a client, only the
            most specific one applies. Unauthenticated clients count as the user ANONYMOUS.
            """,
        examples: ["holdfast quota set --client reports consumer_byte_rate=1MiB"]
    ) { arguments in
        let owner = RateQuotaOwner(
            user: try ownerName("user", arguments), client: try ownerName("client", arguments))
        if owner.user == nil && owner.client == nil {
            throw CommandError.usage(
                "no user or client was specified: give --client, --any-client, --user or --any-user")
        }
        var changes: [(name: String, value: Double?)] = []
        for text in arguments.operands { changes.append(try quota(text)) }
        changes += arguments.all("delete").map { ($0, nil) }
        if changes.isEmpty { throw CommandError.usage("nothing to change: give QUOTA=VALUE or --delete QUOTA") }
        let admin = try KafkaCluster(arguments).admin()
        try await admin.setRateQuotas(of: owner, changes)
        try Output.printAll("changed \(changes.count) \(changes.count == 1 ? "quota" : "quotas")\n")
        return 0
    }

    private static func ownerName(
        _ flag: String, _ arguments: Arguments
    ) throws(CommandError) -> RateQuotaOwner.Name? {
        let isAny = arguments.has("any-" + flag)
        guard arguments.has(flag) else { return isAny ? .anyOther : nil }
        if isAny { throw .usage("give --\(flag) or --any-\(flag), not both") }
        return .named(try arguments.text(flag))
    }

    private static func quota(_ text: String) throws(CommandError) -> (name: String, value: Double?) {
        guard let setting = setting(text) else { throw .usage("'\(text)' is not QUOTA=VALUE") }
        guard let value = Double(withoutUnit(setting.value, of: setting.name)), value > 0, value.isFinite else {
            throw .usage("\(setting.name): '\(setting.value)' is not a number above 0")
        }
        return (setting.name, value)
    }

    private static func cell(_ name: RateQuotaOwner.Name?) -> String {
        name.map { $0.text ?? "(any other)" } ?? "-"
    }

    /// JSON member, named after the flag that sets the quota: `"client": "ID"` or `"any-client": true`.
    private static func json(_ kind: String, _ name: RateQuotaOwner.Name?) -> [(String, JSONValue)] {
        guard let name else { return [] }
        return name.text.map { [(kind, .text($0))] } ?? [("any-" + kind, .bool(true))]
    }

    private static func number(_ value: Double) -> String {
        Int64(exactly: value).map { "\($0)" } ?? "\(value)"
    }
}

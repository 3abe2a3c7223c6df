import HoldfastBytes
import HoldfastReports

extension Command {
    private static let policyFlag = Flag("policy", "NAME", "name of the policy", need: .required, isOperand: true)
    private static let policyFlags =
        [
            Flag(switch: "dry-run", "show what would change without changing it"),
            Flag(switch: "yes", "continue even if this would remove messages or expire queues"), .vhost, .json,
        ] + Flag.cluster

    static let policyList = Command(
        "policy list", "list policies, highest priority first",
        flags: [Flag("vhost", "NAME", "only this virtual host [all]"), .json] + Flag.cluster,
        examples: ["holdfast policy list"]
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments)
        let policies = try admin.list("/policies", \.policies)
        let columns: [Report<PolicyFields>.Column] = [
            ("POLICY", \.name), ("VHOST", \.vhost), ("PATTERN", \.pattern), ("APPLY TO", \.applyTo),
            ("PRIORITY", \.priority), ("DEFINITION", \.definition),
        ]
        return try admin.print(policies, or: TextTable(policies, columns).text)
    }

    static let policySet = Command(
        "policy set", "set limits or dead-lettering for all queues that match a pattern",
        flags: [
            policyFlag,
            Flag("pattern", "PATTERN", "regular expression to search for in names", need: .required, isOperand: true),
            Flag("definition", "JSON", "keys and values, as a JSON object", need: .required, isOperand: true),
            Flag("priority", "N", "only the matching policy with the highest priority applies", default: "0"),
            Flag("apply-to", "KIND", "queues, classic_queues, quorum_queues, streams or exchanges", default: "all"),
        ] + policyFlags,
        details: """
            The supported keys are message-ttl, expires, max-length, max-length-bytes, max-age, overflow,
            dead-letter-exchange, dead-letter-routing-key, dead-letter-strategy, delivery-limit, consumer-timeout,
            alternate-exchange and min-insync-replicas (nodes that must store a message before it is confirmed).

            A new or shorter message-ttl applies only to messages published afterwards. The other keys also apply to the
            existing backlog. If the policy would remove messages, --yes is required.
            """,
        examples: [#"holdfast policy set retry '^jobs' '{"message-ttl": 60000, "dead-letter-exchange": "late"}'"#]
    ) { arguments throws(CommandError) in
        let text = try arguments.text("definition")
        let definition: JSONValue
        do { definition = try JSONValue(parsing: text) } catch { throw .usage("the definition is \(error)") }
        return try changePolicy(
            "set", arguments,
            [
                ("pattern", .string(arguments.given("pattern") ?? "")), ("definition", definition),
                ("priority", .string(try arguments.text("priority"))),
                ("applyTo", .string(try arguments.text("apply-to"))),
            ])
    }

    static let policyDelete = Command(
        "policy delete", "delete a policy", flags: [policyFlag] + policyFlags,
        details: "A lower-priority policy may then apply. If it would remove messages, --yes is required.",
        examples: ["holdfast policy delete retry --dry-run"]
    ) { arguments throws(CommandError) in try changePolicy("delete", arguments, []) }

    private static func changePolicy(
        _ action: String, _ arguments: Arguments, _ members: [(String, JSONValue)]
    ) throws(CommandError) -> Int32 {
        var admin = try QueueAdmin(arguments, about: "policy")
        if arguments.has("dry-run") || !arguments.has("yes") {
            let effect = try admin.post(
                "/policy/\(action)", members + [("dryRun", .bool(true))], as: PolicyEffectFields.self)
            let text = QueueText.effect(ofPolicy: effect)
            if arguments.has("dry-run") { return try admin.print(effect, or: text + "nothing was changed\n") }
            if [effect.dropped, effect.deadLettered, effect.expiringQueues] != [0, 0, 0] || !effect.exact {
                _ = try admin.print(effect, or: text + "nothing was changed; to continue, add --yes\n")
                return 1
            }
        }
        let effect = try admin.post("/policy/\(action)", members, as: PolicyEffectFields.self)
        let done = "\(action == "set" ? "set" : "deleted") policy '\(try arguments.text("policy"))'\n"
        return try admin.print(effect, or: QueueText.effect(ofPolicy: effect) + done)
    }
}

extension QueueText {
    static func effect(ofPolicy effect: Report<PolicyEffectFields>) -> String {
        let isExact = effect.exact
        let about = isExact ? "" : "about "
        var rows = [
            ["queues that change", effect.cell(\.queues)], ["exchanges that change", effect.cell(\.exchanges)],
            ["messages to drop", "\(about)\(effect.dropped.grouped)"],
            ["messages to dead-letter", "\(about)\(effect.deadLettered.grouped)"],
        ]
        if effect.expiringQueues != 0 { rows.append(["queues to expire", effect.cell(\.expiringQueues)]) }
        let lists = [
            ("for queues of type", effect.policy.queueTypes), ("keys without effect", effect.policy.ignoredKeys),
        ]
        for (title, words) in lists where !words.isEmpty {
            rows.append([title, words.map(\.printable).joined(separator: ", ")])
        }
        return TextTable(rows: rows).text
            + (isExact ? "" : "These are estimates. Unacked messages and compressed Kafka records can add to them.\n")
    }
}

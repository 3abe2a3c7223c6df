import HoldfastBytes
import HoldfastBlockingClient

extension Command {
    private static let groupFlag = Flag("group", "NAME", "name of the group", need: .required, isOperand: true)

    static let groupList = Command(
        "group list", "list the consumer groups", flags: [.json] + Flag.kafkaCluster
    ) { arguments throws(CommandError) in
        let admin = try KafkaCluster(arguments).admin()
        let groups = try withProgress { () throws(HoldfastError) in try admin.listGroups() }
        try list(
            groups, arguments, titles: ["GROUP", "STATE", "PROTOCOL"],
            row: { [shown(group: $0.name), $0.state, $0.protocolType.isEmpty ? "-" : $0.protocolType] },
            json: { [("name", .text($0.name)), ("state", .text($0.state)), ("protocol", .text($0.protocolType))] })
        return 0
    }

    static let groupDescribe = Command(
        "group describe", "show a group's members, committed offsets and lag",
        flags: [groupFlag, .json] + Flag.kafkaCluster,
        details: "This command sees only Kafka's members. 'holdfast group status' shows those of RocketMQ, too."
    ) { arguments throws(CommandError) in
        let name = try groupName(arguments)
        let admin = try KafkaCluster(arguments).admin()
        let group = try withProgress { () throws(HoldfastError) in try admin.describeAnyGroup(name) }
        try Output.printAll(arguments.has("json") ? group.json.encoded + "\n" : page(group))
        return 0
    }

    static let groupStatus = Command(
        "group status", "show a group of any protocol, with its subscriptions, locks, retries and dead letters",
        flags: [groupFlag, .json] + Flag.adminCluster
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments)
        let parameters = [("name", try groupName(arguments)), ("limit", "1000")]
        let group = try admin.getAll("/group", parameters, rows: "progress", total: "total")
        return try admin.print(group, or: GroupText.page(ofGroup: group))
    }

    static let groupConfigure = Command(
        "group configure", "change settings of a share group, also of RocketMQ's", operands: "[SETTING=VALUE]...",
        flags: [groupFlag, Flag("delete", "SETTING", "reset this setting to its default", need: .repeated)]
            + Flag.adminCluster,
        details: """
            The group need not exist yet. 'holdfast group status' shows the settings of one that does.

            Example: holdfast group configure resizers share.auto.offset.reset=earliest
            """
    ) { arguments throws(CommandError) in
        let (name, changes) = (try groupName(arguments), try settingChanges(arguments))
        var admin = try QueueAdmin(arguments)
        let settings = JSONValue.object(changes.map { ($0.name, .text($0.value)) })
        _ = try admin.post("/group/configure", [("name", .string(name)), ("settings", settings)])
        try Output.printAll("configured group '\(shown(group: name))'\n")
        if changes.contains(where: { $0.name == "share.auto.offset.reset" }) {
            try Output.printAll("In topics that the group has read before, use 'holdfast group reset-offsets'.\n")
        }
        return 0
    }

    static let groupRedrive = Command(
        "group redrive", "give a RocketMQ group or a share group its dead letters again",
        flags: [groupFlag, Flag("limit", "N", "move at most this many messages [all that are there now]"), .json]
            + Flag.adminCluster,
        details: "Only this group gets the messages, the oldest first. Each has all its retries again.\n"
            + "A share group's dead letter stays if its topic no longer keeps the original."
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments, about: "group")
        let limit = arguments.has("limit") ? Int64(try arguments.integer("limit", in: 1...Int.max)) : .max
        var (moved, left, wanted) = (Int64.zero, Int64.zero, limit)
        while moved < wanted {
            let response = try admin.post("/group/redrive", [("limit", .integer(min(wanted - moved, 1000)))])
            let count = response["moved"]?.int ?? 0
            (moved, left) = (moved + count, response["left"]?.int ?? 0)
            // A moved message may fail again at once. Such new dead letters must not keep the loop running.
            wanted = count == 0 ? moved : min(wanted, moved + left)
        }
        let text = "dead letters moved: \(moved); left: \(left)\n"
        return try admin.print(.object([("moved", .integer(moved)), ("left", .integer(left))]), or: text)
    }

    static let groupDelete = Command(
        "group delete", "delete a stopped group and its committed offsets", flags: [groupFlag] + Flag.kafkaCluster,
        details: "Stop all consumers of the group first."
    ) { arguments throws(CommandError) in
        let name = try groupName(arguments)
        let admin = try KafkaCluster(arguments).admin()
        try withProgress { () throws(HoldfastError) in try admin.deleteGroup(name) }
        try Output.printAll("deleted group '\(shown(group: name))'\n")
        return 0
    }

    static let groupResetOffsets = Command(
        "group reset-offsets", "reset a stopped group's offsets",
        flags: [
            groupFlag, Flag("topic", "NAME", "topic whose offsets are reset", need: .required),
            Flag("partition", "N", "reset only this partition [all partitions]"),
            Flag("to", "earliest|latest|OFFSET|@MS", "next record that the group will read", need: .required),
            .json,
        ] + Flag.kafkaCluster,
        details: "Stop all consumers of the group first. When they start again, they read from the new offsets.\n"
            + "--to @MS means the first record that is not older than this time, in milliseconds since 1970."
    ) { arguments throws(CommandError) in
        let name = try groupName(arguments)
        let topic = try arguments.topic()
        let target = try OffsetTarget(arguments.text("to"))
        let only = arguments.has("partition") ? try arguments.integer("partition", in: 0...1_000_000) : nil
        let admin = try KafkaCluster(arguments).admin()
        let ranges = try withProgress { () throws(HoldfastError) in try admin.offsets(of: topic) }
        if let only, !ranges.indices.contains(only) {
            throw .failed("topic '\(topic)' has no partition \(only), only 0 to \(ranges.count - 1)")
        }
        var offsets: [TopicPartition: Int64] = [:]
        for (number, range) in ranges.enumerated() where only == nil || only == number {
            let key = TopicPartition(topic: topic, partition: Int32(number))
            offsets[key] = try target.offset(in: range, of: key, admin)
        }
        try withProgress { () throws(HoldfastError) in try admin.resetOffsets(offsets, in: topic, of: name) }
        try list(
            offsets.sorted { $0.key < $1.key }, arguments, titles: ["TOPIC", "PARTITION", "NEXT OFFSET"],
            row: { [$0.key.topic, "\($0.key.partition)", "\($0.value)"] },
            json: { $0.key.json + [("nextOffset", .number($0.value))] })
        return 0
    }

    /// Escapes the name of a group for printing. The commands accept this form, too.
    static func shown(group name: String) -> String { ByteString(name).escaped.printable }

    private static func groupName(_ arguments: Arguments) throws(CommandError) -> String {
        ByteString(escaped: try arguments.text("group")).description
    }

    private static func page(_ group: GroupDescription) -> String {
        var text = "group '\(shown(group: group.name))': \(group.state)"
        if !group.assignor.isEmpty { text += ", assigned by '\(group.assignor.printable)'" }
        text += ", \(group.members.count) members\n"
        if !group.progress.isEmpty {
            let titles = ["TOPIC", "PARTITION", "COMMITTED", "END", "LAG", "MEMBER", "HOST"]
            text += "\n" + TextTable(rows: [titles] + group.progress.map { row($0, group.members) }).text
        }
        if group.progress.contains(where: { $0.partition.topic == ".RETRY." + group.name }) {
            text += "\nThis group has had RocketMQ members; 'holdfast group status' shows them.\n"
        }
        if group.protocolType == "share" {
            text += "\nThis is a share group. 'holdfast group status' shows more, also its RocketMQ members.\n"
        }
        let idle = group.members.filter(\.partitions.isEmpty)
        if !idle.isEmpty {
            let title = group.protocolType == "share" ? "MEMBER" : "WITHOUT PARTITIONS"
            text += "\n" + TextTable(rows: [[title, "HOST"]] + idle.map { [$0.id, $0.host] }).text
        }
        return text
    }

    private static func row(_ progress: GroupDescription.Progress, _ members: [GroupDescription.Member]) -> [String] {
        let owner = members.first { $0.partitions.contains(progress.partition) }
        return [
            progress.partition.topic, "\(progress.partition.partition)", progress.committed.map { "\($0)" } ?? "-",
            "\(progress.end)", progress.lag.map { "\($0)" } ?? "-", owner?.id ?? "-", owner?.host ?? "-",
        ]
    }
}

extension TopicPartition {
    fileprivate var json: [(String, JSONValue)] { [("topic", .text(topic)), ("partition", .number(partition))] }
}

extension GroupDescription {
    fileprivate var json: JSONValue {
        .object([
            ("name", .text(name)), ("state", .text(state)), ("protocol", .text(protocolType)),
            ("assignor", .text(assignor)),
            ("members", .array(members.map { member in
                .object([
                    ("id", .text(member.id)), ("instance", .text(member.instance)), ("client", .text(member.client)),
                    ("host", .text(member.host)), ("partitions", .array(member.partitions.map { .object($0.json) })),
                ])
            })),
            ("progress", .array(progress.map { row in
                .object(row.partition.json + [
                    ("committed", .number(row.committed)), ("end", .number(row.end)), ("lag", .number(row.lag)),
                ])
            })),
        ])
    }
}

/// Value of `--to` in `holdfast group reset-offsets`: where the group continues to read.
private enum OffsetTarget {
    case earliest
    case latest
    case offset(Int64)
    /// A time, in milliseconds since 1970.
    case time(Int64)

    init(_ text: String) throws(CommandError) {
        switch text {
        case "earliest": self = .earliest
        case "latest": self = .latest
        default:
            guard let number = Int64(text.dropFirst(text.hasPrefix("@") ? 1 : 0)), number >= 0 else {
                throw .usage("--to '\(text)' is neither earliest, latest, an offset nor @MILLISECONDS")
            }
            if text.hasPrefix("@"), 1_000_000_000..<10_000_000_000 ~= number {
                throw .usage("--to '\(text)' is in 1970; give milliseconds, not seconds")
            }
            self = text.hasPrefix("@") ? .time(number) : .offset(number)
        }
    }

    func offset(in range: OffsetRange, of key: TopicPartition, _ admin: HoldfastAdmin) throws(CommandError) -> Int64 {
        switch self {
        case .earliest: return range.start
        case .latest: return range.end
        case .time(let time):
            return try Command.withProgress { () throws(HoldfastError) in try admin.offset(of: key, at: time) }
        case .offset(let offset):
            guard offset >= range.start, offset <= range.end else {
                throw .failed("partition \(key.partition) has offsets \(range.start) to \(range.end), not \(offset)")
            }
            return offset
        }
    }
}

import HoldfastBytes

extension Command {
    static let alarmList = Command(
        "alarm list", "show the cluster's health, its alarms with advice, and what is muted",
        flags: [.json] + Flag.cluster, details: "The exit code is 1 if the health is red."
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments)
        let verdict = Verdict(overview: try admin.get("/overview"))
        let muted = verdict.overview["leader"]?.int == nil ? [] : try admin.get("/muted")["muted"]?.elements ?? []
        var text = verdict.headline + verdict.lines
        let columns = [("MUTED", "name"), ("KIND", "kind"), ("VHOST", "vhost")]
        if !muted.isEmpty { text += "\n" + GroupText.table(muted, columns) }
        _ = try admin.print(.object(verdict.members + [("muted", .array(muted))]), or: text)
        return verdict.isRed ? 1 : 0
    }

    static let alarmHistory = Command(
        "alarm history", "show recent alarms and elections, newest first", flags: [.json] + Flag.cluster,
        details: "Each node keeps its part of the list in memory, until it restarts."
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments)
        let list = try admin.get("/events")
        for node in list["missing"]?.elements ?? [] { Console.error("node \(node.encoded) has not answered") }
        let events = list["events"]?.elements ?? []
        let rows = events.map { event -> [String] in
            let times = ["time", "ended"].map { name in event[name]?.int.map { TimeText.iso($0) } ?? "-" }
            return times + [QueueText.cell(event["code"]), QueueText.cell(event["text"])]
        }
        return try admin.print(.array(events), or: TextTable(rows: [["BEGAN", "ENDED", "CODE", "EVENT"]] + rows).text)
    }

    static let alarmMute = muting("mute", "stop the warnings about a queue or an exchange, for everybody")
    static let alarmUnmute = muting("unmute", "resume the warnings about a queue or an exchange")

    private static func muting(_ verb: String, _ summary: String) -> Command {
        let names = ["queue", "exchange"].map { Flag($0, "NAME", "name of the \($0)") }
        return Command("alarm \(verb)", summary, flags: names + [.vhost] + Flag.cluster) {
            arguments throws(CommandError) in
            if arguments.has("queue") == arguments.has("exchange") { throw .usage("give either --queue or --exchange") }
            let kind = arguments.has("queue") ? "queue" : "exchange"
            let name = arguments.given(kind) ?? ""
            var admin = try QueueAdmin(arguments)
            let response = try admin.post("/" + verb, [("kind", .string(kind)), ("name", .string(name))])
            return try admin.print(response, or: "\(verb)d \(kind) '\(name)'\n")
        }
    }
}

import HoldfastBytes
import HoldfastReports
import HoldfastSystemIO

extension Command {
    static let alarmList = Command(
        "alarm list", "show cluster health, active alarms with suggested fixes, and muted warnings",
        flags: [.json] + Flag.cluster,
        details: "The exit code is 1 if the health is red.",
        examples: ["holdfast alarm list"]
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments)
        let verdict = Verdict(overview: try admin.get("/overview", as: OverviewFields.self))
        let muted = verdict.overview.leader == nil ? [] : try admin.get("/muted").muted
        var text = verdict.headline + verdict.lines
        if !muted.isEmpty {
            text += "\n" + TextTable(muted, [("MUTED", \.name), ("KIND", \.kind), ("VHOST", \.vhost)]).text
        }
        _ = try admin.print(verdict.document + ["muted": muted], or: text)
        return verdict.isRed ? 1 : 0
    }

    static let alarmHistory = Command(
        "alarm history", "show recent alarms and elections, newest first", flags: [.json] + Flag.cluster,
        details: "The history is kept in memory, so a node loses its part when it restarts.",
        examples: ["holdfast alarm history"]
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments)
        let list = try admin.get("/events")
        list.warnOfMissingNodes()
        let events = list.events
        let rows = events.map { event -> [String] in
            [CalendarTime.iso(event.time), event.ended.map { CalendarTime.iso($0) } ?? "-"]
                + event.cells(\.code, \.text)
        }
        return try admin.print(events, or: TextTable(rows: [["BEGAN", "ENDED", "CODE", "EVENT"]] + rows).text)
    }

    static let alarmMute = muting("mute", "mute the warnings about a queue or an exchange for all users")
    static let alarmUnmute = muting("unmute", "unmute the warnings about a queue or an exchange")

    private static func muting(_ verb: String, _ summary: String) -> Command {
        let names = ["queue", "exchange"].map { Flag($0, "NAME", "exact name of the \($0), not a pattern") }
        return Command(
            "alarm \(verb)", summary, flags: names + [.vhost] + Flag.cluster,
            examples: ["holdfast alarm \(verb) --queue jobs"]
        ) { arguments throws(CommandError) in
            if arguments.has("queue") == arguments.has("exchange") { throw .usage("give either --queue or --exchange") }
            let kind = arguments.has("queue") ? "queue" : "exchange"
            let name = arguments.given(kind) ?? ""
            var admin = try QueueAdmin(arguments)
            let response = try admin.post("/" + verb, [("kind", .string(kind)), ("name", .string(name))])
            return try admin.print(response, or: "\(verb)d \(kind) '\(name)'\n")
        }
    }
}

import HoldfastBytes

extension Command {
    static let doctor = Command(
        "doctor", "show where messages can get lost, and how to prevent it",
        flags: [
            Flag(
                "ignore", "CODE", "accept the findings with this code, as printed after RISK or LOSS", need: .repeated),
            .json,
        ] + Flag.cluster,
        details: """
            The exit code is 0 if all nodes have answered and nothing was found, otherwise 1.
            A client stays in the list for ten minutes after it has disconnected.

            Example: holdfast doctor --ignore no-backup
            """
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments)
        let report = try admin.get("/doctor")
        let ignored = arguments.all("ignore")
        let findings = (report["findings"]?.elements ?? []).filter { !ignored.contains($0["code"]?.text ?? "") }
        let missing = report["missing"]?.elements ?? []
        for node in missing { Console.error("node \(node.encoded) has not answered, so its clients are not checked") }
        if report["cut"]?.flag == true { Console.error("there are more findings than the list can show") }
        let sections = (report["places"]?.elements ?? []).map { place in
            let own = findings.filter { $0["place"] == place["name"] }.map(lines(ofFinding:)).joined()
            return "\(QueueText.cell(place["name"]))\n\(own.isEmpty ? "  Nothing found.\n" : own)"
                + "  A broker cannot see: \(QueueText.cell(place["unseen"]))\n\n"
        }
        let total = "\(NumberText.count(Int64(findings.count), "finding")) (handbook: Use/WhereMessagesGetLost.md)\n"
        let rest: [(String, JSONValue)] = ["missing", "cut", "places"].map { ($0, report[$0] ?? .null) }
        _ = try admin.print(.object([("findings", .array(findings))] + rest), or: sections.joined() + total)
        return findings.isEmpty && missing.isEmpty ? 0 : 1
    }

    private static func lines(ofFinding finding: JSONValue) -> String {
        let cell = { (name: String) in QueueText.cell(finding[name]) }
        let counts = [("lost", "Lost"), ("autoAcked", "Auto-acked")].filter { finding[$0.0]?.int != nil }
            .map { " \($0.1) so far: \(cell($0.0))." }
        let title = finding["lost"]?.int ?? 0 > 0 ? "LOSS" : "RISK"
        return "  \(title) \(cell("code")): \(cell("text"))\(counts.joined())\n       Fix: \(cell("fix"))\n"
    }
}

import HoldfastBytes
import HoldfastReports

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
        var report = try admin.get("/doctor")
        let ignored = arguments.all("ignore")
        let findings = report.findings.filter { !ignored.contains($0.code) }
        let missing = report.missing
        for node in missing { Console.error("node \(node) has not answered, so its clients are not checked") }
        if report.cut { Console.error("there are more findings than the list can show") }
        let sections = report.places.map { place in
            let own = findings.filter { $0.place == place.name }.map(lines(ofFinding:)).joined()
            return "\(place.cell(\.name))\n\(own.isEmpty ? "  Nothing found.\n" : own)"
                + "  A broker cannot see: \(place.cell(\.unseen))\n\n"
        }
        let total = "\(NumberText.count(Int64(findings.count), "finding")) (handbook: Concepts/WhereMessagesGetLost.md)\n"
        report.findings = findings
        _ = try admin.print(report.selecting([\.findings, \.missing, \.cut, \.places]), or: sections.joined() + total)
        return findings.isEmpty && missing.isEmpty ? 0 : 1
    }

    private static func lines(ofFinding finding: Report<FindingFields>) -> String {
        let cell = finding.cell
        let counts = [("Lost", finding.lost), ("Auto-acked", finding.autoAcked)].compactMap { title, count in
            count.map { " \(title) so far: \($0)." }
        }
        let title = finding.lost ?? 0 > 0 ? "LOSS" : "RISK"
        return "  \(title) \(cell(\.code)): \(cell(\.text))\(counts.joined())\n       Fix: \(cell(\.fix))\n"
    }
}

import HoldfastBytes
import HoldfastReports

extension Command {
    static let doctor = Command(
        "doctor", "find risks of message loss and suggest fixes",
        flags: [
            Flag(
                "ignore", "CODE", "ignore findings with this code, as printed after RISK or LOSS", need: .repeated),
            .json,
        ] + Flag.cluster,
        details: """
            The exit code is 0 if all nodes responded and there are no findings, and 1 otherwise. A client remains
            listed for ten minutes after it disconnects.
            """,
        examples: ["holdfast doctor", "holdfast doctor --ignore no-backup"]
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments)
        var report = try admin.get("/doctor")
        let ignored = arguments.all("ignore")
        let findings = report.findings.filter { !ignored.contains($0.code) }
        let missing = report.missing
        for node in missing { Console.error("node \(node) did not respond, so its clients were not checked") }
        if report.cut { Console.error("there are more findings than the list can show") }
        let sections = report.places.map { place in
            let own = findings.filter { $0.place == place.name }.map(lines(ofFinding:)).joined()
            return "\(place.cell(\.name))\n\(own.isEmpty ? "  Nothing found.\n" : own)"
                + "  Not visible to a broker: \(place.cell(\.unseen))\n\n"
        }
        let total =
            "\(NumberText.count(Int64(findings.count), "finding")) (handbook: Concepts/WhereMessagesGetLost.md)\n"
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

import HoldfastBytes
import HoldfastReports

extension Command {
    static let limits = Command(
        "limits", "show each limit, its use, and its largest user", flags: [.json] + Flag.cluster,
        details: """
            SHARE is the most that this user may have now. It falls when other users take more.

            If each node has a table of its own, the row shows the node with the largest use.
            With --json, each limit has its ten largest users.
            """
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments)
        let list = try admin.get("/limits")
        list.warnOfMissingNodes()
        let limits = list.limits
        let titles = ["NAME", "WHERE", "LIMIT", "USED", "LARGEST USER", "HAS", "SHARE"]
        return try admin.print(limits, or: TextTable(rows: [titles] + limits.map(cells(ofLimit:))).text)
    }

    private static func cells(ofLimit limit: Report<LimitFields>) -> [String] {
        func amount(_ number: Int64?) -> String {
            guard let number else { return "-" }
            return limit.unit == "bytes" ? NumberText.bytes(number) : NumberText.grouped(Int(number))
        }
        let largest = limit.largestOwners.first
        let isOnNode = limit.scope == "node" && largest != nil
        return [
            limit.cell(\.name), isOnNode ? "node \(limit.cell(\.node))" : limit.cell(\.scope),
            amount(limit.limit), amount(limit.used), largest?.cell(\.owner) ?? "-", amount(largest?.used),
            amount(largest?.share),
        ]
    }
}

import HoldfastBytes
import HoldfastReports

extension Command {
    static let limits = Command(
        "limits", "show resource limits, their usage and their largest users", flags: [.json] + Flag.cluster,
        details: """
            QUOTA is the most that the user can currently have. It shrinks as other users take more.

            For a per-node limit, the row shows the node with the highest usage. With --json, each limit lists its ten
            largest users.
            """,
        examples: ["holdfast limits"]
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments)
        let list = try admin.get("/limits")
        list.warnOfMissingNodes()
        let limits = list.limits
        let titles = ["NAME", "WHERE", "LIMIT", "USED", "LARGEST USER", "HAS", "QUOTA"]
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
            amount(largest?.quota),
        ]
    }
}

import HoldfastBytes
import HoldfastReports
import HoldfastSystemIO

/// The cluster's colour and its alarms, as a node has judged them. Commands show it, and judge nothing themselves.
struct Verdict {

    let overview: Report<OverviewFields>

    var isRed: Bool { overview.health == "red" }
    var document: Document { overview.selecting([\.health, \.summary, \.alarms, \.notices]).document }
    var headline: String { "\(overview.cell(\.health)): \(overview.cell(\.summary))\n" }

    /// Each alarm and notice with its advice, and its section of the handbook.
    var lines: String {
        [("ALARM", overview.alarms), ("NOTICE", overview.notices)].flatMap { title, alarms in
            alarms.map {
                "\(title): \($0.cell(\.text)) \($0.cell(\.advice)) "
                    + "(handbook: Operations/Troubleshooting.md#\($0.cell(\.code)))\n"
            }
        }.joined()
    }

    /// Asks one node, which asks the others. Returns nil, and says why, if there is no verdict in time.
    static func ask(_ address: AdminAddress, token: AdminToken?, timeoutMilliseconds: Int) -> Verdict? {
        let path = AdminNodes.apiPrefix + "/overview"
        switch ClusterStatus.query(address, path, token, timeoutMilliseconds) {
        case .responded(_, let overview): return Verdict(overview: Report(json: overview))
        case .refused(_, let response): Console.error("the alarms are not known: \(response.message)")
        case .unreachable(_, let reason): Console.error("the alarms are not known: \(reason)")
        case .unreachableMember, .emptyMember: break
        }
        return nil
    }
}

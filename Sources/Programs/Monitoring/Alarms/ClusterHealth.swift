import HoldfastAdminCore
import HoldfastBytes
import HoldfastReports

/// The one verdict about a cluster. Its colour is the highest `Alarm.Level` of the alarms that are not notices.
package struct ClusterHealth {
    /// Alarms that set the colour, the red ones first.
    private let alarms: [Alarm]
    private let notices: [Alarm]
    private let nodeCount: Int
    /// Status of the spool; nil unless this node runs as a spool.
    private let spool: Report<SpoolFields>?

    package init(_ all: [Alarm], nodeCount: Int, spool: Report<SpoolFields>? = nil) {
        let serious = all.filter { !$0.code.isNotice }
        alarms = serious.filter { $0.level == .red } + serious.filter { $0.level != .red }
        notices = all.filter(\.code.isNotice)
        self.nodeCount = nodeCount
        self.spool = spool
    }

    package var document: Report<OverviewFields> {
        // The API has the members of a notice's subject at its top level, too.
        let rows = notices.map { $0.report.document + Document($0.report.json(\.subject)) }
        let colour = alarms.first?.level.rawValue ?? "green"
        return [\.health: colour, \.summary: summary, \.alarms: alarms, \.notices: rows]
    }

    private var summary: String {
        if let first = alarms.first { return first.text + (areClientsServed ? " Clients are still being served." : "") }
        if let spool {
            let count = spool.backlog?.records ?? 0
            return "This is a spool, and it is delivering to its cluster. \(count.grouped) records are waiting on this "
                + "machine's disk."
        }
        let nodes = nodeCount == 1 ? "the only node is up" : "all \(nodeCount) nodes are up"
        if notices.isEmpty { return "The cluster is healthy: \(nodes)." }
        return "No alarms, and \(nodes). There \(notices.count == 1 ? "is 1 notice" : "are \(notices.count) notices")."
    }

    /// Whether the alarms rule out that writes are refused or messages are held back.
    private var areClientsServed: Bool {
        let impaired = Set(alarms.filter { $0.code.effect == .impairsNode }.map(\.node))
        return impaired.count <= (nodeCount < 3 ? 0 : 1)
            && alarms.allSatisfy { $0.level == .yellow && [.none, .impairsNode].contains($0.code.effect) }
    }
}

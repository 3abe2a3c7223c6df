import HoldfastAdminCore
import HoldfastBytes
import HoldfastReports

/// The one verdict about a cluster. Its colour is the highest `Alarm.Level` of the alarms that are no incidents.
package struct ClusterHealth {
    /// Alarms that set the colour, the red ones first.
    private let alarms: [Alarm]
    private let incidents: [Alarm]
    private let nodeCount: Int
    /// Status of the spool; nil unless this node runs as a spool.
    private let spool: Report<SpoolFields>?

    package init(_ all: [Alarm], nodeCount: Int, spool: Report<SpoolFields>? = nil) {
        let serious = all.filter { !$0.code.isIncident }
        alarms = serious.filter { $0.level == .red } + serious.filter { $0.level != .red }
        incidents = all.filter(\.code.isIncident)
        self.nodeCount = nodeCount
        self.spool = spool
    }

    package var document: Report<OverviewFields> {
        // The API has the members of an incident's subject at its top level, too.
        let rows = incidents.map { $0.report.document + Document($0.report.json(\.subject)) }
        let colour = alarms.first?.level.rawValue ?? "green"
        return [\.health: colour, \.summary: summary, \.alarms: alarms, \.incidents: rows]
    }

    private var summary: String {
        if let first = alarms.first { return first.text + (first.level == .red ? "" : " Clients are still served.") }
        if let spool {
            let count = spool.waiting?.records ?? 0
            return "This is a spool, and it delivers to its cluster. \(count) records wait on this machine's disk."
        }
        let nodes = nodeCount == 1 ? "the only node is up" : "all \(nodeCount) nodes are up"
        if incidents.isEmpty { return "Everything is all right: \(nodes)." }
        return (incidents.count == 1 ? "1 problem needs" : "\(incidents.count) problems need")
            + " attention, although \(nodes)."
    }
}

import HoldfastBytes
import HoldfastCLICore
import HoldfastReports

/// Text of `holdfast spool status`, made from the member "spool" of `/status`.
enum SpoolText {
    static func page(_ spool: Report<SpoolFields>) -> String {
        func size(_ value: Int64) -> String { NumberText.bytes(value) }
        let refused = spool.refused
        guard let backlog = spool.backlog else { return "the spool is starting, and its backlog is not known yet\n" }
        var rows = [["cluster", state(spool) + (spool.cluster.map { " (id \($0))" } ?? "")]]
        rows += spool.problems.map { ["problem", $0] }
        rows.append(["acknowledged by", acknowledgement(spool)])
        rows.append(["backlog", "\(backlog.records.grouped) records, \(size(backlog.bytes))"])
        if backlog.records != 0 {
            rows.append(["oldest", Duration.milliseconds(backlog.oldestMs).readable])
            let estimate = spool.secondsUntilEmpty.map { Duration.seconds($0).readable }
            rows.append(["empty in", estimate ?? "unknown: the backlog is not shrinking"])
        }
        rows.append(["delivering", "\(spool.recordsPerSecond.grouped) records per second"])
        let fullness = spool.full ? "; FULL: producers are refused and will retry" : ""
        rows.append(["files", "\(size(spool.logBytes)) of \(size(spool.maxBytes))\(fullness)"])
        let location = refused.records == 0 ? "" : ", in the spool's topic \(refused.topic)"
        rows.append(["refused", "\(refused.records.grouped) records\(location)"])
        if let reason = refused.lastReason { rows.append(["last refusal", reason]) }
        if refused.records != 0 {
            let location = "\(refused.topic) --bootstrap \(spool.listen)"
            rows.append(["to read them", "holdfast consume \(location)"])
        }
        rows += spool.names.map { ["progress is in", $0] }
        return TextTable(rows: rows).text
    }

    private static func state(_ spool: Report<SpoolFields>) -> String {
        if spool.delivering { return "reachable" }
        return spool.reachable ? "reachable, but some records cannot be delivered" : "not reachable"
    }

    private static func acknowledgement(_ spool: Report<SpoolFields>) -> String {
        if spool.acknowledgedBy == "cluster" { return "the cluster: it has stored or refused the record" }
        if spool.acknowledgedBy == "mixed" {
            return "this machine's disk alone (fsynced) for the blocked partitions; the cluster for the others"
        }
        let end = spool.through ? ", until the spool has caught up" : ""
        return "this machine's disk alone (fsynced)\(end)"
    }
}

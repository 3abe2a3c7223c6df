import HoldfastBytes
import HoldfastCLICore

/// Text of `holdfast spool status`, made from the member "spool" of `/status`.
enum SpoolText {
    static func page(_ spool: JSONValue) -> String {
        func count(_ value: JSONValue?) -> String { NumberText.grouped(Int(value?.int ?? 0)) }
        func size(_ value: JSONValue?) -> String { NumberText.bytes(value?.int ?? 0) }
        let waiting = spool["waiting"] ?? .null
        let refused = spool["refused"] ?? .null
        if waiting == .null { return "the spool is starting, and does not know yet what waits\n" }
        var rows = [["cluster", state(spool) + (spool["cluster"]?.text.map { " (id \($0))" } ?? "")]]
        rows += spool["problems"]?.elements.map { ["problem", $0.text ?? ""] } ?? []
        rows.append(["acknowledged by", acknowledgement(spool)])
        rows.append(["waiting", "\(count(waiting["records"])) records, \(size(waiting["bytes"]))"])
        if waiting["records"]?.int != 0 {
            let seconds = (waiting["oldestMs"]?.int ?? 0).converted(from: .milliseconds, to: .seconds)
            rows.append(["oldest", duration(seconds)])
            let estimate = spool["secondsUntilEmpty"]?.int.map(duration)
            rows.append(["empty in", estimate ?? "unknown: the backlog does not shrink"])
        }
        rows.append(["delivering", "\(count(spool["recordsPerSecond"])) records a second"])
        let fullness = spool["full"]?.flag == true ? "; FULL: producers are refused and try again" : ""
        rows.append(["files", "\(size(spool["logBytes"])) of \(size(spool["maxBytes"]))\(fullness)"])
        let location = refused["records"]?.int == 0 ? "" : ", in the spool's topic \(refused["topic"]?.text ?? "")"
        rows.append(["refused", "\(count(refused["records"])) records\(location)"])
        if let reason = refused["lastReason"]?.text { rows.append(["last refusal", reason]) }
        if refused["records"]?.int != 0 {
            let location = "\(refused["topic"]?.text ?? "") --bootstrap \(spool["listen"]?.text ?? "")"
            rows.append(["to read them", "holdfast consume \(location)"])
        }
        rows += spool["names"]?.elements.map { ["progress is in", $0.text ?? ""] } ?? []
        return TextTable(rows: rows).text
    }

    private static func state(_ spool: JSONValue) -> String {
        if spool["delivering"]?.flag == true { return "reachable" }
        return spool["reachable"]?.flag == true ? "reachable, but some records cannot be delivered" : "not reachable"
    }

    private static func acknowledgement(_ spool: JSONValue) -> String {
        if spool["acknowledgedBy"]?.text == "cluster" { return "the cluster: it has stored or refused the record" }
        if spool["acknowledgedBy"]?.text == "mixed" {
            return "this machine's disk alone (fsynced) for the partitions that wait; the cluster for the others"
        }
        let end = spool["through"]?.flag == true ? ", until the spool has caught up" : ""
        return "this machine's disk alone (fsynced)\(end)"
    }

    private static func duration(_ seconds: Int64) -> String {
        if seconds < 120 { return "\(seconds) s" }
        let minutes = seconds.converted(from: .seconds, to: .minutes)
        let hours = minutes.converted(from: .minutes, to: .hours)
        if hours < 2 { return "\(minutes) min" }
        return "\(hours) h \(minutes - hours.converted(from: .hours, to: .minutes)) min"
    }
}

import HoldfastBytes
import HoldfastReports

/// Formats the message counts of a queue or a group for people. The verdict comes from the server.
enum MessageCountText {
    /// Figures that add up to `stored`, with their fields in the admin API.
    private static var parts: [(String, Report<MessageCountFields>.Member<Int64>)] {
        [
            ("done", \.done), ("auto-acked", \.autoAcked), ("in the backlog", \.backlog), ("in flight", \.inFlight),
            ("retrying", \.retrying), ("becoming dead letters", \.deadPending), ("pending", \.pending),
            ("dead", \.dead), ("dropped", \.dropped), ("missed", \.missed), ("skipped", \.skipped),
            ("unverified", \.unverified),
        ]
    }

    /// The state in a few words, for a table.
    static func state(of counts: Report<MessageCountFields>?) -> String { counts?.cell(\.text) ?? "-" }

    /// The state, its cause, and the figures that are not 0; empty if `counts` is nil.
    static func lines(of counts: Report<MessageCountFields>?) -> String {
        guard let counts else { return "" }
        // The state "No consumers" says the same as its blocker.
        let blocker = counts.state == "no-consumers" ? nil : counts.blocker
        let cause = blocker.map { " " + $0.text.printable } ?? ""
        let shown = parts.filter { counts[$0.1] > 0 }.map { "\(counts[$0.1].grouped) \($0.0)" }
        var figures = "\(counts.cell(\.stored)) stored"
        if !shown.isEmpty { figures += " = " + shown.joined(separator: " + ") }
        if counts.refused > 0 { figures += "; \(counts.refused.grouped) refused" }
        return "\(state(of: counts)).\(cause)\n\(figures)\n"
    }
}

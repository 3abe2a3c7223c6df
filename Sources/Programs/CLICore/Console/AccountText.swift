import HoldfastBytes
import HoldfastReports

/// Formats the account of a queue or a group for people. The verdict comes from the server.
enum AccountText {
    /// Figures that add up to `stored`, with their fields in the admin API.
    private static var parts: [(String, Report<MessageCountFields>.Member<Int64>)] {
        [
            ("done", \.done), ("auto-acked", \.autoAcked), ("waiting", \.waiting), ("in flight", \.inFlight),
            ("retrying", \.retrying), ("becoming dead letters", \.deadPending), ("waiting for room", \.waitingForRoom),
            ("dead", \.dead), ("dropped", \.dropped), ("missed", \.missed), ("skipped", \.skipped),
            ("unverified", \.unverified),
        ]
    }

    /// The state in a few words, for a table.
    static func state(of account: Report<MessageCountFields>?) -> String { account?.cell(\.text) ?? "-" }

    /// The state, its cause, and the figures that are not 0; empty without an account.
    static func lines(of account: Report<MessageCountFields>?) -> String {
        guard let account else { return "" }
        // The state "No consumers" says the same as its blocker.
        let blocker = account.state == "no-consumers" ? nil : account.blocker
        let cause = blocker.map { " " + $0.text.printable } ?? ""
        let shown = parts.filter { account[$0.1] > 0 }.map { "\(account[$0.1]) \($0.0)" }
        var figures = "\(account.cell(\.stored)) stored"
        if !shown.isEmpty { figures += " = " + shown.joined(separator: " + ") }
        if account.refused > 0 { figures += "; \(account.refused) refused" }
        return "\(state(of: account)).\(cause)\n\(figures)\n"
    }
}

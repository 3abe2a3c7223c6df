import HoldfastBytes

/// Formats the account of a queue or a group for people. The verdict comes from the server.
enum AccountText {
    /// Figures that add up to `stored`, with their fields in the admin API.
    private static let parts = [
        ("done", "done"), ("auto-acked", "autoAcked"), ("waiting", "waiting"), ("in flight", "inFlight"),
        ("retrying", "retrying"),
        ("becoming dead letters", "deadPending"), ("waiting for room", "waitingForRoom"), ("dead", "dead"),
        ("dropped", "dropped"), ("missed", "missed"), ("skipped", "skipped"), ("unverified", "unverified"),
    ]

    /// The state in a few words, for a table.
    static func state(of subject: JSONValue?) -> String { QueueText.cell(subject?["account"]?["text"]) }

    /// The state, its cause, and the figures that are not 0; empty if `subject` has no account.
    static func lines(of subject: JSONValue?) -> String {
        guard let account = subject?["account"] else { return "" }
        // The state "No consumers" says the same as its blocker.
        let blocker = account["state"]?.text == "no-consumers" ? nil : account["blocker"]
        let cause = blocker?["text"]?.text.map { " " + $0.printable } ?? ""
        let shown = parts.filter { account[$0.1]?.int ?? 0 > 0 }.map { "\(QueueText.cell(account[$0.1])) \($0.0)" }
        var figures = "\(QueueText.cell(account["stored"])) stored"
        if !shown.isEmpty { figures += " = " + shown.joined(separator: " + ") }
        if let refused = account["refused"]?.int, refused > 0 { figures += "; \(refused) refused" }
        return "\(state(of: subject)).\(cause)\n\(figures)\n"
    }
}

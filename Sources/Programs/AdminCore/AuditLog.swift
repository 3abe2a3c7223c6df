import HoldfastAccess
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastSystemIO

/// Writes the audit trail to the node's log. Only the event loop uses it.
///
/// Refusals have the logger's limits for each event and host. Changes have a separate limit for each user and action.
/// So one user's flood hides no change by another user, and no change of another kind.
package final class AuditLog {
    private struct Source: Hashable {
        var user: ByteString
        let action: String
        let isTrusted: Bool
    }

    /// Number of lines that a source may log at once.
    static let burst = 1000
    /// Number of lines that a source gets back in each period.
    static let refill = 100
    package static let period = Duration.seconds(10)
    /// Number of sources above which further users share a budget. A client may be able to create any number of users.
    static let maximumSources = 100

    private let logger: LineLogger
    private var usages: [Source: (lines: Int, suppressed: Int)] = [:]
    private var periodEnd = Instant.zero
    private var counts: [AuditEvent.Kind: UInt64] = [:]
    private(set) var suppressedChanges: UInt64 = 0

    package init(_ logger: LineLogger) { self.logger = logger }

    /// Logs an event. A token or an administrator `isTrusted`, and never shares its budget.
    package func record(_ event: AuditEvent, isTrusted: Bool = false) {
        counts[event.kind, default: 0] += 1
        let source = Source(user: event.user, action: event.action, isTrusted: isTrusted)
        if event.kind == .change, !admit(source) { return }
        let fields: LogFields = [
            "address": event.host, "user": event.user, "listener": event.listener, "action": event.action,
            "resource": event.resource, "details": event.details,
        ]
        let name = event.kind.rawValue
        if event.kind == .change { logger.audit(name, fields) } else { logger.warning(name, fields) }
    }

    private func admit(_ own: Source) -> Bool {
        var source = own
        if !own.isTrusted, usages[own] == nil, usages.count >= Self.maximumSources { source.user = "(others)" }
        if usages[source]?.lines == Self.burst {
            usages[source]?.suppressed += 1
            suppressedChanges += 1
            return false
        }
        usages[source, default: (0, 0)].lines += 1
        return true
    }

    package func tick(now: Instant) {
        guard now >= periodEnd else { return }
        periodEnd = now + Self.period
        endPeriod()
    }

    /// Logs how many changes were left out, and refills the budgets.
    package func endPeriod() {
        for (source, usage) in usages where usage.suppressed > 0 {
            let fields: LogFields = ["user": source.user, "action": source.action, "count": usage.suppressed]
            logger.audit("changes were omitted", fields)
        }
        usages = usages.compactMapValues { $0.lines > Self.refill ? ($0.lines - Self.refill, 0) : nil }
    }

    package func report(to page: inout MetricsPage) {
        for kind in AuditEvent.Kind.allCases {
            page.counter(
                "holdfast_audit_events_total", "audit events, including those not logged", counts[kind] ?? 0,
                labels: "kind=\"\(kind)\"")
        }
        page.counter("holdfast_audit_left_out_changes_total", "changes omitted from the audit log", suppressedChanges)
    }
}

extension AuditLog {
    /// Parameters of HTTP requests that may be logged. Any other one could hold a secret or a message.
    private static let loggedParameters: Set<ByteString> = [
        "partition", "partitions", "settings", "to", "time", "peer", "type", "arguments", "pattern", "definition",
        "tags", "users", "configure", "write", "read", "offset", "kind", "limit", "dryRun", "withQueues",
    ]

    package static func details(_ parameters: [(ByteString, JSONValue)]) -> String {
        parameters.filter { loggedParameters.contains($0.0) }.map { "\($0.0)=\($0.1.encoded)" }.joined(separator: " ")
    }

    /// The parameters that name what a request of the admin API changes.
    package static func resource(_ parameters: [(ByteString, JSONValue)]) -> String {
        let keys: [ByteString] = ["name", "topic", "queue", "exchange", "vhost", "node", "connection", "transactionId"]
        let parts = keys.compactMap { key in
            parameters.first { $0.0 == key }.map { "\(key) '\($0.1.text ?? $0.1.encoded)'" }
        }
        return parts.isEmpty ? "the cluster" : parts.joined(separator: ", ")
    }
}

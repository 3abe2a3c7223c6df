import HoldfastBytes
import HoldfastGatewayCore

/// Alarms about groups whose members disagree. Only the leader has any.
extension AdminHandler {
    /// Time for which a conflict that skips no messages raises no alarm. A rolling deployment causes such a time.
    private static var deploymentTime: Duration { .minutes(10) }

    /// Current and recent conflicts, sorted by group.
    var groupConflicts: [GroupConflict] { hub.gateways.flatMap { $0.groupConflicts }.sorted { $0.group < $1.group } }

    /// Alarms of at most five groups.
    var conflictAlarms: [Alarm] {
        let lasting = groupConflicts.filter {
            $0.endedAt == nil && ($0.kind == .filters || hub.now - $0.since >= Self.deploymentTime)
        }
        return lasting.uniqued(by: \.group).prefix(5).map(Alarm.init)
    }
}

extension Alarm {
    init(_ conflict: GroupConflict) {
        let (effect, advice) =
            switch conflict.kind {
            case .filters:
                (
                    "Each skips messages that the other wants",
                    "Give all members the same filter, or use separate groups. To get the skipped messages, stop the "
                        + "group and rewind it with 'holdfast group reset-offsets', which repeats the others, too."
                )
            case .topics:
                (
                    "Nobody reads that member's share of the topic's partitions",
                    "Give all members the same topics, or use separate groups."
                )
            case .clientID:
                (
                    "They consume the same partitions, share their locks, and overwrite each other's offsets",
                    "Give each process its own instance name."
                )
            case .protocols: ("They overwrite each other's offsets", "Use a separate group for each protocol.")
            }
        let subject = Subject(kind: .group, name: conflict.group)
        let end = conflict.endedAt == nil ? "" : " That has ended, but the skipped messages were not delivered."
        self.init(
            code: .groupConflict, subject: subject, text: "\(subject.title) \(conflict.detail). \(effect).\(end)",
            advice: advice)
    }
}

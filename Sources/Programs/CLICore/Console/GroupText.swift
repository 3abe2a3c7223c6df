import HoldfastBytes
import HoldfastReports

/// Formats the admin API's groups and pending messages for people.
enum GroupText {

    static func page(ofGroup group: Report<GroupFields>) -> String {
        let cell = group.cell
        let members = group.members
        let progress = group.progress
        var text =
            "group '\(cell(\.name))': \(cell(\.state)), protocol \(cell(\.protocol)), "
            + NumberText.count(members.count, "member") + "\n"
        text += MessageCountText.lines(of: group.counts)
        if group.fromLeader == false { text += "No leader has responded, so this may be out of date.\n" }
        if group.retries != nil {
            if group.shared == nil || group.retries != 0 { text += "retries due: \(cell(\.retries)); " }
            text +=
                "dead letters: \(cell(\.deadLetters))"
                + (group.deadLetterTopic.map { " (topic \($0))" } ?? "") + "\n"
        }
        if let counts = group.shared {
            text += lines(ofShared: counts, progress) + "\n"
            text += TextTable(group.allSettings, [("SETTING", \.name), ("VALUE", \.value)]).text
        } else if !progress.isEmpty {
            var columns: [Report<GroupPartitionFields>.Column] = [
                ("TOPIC", \.topic), ("PARTITION", \.partition), ("COMMITTED", \.committed), ("END", \.end),
                ("LAG", \.lag),
            ]
            if group.retries == nil {
                columns.append(("MEMBER", \.member))
            } else {
                columns.append(("LOCKED BY", \.lockedBy))
            }
            text += "\n" + TextTable(progress, columns).text
        }
        guard !members.isEmpty else { return text }
        let rows = members.map { member -> [String] in
            let subscriptions = member.subscriptions?.map {
                "\($0.cell(\.topic)) (\($0.cell(\.filter)))"
            }
            return member.cells(\.id, \.host, \.mode)
                + [subscriptions?.joined(separator: ", ") ?? "-"]
        }
        return text + "\n" + TextTable(rows: [["MEMBER", "HOST", "MODE", "SUBSCRIPTIONS"]] + rows).text
    }

    /// Messages and alarms of a group with subscriptions.
    private static func lines(ofShared counts: Report<SubscriptionFields>, _ progress: [Report<GroupPartitionFields>])
        -> String
    {
        let cell = counts.cell
        var text = "backlog: \(cell(\.backlog)); in flight: \(cell(\.inFlight)); retrying: \(cell(\.retrying))\n"
        if counts.atLimit {
            text += "ALARM: a partition has too many unacknowledged messages, and is delivering only retries\n"
        }
        if counts.deadLetterProblem != nil {
            text += "ALARM: \(cell(\.deadPending)) dead letters cannot be stored: \(cell(\.deadLetterProblem))\n"
        }
        if counts.filtered > 0 {
            text += "skipped by a filter, since the last leader change: \(cell(\.filtered))\n"
        }
        let rows = progress.map { row in
            row.cells(\.topic, \.partition, \.committed, \.end, \.lag)
                + (row.shared ?? .absent).cells(\.backlog, \.inFlight, \.retrying)
        }
        let titles = ["TOPIC", "PARTITION", "DONE BEFORE", "END", "LAG", "BACKLOG", "IN FLIGHT", "RETRYING"]
        return text + "\n" + TextTable(rows: [titles] + rows).text
    }

    /// Numbers of the delayed and half messages; empty if no message waits.
    static func lines(ofPending pending: Report<PendingFields>?) -> String {
        guard let pending, max(pending.delayed, pending.open, pending.parked) > 0 else { return "" }
        return "\ndelayed messages: \(pending.delayed.grouped); "
            + "half messages: \(pending.open.grouped) open, \(pending.parked.grouped) parked\n"
    }
}

import HoldfastBytes
import HoldfastKafkaImport

extension ImportPlan {
    /// Things of the source that the import leaves behind.
    private var omissions: [String] {
        var lines = ["users and their passwords, ACLs, quotas, and the settings of brokers and groups"]
        if !vendorTopics.isEmpty { lines.append("topics that the source writes for itself: \(vendorTopics.summary)") }
        if !unselectedGroups.isEmpty { lines.append("groups that are not selected: \(unselectedGroups.summary)") }
        let settings = Dictionary(grouping: topics.filter { !$0.skippedSettings.isEmpty }, by: \.skippedSettings)
        return lines
            + settings.map { "the settings \($0.joined(separator: ", ")) of \($1.map(\.name).summary)" }.sorted()
    }

    private var space: String {
        guard let neededBytes, let freeBytes else { return "unknown" + (sizeProblem.map { " (\($0))" } ?? "") }
        return "each node needs \(NumberText.bytes(neededBytes)) more, and the fullest has "
            + "\(NumberText.bytes(freeBytes)) free; " + (fits == true ? "that fits" : "that does not fit")
    }

    var text: String {
        let rows = topics.map { topic in
            [
                topic.name, "\(topic.partitions)",
                topic.bytes.map { (topic.isEstimate ? "about " : "") + NumberText.bytes($0) } ?? "-",
                topic.isResumed ? "resumed" : "new",
            ]
        }
        var lines = ["source: cluster \(sourceID.printable)"]
        if !rows.isEmpty {
            lines.append("\n" + TextTable(rows: [["TOPIC", "PARTITIONS", "SIZE", "IMPORT"]] + rows).text)
        }
        if !finishedTopics.isEmpty { lines.append("already finished: \(finishedTopics.summary)") }
        lines.append("groups: " + (groups.isEmpty ? "none" : groups.summary.printable))
        lines.append("disk space: " + space)
        if !changes.isEmpty { lines += ["change before the cutover:"] + changes.map { "  " + $0.printable } }
        return (lines + ["not copied:"] + omissions.map { "  " + $0.printable }).joined(separator: "\n")
    }

    var document: Document {
        let rows = topics.map { topic -> Document in
            [
                "name": topic.name, "partitions": topic.partitions, "bytes": topic.bytes, "resumed": topic.isResumed,
                "estimated": topic.isEstimate, "skippedSettings": topic.skippedSettings,
            ]
        }
        return [
            "event": "plan", "source": sourceID, "topics": rows, "finishedTopics": finishedTopics, "groups": groups,
            "unselectedGroups": unselectedGroups, "shareGroups": shareGroups, "neededBytes": neededBytes,
            "freeBytes": freeBytes, "fits": fits, "notCopied": omissions, "changes": changes,
        ]
    }
}

import Broker
import Bytes
import Node

/// Figures about consumer groups, from the state that this node has applied.
extension HoldfastServer {
    /// Adds the metrics of the first groups, on the leader only: the state of another node may be older.
    func groupMetrics(into page: inout MetricsPage) {
        guard node.replica.isLeader else { return }
        let broker = node.replica.broker
        // A name is repeated for each partition, and may have 32 KiB.
        let groups = broker.allGroups.filter { $0.name.utf8.count <= 255 }.sorted { $0.name < $1.name }
            .prefix(configuration.groupsInMetrics)
        for group in groups {
            page.gauge(
                "holdfast_group_members", "members of a consumer group", group.memberCount,
                labels: "group=\"\(MetricsPage.escaped(group.name))\"")
        }
        for group in groups {
            for offset in broker.offsets(ofGroup: group.name) {
                guard let lag = api.lag(behind: offset), let topic = broker.topic(number: offset.key.topic) else {
                    continue
                }
                page.gauge(
                    "holdfast_group_lag", "records of a partition that a group has not yet committed", lag,
                    labels: "group=\"\(MetricsPage.escaped(group.name))\",topic=\"\(topic.name)\","
                        + "partition=\"\(offset.key.partition)\"")
            }
        }
        var sums: [(labels: String, lag: GroupLag)] = []
        for group in groups {
            var offsets = broker.offsets(ofGroup: group.name)[...]
            while let topic = offsets.first?.key.topic {
                let own = offsets.prefix { $0.key.topic == topic }
                offsets = offsets.dropFirst(own.count)
                let name = broker.name(ofTopic: topic) ?? ""
                let labels = "group=\"\(MetricsPage.escaped(group.name))\",topic=\"\(name)\""
                sums.append((labels, api.lag(of: Array(own))))
            }
        }
        for (labels, lag) in sums {
            page.gauge("holdfast_group_topic_lag", "sum of a group's lag in a topic", lag.records, labels: labels)
        }
        for (labels, lag) in sums {
            guard let age = lag.milliseconds else { continue }
            page.gauge("holdfast_group_topic_lag_seconds", "age of the oldest unread batch", age / 1000, labels: labels)
        }
    }

    var groupsDocument: JSONValue {
        let broker = node.replica.broker
        return .array(broker.allGroups.sorted { $0.name < $1.name }.map { group in
            let offsets = broker.offsets(ofGroup: group.name)
            return .object([
                ("name", .string(group.name)),
                ("generation", .integer(Int64(group.membership?.epoch ?? group.generation.number))),
                ("members", .integer(Int64(group.memberCount))),
                ("partitions", .integer(Int64(offsets.count))),
                ("lag", .integer(offsets.reduce(0) { $0 + (api.lag(behind: $1) ?? 0) })),
            ])
        })
    }
}

extension MetricsPage {
    /// Escapes the value of a metric's label. It may contain text from clients, such as the name of a group.
    static func escaped(_ text: String) -> String {
        text.unicodeScalars.reduce(into: "") { escaped, scalar in
            switch scalar {
            case "\\": escaped += "\\\\"
            case "\"": escaped += "\\\""
            case "\n": escaped += "\\n"
            default: escaped.unicodeScalars.append(scalar)
            }
        }
    }
}

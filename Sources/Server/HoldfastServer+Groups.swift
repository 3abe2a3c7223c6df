import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Figures of consumer groups for `/metrics`. There may be very many, so another thread makes their text.
struct GroupMetrics: Sendable {
    fileprivate typealias PartitionLag = (topic: String, partition: UInt32, lag: GroupLag)

    /// In `lags`, the partitions of a topic are side by side.
    fileprivate var groups: [(name: String, members: Int, lags: [PartitionLag])] = []

    func add(to page: inout MetricsPage) {
        let labels = groups.map { "group=\"\(MetricsPage.escaped(ByteString($0.name)))\"" }
        for (group, labels) in zip(groups, labels) {
            page.gauge("holdfast_group_members", "members of a consumer group", group.members, labels: labels)
        }
        var sums: [(labels: String, lag: GroupLag)] = []
        for (group, labels) in zip(groups, labels) {
            for (topic, partition, lag) in group.lags {
                let labels = "\(labels),topic=\"\(topic)\""
                page.gauge(
                    "holdfast_group_lag", "records of a partition that a group has not yet committed", lag.records,
                    labels: "\(labels),partition=\"\(partition)\"")
                sums.append((labels, sums.last?.labels == labels ? sums.removeLast().lag + lag : lag))
            }
        }
        for (labels, lag) in sums {
            page.gauge("holdfast_group_topic_lag", "sum of a group's lag in a topic", lag.records, labels: labels)
        }
        for (labels, lag) in sums {
            guard let age = lag.milliseconds else { continue }
            let seconds = age.converted(from: .milliseconds, to: .seconds)
            page.gauge("holdfast_group_topic_lag_seconds", "age of the oldest unread batch", seconds, labels: labels)
        }
    }
}

/// Figures about consumer groups, from the state that this node has applied.
extension HoldfastServer {
    /// Measures the first groups, on the leader only: the state of another node may be older.
    func measureGroups(_ done: @escaping (GroupMetrics) -> Void) {
        guard node.replica.isLeader else { return done(GroupMetrics()) }
        api.sortGroupNames { [unowned self] all in
            // A name is repeated for each partition, and may have 32 KiB.
            let names = all.lazy.filter { $0.utf8.count <= 255 }.prefix(configuration.groupsInMetrics)
            var metrics = GroupMetrics()
            metrics.groups = names.compactMap(api.broker.group(named:)).map { ($0.name, $0.memberCount, []) }
            let offsets = metrics.groups.map { api.broker.offsets(ofGroup: $0.name) }
            let places = offsets.indices.lazy.flatMap { group in offsets[group].lazy.map { (group, $0) } }
            api.scans.run(places) { [unowned self] group, offset in
                guard let lag = api.lag(of: offset), let topic = api.broker.name(ofTopic: offset.key.topic) else {
                    return
                }
                metrics.groups[group].lags.append((topic, offset.key.partition, lag))
            } then: {
                done(metrics)
            }
        }
    }

    /// Calls `done` with the first groups by name, as `/status` shows them.
    func listGroups(limit: Int, _ done: @escaping ([Document]) -> Void) {
        guard api.broker.groupCount > 0 else { return done([]) }
        api.sortGroupNames { [unowned self] names in
            let groups = names.prefix(limit).compactMap(api.broker.group(named:))
            let offsets = groups.map { api.broker.offsets(ofGroup: $0.name) }
            let places = offsets.indices.lazy.flatMap { group in offsets[group].lazy.map { (group, $0) } }
            var lags = [Int64](repeating: 0, count: groups.count)
            api.scans.run(places) { [unowned self] group, offset in
                lags[group] += api.lag(behind: offset) ?? 0
            } then: {
                done(groups.enumerated().map { place, group in
                    [
                        "name": group.name.abbreviated,
                        "generation": group.membership?.epoch ?? group.generation.number,
                        "members": group.memberCount, "partitions": offsets[place].count, "lag": lags[place],
                    ]
                })
            }
        }
    }
}

extension MetricsPage {
    /// Escapes the value of a metric's label. Clients choose names, and different names must give different labels.
    static func escaped(_ name: ByteString) -> String {
        let lines = name.escaped.unicodeScalars.split(separator: "\n", omittingEmptySubsequences: false)
        let text = lines.map { String($0).printable }.joined(separator: "\n")
        return text.unicodeScalars.reduce(into: "") { escaped, scalar in
            switch scalar {
            case "\\": escaped += "\\\\"
            case "\"": escaped += "\\\""
            case "\n": escaped += "\\n"
            default: escaped.unicodeScalars.append(scalar)
            }
        }
    }
}

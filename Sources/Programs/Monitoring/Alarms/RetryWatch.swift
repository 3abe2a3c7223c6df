import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode

/// Looks again and again for groups whose retries nobody reads. Only the leader does, because it knows the members.
final class RetryWatch: AdminHandler {
    /// Time without a consumer after which the retries count as unread. A restart of the consumers takes less.
    static let patience = Duration.seconds(30)
    private static let maximumNamed = 5

    unowned let context: AdminContext
    private(set) var notices: [Alarm] = []
    /// Time since which each retry topic has had pending retries and no consumer.
    private var unreadSince: [UInt32: Instant] = [:]

    init(_ context: AdminContext) {
        self.context = context
        scans.repeatWithPauses { [weak self] in self?.scan(then: $0) }
    }

    private func scan(then done: @escaping () -> Void) {
        var found: [Alarm] = []
        var times: [UInt32: Instant] = [:]
        scans.run(replica.isLeader ? broker.topicNumbers : []) { [self] topic in
            // The report counts no Kafka consumers that commit offsets. They read no retry topic.
            guard let group = broker.owner(ofRetryTopic: topic).flatMap(group(named:)), let report = group.report,
                report.retries > 0, report.memberCount == 0
            else { return }
            let since = unreadSince[topic] ?? hub.now
            times[topic] = since
            guard hub.now - since >= Self.patience, found.count < Self.maximumNamed else { return }
            found.append(Self.notice(about: group, retries: report.retries))
        } then: { [self] in
            unreadSince = times
            notices = found
            done()
        }
    }

    private static func notice(about group: GroupView, retries: Int64) -> Alarm {
        let reason = group.memberCount > 0 ? "its members are Kafka consumers" : "it has no consumer"
        return Alarm(
            code: .retriesUnread, subject: .init(kind: .group, name: group.name),
            text: "Group '\(group.name.abbreviated)' has \(retries == 1 ? "1 retry" : "\(retries.grouped) retries") "
                + "that nobody is reading, because \(reason).",
            advice: "Start a RocketMQ consumer of the group. To discard the retries, move the group to the end of its "
                + "retry topic with 'holdfast group reset-offsets'.")
    }
}

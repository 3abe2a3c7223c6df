import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastQueues
import HoldfastReports

/// Reports of delayed and half messages.
extension AdminHandler {
    /// Numbers of the pending messages.
    package var pendingDocument: Report<PendingFields> {
        let counts = hub.pendingCounts
        return [
            \.delayed: counts.delayed, \.open: counts.open, \.parked: counts.parked, \.oldestOpen: counts.oldestOpen,
        ]
    }

    /// Names of the topics that refuse a pending message now, and the reasons. Only the leader knows any.
    private func refusals(_ counts: PendingCounts) -> [(topic: ByteString, reason: BrokerError)] {
        guard replica.isLeader, counts.delayed > 0 else { return [] }
        return counts.refusingTopics.filter { $0.until > hub.now }.compactMap { topic in
            broker.name(ofTopic: topic.number).map { ($0, topic.reason) }
        }
    }

    var pendingAlarms: [Alarm] {
        let counts = hub.pendingCounts
        var alarms: [Alarm] = []
        func raise(_ code: AlarmCode, _ text: String, _ advice: String, about subject: Alarm.Subject? = nil) {
            alarms.append(Alarm(code: code, subject: subject, text: text, advice: advice))
        }
        if counts.parked > 0 {
            raise(
                .halfMessagesParked,
                "\(counts.parked == 1 ? "1 half message is" : "\(counts.parked.grouped) half messages are") parked "
                    + "because no producer committed or rolled back in time.",
                "Run 'holdfast half list --parked'. Look each transaction up in the producer's database, and run "
                    + "'holdfast half commit', or 'holdfast half rollback' to discard the message.")
        }
        // From half of the limit on, one owner may have used up its quota.
        if counts.open >= replica.quotas.limits[.halfMessages] / 2 {
            raise(
                .halfMessagesFull,
                "\(counts.open.grouped) half messages are open, so the users with the most may be refused new ones.",
                "Run 'holdfast half list', and start the producers of the groups that it lists.")
        }
        for (topic, reason) in refusals(counts) {
            raise(
                .pendingMessageRefused, "Topic '\(topic)' is refusing a delayed or committed message: \(reason).",
                "Change the topic's settings with 'holdfast topic configure'. The message is kept and will be retried "
                    + "within an hour.", about: .init(kind: .topic, name: topic))
        }
        if replica.isLeader, counts.delayed > 0, let late = replica.queueEnvironment.postponingExchange,
            late.until > hub.now
        {
            raise(
                .delayedMessageWaits,
                "A due message of exchange '\(late.name.name.escaped)' is blocked because \(late.reason.rawValue).",
                "Fix the cause. The message is kept and will be retried within an hour.",
                about: .init(exchange: late.name))
        }
        return alarms
    }

    /// Adds the metrics of pending messages, on the leader only.
    func addPendingMetrics(to page: inout MetricsPage) {
        guard replica.isLeader else { return }
        let counts = hub.pendingCounts
        let age = counts.oldestOpen.map { max(hub.agreedMilliseconds - max($0, 0), 0) } ?? 0
        page.gauge("holdfast_delayed_messages", "delayed messages and retries not yet due", counts.delayed)
        page.gauge("holdfast_half_messages_open", "half messages awaiting commit or rollback", counts.open)
        page.gauge("holdfast_half_messages_parked", "half messages awaiting an operator's decision", counts.parked)
        page.gauge(
            "holdfast_half_messages_oldest_open_seconds", "age of the oldest open half message",
            age.converted(from: .milliseconds, to: .seconds))
        page.gauge(
            "holdfast_pending_refusing_topics", "topics rejecting a delayed or half message", refusals(counts).count)
        let events = counts.events
        for (name, help, count) in [
            ("delayed_messages_released", "delayed messages released to their topic", events.released),
            ("half_messages_committed", "half messages committed", events.committed),
            ("half_messages_rolled_back", "half messages rolled back", events.rolledBack),
            ("half_messages_checks", "transaction checks sent to producers", events.checks),
            ("half_messages_given_up", "half messages parked", events.parked),
            ("pending_dropped", "delayed and half messages dropped because their topic was deleted", events.dropped),
            ("pending_refusals", "rejections of a delayed or half message by its topic", events.refusals),
            ("pending_unreadable", "delayed and half messages that could not be decoded", events.unreadable),
        ] {
            page.counter("holdfast_\(name)_total", help, count)
        }
    }
}

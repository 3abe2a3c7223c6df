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

    /// Topics and exchanges whose due messages are postponed now. Only the leader knows any.
    private func postponements(_ counts: PendingCounts) -> [Postponement] {
        replica.isLeader && counts.delayed > 0
            ? replica.queueEnvironment.postponements.filter { $0.until > hub.now } : []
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
        for late in postponements(counts) {
            let reason = late.obstacle.text
            let promise = "The message is kept and will be retried within an hour."
            if let name = late.exchange {
                raise(
                    .delayedMessageWaits,
                    "A due message of exchange '\(name.name.escaped)' is blocked because \(reason).",
                    "Fix the cause. " + promise, about: .init(exchange: name))
            } else if let topic = broker.name(ofTopic: late.topic) {
                raise(
                    .pendingMessageRefused, "Topic '\(topic)' is refusing a delayed or committed message: \(reason).",
                    "Change the topic's settings with 'holdfast topic configure'. " + promise,
                    about: .init(kind: .topic, name: topic))
            }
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
            "holdfast_pending_refusing_topics", "topics rejecting a delayed or half message",
            postponements(counts).count { $0.exchange == nil && broker.hasTopic($0.topic) })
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

import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastConfiguration
import HoldfastGatewayCore

/// Alarms and metrics of lost messages. They come from the replicated state, so all nodes have the same.
extension AdminHandler {
    /// Maximum number of queues and groups that are named for each kind of loss.
    private static var namedLosses: Int { 5 }

    private func isWithinAlarmTime(_ time: Int64?) -> Bool {
        let duration = context.configuration.lossAlarmTime.wholeMilliseconds
        return duration > 0 && time ?? .min > hub.agreedMilliseconds - duration
    }

    /// Notice about evicted transactional ids. It names no user, like the alarms about limits.
    var evictionAlarms: [Alarm] {
        guard isWithinAlarmTime(broker.losses.forgotTransactionalIDsAt) else { return [] }
        return [
            Alarm(
                code: .producersForgotten,
                text: "A user has reached its quota for '\(Resource.evictedTransactions.definition.name)', so idle "
                    + "transactional ids were forgotten before their expiry. Their producers must restart.",
                advice: "'holdfast limits' shows the user. Let its clients reuse producers, or raise memory-bytes.")
        ]
    }

    /// Whether a loss is notable and recent, and its queue is not muted. Each drop by a queue's limit is notable.
    func raisesAlarm(_ loss: RecentLosses.Entry) -> Bool {
        guard isWithinAlarmTime(loss.lastAt), loss.kind.codes.alarm != nil else { return false }
        switch loss.subject {
        case .queue(let number):
            guard let queue = broker.queue(ofTopic: number), !broker.isMuted(queue.declaration.name) else {
                return false
            }
            let drops = queue.losses.dropped
            return loss.isNotable || loss.kind == .dropped && (drops[.expired] != nil || drops[.maximumLength] != nil)
        case .deletedQueue(let name): return !broker.isMuted(name)
        case .transaction(_, let topic): return broker.hasTopic(topic)
        case .group where !loss.isNotable: return false
        case .group(let name) where loss.kind == .skipped: return !broker.record(ofGroup: name).skips.isEmpty
        case .group(let name): return broker.subscriptions.has(group: name) || broker.group(named: name) != nil
        }
    }

    /// Alarms for the latest losses of each kind.
    var lossAlarms: [Alarm] {
        let losses = broker.losses.recent.entries.filter(raisesAlarm)
        return RecentLosses.Kind.allCases.flatMap { kind -> [Alarm] in
            let all = losses.filter { $0.kind == kind }
            let named = all.sorted { $0.lastAt > $1.lastAt }.prefix(Self.namedLosses).sorted { $0.subject < $1.subject }
            let others =
                all.count > named.count ? " At least \((all.count - named.count).grouped) others have this alarm." : ""
            return named.compactMap { alarm(for: $0, note: $0 == named.last ? others : "") }
        }
    }

    /// The subject of a loss, and a sentence about it; nil if its queue or topic is gone.
    func describe(_ loss: RecentLosses.Entry, showsTopic: (ByteString) -> Bool = { _ in true })
        -> (subject: Alarm.Subject, text: String)?
    {
        let subject: Alarm.Subject
        var place = ""
        switch loss.subject {
        case .queue(let number):
            guard let name = broker.queue(ofTopic: number)?.declaration.name else { return nil }
            subject = Alarm.Subject(queue: name)
        case .deletedQueue(let name): subject = Alarm.Subject(queue: name)
        case .group(let name): subject = Alarm.Subject(kind: .group, name: name)
        case .transaction(let name, let number):
            guard let topic = broker.name(ofTopic: number) else { return nil }
            subject = Alarm.Subject(kind: .transaction, name: name)
            if showsTopic(topic) { place = " in topic '\(topic)'" }
        }
        return (subject, "\(subject.title)\(place) \(loss.kind.problem).")
    }

    private func alarm(for loss: RecentLosses.Entry, note: String) -> Alarm? {
        guard let (subject, text) = describe(loss), let code = loss.kind.codes.alarm else { return nil }
        var advice = loss.kind.advice
        switch loss.subject {
        case .queue:
            if loss.kind == .failed { advice += " 'holdfast queue redrive' on its dead-letter queue returns them." }
            advice +=
                " 'holdfast queue describe' shows its message counts. If this is intended, use 'holdfast alarm mute'."
        case .group(let name):
            if loss.kind == .failed { advice += " 'holdfast group redrive \(name.shellWord ?? "GROUP")' returns them." }
            advice += " \(loss.kind == .skipped ? rereadAdvice(for: name) : "")"
            advice += "'holdfast group status' shows its message counts."
        case .deletedQueue, .transaction: break
        }
        let shown = Alarm.Subject(kind: subject.kind, name: subject.name.abbreviated, host: subject.host)
        return Alarm(code: code, subject: shown, text: text + note, advice: advice)
    }

    /// Sentences with the commands that let a group read its skipped records; empty if those are deleted.
    func rereadAdvice(for group: ByteString, where isShown: (ByteString) -> Bool = { _ in true }) -> String {
        let places = broker.record(ofGroup: group).skips.compactMap { note -> (ByteString, UInt32, Int64)? in
            guard let topic = broker.name(ofTopic: note.key.topic), isShown(topic) else { return nil }
            return broker.partition(note.key).flatMap(note.firstSkipped).map { (topic, note.key.partition, $0) }
        }
        if places.isEmpty { return "" }
        let commands = places.prefix(Self.namedLosses).map { topic, partition, offset in
            "'holdfast group reset-offsets \(group.shellWord ?? "GROUP") --topic \(topic.shellWord ?? "TOPIC") "
                + "--partition \(partition) --to \(offset)'"
        }
        let rest =
            places.count > commands.count ? "\((places.count - commands.count).grouped) more partitions follow. " : ""
        return "To read the records, stop the group and run \(commands.joined(separator: " and ")). \(rest)"
    }

    /// Adds the sums of all losses. Each series exists from 0 on, so that an alert sees the first increase.
    func addLossMetrics(to page: inout MetricsPage) {
        let losses = broker.losses
        page.add(losses: [(labels: "", losses: losses.queues)], prefix: "holdfast_queues")
        page.counter(
            "holdfast_groups_missed_total", "offsets deleted before their group consumed them",
            UInt64(clamping: losses.missed))
        page.counter(
            "holdfast_groups_skipped_total", "offsets skipped by groups", UInt64(clamping: losses.skipped))
    }
}

extension RecentLosses.Kind {
    private static let abortAdvice =
        "Check that its producer has sent the records again. One that commits offsets in its transactions does. "
        + "Flink does not if a checkpoint covers them: the web UI still shows them, marked as aborted."

    /// The alarm and the finding that report this kind. A command raises no alarm, because whoever gave it knows its
    /// effect.
    var codes: (alarm: AlarmCode?, finding: Finding.Code?) {
        switch self {
        case .refused: (.queueRefuses, nil)
        case .missed: (.groupMessagesDeleted, .missed)
        case .skipped: (.groupSkipped, .skipped)
        case .offsetsExpired, .returnedAfterExpiry: (.groupSkipped, .offsetsExpired)
        case .caughtUpAtExpiry: (nil, nil)
        case .compacted: (.compactedEarly, .compacted)
        // `Doctor` finds these three by the state of each queue and topic.
        case .undeliverable, .dropped: (.queueDrops, nil)
        case .failed: (.mostMessagesFail, nil)
        case .queueExpired: (.queueDrops, .queueDrops)
        case .purged, .deleted: (nil, .purged)
        case .timedOut: (.transactionTimedOut, .transactionAborted)
        case .aborted: (nil, .transactionAborted)
        }
    }

    /// The rest of a sentence that begins with the subject.
    var problem: String {
        switch self {
        case .refused: "has refused publishes because it is full"
        case .missed: "has missed messages that retention, a limit or an operator deleted"
        case .skipped: "has skipped records because a consumer started at the end of a partition"
        case .offsetsExpired: "was idle for so long that its offsets have expired, with records still unread"
        case .caughtUpAtExpiry: "was idle for so long that its offsets have expired"
        case .returnedAfterExpiry:
            "has returned after its offsets had expired. With auto.offset.reset=latest, it has skipped the records "
                + "that arrived meanwhile"
        case .compacted: "has missed older values of keys, because disk space was short and they were compacted"
        case .undeliverable: "has dropped dead letters that had nowhere to go"
        case .dropped: "is dropping messages: they expire, exceed its length limit or are rejected"
        case .failed: "is dead-lettering most of its messages"
        case .queueExpired: "has lost messages, and was deleted because it was unused for x-expires"
        case .purged: "was purged"
        case .deleted: "has lost messages, and was deleted"
        case .timedOut: "has timed out and was aborted, so consumers of committed records will never get its records"
        case .aborted: "was aborted by an operator, so consumers of committed records will never get its records"
        }
    }

    var advice: String {
        switch self {
        case .refused:
            "Consume from it, or raise its limit. A policy cannot raise a limit that is an argument of the queue."
        case .missed: "Speed up its consumers, or raise the retention. Deleting an unused group discards its backlog."
        case .skipped: "Set auto.offset.reset=earliest."
        case .offsetsExpired, .caughtUpAtExpiry:
            "Start its next consumer with auto.offset.reset=earliest, or it skips the unread records."
        case .returnedAfterExpiry:
            "To read them, use 'holdfast group reset-offsets'. Set auto.offset.reset=earliest, or raise "
                + "offset-retention-minutes."
        case .compacted: "Speed up its consumers, enlarge the disks, or set min.compaction.lag.ms."
        case .undeliverable: "Bind a queue with room to its dead-letter exchange."
        case .dropped: "Start or fix its consumers, or give it a dead-letter exchange with 'holdfast policy set'."
        case .failed: "Fix its consumers, which keep making dead letters."
        case .queueExpired: "Remove x-expires, or keep a consumer running."
        case .purged: "If an application does that when it starts, remove the call."
        case .deleted:
            "Consume a queue's messages before its deletion. Auto-delete deletes it when its last consumer leaves."
        case .timedOut:
            Self.abortAdvice + " If the producer resumes transactions after a restart, as Flink does, set "
                + "transaction.timeout.ms and transaction-max-timeout-ms above its longest downtime."
        case .aborted: Self.abortAdvice
        }
    }
}

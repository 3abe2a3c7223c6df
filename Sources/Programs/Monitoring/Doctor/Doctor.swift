import HoldfastAccess
import HoldfastAdminCore
import HoldfastBackup
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastQueues
import HoldfastReports

/// Finds where the cluster can lose messages. Each node reports its clients, and the leader adds the replicated state.
package final class Doctor: AdminHandler {
    package static let nodePath: ByteString = "/node/findings"
    private static let suspiciousDuplicatesPerID = 10

    package let context: AdminContext

    package init(_ context: AdminContext) { self.context = context }

    package func examine(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let caller = parameters.caller
        let nodes = nodes
        var list = FindingList(accepted: try AcceptedFindings(&parameters))
        let query: Document = ["ignore": list.accepted.text]
        try readQueues(parameters, respond) { [self] manager in
            context.forwarder.gather(Self.nodePath, query, from: nodes, timeout: .seconds(3), as: ListFields.self) {
                [self] reports in
                let missing = zip(nodes, reports).filter { $0.1 == nil }.map(\.0)
                let reported = reports.flatMap { $0?.findings ?? [] }
                let unroutable = manager.unroutableDrops()
                list.isCut = reports.contains { $0?.cut == true }
                if unroutable.isCut { list.cut(.unroutable) }
                for code in codesWithUnlistedLosses { list.cut(code) }
                // Each step of the scan looks at one item, because the sequences are lazy.
                let steps: [AnySequence<[Finding]>] = [
                    AnySequence([clusterFindings, retentionFindings(for: caller)]),
                    AnySequence([heldBack(by: context.alarms.alarmsOfCluster(), for: caller)]),
                    cappedCopyFindings(manager), accessFindings(for: caller),
                    AnySequence(unroutable.drops.lazy.map { [Self.finding(of: $0, for: caller)] }),
                    AnySequence(groupConflicts.lazy.map { [Finding(.groupConflict, Alarm($0).redacted(for: caller))] }),
                    AnySequence(reported.lazy.map { Finding(decoding: $0).map { [$0] } ?? [] }),
                    AnySequence(broker.losses.recent.entries.lazy.map { self.findings(of: $0, for: caller) }),
                    AnySequence(Array(broker.topicNumbers).lazy.map { self.findings(ofTopic: $0, manager) }),
                ]
                scans.run(steps.joined()) { [self] found in
                    for one in found where one.subject?.isVisible(to: caller) ?? true { list.add(completed(one)) }
                } then: { [self] in
                    guard manager.isOpen else { return respond(AdminError.notReady.response) }
                    let places = Finding.Place.allCases.map {
                        [\.name: $0.rawValue, \.unseen: $0.blindSpot] as Report<PlaceFields>
                    }
                    let findings = list.all.filter { !$0.code.isNote }
                    let notes = list.all.filter(\.code.isNote)
                    send(
                        list: [
                            \.missing: missing, \.cut: list.isCut, \.findings: findings, \.notes: notes,
                            \.places: places,
                        ], respond)
                }
            }
        }
    }

    /// Responds to the leader with the findings about this node and its clients.
    package func report(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        var list = FindingList(accepted: try AcceptedFindings(&parameters))
        for finding in nodeFindings(for: parameters.caller) { list.add(finding) }
        if node.status.voters.count > 1 { addSlowClients(to: &list) }
        if hub.recentRisks.isCut(now: hub.now) { list.cut(.acksZero, .noConfirms, .oneway, .autoAck) }
        let open = hub.clients { !$0.summary.risks.isEmpty }.lazy.flatMap { $0.riskyClients }
        scans.run([AnySequence(open), AnySequence(hub.recentRisks.clients(now: hub.now))].joined()) { [self] in
            if !hub.isHarmless($0.risk) { list.add(Finding($0)) }
        } then: { [self] in
            send(list: [\.cut: list.isCut, \.findings: list.all], respond)
        }
    }

    /// Adds one note for each combination of host, user and client name.
    private func addSlowClients(to list: inout FindingList) {
        var seen: Set<[ByteString?]> = []
        for link in hub.clients(where: \.summary.waitsLongForDeadNode) where seen.count < FindingList.maximumPerCode {
            guard seen.insert([link.client.host, link.client.user, link.summary.name]).inserted else { continue }
            list.add(Finding(slowFailoverOf: link))
        }
    }

    private func nodeFindings(for caller: AdminCaller) -> [Finding] {
        let watch = context.alarms
        var found = watch.volatileDataAlarms.map { Finding(.volatileData, $0) } + heldBack(by: nodeAlarms, for: caller)
        for (alarm, count) in watch.discards.recent(on: localID, within: RecentRisks.lifetime, now: hub.now) {
            found.append(Finding(.discarded, alarm, lost: count))
        }
        if let count = watch.orphans.total(ifIncreasedWithin: RecentRisks.lifetime, now: hub.now) {
            let text = "Node \(localID) has dropped delayed or half messages, because their topic was deleted."
            let fix = "Deleting a topic discards its pending messages, too, so wait until 'holdfast status' shows none."
            found.append(Finding(code: .purged, text: text, fix: fix, lost: count))
        }
        if case let count = hub.pendingCounts.events.unreadable, count > 0 {
            let text =
                "Node \(localID) has passed over \(count.grouped) delayed or half messages that it cannot decode."
            let fix = "They stay in the log. Run the same version on all nodes, and report this as a bug."
            found.append(Finding(code: .heldBack, text: text, fix: fix))
        }
        return found
    }

    private static func finding(of drops: UnroutableDrops, for caller: AdminCaller) -> Finding {
        let alarm = Alarm(drops).redacted(for: caller)
        return drops.isReturned
            ? Finding(.returned, alarm) : Finding(.unroutable, alarm, lost: drops.keptIn == nil ? drops.count : 0)
    }

    private func heldBack(by alarms: [Alarm], for caller: AdminCaller) -> [Finding] {
        alarms.filter { $0.code.effect == .holdsMessages }.map { Finding(.heldBack, $0.redacted(for: caller)) }
    }

    /// Adds the queue's count to the finding about an auto-ack consumer.
    private func completed(_ finding: Finding) -> Finding {
        guard finding.code == .autoAck, let name = finding.subject?.queueName, let number = broker.number(ofQueue: name)
        else { return finding }
        var finding = finding
        finding.autoAcked = broker.messageCounts(ofQueue: number).autoAcked
        return finding
    }

    private var clusterFindings: [Finding] {
        var found = (backupAlarms + continuousBackupAlarms).filter { !$0.code.isNotice }.map { Finding(.noBackup, $0) }
        if found.isEmpty, backupAge == nil, replica.continuousBackup == nil {
            let fix = "Set object-store for a continuous backup, or run 'holdfast backup' regularly."
            found.append(Finding(code: .noBackup, text: "The cluster has no backup.", fix: fix))
        }
        if case let voters = node.status.voters.count, voters < 3 {
            let text =
                voters == 1
                ? "The cluster has one voter, so each message is on one disk."
                : "The cluster has two voters, so it becomes unavailable if one fails."
            found.append(Finding(code: .tooFewNodes, text: text, fix: "Grow it to three with 'holdfast cluster add'."))
        }
        return found
    }

    private func retentionFindings(for caller: AdminCaller) -> [Finding] {
        (context.retentionWatch?.report.endangered ?? []).filter { caller.sees(.topic, $0.topic) }.map {
            Finding(
                code: .nearRetention, subject: .init(kind: .group, name: $0.group), text: $0.forecast,
                fix: "Raise the topic's retention, or set \(ConfigCatalog.keepUnreadName)=true.")
        }
    }

    private func findings(of loss: RecentLosses.Entry, for caller: AdminCaller) -> [Finding] {
        let seesTopic = { caller.sees(.topic, $0) }
        guard let code = loss.kind.codes.finding, let (subject, text) = describe(loss, showsTopic: seesTopic),
            subject.kind != .queue || !broker.isMuted(subject.queueName)
        else { return [] }
        var finding = Finding(code: code, subject: subject, text: text, fix: loss.kind.advice)
        if subject.kind == .queue { finding.lost = loss.lost }
        guard code == .missed || code == .skipped else { return isRecent(loss.lastAt) ? [finding] : [] }
        let shown = positions(ofGroup: subject.name).filter { seesTopic(broker.name(ofTopic: $0.key.topic) ?? "") }
        let lost = shown.reduce(Int64.zero) { $0 &+ (code == .missed ? $1.missed : $1.note?.skipped ?? 0) }
        let advice = code == .skipped ? rereadAdvice(for: subject.name, where: seesTopic) : ""
        // Skipped records stay a finding for as long as the group can still read them.
        guard lost > 0, isRecent(loss.lastAt) || !advice.isEmpty else { return [] }
        return [Finding(code: code, subject: subject, text: text, fix: advice + finding.fix, lost: lost)]
    }

    /// Codes whose part of `RecentLosses` is full of recent entries, so that it may have evicted others.
    private var codesWithUnlistedLosses: [Finding.Code] {
        let recent = broker.losses.recent.entries.filter { isRecent($0.lastAt) }
        return RecentLosses.Kind.allCases.filter { kind in recent.count { $0.kind == kind } >= RecentLosses.maximumCount
        }
        .compactMap(\.codes.finding)
    }

    private func isRecent(_ time: Int64?) -> Bool {
        time ?? .min > hub.agreedMilliseconds - RecentLosses.lifetime.wholeMilliseconds
    }

    private func findings(ofTopic number: UInt32, _ manager: QueueManager) -> [Finding] {
        if let queue = broker.queue(ofTopic: number) {
            let name = queue.declaration.name
            if broker.isMuted(queue.declaration) || name.belongsToForwarder { return [] }
            let isFallback = broker.isFallbackQueue(name, queue.declaration.arguments)
            // Unroutable messages have a finding of their own, unless they are broadcasts that nobody has missed.
            let source = DeadLetterQueue.source(of: queue.declaration).flatMap(broker.number(ofQueue:))
            let isExpected = broker.isOnlySpare(number) && (source == nil || manager.hasOnlyRetriedMessages(in: name))
            let held =
                isFallback && !isExpected
                ? deadLetters(in: number, of: .init(queue: name), command: WayBack.redrive.command(for: name)) : []
            return held + drops(of: queue, manager) + repeatedIDs(in: number, of: .init(queue: name))
        }
        guard let name = broker.name(ofTopic: number) else { return [] }
        var found =
            Subscription.group(ofDeadLetterTopic: name).map {
                deadLetters(
                    in: number, of: .init(kind: .group, name: $0),
                    command: "holdfast group redrive \($0.shellWord ?? "GROUP")")
            } ?? []
        if broker.settings(ofTopic: number).usesAsyncFlush {
            let subject = Alarm.Subject(kind: .topic, name: name)
            let text = "The \(subject.label) acknowledges records before they are on disk."
            found.append(Finding(code: .asyncFlush, subject: subject, text: text, fix: "Set holdfast.flush=sync."))
        }
        return found + repeatedIDs(in: number, of: .init(kind: .topic, name: name))
    }

    /// Reports far more duplicates than resending explains. The producer then gives different messages the same id.
    private func repeatedIDs(in topic: UInt32, of subject: Alarm.Subject) -> [Finding] {
        guard let window = broker.dedup[topic], window.count > 0, case let dropped = window.recentDuplicateCount,
            dropped >= Self.suspiciousDuplicatesPerID * window.count
        else { return [] }
        let ids = window.count == 1 ? "a single message id" : "only \(window.count.grouped) message ids"
        return [
            Finding(
                code: .repeatedIDs, subject: subject,
                text:
                    "The \(subject.label) has dropped \(dropped.grouped) acknowledged messages "
                    + "as duplicates of \(ids).",
                fix: "If those messages were different, they are lost: give each its own id, and send them again.")
        ]
    }

    /// Reports dead letters in a queue or topic that the broker has created, and that the user may not know of.
    private func deadLetters(in topic: UInt32, of subject: Alarm.Subject, command: String) -> [Finding] {
        let count = broker.size(ofTopic: topic).records
        guard count > 0, !broker.hasReaders(ofTopic: topic) else { return [] }
        let letters = count == 1 ? "1 dead letter" : "\(count.grouped) dead letters"
        return [
            Finding(
                code: .deadLetters, subject: subject,
                text: "The \(subject.label) has \(letters), which no consumer "
                    + "has processed.", fix: "Fix the cause, and run '\(command)'.")
        ]
    }

    private func drops(of queue: QueueState, _ manager: QueueManager) -> [Finding] {
        let limits = manager.droppingLimits(of: queue.declaration.name)
        guard isRecent(queue.droppedAt) || !limits.isEmpty else { return [] }
        let subject = Alarm.Subject(queue: queue.declaration.name)
        let reasons = DropReason.allCases.filter { $0 != .purged && queue.losses.dropped[$0] != nil }.map(\.rawValue)
        let cause =
            limits.isEmpty
            ? "has recently dropped messages (\(reasons.joined(separator: ", ")))"
            : "drops messages because of \(limits.joined(separator: " and ")), and no dead-letter queue gets them"
        let remedy =
            limits == ["expires"]
            ? "Remove expires from its policy. If it is an argument, move to a new queue, and drain this one first: "
                + "deleting it loses its messages."
            : "It needs a dead-letter-exchange and a routing key that reach another queue. 'holdfast policy set' adds "
                + "them to an existing queue."
        return [
            Finding(
                code: .queueDrops, subject: subject, text: "The \(subject.label) \(cause).",
                fix: remedy + " If its messages may be lost, use 'holdfast alarm mute'.",
                lost: queue.losses.droppedCount - (queue.losses.dropped[.purged] ?? 0) - queue.losses.intended)
        ]
    }
}

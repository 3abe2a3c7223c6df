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

    package let context: AdminContext

    package init(_ context: AdminContext) { self.context = context }

    package func examine(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let caller = parameters.caller
        let nodes = nodes
        var list = FindingList()
        let add = { [self] (finding: Finding) in
            if finding.subject?.isVisible(to: caller) ?? true { list.add(completed(finding)) }
        }
        try readQueues(parameters, respond) { [self] manager in
            context.forwarder.gather(Self.nodePath, [:], from: nodes, timeout: .seconds(3), as: ListFields.self) {
                [self] reports in
                let missing = zip(nodes, reports).filter { $0.1 == nil }.map(\.0)
                let reported = reports.flatMap { $0?.findings ?? [] }
                list.isCut = reports.contains { $0?.cut == true }
                // Each step of the scan looks at one item, because the sequences are lazy.
                let steps: [AnySequence<[Finding]>] = [
                    AnySequence([clusterFindings, exchangeFindings(manager), retentionFindings(for: caller)]),
                    cappedCopyFindings(manager),
                    AnySequence(reported.lazy.map { Finding(decoding: $0).map { [$0] } ?? [] }),
                    AnySequence(broker.losses.recent.entries.lazy.map { self.findings(of: $0, for: caller) }),
                    AnySequence(Array(broker.topicNumbers).lazy.map { self.findings(ofTopic: $0, manager) }),
                ]
                scans.run(steps.joined()) { found in
                    found.forEach(add)
                } then: { [self] in
                    guard manager.isOpen else { return respond(AdminError.notReady.response) }
                    let places = Finding.Place.allCases.map {
                        [\.name: $0.rawValue, \.unseen: $0.blindSpot] as Report<PlaceFields>
                    }
                    send(
                        list: [\.missing: missing, \.cut: list.isCut, \.findings: list.all, \.places: places], respond)
                }
            }
        }
    }

    /// Responds to the leader with the findings about this node and its clients.
    package func report(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        var list = FindingList()
        for alarm in context.alarms.volatileDataAlarms { list.add(Finding(.volatileData, alarm)) }
        for (alarm, count) in context.alarms.discards.recent(on: localID, within: RecentRisks.lifetime, now: hub.now) {
            list.add(Finding(.discarded, alarm, lost: count))
        }
        let open = hub.clients { !$0.summary.risks.isEmpty }.lazy.flatMap { $0.riskyClients }
        scans.run([AnySequence(open), AnySequence(hub.recentRisks.clients(now: hub.now))].joined()) {
            list.add(Finding($0))
        } then: { [self] in
            send(list: [\.cut: list.isCut, \.findings: list.all], respond)
        }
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
        var found = (backupAlarms + continuousBackupAlarms).map { Finding(.noBackup, $0) }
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

    private func exchangeFindings(_ manager: QueueManager) -> [Finding] {
        manager.notices(limit: FindingList.maximumPerCode).compactMap { notice in
            guard case .unroutable(let name, let count) = notice else { return nil }
            let subject = Alarm.Subject(exchange: name)
            let remedy = name.name.isEmpty ? "Declare the queue first" : "Bind a queue, set an alternate-exchange"
            return Finding(
                code: .unroutable, subject: subject, text: "The \(subject.label) drops messages that reach no queue.",
                fix: "\(remedy), or publish with the mandatory flag.", lost: Int64(count))
        }
    }

    private func retentionFindings(for caller: AdminCaller) -> [Finding] {
        (context.retentionWatch?.report.endangered ?? []).filter { caller.sees(.topic, $0.topic) }.map {
            Finding(
                code: .nearRetention, subject: .init(kind: .group, name: $0.group), text: $0.forecast,
                fix: "Raise the topic's retention, or set \(ConfigCatalog.keepUnreadName)=true.")
        }
    }

    private func findings(of loss: RecentLosses.Entry, for caller: AdminCaller) -> [Finding] {
        guard case .group(let name) = loss.subject else { return [] }
        let subject = Alarm.Subject(kind: .group, name: name)
        let parts = loss.kind.description
        let text = "The \(subject.label) \(parts.problem)."
        if loss.kind == .compacted, isRecent(loss) {
            return [Finding(code: .compacted, subject: subject, text: text, fix: parts.advice)]
        }
        guard [.missed, .skipped].contains(loss.kind) else { return [] }
        let shown = positions(ofGroup: name).filter { caller.sees(.topic, broker.name(ofTopic: $0.key.topic) ?? "") }
        let lost = shown.reduce(Int64.zero) { $0 &+ (loss.kind == .missed ? $1.missed : $1.note?.skipped ?? 0) }
        let advice = loss.kind == .skipped ? rereadAdvice(for: name) { caller.sees(.topic, $0) } : ""
        // Skipped records stay a finding for as long as the group can still read them.
        guard lost > 0, isRecent(loss) || !advice.isEmpty else { return [] }
        return [
            Finding(
                code: loss.kind == .missed ? .missed : .skipped, subject: subject,
                text: text, fix: advice + parts.advice, lost: lost)
        ]
    }

    private func isRecent(_ loss: RecentLosses.Entry) -> Bool {
        loss.lastAt > hub.agreedMilliseconds - RecentRisks.lifetime.wholeMilliseconds
    }

    private func findings(ofTopic number: UInt32, _ manager: QueueManager) -> [Finding] {
        if let queue = broker.queue(ofTopic: number) { return findings(of: queue, number, manager) }
        guard let name = broker.name(ofTopic: number), broker.settings(ofTopic: number).usesAsyncFlush else {
            return []
        }
        let subject = Alarm.Subject(kind: .topic, name: name)
        let text = "The \(subject.label) acknowledges records before they are on disk."
        return [Finding(code: .asyncFlush, subject: subject, text: text, fix: "Set holdfast.flush=sync.")]
    }

    private func findings(of queue: QueueState, _ number: UInt32, _ manager: QueueManager) -> [Finding] {
        let name = queue.declaration.name
        if broker.isMuted(name) || name.belongsToForwarder { return [] }
        let limits = manager.droppingLimits(of: name)
        let hasDropped = broker.losses.recent.entries(of: .queue(number)).contains {
            [.dropped, .undeliverable].contains($0.kind) && isRecent($0)
        }
        guard hasDropped || !limits.isEmpty else { return [] }
        let subject = Alarm.Subject(queue: name)
        let cause =
            limits.isEmpty ? "has dropped messages" : "drops messages because of \(limits.joined(separator: " and "))"
        let remedy =
            limits == ["expires"]
            ? "Remove expires."
            : "Give it a dead-letter-exchange and a routing key that reach another queue."
        return [
            Finding(
                code: .queueDrops, subject: subject,
                text: "The \(subject.label) \(cause), and no dead-letter queue gets them.",
                fix: remedy + " If this is intended, mute the queue.",
                lost: queue.losses.droppedCount - (queue.losses.dropped[.purged] ?? 0))
        ]
    }
}

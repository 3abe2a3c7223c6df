import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastQueues

/// Stores and ends half messages on any node, and brings the leader's checks to a node with a producer. A *half
/// message* is invisible until its producer commits it.
package final class HalfMessages {
    package typealias EndCompletion = (Result<HalfMessageOutcome, OperationError>) -> Void

    /// Maximum length of a producer group's name and of a transaction id, in bytes.
    private static let maximumNameBytes = 255

    private unowned let hub: GatewayHub
    /// Number of producers on this node, by group.
    private var producers: [ProducerGroup: Int] = [:]
    /// Whether the leader may lack a change of the groups in `producers`.
    private var isReportDue = false
    private var isReporting = false
    private var observers: [(HalfMessageCheck) -> Void] = []
    /// On the leader, the producer groups that each node has reported.
    private var reports: [(session: ProxySession, groups: Set<ProducerGroup>)] = []

    init(_ hub: GatewayHub) { self.hub = hub }

    package var settings: HalfMessageSettings {
        get { hub.replica.queueEnvironment.halfMessages }
        set { hub.replica.queueEnvironment.halfMessages = newValue }
    }

    // MARK: Producers

    /// Stores a half message for the partition `key`. The caller checks the client's rights. For `deadline` and the
    /// errors, see `LeaderProxy.append`. While the share of `owner` is used up, the error is `queueFull`.
    package func append(
        _ record: NewRecord, to key: PartitionKey, producerGroup: ByteString, transactionID: ByteString,
        firstCheckAfter: Duration? = nil, owner: Principal, for account: LedgerAccount? = nil, deadline: Instant,
        completion: @escaping WaitingCompletion
    ) {
        let size = max(producerGroup.count, transactionID.count)
        guard size <= Self.maximumNameBytes else {
            return completion(.failure(.refused(.headersTooLarge(size: size, limit: Self.maximumNameBytes))))
        }
        let origin = WaitingEnvelope.Origin(
            producerGroup: producerGroup, transactionID: transactionID, node: hub.replica.node.rawValue,
            firstCheck: firstCheckAfter?.wholeMilliseconds, owner: owner)
        hub.proxy.internalQueues.append(
            record, to: key, .end(origin), for: account, deadline: deadline, completion: completion)
    }

    /// Commits or rolls back the open message at `offset`. The first end of a message wins. A nil `transactionID` is
    /// not compared. `rights` must be those of the sender or an administrator, and must allow writing to the message's
    /// topic; nil allows everything.
    ///
    /// A commit also waits for the `min.insync.replicas` of the message's topic. If it finds no message, it waits for
    /// that of `topic`. So a caller that reports `notFound` as the success of an earlier try must give the topic.
    package func end(
        offset: Int64, producerGroup: ByteString, transactionID: ByteString?, _ decision: HalfMessageDecision,
        topic: ByteString? = nil, rights: Rights?, deadline: Instant, completion: @escaping EndCompletion
    ) {
        var end = HalfMessageEnd(offset: offset, decision)
        (end.producerGroup, end.transactionID, end.topic) = (producerGroup, transactionID, topic)
        if rights?.areUnlimited == false { end.allowedTopics = [] }
        if let rights, !rights.isAdministrator { end.owner = rights.client.principal }
        call(end, rights, deadline: deadline, completion)
    }

    /// Sends an end to the leader. Only the leader knows the message's topic, and only this node knows the client. So
    /// the leader first names the topic, and the end is sent again if the client has the right.
    private func call(_ end: HalfMessageEnd, _ rights: Rights?, deadline: Instant, _ done: @escaping EndCompletion) {
        hub.proxy.call(EndHalfMessageCall(end: end), deadline: deadline) { [unowned self] result in
            guard case .success(let response) = result, let topic = response.topic, let name = response.name,
                end.allowedTopics == [], rights?.mustRefuse(.write, .topic, name) == false
            else { return done(result.map(\.outcome)) }
            var allowed = end
            allowed.allowedTopics = [topic]
            call(allowed, rights, deadline: deadline, done)
        }
    }

    /// Counts a producer of this node that can respond to the checks of `group`. Returns false, and counts nothing, if
    /// the name is too long or its owner has too many groups on this node.
    @discardableResult package func addProducer(group: ProducerGroup) -> Bool {
        if producers[group] == nil {
            let ledger = hub.replica.ledger
            guard ledger.refusal(1, of: .producerGroups, for: group.owner) == nil,
                group.name.count <= Self.maximumNameBytes
            else { return false }
            ledger.add(1, of: .producerGroups, for: group.owner)
            isReportDue = true
        }
        producers[group, default: 0] += 1
        return true
    }

    /// Undoes one successful call of `addProducer`.
    package func removeProducer(group: ProducerGroup) {
        guard let count = producers[group] else { return }
        producers[group] = count > 1 ? count - 1 : nil
        guard count == 1 else { return }
        hub.replica.ledger.add(-1, of: .producerGroups, for: group.owner)
        isReportDue = true
    }

    /// Adds a handler for the checks that this node gets. It passes a check on to one producer of the check's group
    /// that may write to the target. A check may be lost; the next one follows after `checkInterval`.
    package func observeChecks(_ handler: @escaping (HalfMessageCheck) -> Void) { observers.append(handler) }

    /// Reports that no producer of this node could get a check. The check does not count, and the next one goes to
    /// another node if possible. Otherwise a client without the right to the target could use up the checks.
    package func reportUndelivered(_ check: HalfMessageCheck) {
        // If the report is lost, the check counts like one that was lost itself.
        let call = UndeliveredCheckCall(offset: check.position.offset)
        hub.proxy.call(call, deadline: hub.now + settings.checkInterval) { _ in }
    }

    // MARK: Operators

    /// Lists open or parked messages from the offset `start` on, on the leader: at most `limit`, and at most 1,000.
    package func list(
        parked: Bool, from start: Int64 = 0, limit: Int,
        completion: @escaping (Result<[HalfMessageSummary], OperationError>) -> Void
    ) {
        guard let store = hub.replica.leader?.queues?.halfMessages else { return completion(.failure(.notLeader)) }
        store.list(parked: parked, from: start, limit: limit) { completion($0.mapError(Self.translate)) }
    }

    /// Commits or rolls back a parked message, by the offset that `list` gives. The first end of a message wins. A
    /// nil `transactionID` is not compared.
    package func endParked(
        offset: Int64, transactionID: ByteString? = nil, _ decision: HalfMessageDecision, deadline: Instant,
        completion: @escaping EndCompletion
    ) {
        var end = HalfMessageEnd(offset: offset, decision)
        (end.isParked, end.transactionID) = (true, transactionID)
        call(end, nil, deadline: deadline, completion)
    }

    private static func translate(_ error: QueueError) -> OperationError {
        switch error {
        case .notLeading: .notLeader
        case .lowDisk: .writesBlocked
        default: .unreadable
        }
    }

    // MARK: Between the nodes

    func serveCalls(of proxy: LeaderProxy) {
        proxy.serve(EndHalfMessageCall.self) { [unowned self] call, _, respond in serve(call.end, respond) }
        proxy.serve(ProducerGroupsCall.self) { [unowned self] call, session, respond in
            reports.removeAll { $0.session === session }
            reports.append((session, Set(call.groups.prefix(hub.replica.ledger.limits[.producerGroups]))))
            respond(.success(EmptyResponse()))
        }
        proxy.serve(UndeliveredCheckCall.self) { [unowned self] call, session, respond in
            hub.replica.leader?.queues?.halfMessages.onUndeliveredCheck(of: call.offset, at: session.node.rawValue)
            respond(.success(EmptyResponse()))
        }
        proxy.observe(CheckNotice.self) { [unowned self] notice in
            for observer in observers { observer(notice.check) }
        }
        hub.replica.queueEnvironment.findProducer = { [weak self] in self?.findProducer(of: $0, preferring: $1) }
    }

    private func serve(
        _ end: HalfMessageEnd, _ respond: @escaping (Result<EndHalfMessageCall.Response, OperationError>) -> Void
    ) {
        guard let store = hub.replica.leader?.queues?.halfMessages else { return respond(.failure(.notLeader)) }
        store.end(end) { [unowned hub] result in
            switch result {
            case .failure(let error): respond(.failure(Self.translate(error)))
            case .success(let (outcome, topic)):
                let denied = outcome == .denied ? topic : nil
                let response = EndHalfMessageCall.Response(
                    outcome: outcome, topic: denied, name: denied.flatMap(hub.broker.name))
                guard end.decision == .commit, outcome == .ended || outcome == .notFound,
                    let target = topic ?? end.topic.flatMap({ hub.broker.topicNumber(named: $0) })
                else { return respond(.success(response)) }
                hub.acknowledgements.whenCommitIsCopied(topics: [target]) { error in
                    respond(error.map { .failure($0) } ?? .success(response))
                }
            }
        }
    }

    /// Finds a node that has a producer of `group`, and room for a check: `node`, or else the next one by id. Returns
    /// the function that sends the check.
    private func findProducer(of group: ProducerGroup, preferring node: UInt32) -> ((HalfMessageCheck) -> Void)? {
        let sessions = reports.filter { $0.groups.contains(group) && $0.session.hasRoom }.map(\.session)
        guard let session = sessions.min(by: { $0.node.rawValue &- node < $1.node.rawValue &- node }) else {
            return nil
        }
        return { session.notify(CheckNotice(check: $0)) }
    }

    func onProxyConnected() { if !producers.isEmpty { isReportDue = true } }

    func tick() {
        reports.removeAll { !$0.session.isOpen }
        guard isReportDue, !isReporting else { return }
        (isReportDue, isReporting) = (false, true)
        hub.proxy.call(ProducerGroupsCall(groups: producers.keys.sorted()), deadline: .distantFuture) {
            [unowned self] _ in isReporting = false
        }
    }

    func abandon() { (observers, reports) = ([], []) }
}

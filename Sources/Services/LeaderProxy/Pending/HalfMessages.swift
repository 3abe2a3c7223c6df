import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastQueues

/// Stores half messages and *ends* them (commit or rollback), from any node. A *half message* is invisible until its
/// producer commits it. If the producer does not end it, the leader sends a *check*, which asks a producer of the same
/// group for the decision. This class routes the check to a node with such a producer.
package final class HalfMessages: ProxyObserver {
    package typealias EndCompletion = (Result<HalfMessageOutcome, OperationError>) -> Void

    /// Maximum length of a producer group's name and of a transaction id, in bytes.
    private static let maximumNameBytes = 255

    private let replica: Replica
    private let clock: any Clock
    private let authorizer: Authorizer
    private let acknowledgements: Acknowledgements
    private let proxy: LeaderProxy
    private let appender: InternalAppender
    /// Number of producers on this node, by group.
    private var producers: [ProducerGroup: Int] = [:]
    /// Whether the leader may lack a change of the groups in `producers`.
    private var isReportDue = false
    private var isReporting = false
    private var observers: [(HalfMessageCheck) -> Void] = []
    /// On the leader, the producer groups that each node has reported.
    private var reports: [(caller: CallingNode, groups: Set<ProducerGroup>)] = []

    package init(
        replica: Replica, clock: any Clock, authorizer: Authorizer, acknowledgements: Acknowledgements,
        proxy: LeaderProxy, appender: InternalAppender
    ) {
        self.replica = replica
        self.clock = clock
        self.authorizer = authorizer
        self.acknowledgements = acknowledgements
        self.proxy = proxy
        self.appender = appender
        proxy.add(self)
        serveCalls()
    }

    package var settings: HalfMessageSettings {
        get { replica.queueEnvironment.halfMessages }
        set { replica.queueEnvironment.halfMessages = newValue }
    }

    // MARK: Producers

    /// Stores a half message for the partition `key`. For the other arguments and the errors, see
    /// `LeaderProxy.append`. The client who pays owns the message. While its quota is used up, the error is
    /// `queueFull`.
    package func append(
        _ record: NewRecord, to key: PartitionKey, producerGroup: ByteString, transactionID: ByteString,
        firstCheckAfter: Duration? = nil, with grant: Grant, by payer: Permissions? = nil, deadline: Instant,
        completion: @escaping PendingCompletion
    ) {
        let size = max(producerGroup.count, transactionID.count)
        guard size <= Self.maximumNameBytes else {
            return completion(.failure(.refused(.headersTooLarge(size: size, limit: Self.maximumNameBytes))))
        }
        let permit = AppendPermit(grant, to: key, by: payer)
        let origin = PendingEnvelope.Origin(
            producerGroup: producerGroup, transactionID: transactionID, node: replica.node.rawValue,
            firstCheck: firstCheckAfter?.wholeMilliseconds, owner: permit.payer.client.principal)
        appender.append(
            record, to: key, .end(origin), permit, deadline: deadline, completion: completion)
    }

    /// Commits or rolls back the open message at `offset`. The first end of a message wins. A nil `transactionID` is
    /// not compared. `permissions` must be those of the sender or an administrator, and must allow writing to the
    /// message's topic.
    ///
    /// A commit also waits for the `min.insync.replicas` of the message's topic. If it finds no message, it waits for
    /// that of `topic`. So a caller that reports `notFound` as the success of an earlier try must give the topic.
    package func end(
        offset: Int64, producerGroup: ByteString, transactionID: ByteString?, _ decision: HalfMessageDecision,
        topic: ByteString? = nil, for permissions: Permissions, deadline: Instant, completion: @escaping EndCompletion
    ) {
        var end = HalfMessageEnd(offset: offset, decision)
        end.producerGroup = producerGroup
        end.transactionID = transactionID
        end.topic = topic
        proxy.call(
            EndHalfMessageCall(end: end), for: permissions, isCharged: false, deadline: deadline, completion: completion
        )
    }

    /// Counts a producer of this node that can respond to the checks of `group`. Returns false, and counts nothing, if
    /// the name is too long or its owner has too many groups on this node.
    @discardableResult package func addProducer(group: ProducerGroup) -> Bool {
        if producers[group] == nil {
            let quotas = replica.quotas
            guard quotas.refusal(1, of: .producerGroups, for: group.owner) == nil,
                group.name.count <= Self.maximumNameBytes
            else { return false }
            quotas.add(1, of: .producerGroups, for: group.owner)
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
        replica.quotas.add(-1, of: .producerGroups, for: group.owner)
        isReportDue = true
    }

    /// Adds a handler for the checks that this node gets. It passes a check on to one producer of the check's group
    /// that may write to the target. A check may be lost; the next one follows after `checkInterval`.
    package func observeChecks(_ handler: @escaping (HalfMessageCheck) -> Void) { observers.append(handler) }

    /// Reports that no producer of this node could get a check. The check does not count, and the next one goes to
    /// another node if possible. Otherwise a client without permission on the target could use up the checks.
    package func reportUndelivered(_ check: HalfMessageCheck) {
        // If the report is lost, the check counts like one that was lost itself.
        let call = UndeliveredCheckCall(offset: check.position.offset)
        proxy.call(call, deadline: clock.now + settings.checkInterval) { _ in }
    }

    // MARK: Operators

    /// Lists open or parked messages from the offset `start` on, on the leader: at most `limit`, and at most 1,000.
    package func list(
        parked: Bool, from start: Int64 = 0, limit: Int,
        completion: @escaping (Result<[HalfMessageSummary], OperationError>) -> Void
    ) {
        guard let store = replica.leader?.queues?.halfMessages else { return completion(.failure(.notLeader)) }
        store.list(parked: parked, from: start, limit: limit) { completion($0.mapError(Self.translate)) }
    }

    /// Commits or rolls back a parked message, by the offset that `list` gives. The first end of a message wins. A
    /// nil `transactionID` is not compared.
    package func endParked(
        offset: Int64, transactionID: ByteString? = nil, _ decision: HalfMessageDecision, deadline: Instant,
        completion: @escaping EndCompletion
    ) {
        var end = HalfMessageEnd(offset: offset, decision)
        end.isParked = true
        end.transactionID = transactionID
        proxy.call(
            EndHalfMessageCall(end: end), for: authorizer.nodePermissions, deadline: deadline, completion: completion)
    }

    private static func translate(_ error: QueueError) -> OperationError {
        switch error {
        case .notLeading: .notLeader
        case .lowDisk: .writesBlocked
        default: .unreadable
        }
    }

    // MARK: Between the nodes

    private func serveCalls() {
        proxy.serve(EndHalfMessageCall.self) { [unowned self] call, permissions, _, respond in
            var end = call.end
            if !permissions.areUnlimited { end.allowedTopics = [] }
            if !permissions.isAdministrator { end.owner = permissions.client.principal }
            serve(end, permissions, respond)
        }
        proxy.serve(ProducerGroupsCall.self) { [unowned self] call, caller, respond in
            reports.removeAll { $0.caller === caller }
            reports.append((caller, Set(call.groups.prefix(replica.quotas.limits[.producerGroups]))))
            respond(.success(EmptyResponse()))
        }
        proxy.serve(UndeliveredCheckCall.self) { [unowned self] call, caller, respond in
            replica.leader?.queues?.halfMessages.onUndeliveredCheck(of: call.offset, at: caller.node.rawValue)
            respond(.success(EmptyResponse()))
        }
        proxy.observe(CheckNotification.self) { [unowned self] notification in
            for observer in observers { observer(notification.check) }
        }
        replica.queueEnvironment.findProducer = { [weak self] in self?.findProducer(of: $0, preferring: $1) }
    }

    /// Ends a half message on the leader. The topic to authorize is known only from the stored message. So for a client
    /// that is subject to access rules, the first attempt has empty `allowedTopics`: the store denies it, and returns
    /// the topic. If the client may write to that topic, a second attempt follows.
    private func serve(_ end: HalfMessageEnd, _ permissions: Permissions, _ respond: @escaping EndCompletion) {
        guard let store = replica.leader?.queues?.halfMessages else { return respond(.failure(.notLeader)) }
        store.end(end) { [unowned self] result in
            switch result {
            case .failure(let error): respond(.failure(Self.translate(error)))
            case .success(let (outcome, topic)):
                if outcome == .denied, end.allowedTopics == [], let topic,
                    permissions.grant(.write, onTopic: topic) != nil
                {
                    var allowed = end
                    allowed.allowedTopics = [topic]
                    return serve(allowed, permissions, respond)
                }
                guard end.decision == .commit, outcome == .ended || outcome == .notFound,
                    let target = topic ?? end.topic.flatMap({ replica.broker.topicNumber(named: $0) })
                else { return respond(.success(outcome)) }
                acknowledgements.whenCommitIsCopied(topics: [target]) { error in
                    respond(error.map { .failure($0) } ?? .success(outcome))
                }
            }
        }
    }

    /// Finds a node that has a producer of `group`, and room for a check: `node`, or else the next one by id. Returns
    /// the function that sends the check.
    private func findProducer(of group: ProducerGroup, preferring node: UInt32) -> ((HalfMessageCheck) -> Void)? {
        let callers = reports.filter { $0.groups.contains(group) && $0.caller.hasRoom }.map(\.caller)
        guard let caller = callers.min(by: { $0.node.rawValue &- node < $1.node.rawValue &- node }) else {
            return nil
        }
        return { caller.notify(CheckNotification(check: $0)) }
    }

    package func onProxyConnected() { if !producers.isEmpty { isReportDue = true } }
    package func onProxyClosed(_ caller: CallingNode) {}
    package var hasWaitingReaders: Bool { false }

    package func tick() {
        reports.removeAll { !$0.caller.isOpen }
        guard isReportDue, !isReporting else { return }
        isReportDue = false
        isReporting = true
        proxy.call(ProducerGroupsCall(groups: producers.keys.sorted()), deadline: .distantFuture) {
            [unowned self] _ in isReporting = false
        }
    }

    package func abandon() {
        observers = []
        reports = []
    }
}

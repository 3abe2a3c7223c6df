import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastQueues

/// Takes and settles records for sessions that hold their locks in the leader's memory, like those of Kafka's share
/// groups. Each operation runs on the leader, and needs grants to read the group and the topic. The caller charges the
/// whole response to the rate quota, with `ClientLink.chargeFetch`.
package struct ShareOperations {
    /// Part of a take's answer, for one partition.
    package enum Answer {
        case taken(TakenMessages)
        /// The client has lost a permission during the wait. The records stay locked until their lock or the session
        /// ends.
        case refused(PartitionKey, BrokerError)
    }

    private let replica: Replica

    package init(replica: Replica) { self.replica = replica }

    private var queues: QueueManager? { replica.leader?.queues }

    /// Whether this node serves subscriptions now.
    package var areServed: Bool { queues != nil }
    /// Whether the queues' budget for this turn of the event loop is spent.
    package var areBusy: Bool { queues?.isBusy == true }

    /// Time for which a session holds a record of the group, in milliseconds.
    package func lockMilliseconds(of group: Grant) -> Int64 {
        SubscriptionSettings(group: group.name, .kafka, topics: [], replica.broker).lockMilliseconds
    }

    /// The manager of the subscriptions, if the grants allow the group to read the topic with this number.
    private func manager(_ number: UInt32, _ group: Grant, _ topic: Grant) throws(OperationError) -> SubscriptionManager
    {
        if let error = Self.refusal(group.name, number, group, topic) { throw .refused(error) }
        guard let queues else { throw .notLeader }
        return queues.subscriptions
    }

    private static func refusal(_ name: ByteString, _ number: UInt32, _ group: Grant, _ topic: Grant?) -> BrokerError? {
        guard let topic else { return .notAllowed(.topic) }
        return group.refusal(.read, onGroup: name) ?? topic.refusal(.read, onTopic: number)
    }

    // MARK: Records

    /// See `SubscriptionManager.take`. `topics` has a grant for each source of the request, by the topic's number.
    package func take(
        _ request: TakeRequest, group: Grant, topics: [UInt32: Grant], demand: @escaping () -> Demand,
        completion: @escaping (Result<[Answer], OperationError>) -> Void
    ) {
        let name = request.group
        let permissions = group.permissions
        let rulesChangedAt = replica.broker.acls.changedAt
        for source in request.sources {
            guard let error = Self.refusal(name, source.topic, group, topics[source.topic]) else { continue }
            return completion(.failure(.refused(error)))
        }
        guard let manager = queues?.subscriptions else { return completion(.failure(.notLeader)) }
        var request = request
        request.user = permissions.client.principal
        manager.take(request) { [unowned replica] in
            // After a change of the rules, the client's next request checks them. So a denied client locks no record.
            permissions.areUnlimited || replica.broker.acls.changedAt == rulesChangedAt ? demand() : .gone
        } _: { result in
            // Check again, even if the rules are unchanged. Reading a dead-letter topic needs permission for all topics
            // that its records come from, and another such topic may have been added during the wait.
            let check = { (taken: TakenMessages) -> Answer in
                let error = Self.refusal(name, taken.key.topic, group, topics[taken.key.topic])
                return error.map { .refused(taken.key, $0) } ?? .taken(taken)
            }
            completion(result.map { $0.map(check) }.mapError { OperationError($0) })
        }
    }

    /// See `SubscriptionManager.acknowledge`. Returns the id of the subscription, for `whenStored`; nil if the session
    /// does not hold all the records.
    package func acknowledge(
        _ ranges: [(offsets: Range<Int64>, type: AckType)], at key: PartitionKey, token: UInt64, group: Grant,
        topic: Grant
    ) throws(OperationError) -> UInt64? {
        let manager = try manager(key.topic, group, topic)
        guard let id = replica.broker.subscriptions.id(group: group.name, topic: key.topic),
            manager.acknowledge(
                ranges, group: group.name, at: key, token: token, by: group.permissions.client.principal)
        else { return nil }
        return id
    }

    /// Waits until the acknowledgements so far are committed. `completion` gets those of `subscriptions` that have
    /// ignored them, because a reset came first in the log. It gets nil if this node has lost leadership.
    package func whenStored(in subscriptions: [UInt64], completion: @escaping (_ ignoring: Set<UInt64>?) -> Void) {
        guard let queues else { return completion(nil) }
        queues.whenStored { [unowned replica] isStored in
            completion(isStored ? Set(subscriptions.filter { !replica.broker.subscriptions.has($0) }) : nil)
        }
    }

    /// Ends the pending take of a session, and releases its locks. The grant is not checked, because a client that has
    /// lost its permission must still return its records to the group.
    package func endSession(token: UInt64, group: Grant) {
        queues?.subscriptions.endSession(group: group.name, token: token)
    }

    // MARK: Subscriptions

    /// Makes the group's subscription to the topic, unless it exists. `completion` gets nil on success.
    package func subscribe(group: Grant, topic: Grant, completion: @escaping (OperationError?) -> Void) {
        guard let number = topic.topic else { return completion(.unknownTopic) }
        do {
            let user = group.permissions.client.principal
            try manager(number, group, topic).subscribe(group: group.name, topic: number, .kafka, by: user) { result in
                if case .failure(let error) = result { completion(OperationError(error)) } else { completion(nil) }
            }
        } catch {
            completion(error)
        }
    }
}

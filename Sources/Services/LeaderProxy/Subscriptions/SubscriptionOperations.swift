import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastOperations
import HoldfastQueues
import HoldfastRecords

/// Takes and settles the messages of subscriptions from any node. The calls outlive a failover. The leader
/// checks the client's permissions again.
package final class SubscriptionOperations {
    /// Maximum number of messages in one call.
    package static let maximumMessages = 1_024

    private let replica: Replica
    private let proxy: LeaderProxy
    private let proposer: Proposer

    package init(replica: Replica, proxy: LeaderProxy, proposer: Proposer) {
        self.replica = replica
        self.proxy = proxy
        self.proposer = proposer
        serveCalls()
    }

    /// Takes messages from one topic; see `SubscriptionManager.take`. The request must have an invisible time. The
    /// `deadline` should leave time for a commit after the request's wait. The grant's client is the request's user,
    /// and its rate quota is charged for the messages.
    package func take(
        _ request: TakeRequest, with grant: ConsumerGrant, deadline: Instant,
        completion: @escaping (Result<[TakenMessages], OperationError>) -> Void
    ) {
        let topic = request.sources[0].topic
        let user = grant.permissions.client.principal
        // Takes wait long, so they must leave room in the proxy for sends and acknowledgements.
        let bytes = 600 + request.group.count + (request.filter?.expression.count ?? 0)
        let memory: Reservation
        do throws(BrokerError) {
            guard request.group == grant.group.name else { throw .notAllowed(.group) }
            if let error = grant.refusal(onTopic: topic) { throw error }
            memory = try replica.quotas.reserve(bytes, of: .takeMemory, for: user)
        } catch {
            return completion(.failure(.refused(error)))
        }
        proxy.call(TakeCall(request: request), for: grant.permissions, isCharged: false, deadline: deadline) {
            [unowned self] result in
            memory.release()
            // A new leader begins the wait again, and must not give messages to a call that has ended.
            if case .failure(.timedOut) = result { cancel(token: request.token, with: grant) }
            if case .success(let taken) = result, !taken.isEmpty {
                // Messages that the client may no longer read return after their invisible time.
                if let error = grant.refusal(onTopic: topic) { return completion(.failure(.refused(error))) }
                grant.topic.charge(bytes: taken.reduce(0) { $1.batches.reduce($0) { $0 + $1.count } })
            }
            completion(result)
        }
    }

    /// Ends a pending take, whose client has gone. If this fails, its messages return after their invisible time.
    /// The grant need not be valid any more, because this changes no message.
    package func cancel(token: UInt64, with grant: ConsumerGrant) {
        proxy.call(CancelTakeCall(group: grant.group.name, token: token), deadline: proposer.defaultDeadline) { _ in }
    }

    /// See `SubscriptionManager.settle`. Receipts of another group or topic are invalid. The grant's client is charged
    /// for the dead letters of rejected messages, and for the call unless that renews.
    package func settle(
        _ receipts: [TakeReceipt], topic: UInt32, _ type: AckType, milliseconds: Int64 = 0, with grant: ConsumerGrant,
        deadline: Instant, completion: @escaping (Result<[Bool], OperationError>) -> Void
    ) {
        guard receipts.count <= Self.maximumMessages else {
            return completion(.failure(.refused(.tooMany("receipts in a request", limit: Self.maximumMessages))))
        }
        if let error = grant.refusal(onTopic: topic) { return completion(.failure(.refused(error))) }
        let call = SettleCall(
            receipts: receipts, group: grant.group.name, topic: topic, type: type, milliseconds: milliseconds)
        proxy.call(call, for: grant.permissions, isCharged: type != .renew, deadline: deadline) { result in
            // The receipts of a deleted topic are invalid.
            if result == .failure(.refused(.unknownTopic)) { return completion(.success(receipts.map { _ in false })) }
            completion(result.flatMap { $0.count == receipts.count ? .success($0) : .failure(.unreadable) })
        }
    }

    /// Makes a missing subscription for RocketMQ consumers. It begins with the oldest message, unless the group has
    /// a position or a setting for that.
    package func subscribeAtOldest(
        topic: UInt32, with grant: ConsumerGrant, deadline: Instant,
        completion: @escaping (Result<EmptyResponse, OperationError>) -> Void
    ) {
        let call = SubscribeAtOldestCall(group: grant.group.name, topic: topic)
        proxy.call(call, for: grant.permissions, deadline: deadline, completion: completion)
    }

    private func serveCalls() {
        proxy.serve(TakeCall.self) { [unowned self] call, permissions, caller, respond in
            var request = call.request
            request.user = permissions.client.principal
            run(group: request.group, topic: request.sources[0].topic, permissions, respond) { manager, grant, reply in
                Self.take(request, from: manager, grant, caller, reply)
            }
        }
        proxy.serve(CancelTakeCall.self) { [replica] call, _, respond in
            guard let manager = replica.leader?.queues?.subscriptions else { return respond(.failure(.notLeader)) }
            manager.cancel(group: call.group, token: call.token)
            respond(.success(EmptyResponse()))
        }
        proxy.serve(SettleCall.self) { [unowned self] call, permissions, _, respond in
            run(group: call.group, topic: call.topic, permissions, respond) { manager, _, reply in
                manager.settle(
                    call.receipts, group: call.group, topic: call.topic, call.type, milliseconds: call.milliseconds,
                    by: permissions.client.principal, reply)
            }
        }
        proxy.serve(SubscribeAtOldestCall.self) { [unowned self] call, permissions, _, respond in
            let group = call.group
            let topic = call.topic
            let user = permissions.client.principal
            run(group: group, topic: topic, permissions, respond) { manager, _, reply in
                manager.subscribe(group: group, topic: topic, .rocketMQ, at: .earliest, by: user) {
                    reply($0.map { EmptyResponse() })
                }
            }
        }
    }

    /// Runs a take on the leader. If the client loses a permission during the long poll, the take ends without
    /// messages. Otherwise their delivery counts would grow, although the client never sees them.
    private static func take(
        _ request: TakeRequest, from manager: SubscriptionManager, _ grant: ConsumerGrant, _ caller: CallingNode,
        _ reply: @escaping SubscriptionReply<[TakenMessages]>
    ) {
        // The retries may come from several topics, and each new source needs another permission.
        let mayReadRetries = { [request, permissions = grant.permissions] () -> Bool in
            guard request.acceptsForeignRetries || !grant.hasForeignRetries else { return false }
            return permissions.areUnlimited
                || Broker.retryTopicName(ofGroup: request.group).map { permissions.allow(.read, .topic, $0) } == true
        }
        var request = request
        request.wantsRetries = request.wantsRetries && mayReadRetries()
        var refusal: BrokerError?
        let demand = { [topic = request.sources[0].topic] () -> Demand in
            refusal = refusal ?? grant.refusal(onTopic: topic)
            return refusal != nil || !caller.isOpen ? .gone : caller.hasRoom ? .ready : .paused
        }
        caller.pendingTakes += 1
        manager.take(request, demand: demand) { [topic = request.sources[0].topic] result in
            caller.pendingTakes -= 1
            let result = result.map { $0.first?.key.topic ?? topic == topic || mayReadRetries() ? $0 : [] }
            reply(refusal.map { .failure(.refused($0)) } ?? result)
        }
    }

    /// Calls `body` if this node leads, and if the client may consume the topic in the group.
    private func run<Value>(
        group: ByteString, topic: UInt32, _ permissions: Permissions,
        _ respond: @escaping (Result<Value, OperationError>) -> Void,
        _ body: (SubscriptionManager, ConsumerGrant, @escaping SubscriptionReply<Value>) -> Void
    ) {
        guard let manager = replica.leader?.queues?.subscriptions else { return respond(.failure(.notLeader)) }
        let grant: ConsumerGrant
        do { grant = try permissions.grantConsuming(topic: topic, group: group) } catch {
            return respond(.failure(.refused(error)))
        }
        body(manager, grant) { respond($0.mapError { OperationError($0) }) }
    }
}

import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastQueues
import HoldfastRecords

/// Takes and settles the messages of subscriptions from any node. The calls outlive a change of leader. The caller
/// checks the client's rights to the group and the topic.
package final class SubscriptionOperations {
    /// Maximum number of messages in one call.
    package static let maximumMessages = 1_024

    private unowned let hub: GatewayHub

    init(_ hub: GatewayHub) { self.hub = hub }

    /// The manager of the subscriptions, on the leader.
    func manager() throws(OperationError) -> SubscriptionManager {
        guard let manager = hub.replica.leader?.queues?.subscriptions else { throw .notLeader }
        return manager
    }

    /// Takes messages from one topic; see `SubscriptionManager.take`. The request must have an invisible time. The
    /// `deadline` should leave time for a commit after the request's wait.
    package func take(
        _ request: TakeRequest, deadline: Instant,
        completion: @escaping (Result<[TakenMessages], OperationError>) -> Void
    ) {
        // Takes wait long, so they must leave room in the proxy for sends and acknowledgements.
        let bytes = 600 + request.group.count + (request.filter?.expression.count ?? 0)
        let memory: Reservation
        do { memory = try hub.replica.ledger.reserve(bytes, of: .takeMemory, for: request.user) } catch {
            return completion(.failure(.refused(error)))
        }
        hub.proxy.call(TakeCall(request: request), deadline: deadline) { [unowned self] result in
            memory.release()
            // A new leader begins the wait again, and must not give messages to a call that has ended.
            if case .failure(.timedOut) = result { cancel(group: request.group, token: request.token) }
            completion(result)
        }
    }

    /// Ends a waiting take, whose client has gone. If this fails, its messages return after their invisible time.
    package func cancel(group: ByteString, token: UInt64) {
        hub.proxy.call(CancelTakeCall(group: group, token: token), deadline: hub.defaultDeadline) { _ in }
    }

    /// See `SubscriptionManager.settle`. Receipts of another group or topic are invalid. `account` is charged for
    /// the call, and for the dead letters of rejected messages.
    package func settle(
        _ receipts: [TakeReceipt], group: ByteString, topic: UInt32, _ type: AckType, milliseconds: Int64 = 0,
        by account: LedgerAccount? = nil, deadline: Instant,
        completion: @escaping (Result<[Bool], OperationError>) -> Void
    ) {
        guard receipts.count <= Self.maximumMessages else {
            return completion(.failure(.refused(.tooMany("receipts in a request", limit: Self.maximumMessages))))
        }
        let call = SettleCall(
            receipts: receipts, group: group, topic: topic, type: type, milliseconds: milliseconds,
            user: account?.owner ?? .anonymous)
        hub.proxy.call(call, for: account, deadline: deadline) { result in
            completion(result.flatMap { $0.count == receipts.count ? .success($0) : .failure(.unreadable) })
        }
    }

    func serveCalls(of proxy: LeaderProxy) {
        serve(TakeCall.self, proxy) { manager, call, session, reply in
            session.waitingTakes += 1
            manager.take(call.request, demand: { session.hasRoom ? .ready : session.isOpen ? .paused : .gone }) {
                session.waitingTakes -= 1
                reply($0)
            }
        }
        serve(CancelTakeCall.self, proxy) { manager, call, _, reply in
            manager.cancel(group: call.group, token: call.token)
            reply(.success(EmptyResponse()))
        }
        serve(SettleCall.self, proxy) { manager, call, _, reply in
            manager.settle(
                call.receipts, group: call.group, topic: call.topic, call.type, milliseconds: call.milliseconds,
                by: call.user, reply)
        }
    }

    private func serve<Call: LeaderCall>(
        _ kind: Call.Type, _ proxy: LeaderProxy,
        _ body: @escaping (SubscriptionManager, Call, ProxySession, @escaping SubscriptionReply<Call.Response>) -> Void
    ) {
        proxy.serve(kind) { [unowned self] call, session, respond in
            do throws(OperationError) {
                body(try manager(), call, session) { respond($0.mapError { OperationError($0) }) }
            } catch {
                respond(.failure(error))
            }
        }
    }
}

extension GatewayHub {
    package var subscriptions: SubscriptionOperations { proxy.subscriptions }
}

extension OperationError {
    package init(_ error: SubscriptionError) {
        switch error {
        case .notLeading: self = .notLeader
        case .unreadable: self = .unreadable
        case .refused(let reason): self = .refused(reason)
        }
    }
}

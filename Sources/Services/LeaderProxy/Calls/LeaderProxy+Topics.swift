import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastOperations
import HoldfastQueues

extension LeaderProxy {
    /// Creates a topic unless it exists. `completion` gets nil when this node knows the topic. For `permissions` and
    /// `owner`, see `Proposer.submit`.
    package func createTopic(
        _ name: ByteString, partitions: Int, configs: [ConfigChange] = [], for permissions: Permissions,
        by owner: Principal? = nil, deadline: Instant, completion: @escaping (OperationError?) -> Void
    ) {
        let request = CreateTopicCall(name: name, partitions: Int64(partitions), configs: configs, owner: owner)
        let usage = permissions.quotaUsage ?? owner.map(replica.quotas.quotaUsage)
        call(IdentifiedCall(request, of: permissions.client), for: usage, deadline: deadline) { [unowned self] in
            whenApplied($0, deadline: deadline, completion)
        }
    }

    /// Adds names to `Topic.sources`. `completion` gets nil when this node knows them. The client must be allowed to
    /// read the group and the sources. The error is `reservedTopic` if they would lock out an earlier user of the
    /// group. For `permissions` and `user`, see `Proposer.submit`.
    package func addSources(
        _ names: [ByteString], to topic: UInt32, for permissions: Permissions, by user: Principal? = nil,
        deadline: Instant, completion: @escaping (OperationError?) -> Void
    ) {
        if names.isEmpty { return completion(nil) }
        let request = AddSourcesCall(topic: topic, names: names, user: user)
        call(request, for: permissions, deadline: deadline) { [unowned self] in
            whenApplied($0, deadline: deadline, completion)
        }
    }

    /// Waits until this node has applied the entry that a call's response names.
    private func whenApplied(
        _ result: Result<UInt64, OperationError>, deadline: Instant, _ completion: @escaping (OperationError?) -> Void
    ) {
        switch result {
        case .success(let index):
            acknowledgements.whenApplied(index, deadline: deadline) { completion($0 ? nil : .timedOut) }
        case .failure(let error): completion(error)
        }
    }

    /// Sets the handlers for the calls of `createTopic` and `addSources`.
    package func serveTopicCalls(topics: TopicOperations, authorizer: Authorizer) {
        serve(AddSourcesCall.self) { [replica] call, permissions, _, respond in
            // The protocols spell some groups differently, so only the topic's name tells whose users count.
            guard let name = replica.broker.name(ofTopic: call.topic), let group = authorizer.owner(ofTopic: name)?.name
            else { return respond(.failure(.refused(.unknownTopic))) }
            if permissions.mustRefuse(.read, .group, group) { return respond(.failure(.refused(.notAllowed(.group)))) }
            if call.names.contains(where: { permissions.mustRefuse(.read, .topic, $0) }) {
                return respond(.failure(.refused(.notAllowed(.topic))))
            }
            let user = permissions.isNode ? call.user ?? .cluster : permissions.client.principal
            guard let manager = replica.leader?.queues?.subscriptions else { return respond(.failure(.notLeader)) }
            manager.topics.addSources(call.names, to: call.topic, group: group, by: user) { result in
                respond(result.map { replica.appliedIndex }.mapError { OperationError($0) })
            }
        }
        serve(CreateTopicCall.self) { [replica] call, permissions, _, respond in
            let partitions = Int(call.partitions)
            topics.create(call.name, partitions: partitions, configs: call.configs, for: permissions, by: call.owner) {
                error in
                if let error, error != .refused(.topicExists(name: call.name)) { return respond(.failure(error)) }
                respond(.success(replica.appliedIndex))
            }
        }
    }
}

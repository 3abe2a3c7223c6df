import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastOperations

extension KafkaSession {
    func createTopics(_ header: KafkaRequestHeader, _ request: CreateTopicsRequest, frame: ByteSlice) {
        runOnLeader(
            header, frame: frame, timeoutMs: request.timeoutMs,
            execute: { [self] call in createTopics(request, for: call) },
            refusal: { call in
                call.respond(
                    CreateTopicsResponse.with { $0.topics = request.topics.map { Self.refused($0.name, call.reason) } })
            })
    }

    private func createTopics(_ request: CreateTopicsRequest, for call: DispatchedRequest) {
        let repeated = Self.repeated(request.topics.map(\.name))
        planItems(request.topics) { [self] topic -> Result<TopicPlan, ApiError> in
            if let refusal = permissions.creationError(topic.name) { return .failure(refusal) }
            return repeated.contains(topic.name) ? .failure(.repeatedTopic) : TopicPlan.make(topic, gateway)
        } then: { [self] plans in
            submitOrValidate(plans.commands(\.command), validateOnly: request.validateOnly, for: call) {
                [gateway, view] outcomes in
                let defaults = TopicPlan.defaultConfigs(view)
                let topics = zip(request.topics, plans.results(from: outcomes)).map { topic, result in
                    switch result {
                    case .failure(let refusal): Self.refused(topic.name, refusal)
                    case .success(let plan): plan.created(validated: request.validateOnly, gateway, defaults: defaults)
                    }
                }
                call.respond(CreateTopicsResponse.with { $0.topics = topics })
            }
        }
    }

    static func refused(_ name: ByteString, _ refusal: ApiError) -> CreateTopicsResponse.Topic {
        .with(error: refusal) { $0.name = name }
    }

    static func repeated<Item: Hashable>(_ items: [Item]) -> Set<Item> {
        var seen: Set<Item> = []
        var repeated: Set<Item> = []
        for item in items where !seen.insert(item).inserted { repeated.insert(item) }
        return repeated
    }

    /// Proposes the commands, or only previews their results if `validateOnly` is set.
    func submitOrValidate(
        _ commands: [Command], validateOnly: Bool, for call: DispatchedRequest,
        completion: @escaping ([CommandBatch.Outcome]) -> Void
    ) {
        guard validateOnly else { return submit(commands, for: call, completion: completion) }
        var outcomes: [CommandBatch.Outcome] = []
        scans.run(for: link, commands) { [self] command in
            outcomes.append(.applied(gateway.hub.preview(command, for: permissions)))
        } then: { isComplete in
            if isComplete { completion(outcomes) }
        }
    }
}

extension KafkaSession {
    func deleteTopics(_ header: KafkaRequestHeader, _ request: DeleteTopicsRequest, frame: ByteSlice) {
        runOnLeader(
            header, frame: frame, timeoutMs: request.timeoutMs,
            execute: { [self] call in deleteTopics(request, for: call) },
            refusal: { call in
                call.respond(
                    DeleteTopicsResponse.with { $0.responses = request.topics.map { Self.refused($0, call.reason) } })
            })
    }

    private func deleteTopics(_ request: DeleteTopicsRequest, for call: DispatchedRequest) {
        var numbers: Set<UInt32> = []
        planItems(request.topics) { [self] requested in
            findDeletable(requested).flatMap {
                numbers.insert($0.number).inserted ? .success($0) : .failure(.repeatedTopic)
            }
        } then: { [self] plans in
            submit(plans.commands { .topics(.delete($0.number)) }, for: call) { outcomes in
                let responses = zip(request.topics, plans.results(from: outcomes)).map { requested, result in
                    switch result {
                    case .failure(let refusal): Self.refused(requested, refusal)
                    case .success(let topic):
                        DeleteTopicsResponse.Topic.with {
                            $0.name = topic.name
                            $0.topicId = KafkaUUID(topic.id)
                        }
                    }
                }
                call.respond(DeleteTopicsResponse.with { $0.responses = responses })
            }
        }
    }

    private func findDeletable(_ requested: DeleteTopicsRequest.Topic) -> Result<TopicReference, ApiError> {
        if let name = requested.name, !name.isEmpty, let error = permissions.error(.delete, .topic, name) {
            return .failure(error)
        }
        if let name = requested.name, !name.isEmpty || requested.topicId == .zero {
            if requested.topicId != .zero {
                return .failure(ApiError(.invalidRequest, "specify the topic by name or by id, not both"))
            }
            guard let topic = view.topic(named: name) else { return .failure(.unknownTopic) }
            return .success(TopicReference(topic))
        }
        if requested.topicId == .zero { return .failure(ApiError(.invalidRequest, "the topic has no name and no id")) }
        // To learn that a topic id is unknown, a client needs no permissions, because this reveals nothing.
        guard let number = view.topicNumber(id: TopicID(requested.topicId)) else {
            return .failure(ApiError(.unknownTopicId, "this node has no topic with that id"))
        }
        guard permissions.grant(.delete, onTopic: number) != nil, let topic = view.topic(number: number) else {
            return .failure(permissions.denialOnTopic(.delete))
        }
        return .success(TopicReference(topic))
    }

    static func refused(_ requested: DeleteTopicsRequest.Topic, _ refusal: ApiError)
        -> DeleteTopicsResponse.Topic
    {
        .with(error: refusal) {
            $0.name = requested.name
            $0.topicId = requested.topicId
        }
    }
}

/// Identity of a topic. Pending requests keep this instead of a `Topic`, which would hold its partitions in memory.
private struct TopicReference {
    let number: UInt32
    let id: TopicID
    let name: ByteString

    init(_ topic: Topic) {
        number = topic.number
        id = topic.id
        name = topic.name
    }
}

extension KafkaSession {
    func createPartitions(_ header: KafkaRequestHeader, _ request: CreatePartitionsRequest, frame: ByteSlice) {
        runOnLeader(
            header, frame: frame, timeoutMs: request.timeoutMs,
            execute: { [self] call in createPartitions(request, for: call) },
            refusal: { call in
                let results = request.topics.map { KafkaNamedResult($0.name, call.reason) }
                call.respond(CreatePartitionsResponse.with { $0.results = results })
            })
    }

    private func createPartitions(_ request: CreatePartitionsRequest, for call: DispatchedRequest) {
        let repeated = Self.repeated(request.topics.map(\.name))
        planItems(request.topics) { [self] topic in
            repeated.contains(topic.name) ? .failure(.repeatedTopic) : plan(topic)
        } then: { [self] plans in
            submitOrValidate(plans.commands { $0 }, validateOnly: request.validateOnly, for: call) { outcomes in
                let results = zip(request.topics, plans.errors(from: outcomes)).map { KafkaNamedResult($0.name, $1) }
                call.respond(CreatePartitionsResponse.with { $0.results = results })
            }
        }
    }

    private func plan(_ requested: CreatePartitionsRequest.Topic) -> Result<Command, ApiError> {
        if let refusal = permissions.error(.alter, .topic, requested.name) {
            return .failure(refusal)
        }
        let command: Command
        do {
            command = try gateway.hub.topics.planPartitions(of: requested.name, total: Int(requested.count))
        } catch {
            return .failure(ApiError(error))
        }
        if let assignments = requested.assignments, let topic = view.topic(named: requested.name) {
            let added = Int(requested.count) - topic.partitions.count
            if assignments.count != added {
                return .failure(
                    ApiError(
                        .invalidReplicaAssignment, "\(assignments.count) assignments for \(added) new partitions"))
            }
            if let refusal = gateway.refusal(ofReplicas: assignments.map(\.brokerIds)) {
                return .failure(refusal)
            }
        }
        return .success(command)
    }
}

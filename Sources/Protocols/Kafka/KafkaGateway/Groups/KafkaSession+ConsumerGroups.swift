import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNamePatterns
import HoldfastNode
import HoldfastOperations

/// Requests about groups of the consumer protocol (KIP-848).
extension KafkaSession {
    /// ConsumerGroupHeartbeat (key 68). A leaving member's request is forwarded to the coordinator, because clients do
    /// not retry it after an error.
    func consumerGroupHeartbeat(
        _ header: KafkaRequestHeader, _ request: ConsumerGroupHeartbeatRequest, frame: ByteSlice
    ) {
        if request.memberEpoch >= 0 {
            let ticket = reserve(holding: 0)
            return heartbeat(header, request) { [weak self] in self?.fill(ticket, header, $0) }
        }
        runOnLeader(header, frame: frame, timeoutMs: nil) { call in
            call.session.heartbeat(header, request) { call.respond($0) }
        } refusal: { call in
            call.respond(ConsumerGroupHeartbeatResponse.failed(.notCoordinator))
        }
    }

    private func heartbeat(
        _ header: KafkaRequestHeader, _ request: ConsumerGroupHeartbeatRequest,
        _ reply: @escaping (ConsumerGroupHeartbeatResponse) -> Void
    ) {
        if let error = permissions.error(.read, .group, request.groupId) {
            return reply(.failed(error.code, error.message))
        }
        if let refusal = gateway.coordinator.refusal { return reply(.failed(refusal)) }
        for topic in request.subscribedTopicNames ?? [] {
            if let error = permissions.error(.describe, .topic, topic) {
                return reply(.failed(error.code, error.message))
            }
        }
        if let violation = request.violation(version: header.apiVersion) {
            return reply(.failed(violation.code, violation.message))
        }
        matchTopics(for: request) { [self] result in
            if let refusal = gateway.coordinator.refusal { return reply(.failed(refusal)) }
            switch result {
            case .success(let matches): heartbeat(header, request, matches, reply)
            case .failure(let error): reply(.failed(error.code, error.message))
            }
        }
    }

    /// Compares the patterns of the sender's group with the topics that they have not seen yet, in steps. `completion`
    /// gets the matches of the sender's own pattern; nil if it has none.
    private func matchTopics(
        for request: ConsumerGroupHeartbeatRequest, _ completion: @escaping (Result<TopicMatches?, ApiError>) -> Void
    ) {
        guard request.memberEpoch >= 0 else { return completion(.success(nil)) }
        let group = gateway.coordinator.findConsumerGroup(request.groupId)
        let catalog = gateway.coordinator.catalog
        let known = group.flatMap { group in
            group.state.position(of: request.memberId).flatMap { group.state[$0].pattern }
        }
        let text = request.subscribedTopicRegex ?? known ?? ""
        let refuse = { (error: NamePatternError) in
            completion(
                .failure(ApiError(.invalidRegularExpression, "cannot use the regular expression '\(text)': \(error)")))
        }
        var own: TopicMatches?
        do throws(NamePatternError) {
            if !text.isEmpty { own = try gateway.coordinator.patterns.matches(of: text, for: permissions, catalog) }
        } catch {
            // The pattern library of an earlier leader may have accepted the pattern.
            guard text == known else { return refuse(error) }
            catalog.countPatternFailure()
        }
        let failure = { [own] in text == known ? nil : own?.failure }
        let finish = { [own] () -> Void in
            if let error = own?.refusal { return completion(.failure(ApiError(.groupMaxSizeReached, "\(error)"))) }
            if let error = failure() { refuse(error) } else { completion(.success(own)) }
        }
        var outdated = ((own.map { [$0] } ?? []) + (group?.uncheckedMatches ?? [])).filter { !$0.isCurrent }[...]
        if outdated.isEmpty { return finish() }
        scans.run(for: link) {
            guard let first = outdated.first, failure() == nil else { return false }
            if !first.advance() { outdated.removeFirst() }
            return true
        } then: { isComplete in
            if isComplete { finish() }
        }
    }

    private func heartbeat(
        _ header: KafkaRequestHeader, _ request: ConsumerGroupHeartbeatRequest, _ matches: TopicMatches?,
        _ reply: @escaping (ConsumerGroupHeartbeatResponse) -> Void
    ) {
        if request.memberEpoch == 0, let reason = objection(toJoining: request.groupId) {
            return reply(.failed(.groupIdNotFound, reason))
        }
        let coordinator = gateway.coordinator
        let group: ConsumerProtocolGroup
        do throws(GroupError) {
            group =
                try request.memberEpoch == 0
                ? coordinator.findOrCreateConsumerGroup(request.groupId) : coordinator.consumerGroup(request.groupId)
        } catch {
            return reply(.failed(error.code, error.message))
        }
        let id = request.memberId.isEmpty ? gateway.newMemberID() : request.memberId
        let client = GroupClient(id: header.clientIdText ?? "", host: "/\(link.client.host)")
        let now = gateway.hub.now
        coordinator.active(request.groupId)?.user = link.client.principal
        group.heartbeat(request, id: id, client: client, matches: matches, now: now, reply: reply)
        coordinator.finishMigration(group)
    }

    func consumerGroupDescribe(
        _ header: KafkaRequestHeader, _ request: ConsumerGroupDescribeRequest, frame: ByteSlice
    ) {
        let failing = { (code: KafkaErrorCode, message: String?) in
            ConsumerGroupDescribeResponse.with {
                $0.groups = request.groupIds.map { .init(errorCode: code, errorMessage: message, groupId: $0) }
            }
        }
        runOnLeader(header, frame: frame, timeoutMs: nil, expecting: Self.expectedBytes) { [self] call in
            fill(call.ticket, header, from: request.groupIds) { [self] in
                try describe($0, request, version: header.apiVersion)
            } response: { groups in
                ConsumerGroupDescribeResponse.with { $0.groups = groups }
            } failure: {
                failing($0.code, $0.message)
            }
        } refusal: { call in
            call.respond(failing(.notCoordinator, nil))
        }
    }

    private func describe(
        _ name: ByteString, _ request: ConsumerGroupDescribeRequest, version: Int16
    ) throws(ApiError) -> ConsumerGroupDescribeResponse.Group {
        if let error = permissions.error(.describe, .group, name) {
            return .init(errorCode: error.code, errorMessage: error.message, groupId: name)
        }
        if name.isEmpty { return .init(errorCode: .invalidGroupId, groupId: name) }
        try requireCoordinator()
        guard let group = gateway.coordinator.findConsumerGroup(name) else {
            return .init(
                errorCode: .groupIdNotFound, errorMessage: "no group of the consumer protocol has this name",
                groupId: name)
        }
        let operations = request.includeAuthorizedOperations ? permissions.groupOperations(name) : .min
        let description = group.description(version: version, operations: operations)
        let topics = description.members.flatMap { $0.assignment + $0.targetAssignment }.map(\.topicName)
        scans.charge(topics.count * Steps.item)
        if let error = permissions.error(describingTopics: topics) {
            return .init(errorCode: error.code, errorMessage: error.message, groupId: name)
        }
        return description
    }
}

extension KafkaGateway {
    /// New random id of 22 characters for a group member.
    fileprivate func newMemberID() -> ByteString { "\(KafkaUUID(hub.topics.makeID()))" }
}

extension ConsumerProtocolGroup {
    fileprivate func description(version: Int16, operations: Int32) -> ConsumerGroupDescribeResponse.Group {
        .init(
            groupId: name, groupState: stateName, groupEpoch: state.epoch, assignmentEpoch: state.epoch,
            assignorName: state.assignor,
            members: state.members.map { member in
                .with {
                    $0.memberId = member.id
                    $0.instanceId = member.instance
                    $0.rackId = member.rack
                    $0.memberEpoch = member.epoch
                    $0.clientId = member.clientID
                    $0.clientHost = member.clientHost
                    $0.subscribedTopicNames = member.topics
                    $0.subscribedTopicRegex = member.pattern
                    $0.assignment = catalog.describe(member.held)
                    $0.targetAssignment = catalog.describe(member.target)
                    $0.memberType = version < 1 ? -1 : member.classic == nil ? 1 : 0
                }
            },
            authorizedOperations: operations)
    }
}

extension ConsumerGroupHeartbeatRequest {
    /// Error if a field of the request has an invalid value; nil if there is none.
    fileprivate func violation(version: Int16) -> (code: KafkaErrorCode, message: String)? {
        if groupId.isEmpty { return (.invalidGroupId, "a group id must not be empty") }
        if memberEpoch < -2 { return (.invalidRequest, "member epoch \(memberEpoch) is below -2") }
        if memberId.isEmpty, version >= 1 || memberEpoch != 0 {
            return (.invalidRequest, "a member id must not be empty")
        }
        if instanceId?.isEmpty == true { return (.invalidRequest, "an instance id must not be empty") }
        if memberEpoch == -2, instanceId == nil {
            return (.invalidRequest, "member epoch -2 is only for static members, which have an instance id")
        }
        if memberEpoch == 0 {
            if rebalanceTimeoutMs < 0 { return (.invalidRequest, "a joining member needs a rebalance timeout") }
            if topicPartitions?.isEmpty != true {
                return (.invalidRequest, "a joining member must not own any partitions")
            }
            if subscribedTopicNames == nil, subscribedTopicRegex == nil {
                return (.invalidRequest, "a joining member must subscribe to topics")
            }
        }
        if let assignor = serverAssignor, Assignor(named: assignor) == nil {
            let known = Assignor.allCases.map(\.rawValue).joined(separator: ", ")
            return (.unsupportedAssignor, "unknown assignor '\(assignor)'; this cluster has \(known)")
        }
        return nil
    }
}

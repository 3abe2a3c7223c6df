import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire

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
        if let error = rights.error(.read, .group, request.groupId) { return reply(.failed(error.code, error.message)) }
        if let refusal = gateway.coordinator.refusal { return reply(.failed(refusal)) }
        for topic in request.subscribedTopicNames ?? [] {
            if let error = rights.error(.describe, .topic, topic) { return reply(.failed(error.code, error.message)) }
        }
        if let violation = request.violation(version: header.apiVersion) {
            return reply(.failed(violation.code, violation.message))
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
        group.heartbeat(request, id: id, client: client, rights: rights, now: now, reply: reply)
        coordinator.finishMigration(group)
    }

    func consumerGroupDescribe(
        _ header: KafkaRequestHeader, _ request: ConsumerGroupDescribeRequest, frame: ByteSlice
    ) {
        let names = request.groupIds.uniqued { $0 }
        runOnLeader(header, frame: frame, timeoutMs: nil, expecting: Self.expectedBytes) { call in
            call.respond(call.session.describe(names, request, version: header.apiVersion))
        } refusal: { call in
            call.respond(
                ConsumerGroupDescribeResponse(
                    groups: names.map {
                        .init(errorCode: .notCoordinator, groupId: $0)
                    }))
        }
    }

    private func describe(
        _ names: [ByteString], _ request: ConsumerGroupDescribeRequest, version: Int16
    ) -> ConsumerGroupDescribeResponse {
        ConsumerGroupDescribeResponse(
            groups: names.map { name in
                if let error = rights.error(.describe, .group, name) {
                    return .init(errorCode: error.code, errorMessage: error.message, groupId: name)
                }
                if name.isEmpty { return .init(errorCode: .invalidGroupId, groupId: name) }
                guard let group = gateway.coordinator.findConsumerGroup(name) else {
                    return .init(
                        errorCode: .groupIdNotFound, errorMessage: "no group of the consumer protocol has this name",
                        groupId: name)
                }
                let operations = request.includeAuthorizedOperations ? rights.groupOperations(name) : .min
                let description = group.description(version: version, operations: operations)
                let topics = description.members.flatMap { $0.assignment + $0.targetAssignment }.map(\.topicName)
                if let error = rights.error(describingTopics: topics) {
                    return .init(errorCode: error.code, errorMessage: error.message, groupId: name)
                }
                return description
            })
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
                .init(
                    memberId: member.id, instanceId: member.instance, rackId: member.rack, memberEpoch: member.epoch,
                    clientId: member.clientID, clientHost: member.clientHost, subscribedTopicNames: member.topics,
                    subscribedTopicRegex: member.pattern,
                    assignment: catalog.describe(member.held), targetAssignment: catalog.describe(member.target),
                    memberType: version < 1 ? -1 : member.classic == nil ? 1 : 0)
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
            if topicPartitions?.isEmpty != true { return (.invalidRequest, "a joining member must own no partitions") }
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

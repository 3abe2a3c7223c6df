import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastOperations

extension KafkaSession {
    /// Checks the ids in a request about a share group, and the client's permission on the group.
    @discardableResult func check(
        _ operation: AclOperation, shareGroup group: ByteString, member: ByteString? = nil
    ) throws(ApiError) -> Grant {
        let grant = try permissions.requireGrant(operation, .group, group)
        guard 1...255 ~= group.count, 1...255 ~= member?.count ?? 1 else {
            throw ApiError(.invalidRequest, "the ids of a share group and of its members must be 1 to 255 bytes")
        }
        return grant
    }

    /// Refuses the name of a consumer group that has members. The code is the one that Kafka sends.
    func checkNoConsumerGroup(_ name: ByteString) throws(ApiError) {
        guard gateway.coordinator.active(name)?.hasMembers == true else { return }
        throw ApiError(.groupIdNotFound, "group \(name) is not a share group: it has members of a consumer group")
    }

    /// Returns the grant for a topic that the client may read through a share group. `grant` is nil if it was refused.
    func shareable(_ grant: Grant?) throws(ApiError) -> Grant {
        guard let grant else { throw permissions.denialOnTopic(.read) }
        guard let number = grant.topic else { throw .unknownTopic }
        if gateway.mayFetch?(number, "") == false {
            throw ApiError(.topicAuthorizationFailed, "this node does not let any client read the topic")
        }
        if grant.isOnQueue {
            throw ApiError(.policyViolation, "a share group cannot read a queue; use an AMQP consumer")
        }
        return grant
    }

    /// Throws unless this node coordinates share groups.
    func requireShareCoordinator() throws(ApiError) {
        try requireCoordinator()
        guard gateway.hub.shares.areServed else { throw ApiError(ofCoordinator: .notLeader) }
    }

    /// Runs a request about share groups on the leader. If that is not possible, `body` runs on this node, where
    /// `requireShareCoordinator` throws.
    func runOnShareCoordinator(
        _ header: KafkaRequestHeader, frame: ByteSlice, _ body: @escaping (ResponseQueue.Ticket) -> Void
    ) {
        let run = { (call: DispatchedRequest) in body(call.ticket) }
        runOnLeader(header, frame: frame, timeoutMs: nil, expecting: Self.expectedBytes, execute: run, refusal: run)
    }

    /// ShareGroupHeartbeat (key 76). A leave is forwarded to the coordinator, because clients do not retry it.
    func shareGroupHeartbeat(_ header: KafkaRequestHeader, _ request: ShareGroupHeartbeatRequest, frame: ByteSlice) {
        func run(_ ticket: ResponseQueue.Ticket) {
            let reply = { self.fill(ticket, header, ShareGroupHeartbeatResponse($0)) }
            do { try heartbeat(header, request, reply) } catch { reply(.failed(error.code, error.message)) }
        }
        if request.memberEpoch >= 0 { return run(reserve(holding: Self.expectedBytes)) }
        runOnShareCoordinator(header, frame: frame, run)
    }

    private func heartbeat(
        _ header: KafkaRequestHeader, _ request: ShareGroupHeartbeatRequest,
        _ reply: @escaping (ConsumerGroupHeartbeatResponse) -> Void
    ) throws(ApiError) {
        let group = request.groupId
        let catalog = gateway.coordinator.catalog
        let grant = try check(.read, shareGroup: group, member: request.memberId)
        try requireShareCoordinator()
        if request.memberEpoch == -1 {
            gateway.coordinator.shareGroups.remove(request.memberId, from: group)
            return reply(.init(memberId: request.memberId, memberEpoch: -1))
        }
        let member = try member(header, request)
        let settings = gateway.settings.groups.applying(view.configs(ofGroup: group))
        let deadline = gateway.hub.now + .milliseconds(settings.shareSessionMilliseconds)
        gateway.coordinator.shareGroups.keep(member, until: deadline)
        var assignment: [ShareMember.AssignedTopic] = []
        var new: [Grant] = []
        for name in member.topics {
            guard let (number, count) = catalog.find(name), let id = catalog.id(ofTopic: number) else { continue }
            assignment.append(.init(id: id, name: name, partitionCount: count))
            if grant.isSubscribed(to: number) { continue }
            // A fetch reports a missing permission, as in Kafka. Java shows no words of a fetch, so other reasons come
            // here.
            guard let topic = permissions.grant(.read, onTopic: number) else { continue }
            do {
                new.append(try shareable(topic))
            } catch {
                gateway.coordinator.shareGroups.remove(member.id, from: group)
                throw ApiError(.invalidRequest, "topic \(name): \(error.message)")
            }
        }
        if assignment != member.assignment {
            member.epoch = member.epoch % .max + 1
            member.assignment = assignment
        }
        let isKnown = member.epoch == request.memberEpoch
        var response = ConsumerGroupHeartbeatResponse(
            memberId: member.id, memberEpoch: member.epoch,
            heartbeatIntervalMs: Int32(clamping: settings.shareHeartbeatMilliseconds),
            assignment: isKnown ? nil : assignment.map { .init(topicId: $0.id, partitions: $0.partitions) })
        if new.isEmpty { return reply(response) }
        // The response waits, so that the group gets all records that are written after it.
        var missing = new.count
        for topic in new {
            gateway.hub.shares.subscribe(group: grant, topic: topic) { [gateway] error in
                switch error {
                case .notLeader: response = .failed(.notCoordinator)
                case .refused(let limit) where KafkaErrorCode(limit) == .policyViolation:
                    gateway.coordinator.shareGroups.remove(member.id, from: group)
                    response = .failed(.policyViolation, limit.description)
                default: break
                }
                missing -= 1
                if missing == 0 { reply(response) }
            }
        }
    }

    /// Finds the sender of a heartbeat, or adds it with the topics that it names.
    private func member(
        _ header: KafkaRequestHeader, _ request: ShareGroupHeartbeatRequest
    ) throws(ApiError) -> ShareMember {
        let old = gateway.coordinator.shareGroups.member(request.memberId, of: request.groupId)
        if request.memberEpoch != 0 {
            guard let old else { throw ApiError(.unknownMemberId, "the group has no such member; join again") }
            // An older epoch only means that a response was lost.
            guard request.memberEpoch > 0, request.memberEpoch <= old.epoch else {
                throw ApiError(.fencedMemberEpoch, "the member has epoch \(old.epoch), not \(request.memberEpoch)")
            }
            if request.subscribedTopicNames == nil { return old }
        }
        guard let topics = request.subscribedTopicNames, topics.count <= ShareMember.maximumTopics else {
            throw ApiError(.invalidRequest, "a member needs a list of at most \(ShareMember.maximumTopics) topics")
        }
        if let error = permissions.error(describingTopics: topics) { throw error }
        try checkNoConsumerGroup(request.groupId)
        if let reason = objection(toJoining: request.groupId) { throw ApiError(.groupIdNotFound, reason) }
        let member = ShareMember(
            group: request.groupId, id: request.memberId,
            client: GroupClient(id: header.clientIdText ?? "", host: link.client.host),
            rack: request.rackId ?? old?.rack, topics: topics)
        member.epoch = old?.epoch ?? 0
        let limit = gateway.settings.groups.maximumMembers
        try gateway.coordinator.shareGroups.add(member, of: link.client.principal, limit: limit, replica.quotas)
        return member
    }
}

extension ApiError {
    init(ofCoordinator error: OperationError) { self.init(error.coordinatorCode, ApiError(error).message) }
}

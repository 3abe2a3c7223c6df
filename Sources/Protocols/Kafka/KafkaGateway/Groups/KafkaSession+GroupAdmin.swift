import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastOperations

extension KafkaSession {
    /// ListGroups (key 16). Clients query every node and merge the results, so only the leader lists any groups.
    func listGroups(_ header: KafkaRequestHeader, _ request: ListGroupsRequest) {
        if let code = gateway.coordinator.emptyListCode {
            return respond(header, ListGroupsResponse.with { $0.errorCode = code })
        }
        let types = Set(request.typesFilter.map { $0.lowercased() })
        let states = Set(request.statesFilter.map { $0.lowercased() })
        let maySeeAll = permissions.allow(.describe, .cluster, AclResource.clusterName)
        var seen: Set<ByteString> = []
        fill(reserve(holding: 0), header, from: self.groupNames()) { [self] name -> ListGroupsResponse.Group? in
            try requireCoordinator()
            guard maySeeAll || permissions.allow(.describe, .group, name), seen.insert(name).inserted else {
                return nil
            }
            return listing(of: name).flatMap {
                (states.isEmpty || states.contains($0.groupState.lowercased()))
                    && (types.isEmpty || types.contains($0.groupType)) ? $0 : nil
            }
        } response: { groups in
            ListGroupsResponse.with { $0.groups = groups.sorted { $0.groupId < $1.groupId } }
        } failure: { error in
            ListGroupsResponse.with {
                $0.errorCode = error.code == .notCoordinator ? .coordinatorLoadInProgress : error.code
            }
        }
    }

    /// Names of all groups. A name may occur more than once.
    private func groupNames() -> [ByteString] {
        let names = gateway.coordinator.names + gateway.coordinator.shareGroups.names.sorted()
        scans.charge(names.count)
        return names
    }

    private func listing(of name: ByteString) -> ListGroupsResponse.Group? {
        if let state = gateway.state(ofShareGroup: name) {
            return .init(groupId: name, protocolType: "share", groupState: state, groupType: "share")
        }
        return gateway.coordinator.findAny(name).map {
            .init(groupId: name, protocolType: $0.protocolType, groupState: $0.stateName, groupType: $0.typeName)
        }
    }

    func describeGroups(_ header: KafkaRequestHeader, _ request: DescribeGroupsRequest, frame: ByteSlice) {
        let failing = { (code: KafkaErrorCode) in
            DescribeGroupsResponse.with { $0.groups = request.groups.map { .failed($0, code, state: "") } }
        }
        runOnLeader(header, frame: frame, timeoutMs: nil, expecting: Self.expectedBytes) { [self] call in
            fill(call.ticket, header, from: request.groups) { [self] in
                try describe($0, request, version: header.apiVersion)
            } response: { groups in
                DescribeGroupsResponse.with { $0.groups = groups }
            } failure: {
                failing($0.code)
            }
        } refusal: { call in
            call.respond(failing(.notCoordinator))
        }
    }

    private func describe(
        _ name: ByteString, _ request: DescribeGroupsRequest, version: Int16
    ) throws(ApiError) -> DescribeGroupsResponse.Group {
        if let error = permissions.error(.describe, .group, name) {
            var refused = DescribeGroupsResponse.Group.failed(name, error.code, state: "")
            refused.errorMessage = error.message
            return refused
        }
        if name.isEmpty { return .failed(name, .invalidGroupId, state: "") }
        try requireCoordinator()
        // Report a missing or non-classic group in the state "Dead". From version 6 on, also return an error.
        guard var group = gateway.coordinator.find(name)?.summary else {
            var dead = DescribeGroupsResponse.Group.failed(name, .none, state: "Dead")
            if version >= 6 {
                dead.errorCode = .groupIdNotFound
                dead.errorMessage = "Group \(name) not found."
            }
            return dead
        }
        if request.includeAuthorizedOperations { group.authorizedOperations = permissions.groupOperations(name) }
        return group
    }

    /// DeleteGroups (key 42): deletes groups without members, and all their offsets and subscriptions.
    func deleteGroups(_ header: KafkaRequestHeader, _ request: DeleteGroupsRequest, frame: ByteSlice) {
        let names = request.groupsNames
        runOnLeader(header, frame: frame, timeoutMs: nil) { call in
            call.session.delete(names, call)
        } refusal: { call in
            call.respond(
                DeleteGroupsResponse.with { $0.results = names.map { .init(groupId: $0, errorCode: .notCoordinator) } })
        }
    }

    private func delete(_ names: [ByteString], _ call: DispatchedRequest) {
        var results: [DeleteGroupsResponse.Group] = []
        var deleted: [ByteString] = []
        scans.run(for: link, names) { [self] name in
            let code = refusal(ofDeleting: name)
            results.append(.init(groupId: name, errorCode: code))
            guard code == .none else { return }
            scans.charge(Steps.command)
            permissions.auditChange("delete group", AclResourceType.group.label(name))
            deleted.append(name)
        } then: { [self] isComplete in
            guard isComplete else { return }
            gateway.hub.offsets.deleteEmptyGroups(deleted, for: permissions, deadline: call.deadline) { errors in
                let proposed = results.indices.filter { results[$0].errorCode == .none }
                for (slot, error) in zip(proposed, errors) { results[slot].errorCode = error?.coordinatorCode ?? .none }
                call.respond(DeleteGroupsResponse.with { $0.results = results })
            }
        }
    }

    private func refusal(ofDeleting name: ByteString) -> KafkaErrorCode {
        if let refusal = permissions.refusal(.delete, .group, name) { return refusal }
        if name.isEmpty { return .invalidGroupId }
        guard gateway.hub.isActiveLeader else { return .notCoordinator }
        let exists = gateway.coordinator.findAny(name) != nil || gateway.state(ofShareGroup: name) != nil
        guard exists else { return .groupIdNotFound }
        return gateway.hub.offsets.hasMembers(name) ? .nonEmptyGroup : .none
    }
}

extension ClassicGroup {
    fileprivate var summary: DescribeGroupsResponse.Group {
        // During a rebalance there is no valid protocol and no valid assignment.
        let isSettled = phase == .stable
        return .with {
            $0.groupId = name
            $0.groupState = stateName
            $0.protocolType = protocolType
            $0.protocolData = isSettled ? protocolName ?? "" : ""
            $0.members = members.map { member in
                .with {
                    $0.memberId = member.id
                    $0.groupInstanceId = member.instance
                    $0.clientId = member.clientID
                    $0.clientHost = member.clientHost
                    $0.memberMetadata = isSettled ? member.metadata(of: protocolName) : .empty
                    $0.memberAssignment = isSettled ? member.assignment : .empty
                }
            }
        }
    }

    /// Topics that the members subscribe to. Nil if a subscription cannot be decoded; only the protocol type "consumer"
    /// has a known format. Also nil if the members name more than `maximumSubscriptions` topics in sum.
    var subscribedTopics: [ByteString]? {
        if members.isEmpty { return [] }
        guard protocolType == "consumer" else { return nil }
        var topics: [ByteString] = []
        for member in members {
            for offered in member.protocols {
                let room = settings.maximumSubscriptions - topics.count
                do { topics += try Self.topics(ofSubscription: offered.metadata, limit: room) } catch { return nil }
            }
        }
        return topics
    }

    /// Reads only the first two fields of a subscription (Kafka's ConsumerProtocolSubscription): version and topics.
    private static func topics(ofSubscription bytes: ByteSlice, limit: Int) throws(DecodeError) -> [ByteString] {
        var reader = ByteReader(bytes)
        reader.remainingElements = limit
        _ = try reader.int16()
        return try reader.kafkaStringArray(flexible: false)
    }
}

extension DescribeGroupsResponse.Group {
    fileprivate static func failed(_ name: ByteString, _ code: KafkaErrorCode, state: ByteString) -> Self {
        .with {
            $0.errorCode = code
            $0.groupId = name
            $0.groupState = state
        }
    }
}

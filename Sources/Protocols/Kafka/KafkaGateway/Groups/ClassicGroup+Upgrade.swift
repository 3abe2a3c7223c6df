import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastOperations

/// Online migration (KIP-848): a group uses the consumer protocol while at least one of its members does.
extension ClassicGroup {
    /// Converts the group to the consumer protocol. Members keep their partitions, and the generation becomes the
    /// epoch. Throws if the group does not use Kafka's formats for consumers, or if an assignment has user data.
    func upgraded(_ catalog: TopicCatalog) throws(GroupError) -> ConsumerMembership {
        guard protocolType == "consumer" else {
            throw refusal("its protocol type is '\(protocolType)', not 'consumer'")
        }
        var membership = ConsumerMembership(epoch: max(generation, 0))
        for member in members { membership.put(try upgraded(member, catalog)) }
        return membership
    }

    private func upgraded(_ member: ClassicMember, _ catalog: TopicCatalog) throws(GroupError) -> ConsumerMember {
        let assignment: ConsumerProtocolAssignment
        let subscription: ConsumerProtocolSubscription
        do throws(DecodeError) {
            let selected = member.protocols.first { $0.name == protocolName } ?? member.protocols.first
            assignment = try ConsumerProtocolAssignment(from: member.assignment)
            subscription = try ConsumerProtocolSubscription(from: selected?.metadata ?? .empty)
        } catch {
            throw refusal("cannot read the subscription or assignment of member \(member.id): \(error)")
        }
        if assignment.hasUserData { throw refusal("user data in the assignment of \(member.id) would be lost") }
        var upgraded = ConsumerMember(
            id: member.id, instance: member.instance, rack: subscription.rackId, clientID: member.clientID,
            clientHost: member.clientHost, rebalanceTimeoutMilliseconds: member.rebalanceMilliseconds,
            topics: Set(subscription.topics).sorted(), assignor: nil, epoch: max(generation, 0),
            previousEpoch: max(generation, 0))
        upgraded.classic = ClassicMemberMetadata(
            sessionTimeoutMilliseconds: member.sessionMilliseconds,
            protocols: member.protocols.map { .init(name: $0.name, subscription: $0.metadata) },
            version: subscription.version)
        // Partitions that the member owns now. If it has already joined again in a rebalance, its new subscription
        // lists them; otherwise its assignment does.
        let usesAssignment = phase == .stable || (member.join == nil && !member.assignment.isEmpty)
        upgraded.held = catalog.keys(usesAssignment ? assignment.partitions : subscription.ownedPartitions)
        upgraded.target = upgraded.held
        return upgraded
    }

    private func refusal(_ reason: String) -> GroupError {
        GroupError(
            code: .groupIdNotFound, message: "group \(name) cannot change to the consumer protocol: \(reason)")
    }

    /// Moves the pending JoinGroup requests to `group`. Members that wait for an assignment are told to join again.
    /// Each request visits the whole group. So in a large group only the first ones move, and the others repeat theirs.
    func move(to group: ConsumerProtocolGroup, now: Instant) {
        let limit = max(4 * ClientScans.stepsPerTurn / max(group.state.steps, 1), 1)
        for member in members.filter({ $0.join != nil }).prefix(limit) {
            guard let reply = member.takeJoin() else { continue }
            let request = JoinGroupRequest.with {
                $0.groupId = name
                $0.sessionTimeoutMs = member.sessionMilliseconds
                $0.rebalanceTimeoutMs = member.rebalanceMilliseconds
                $0.memberId = member.id
                $0.groupInstanceId = member.instance
                $0.protocolType = protocolType
                $0.protocols = member.protocols
            }
            let client = GroupClient(id: member.clientID, host: member.clientHost)
            let version = SupportedApis[.joinGroup].maximum
            group.join(request, version: version, client: client, now: now, reply: reply)
        }
        abandon(.rebalanceInProgress)
    }

    /// Takes over the members of a group that changes back from the consumer protocol, and starts a rebalance.
    func begin(with membership: ConsumerMembership, catalog: TopicCatalog, now: Instant) {
        members = membership.members.compactMap { member in
            member.classic.map { ClassicMember(member, $0, holding: catalog.named(member.held), now: now) }
        }
        protocolName = chosenProtocol()
        phase = .stable
        rebalance(now: now)
    }
}

extension ClassicMember {
    fileprivate convenience init(
        _ member: ConsumerMember, _ traits: ClassicMemberMetadata, holding held: [KafkaTopicIndexes],
        now: Instant
    ) {
        let stored = GroupMember(
            id: member.id, instance: member.instance, clientID: member.clientID, clientHost: member.clientHost,
            rebalanceTimeoutMilliseconds: member.rebalanceTimeoutMilliseconds,
            sessionTimeoutMilliseconds: traits.sessionTimeoutMilliseconds, subscription: .empty,
            assignment: ConsumerProtocolAssignment(version: traits.version, partitions: held).encoded())
        let protocols = traits.protocols.map {
            JoinGroupRequest.GroupProtocol(name: $0.name, metadata: $0.subscription)
        }
        self.init(stored: stored, protocols: protocols, now: now)
    }
}

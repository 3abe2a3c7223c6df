import HoldfastPorts
import HoldfastRaft

/// The cluster's members, from the configurations in the log and from each connected peer's `Hello`. Members are also
/// recognised by their data directories, because another machine may have joined with the same id.
struct Members {
    private let node: MemberID
    /// Index of the last log entry when the process started.
    let recoveredIndex: UInt64
    private(set) var configurations: ConfigurationLog
    private(set) var peerIdentities: PeerIdentities
    private(set) var removedAt: UInt64?
    /// Log index of the newest configuration without this node, as reported by peers; nil if none was reported.
    private var notMemberSince: UInt64?
    /// Whether the node has started from a snapshot. With no member records in the log, this means that the node was
    /// restored.
    private let hasSnapshot: Bool
    /// Connected peers that belong to another cluster with the same id (`Hello.isForeign`).
    private(set) var otherClusterPeers: Set<NodeID> = []
    /// Whether this node will stop soon. See `PeerRouter.beginLeaving`.
    var isLeaving = false

    init(identity: NodeIdentity, settings: ReplicationSettings, restored: RestoredReplica) {
        node = identity.node.rawValue
        recoveredIndex = restored.raft.lastIndex
        hasSnapshot = restored.snapshot != nil
        configurations = restored.configurations
        peerIdentities = PeerIdentities(identity, settings.advertisement, levels: settings.levels)
    }

    var newest: GroupConfiguration { configurations.newest }

    // MARK: Following the log

    mutating func append(_ configuration: GroupConfiguration, at index: UInt64) {
        configurations.append(configuration, at: index)
        peerIdentities.verify(against: newest)
    }

    /// Forgets the configurations after `index`. Returns false if there were none.
    mutating func truncate(after index: UInt64) -> Bool {
        guard configurations.lastIndex > index else { return false }
        configurations.truncate(after: index)
        peerIdentities.verify(against: newest)
        return true
    }

    /// Adopts the configurations of a received snapshot. `applied` is the last entry that the snapshot covers, and
    /// `before` is the last entry that this node had applied until now.
    mutating func replace(_ known: ConfigurationLog, applied: UInt64, before: UInt64) -> [ReplicaAction] {
        let former = configurations.entry(at: before).configuration
        configurations = known
        let actions = forgetFormerMembers(of: former, applied: applied)
        peerIdentities.verify(against: newest)
        return actions
    }

    mutating func onApplied(_ index: UInt64) -> [ReplicaAction] {
        forgetFormerMembers(of: configurations.entry(at: index - 1).configuration, applied: index)
    }

    /// Tells removed nodes that they are no longer members. If another machine has joined with a removed node's id, the
    /// message may reach the new machine. That is harmless: the new machine only sends its `Hello` again.
    private mutating func forgetFormerMembers(of before: GroupConfiguration, applied: UInt64) -> [ReplicaAction] {
        let now = configurations.entry(at: applied)
        var actions: [ReplicaAction] = []
        for member in before.members(goneBy: now.configuration) {
            let isForgotten = peerIdentities.removeMember(
                member, incarnation: before.record(of: member).incarnation, newest: newest)
            guard isForgotten, now.configuration.membership.contains(member) else { continue }
            actions.append(.send(.notMember(configuration: now.index), to: NodeID(member)))
        }
        return actions + notifications(to: peerIdentities.peers, applied: applied)
    }

    /// `notMember` messages to those of `peers` that the applied configuration does not have as members.
    func notifications(to peers: [MemberID], applied: UInt64) -> [ReplicaAction] {
        let known = configurations.entry(at: applied)
        let membership = known.configuration.membership
        if membership.voters.isEmpty { return [] }
        return peers.filter { !membership.contains($0) }.map {
            .send(.notMember(configuration: known.index), to: NodeID($0))
        }
    }

    // MARK: Peer identities

    /// Whether the peer has another data directory than the one that the log records for its id.
    func isUnknownPeer(_ peer: NodeID) -> Bool { peerIdentities.unknownPeers.contains(peer.rawValue) }

    /// This node's `Hello`, with the members' data directories from the log. While the log has no member records, a
    /// restored initial voter lists its own directory. A newly formatted initial voter lists none: it may have replaced
    /// a lost disk by mistake, and its peers must then be able to stop it.
    private var hello: Hello {
        var own = peerIdentities.own
        own.isLeaving = isLeaving
        // A node that joins has only the beginning of the log. All members that it knows may have been replaced since.
        guard wasMember else { return own }
        own.directories = newest.records.filter { $0.incarnation != 0 }.map {
            .init(member: $0.id, incarnation: $0.incarnation)
        }
        if own.directories.isEmpty, own.isInitialVoter, hasSnapshot {
            own.directories = [.init(member: node, incarnation: own.incarnation)]
        }
        return own
    }

    /// This node's `Hello.backupKeepMs`.
    var backupKeepMs: Int64?

    /// `Hello.backupKeepMs` of each other voter that is connected.
    var backupKeepMsOfPeers: [Int64?] {
        newest.membership.voters.compactMap(peerIdentities.hello(of:)).map(\.backupKeepMs)
    }

    func hello(to peer: NodeID) -> ReplicaAction {
        var own = hello
        own.backupKeepMs = backupKeepMs
        return .send(.hello(own), to: peer)
    }

    /// Refuses the peers of another cluster while they are connected. `other` is the `Hello` that `peer` has just sent.
    /// This node stops only if the refused peers are a majority of its voters: then this node is in the wrong cluster.
    mutating func rejectOtherClusters(after other: Hello, of peer: NodeID) -> [ReplicaAction] {
        var own = hello
        var candidates = [(id: peer.rawValue, hello: other)]
        // A restored node has no member records at first. It then accepts the directories of other restored peers as
        // its cluster's directories.
        if newest.records.isEmpty, own.listsOnlyOwnDirectory {
            candidates += peerIdentities.peers.compactMap { id in
                peerIdentities.hellos[id].flatMap { id == peer.rawValue ? nil : (id, $0) }
            }
            own.directories += candidates.filter(\.hello.listsOnlyOwnDirectory).flatMap(\.hello.directories)
        }
        let found = candidates.filter { own.isForeign(node, to: $0.hello, of: $0.id) }.map { NodeID($0.id) }
        if found.isEmpty { return [] }
        for id in found { peerIdentities.remove(id.rawValue) }
        otherClusterPeers.formUnion(found)
        let voters = newest.membership.voters
        let isOutvoted = voters.count { otherClusterPeers.contains(NodeID($0)) } >= Quorum.size(voters: voters.count)
        return found.map { .report(.otherClusterRefused($0)) }
            + (isOutvoted ? [.stop(.wrongDataDirectory(NodeID(node)))] : [])
    }

    mutating func onHello(
        _ hello: Hello, of peer: NodeID, applied: UInt64
    ) -> [ReplicaAction] {
        peerIdentities.add(peer.rawValue, hello: hello, configuration: newest)
        let refusal: [ReplicaAction] =
            isUnknownPeer(peer)
            ? [
                .report(.unknownPeerRefused(peer)),
                .send(.incarnationMismatch(configuration: configurations.lastIndex), to: peer),
            ]
            : []
        return refusal + notifications(to: [peer.rawValue], applied: applied)
    }

    mutating func remove(_ peer: NodeID) {
        peerIdentities.remove(peer.rawValue)
        otherClusterPeers.remove(peer)
    }

    /// Member records that the leader should write into the log; nil if the log already has all data directories and
    /// addresses.
    mutating func takeRecordUpdate() -> [MemberRecord]? {
        guard peerIdentities.needsRecordUpdate else { return nil }
        peerIdentities.needsRecordUpdate = false
        return peerIdentities.completing(newest, self: node)
    }

    /// Called when Raft has refused the entry with the member records, so that they are proposed again.
    mutating func retryRecordUpdate() { peerIdentities.needsRecordUpdate = true }

    // MARK: This node's membership

    /// Whether this node's data directory is or was a member's. False for a node that waits to be added.
    private var wasMember: Bool {
        peerIdentities.own.isInitialVoter
            || configurations.entries.contains { entry in
                let record = entry.configuration.record(of: node)
                return record.incarnation != 0 && record.incarnation == peerIdentities.own.incarnation
            }
    }

    /// Whether this node waits to be added to the cluster: it never was a member, and a peer has sent `notMember`. If
    /// the log has a member with this node's id, that member is another machine.
    var awaitsMembership: Bool {
        guard let notMemberSince, !wasMember else { return false }
        return !newest.membership.contains(node) || notMemberSince > lastMembership
    }

    /// Log index of the newest configuration that has this node's id as a member; 0 if there is none.
    private var lastMembership: UInt64 {
        configurations.entries.last { $0.configuration.membership.contains(node) }?.index ?? 0
    }

    /// Whether the log records another data directory for this node's id. Such a node must not campaign. It still
    /// replies to vote requests: its log may be out of date, and the candidate decides whether the vote counts.
    var hasIncarnationMismatch: Bool {
        let known = newest.record(of: node).incarnation
        return known != 0 && known != peerIdentities.own.incarnation
    }

    /// Handles a peer's message that the committed configuration at `index` does not list this node. A former member
    /// leaves the cluster, unless a later configuration in its log lists it. Any other node sends its `Hello` again,
    /// because the peer may have forgotten it.
    mutating func onNotMember(by peer: NodeID, configuration index: UInt64) -> [ReplicaAction] {
        if wasMember, index > lastMembership { return leave(at: index) }
        var actions: [ReplicaAction] = []
        let wasAwaiting = awaitsMembership
        notMemberSince = max(notMemberSince ?? 0, index)
        if awaitsMembership, !wasAwaiting { actions.append(.report(.awaitingMembership)) }
        if peerIdentities.notMemberIndexes[peer.rawValue].map({ $0 < index }) ?? true {
            peerIdentities.notMemberIndexes[peer.rawValue] = index
            actions.append(hello(to: peer))
        }
        return actions
    }

    /// Called when a peer says that the configuration at `index` records another data directory for this node's id. If
    /// this log already has that configuration, the message may be outdated, and the newest configuration decides.
    func onIncarnationMismatch(configuration index: UInt64) -> [ReplicaAction] {
        guard index > configurations.lastIndex || hasIncarnationMismatch else { return [] }
        return [wasMember ? .stop(.wrongDataDirectory(NodeID(node))) : .report(.nodeIDInUse)]
    }

    private mutating func leave(at index: UInt64) -> [ReplicaAction] {
        guard removedAt == nil else { return [] }
        removedAt = index
        return [.leave(index)]
    }
}

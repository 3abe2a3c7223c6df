import HoldfastBytes
import HoldfastPorts
import HoldfastRaft

/// Identities that the connected peers have sent in their `Hello`, compared with the members in the log.
struct PeerIdentities {
    let own: Hello
    private(set) var hellos: [MemberID: Hello] = [:]
    /// Peers whose data directory differs from the directory that the log records for their id.
    private(set) var unknownPeers: Set<MemberID> = []
    /// Peers that say that this node is not a member, each with the log index of the configuration that shows it.
    var notMemberIndexes: [MemberID: UInt64] = [:]
    /// Whether the leader must compare the member records in the log with `hellos`, and write what is missing.
    var needsRecordUpdate = true

    init(
        _ identity: NodeIdentity, _ advertisement: Advertisement = Advertisement(),
        levels: ClosedRange<ClusterLevel> = ClusterLevel.supported
    ) {
        own = Hello(
            incarnation: identity.incarnation, isInitialVoter: identity.membership.contains(identity.node.rawValue),
            advertisement: advertisement, levels: levels)
    }

    mutating func add(_ peer: MemberID, hello: Hello, configuration: GroupConfiguration) {
        hellos[peer] = hello
        verify(against: configuration)
    }

    mutating func remove(_ peer: MemberID) {
        hellos[peer] = nil
        notMemberIndexes[peer] = nil
        unknownPeers.remove(peer)
    }

    /// Forgets the `Hello` of the removed member `peer`. Otherwise, if a new machine joins with the same id, the leader
    /// could record the removed machine's data directory for the new machine.
    ///
    /// `incarnation` is the id of the removed member's data directory; 0 if unknown. Returns false and forgets nothing
    /// if no `Hello` has arrived, or if the `Hello` already comes from a new machine.
    @discardableResult
    mutating func removeMember(_ peer: MemberID, incarnation: UInt64, newest: GroupConfiguration) -> Bool {
        guard let known = hellos[peer]?.incarnation, known != newest.record(of: peer).incarnation,
            incarnation == 0 || known == incarnation
        else { return false }
        hellos[peer] = Hello(incarnation: 0, isInitialVoter: false)
        return true
    }

    /// Updates `unknownPeers`. A voter without a recorded data directory must be an initial voter of the cluster: the
    /// directory of a node that joins later is recorded before it can vote.
    mutating func verify(against configuration: GroupConfiguration) {
        unknownPeers = Set(
            hellos.filter { peer, hello in
                let known = configuration.record(of: peer).incarnation
                if known != 0 { return known != hello.incarnation }
                return configuration.membership.voters.contains(peer) && !hello.isInitialVoter
            }.keys)
        needsRecordUpdate = true
    }

    /// Ids of the peers that have sent a `Hello`, ascending.
    var peers: [MemberID] { hellos.keys.sorted() }

    /// Whether `configuration` has another client address for this node than the node has now. The node may then be
    /// part of a disaster recovery test on copied volumes. The other members' addresses in the log would send its
    /// clients to the original cluster.
    func hasMoved(since configuration: GroupConfiguration, self node: MemberID) -> Bool {
        let record = configuration.record(of: node)
        return record.incarnation == own.incarnation
            && record.advertisement.listeners.contains {
                own.advertisement.endpoint(of: $0.listener) ?? $0.endpoint != $0.endpoint
            }
    }

    /// The member records of `configuration`, updated with each node's `Hello`. Nil if nothing changes. If this node
    /// `hasMoved`, the addresses of members that have sent no `Hello` are dropped.
    func completing(_ configuration: GroupConfiguration, self node: MemberID) -> [MemberRecord]? {
        let members = configuration.membership.voters + configuration.membership.learners
        let records = members.map { member in
            var record = configuration.record(of: member)
            if hasMoved(since: configuration, self: node) { record.advertisement = Advertisement() }
            guard let known = member == node ? own : hello(of: member) else { return record }
            if record.incarnation == 0 { record.incarnation = known.incarnation }
            if record.incarnation == known.incarnation { record.advertisement = known.advertisement }
            return record
        }
        let completed = GroupConfiguration(
            membership: configuration.membership, records: records.filter { $0 != MemberRecord(id: $0.id) })
        return completed.records == configuration.records ? nil : completed.records
    }

    /// The member's `Hello`; nil if it has sent none, or if the peer with its id has another data directory.
    func hello(of member: MemberID) -> Hello? {
        guard let known = hellos[member], known.incarnation != 0, !unknownPeers.contains(member) else { return nil }
        return known
    }
}

import HoldfastBytes
import HoldfastPorts
import HoldfastRaft
import Testing

@testable import HoldfastNode
@testable import HoldfastReplication

/// Which data directory is at the other end of a link, when several had the same node id.
@Suite struct PeerIdentitiesTests {
    /// The link of a machine that lost its power seems to be up for a while. Its id is given to another disk meanwhile.
    @Test func aRemovedDirectoryIsNotRecordedForTheNextNodeOfItsID() {
        let identity = NodeIdentity(
            cluster: ClusterID(high: 1, low: 2), node: NodeID(1), membership: Membership(voters: [1, 2, 3]))
        var peerIdentities = PeerIdentities(identity)
        let before = GroupConfiguration(
            membership: Membership(voters: [1, 2, 3]), records: [MemberRecord(id: 3, incarnation: 33)])
        peerIdentities.add(3, hello: Hello(incarnation: 33, isInitialVoter: false), configuration: before)
        let nobody = GroupConfiguration(membership: Membership(voters: [1, 2]))
        peerIdentities.removeMember(3, incarnation: 33, newest: nobody)
        let after = GroupConfiguration(membership: Membership(voters: [1, 2], learners: [3]))
        #expect(peerIdentities.completing(after, self: 1) == nil)
        peerIdentities.remove(3)
        peerIdentities.add(3, hello: Hello(incarnation: 44, isInitialVoter: false), configuration: after)
        #expect(peerIdentities.completing(after, self: 1) == [MemberRecord(id: 3, incarnation: 44)])
        // An introduction from before the removal does not count for the new member.
        peerIdentities.removeMember(3, incarnation: 33, newest: nobody)
        #expect(peerIdentities.completing(after, self: 1) == [MemberRecord(id: 3, incarnation: 44)])
        // Simulator seed 338: a log that is read again has both the removal and the directory that came after it.
        let known = GroupConfiguration(
            membership: after.membership, records: [MemberRecord(id: 3, incarnation: 44)])
        peerIdentities.removeMember(3, incarnation: 0, newest: known)
        #expect(peerIdentities.completing(after, self: 1) == [MemberRecord(id: 3, incarnation: 44)])
        // Simulator seed 38102: the member was removed before its directory was recorded.
        peerIdentities.removeMember(3, incarnation: 0, newest: nobody)
        #expect(peerIdentities.completing(after, self: 1) == nil)
    }

    /// Only the directory that the group knows may change the addresses for clients.
    @Test func aStrangersAddressesAreNotTheMembers() {
        func advertisement(_ rack: ByteString) -> Advertisement { Advertisement(rack: rack.description) }
        let membership = Membership(voters: [1, 2, 3])
        var identity = NodeIdentity(cluster: ClusterID(high: 1, low: 2), node: NodeID(1), membership: membership)
        identity.incarnation = 11
        var peerIdentities = PeerIdentities(identity, advertisement("one"))
        let records = [1, 2, 3].map { MemberRecord(id: $0, incarnation: UInt64($0) * 11) }
        let configuration = GroupConfiguration(membership: membership, records: records)
        peerIdentities.add(
            2, hello: Hello(incarnation: 22, isInitialVoter: true, advertisement: advertisement("two")),
            configuration: configuration)
        peerIdentities.add(
            3, hello: Hello(incarnation: 44, isInitialVoter: true, advertisement: advertisement("three")),
            configuration: configuration)
        let completed = peerIdentities.completing(configuration, self: 1)
        #expect(completed?.map(\.advertisement.rack) == ["one", "two", ""])
        #expect(completed?.map(\.incarnation) == [11, 22, 33])
        let known = GroupConfiguration(membership: membership, records: completed ?? [])
        #expect(peerIdentities.completing(known, self: 1) == nil)
    }

    /// Simulator seed 29794: a voter without a recorded directory is an initial voter. A directory that was formatted
    /// to join is another node with the initial voter's id.
    @Test func aVoterWithoutARecordIsAnInitialVoter() {
        let initialVoters = Membership(voters: [1, 2, 3])
        let identity = NodeIdentity(cluster: ClusterID(high: 1, low: 2), node: NodeID(1), membership: initialVoters)
        var peerIdentities = PeerIdentities(identity)
        let configuration = GroupConfiguration(
            membership: initialVoters, records: [MemberRecord(id: 1, incarnation: 11)])
        peerIdentities.add(2, hello: Hello(incarnation: 22, isInitialVoter: true), configuration: configuration)
        peerIdentities.add(3, hello: Hello(incarnation: 33, isInitialVoter: false), configuration: configuration)
        #expect(peerIdentities.unknownPeers == [3])
        #expect(peerIdentities.completing(configuration, self: 1)?.map(\.incarnation) == [11, 22])
    }
}

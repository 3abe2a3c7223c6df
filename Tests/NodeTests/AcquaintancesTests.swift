import HoldfastPorts
import HoldfastRaft
import Testing

@testable import HoldfastNode

/// Which data directory is at the other end of a link, when several had the same node id.
@Suite struct AcquaintancesTests {
    /// The link of a machine that lost its power seems to be up for a while. Its id is given to another disk meanwhile.
    @Test func aRemovedDirectoryIsNotRecordedForTheNextNodeOfItsID() {
        let identity = NodeIdentity(
            cluster: ClusterID(high: 1, low: 2), node: NodeID(1), membership: Membership(voters: [1, 2, 3]))
        var acquaintances = Acquaintances(identity)
        let before = GroupConfiguration(
            membership: Membership(voters: [1, 2, 3]), records: [MemberRecord(id: 3, incarnation: 33)])
        acquaintances.add(3, Introduction(incarnation: 33, isFounder: false), before)
        let nobody = GroupConfiguration(membership: Membership(voters: [1, 2]))
        acquaintances.removeMember(3, 33, nobody)
        let after = GroupConfiguration(membership: Membership(voters: [1, 2], learners: [3]))
        #expect(acquaintances.completing(after, self: 1) == nil)
        acquaintances.remove(3)
        acquaintances.add(3, Introduction(incarnation: 44, isFounder: false), after)
        #expect(acquaintances.completing(after, self: 1) == [MemberRecord(id: 3, incarnation: 44)])
        // An introduction from before the removal does not count for the new member.
        acquaintances.removeMember(3, 33, nobody)
        #expect(acquaintances.completing(after, self: 1) == [MemberRecord(id: 3, incarnation: 44)])
        // Simulator seed 338: a log that is read again has both the removal and the directory that came after it.
        let known = GroupConfiguration(
            membership: after.membership, records: [MemberRecord(id: 3, incarnation: 44)])
        acquaintances.removeMember(3, 0, known)
        #expect(acquaintances.completing(after, self: 1) == [MemberRecord(id: 3, incarnation: 44)])
        // Simulator seed 38102: the member was removed before its directory was recorded.
        acquaintances.removeMember(3, 0, nobody)
        #expect(acquaintances.completing(after, self: 1) == nil)
    }

    /// Only the directory that the group knows may change the addresses for clients.
    @Test func aStrangersAddressesAreNotTheMembers() {
        func advertisement(_ rack: String) -> Advertisement { Advertisement(rack: rack) }
        let membership = Membership(voters: [1, 2, 3])
        var identity = NodeIdentity(cluster: ClusterID(high: 1, low: 2), node: NodeID(1), membership: membership)
        identity.incarnation = 11
        var acquaintances = Acquaintances(identity, advertisement("one"))
        let records = [1, 2, 3].map { MemberRecord(id: $0, incarnation: UInt64($0) * 11) }
        let configuration = GroupConfiguration(membership: membership, records: records)
        acquaintances.add(
            2, Introduction(incarnation: 22, isFounder: true, advertisement: advertisement("two")), configuration)
        acquaintances.add(
            3, Introduction(incarnation: 44, isFounder: true, advertisement: advertisement("three")), configuration)
        let completed = acquaintances.completing(configuration, self: 1)
        #expect(completed?.map(\.advertisement.rack) == ["one", "two", ""])
        #expect(completed?.map(\.incarnation) == [11, 22, 33])
        let known = GroupConfiguration(membership: membership, records: completed ?? [])
        #expect(acquaintances.completing(known, self: 1) == nil)
    }

    /// Simulator seed 29794: a voter without a recorded directory is a founder. A directory that was formatted to join
    /// is another node with the founder's id.
    @Test func aVoterWithoutARecordIsAFounder() {
        let founders = Membership(voters: [1, 2, 3])
        let identity = NodeIdentity(cluster: ClusterID(high: 1, low: 2), node: NodeID(1), membership: founders)
        var acquaintances = Acquaintances(identity)
        let configuration = GroupConfiguration(membership: founders, records: [MemberRecord(id: 1, incarnation: 11)])
        acquaintances.add(2, Introduction(incarnation: 22, isFounder: true), configuration)
        acquaintances.add(3, Introduction(incarnation: 33, isFounder: false), configuration)
        #expect(acquaintances.strangers == [3])
        #expect(acquaintances.completing(configuration, self: 1)?.map(\.incarnation) == [11, 22])
    }
}

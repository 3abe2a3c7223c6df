import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft
import HoldfastSimulatedIO
import HoldfastTestCluster
import HoldfastTestTiers
import Testing

@testable import HoldfastNode
@testable import HoldfastReplication
@testable import HoldfastTestRigs

/// Members are added, removed and replaced while the cluster serves.
@Suite struct MembershipTests {
    private typealias Member = SimulatedCluster.Member
    private typealias Story = MembershipStory

    /// The members' data directories are recorded once, not after every restart.
    @Test func directoriesAreRecordedOnce() throws {
        let story = try Story(seed: 1)
        let replica = try #require(story.cluster.leader?.node?.replica)
        let records = replica.membership.configuration.records
        #expect(records.map(\.id) == [1, 2, 3])
        #expect(records.allSatisfy { $0.incarnation != 0 } && Set(records.map(\.incarnation)).count == 3)
        let last = replica.membership.configurations.lastIndex
        for member in story.cluster.members {
            try story.cluster.restart(member)
            story.cluster.run(milliseconds: 1_000)
        }
        let now = try #require(story.cluster.leader?.node?.replica)
        #expect(now.membership.configuration.records == records)
        #expect(now.membership.configurations.lastIndex == last)
    }

    /// A voter may be removed between the admission of a record and its commit.
    @Test(arguments: [(3, 2, 0), (4, 3, 3), (5, 3, 0)])
    func copiesAreCountedIfASmallerMajorityMayCommit(voters: Int, minimum: Int, counted: Int) throws {
        var settings = NodeSettings()
        settings.log.segmentBytes = 16 << 10
        let cluster = try SimulatedCluster(count: voters, seed: 1, settings: settings)
        #expect(cluster.member(1).node?.replica.membership.copiesBeyondMajority(minimum) == counted)
    }

    @Test func aClusterGrowsAndThenLivesWithoutTwo() throws {
        let story = try Story(seed: 2)
        let cluster = story.cluster
        try story.produce(30)
        for _ in 0..<2 {
            let machine = try cluster.addMachine()
            cluster.run(milliseconds: 50)
            #expect(machine.node?.replica.leaderID == nil && machine.node?.replica.membership.removedAt == nil)
            try story.add(machine)
            try story.produce(5)
        }
        #expect(story.voters == [1, 2, 3, 4, 5])
        try story.checkEqual()
        for member in [cluster.member(1), cluster.member(2)] { cluster.crash(member, losesPower: true) }
        try story.produce(5)
        for member in [cluster.member(1), cluster.member(2)] { try cluster.start(member) }
        try story.checkEqual()
        let record = try #require(cluster.member(1).node?.replica.membership.configuration.record(of: 5))
        #expect(record.peer == Endpoint(host: "n5", port: 7) && record.advertisement == .simulated(NodeID(5)))
    }

    /// A learner counts for no majority, and must have caught up before it is promoted.
    @Test func aLearnerIsNoVoter() throws {
        let story = try Story(seed: 3)
        let cluster = story.cluster
        try story.produce(5)
        let machine = try cluster.addMachine()
        for other in cluster.members.dropLast() { cluster.network.setLink(machine.id, other.id, up: false) }
        try story.make(.addLearner(4))
        try story.produce(20)
        guard case .refused(.notCaughtUp(let matched, let last, false)) = try story.ask(.promote(4)) else {
            Issue.record("promoted without an entry")
            return
        }
        #expect(matched == 0 && last > 20)
        let followers = cluster.members.filter { $0.id != cluster.leader?.id && $0.id != machine.id }
        for other in cluster.members.dropLast() { cluster.network.setLink(machine.id, other.id, up: true) }
        cluster.run(milliseconds: 500)
        for follower in followers { cluster.crash(follower, losesPower: false) }
        #expect(cluster.run(until: { cluster.leader == nil }), "with a learner alone there is no majority")
        for follower in followers { try cluster.start(follower) }
        try story.make(.promote(4))
        try story.checkEqual()
    }

    @Test func aClusterShrinksAndTheRemovedEndWithoutDisturbing() throws {
        let story = try Story(count: 5, seed: 4)
        let cluster = story.cluster
        try story.produce(10)
        for _ in 0..<2 {
            let leader = try #require(cluster.leader)
            let term = try #require(leader.node?.replica.term)
            let follower = try #require(cluster.members.last { $0.node != nil && $0.id != leader.id })
            try story.make(.remove(follower.id.rawValue))
            #expect(cluster.run(until: { follower.node == nil }, limit: 1_000), "it learns of its removal")
            #expect(follower.isRemoved && follower.fault == nil)
            try story.produce(5)
            #expect(leader.node?.replica.term == term)
        }
        #expect(story.voters.count == 3)
        try story.checkEqual()
        // After another start it is told again, also by nodes that did not take part in the removal.
        for member in cluster.members where member.node == nil {
            try cluster.start(member)
            #expect(cluster.run(until: { member.node == nil && member.isRemoved }, limit: 1_000))
        }
    }

    /// The leader serves until its removal is committed. Its successor is elected without an election timeout.
    @Test(arguments: 0..<5) func aRemovedLeaderIsReplacedSoon(_ seed: UInt64) throws {
        let story = try Story(seed: 50 + seed)
        let cluster = story.cluster
        try story.produce(10)
        let leader = try #require(cluster.leader)
        try story.make(.remove(leader.id.rawValue))
        #expect(cluster.run(until: { leader.node == nil && cluster.leader != nil }, limit: 50))
        #expect(leader.isRemoved)
        try story.produce(10)
        #expect(story.voters.count == 2)
        try story.checkEqual()
    }

    /// With one of three nodes down, the removal of another one would leave no majority.
    @Test func aChangeThatWouldStopTheClusterIsRefused() throws {
        let story = try Story(seed: 6)
        let cluster = story.cluster
        let leader = try #require(cluster.leader)
        let followers = cluster.members.filter { $0.id != leader.id }
        cluster.crash(followers[0], losesPower: false)
        cluster.run(milliseconds: 50)
        let refusal = ChangeRefusalReason.noQuorum(
            working: 1, needed: 2, unreachable: [followers[0].id.rawValue], behind: [])
        #expect(try story.ask(.remove(followers[1].id.rawValue)) == .refused(refusal))
        #expect(try story.ask(.addLearner(leader.id.rawValue)) == .refused(.alreadyMember))
        #expect(try story.ask(.remove(9)) == .refused(.unknownMember))
        #expect(try story.ask(.remove(9), of: followers[1]) == .refused(.notLeader(leader: leader.id.rawValue)))
        try story.make(.remove(followers[0].id.rawValue))
        try story.make(.remove(followers[1].id.rawValue))
        #expect(try story.ask(.remove(leader.id.rawValue)) == .refused(.lastVoter))
        try story.produce(3)
        #expect(story.writer.acknowledged == 3)
    }

    /// The others may have another leader and other members by now.
    @Test(arguments: [true, false]) func aLeaderThatIsCutOffDoesNotAnswerAboutMembers(_ adds: Bool) throws {
        let story = try Story(seed: 15)
        let leader = try #require(story.cluster.leader)
        story.cut(leader)
        let outcome = try story.ask(adds ? .addLearner(leader.id.rawValue) : .remove(9), of: leader)
        if case .refused(.notLeader) = outcome { return }
        Issue.record("\(outcome)")
    }

    /// A dead node is replaced by a new one. When it comes back, it is told of its removal.
    @Test func aDeadNodeIsReplaced() throws {
        let story = try Story(seed: 7)
        let cluster = story.cluster
        try story.produce(10)
        let dead = try #require(cluster.members.first { $0.id != cluster.leader?.id })
        cluster.crash(dead, losesPower: true)
        try story.add(try cluster.addMachine())
        try story.make(.remove(dead.id.rawValue))
        try story.produce(5)
        try story.checkEqual()
        let term = try #require(cluster.leader?.node?.replica.term)
        try cluster.start(dead)
        #expect(cluster.run(until: { dead.node == nil && dead.isRemoved }, limit: 1_000))
        #expect(cluster.leader?.node?.replica.term == term)
    }

    /// A leader that is cut off makes a change. The next leader's log replaces it.
    @Test func aChangeOfALeaderThatIsCutOffIsForgotten() throws {
        let story = try Story(seed: 8)
        let cluster = story.cluster
        try story.produce(5)
        let machine = try cluster.addMachine()
        let leader = try #require(cluster.leader)
        for other in cluster.members where other.id != leader.id && other.id != machine.id {
            cluster.network.setLink(leader.id, other.id, up: false)
        }
        var outcome: ChangeOutcome?
        leader.node?.replica.change(.addLearner(4)) { outcome = $0 }
        cluster.settle()
        #expect(leader.node?.replica.membership.configuration.membership.learners == [4])
        #expect(machine.node?.replica.membership.configuration.membership.learners == [4], "it hears of it")
        try #require(cluster.run(until: { outcome != nil }))
        #expect(outcome == .unknown)
        try story.produce(5)
        #expect(story.voters == [1, 2, 3])
        for other in cluster.members { cluster.network.setLink(leader.id, other.id, up: other.id != leader.id) }
        try story.checkEqual()
        #expect(leader.node?.replica.membership.configuration.membership.learners == [])
        #expect(machine.node != nil && machine.node?.replica.membership.removedAt == nil)
        try story.add(machine)
        try story.checkEqual()
    }

    // MARK: Lost disks

    /// A lost disk was formatted for an initial voter again. The others recognise it, ignore its votes, and it stops.
    @Test func aLostDiskDoesNotComeBackUnderItsOldIdentity() throws {
        let story = try Story(seed: 9)
        let cluster = story.cluster
        try story.produce(20)
        let leader = try #require(cluster.leader)
        let others = cluster.members.filter { $0.id != leader.id }
        // 1. One follower misses the next records. 2. The other one loses its disk. 3. The leader dies.
        cluster.network.setLink(leader.id, others[0].id, up: false)
        try story.produce(5)
        cluster.crash(others[1], losesPower: true)
        cluster.crash(leader, losesPower: false)
        try cluster.replaceDisk(of: others[1], initialVoters: Membership(voters: [1, 2, 3]))
        try cluster.start(others[1])
        #expect(cluster.run(until: { others[1].fault != nil }, limit: 5_000))
        guard case .wrongDataDirectory(others[1].id)? = others[1].fault else {
            Issue.record("\(String(describing: others[1].fault))")
            return
        }
        cluster.run(milliseconds: 2_000)
        #expect(cluster.leader == nil, "the records that only the dead leader has are not given up")
        cluster.crash(others[1], losesPower: false)
        cluster.network.setLink(leader.id, others[0].id, up: true)
        try cluster.start(leader)
        try story.produce(1)
        try story.checkEqual()
    }

    /// The node stops as well if it gets the leader's whole log before it is told.
    @Test func aLostDiskIsRecognisedWithTheLogOfTheOthers() throws {
        let story = try Story(seed: 12)
        let cluster = story.cluster
        try story.produce(5)
        let lost = try #require(cluster.members.first { $0.id != cluster.leader?.id })
        let entry = try #require(cluster.leader?.node?.replica.membership.configurations.entries.last)
        cluster.crash(lost, losesPower: true)
        try cluster.replaceDisk(of: lost, initialVoters: Membership(voters: [1, 2, 3]))
        try cluster.start(lost)
        let replica = try #require(lost.node?.replica)
        replica.consensus.remember(entry.configuration, at: entry.index)
        #expect(cluster.run(until: { lost.fault != nil }, limit: 1_000))
    }

    /// Simulator seed 91372: a node learns of a removal by a snapshot, while the link to the removed machine still
    /// seems to be up. It must not take that machine for the next one with the same id.
    @Test func aSnapshotWithARemovalMakesTheDirectoryForgotten() throws {
        let story = try Story(count: 5, seed: 16, settings: Story.settings(snapshotEntries: 20))
        let cluster = story.cluster
        try story.produce(40)
        let others = cluster.members.filter { $0.id != cluster.leader?.id }
        let (away, lost) = (others[0], others[1])
        let replica = try #require(away.node?.replica)
        let former = try #require(replica.consensus.members.peerIdentities.hellos[lost.id.rawValue])
        story.cut(away)
        cluster.crash(lost, losesPower: true)
        try story.make(.remove(lost.id.rawValue))
        let removal = try #require(cluster.leader?.node?.replica.membership.configurations.lastIndex)
        for number in 0..<120 {
            if number % 60 == 0 { try story.writer.recreateTopic() }
            try story.writer.produce("later \(number)")
        }
        try #require(cluster.run(until: { cluster.leader?.node?.replica.log.firstIndex ?? 0 > removal }))
        try story.make(.addLearner(lost.id.rawValue))
        replica.membership.onHello(former, from: lost.id)
        for other in cluster.members where ![away.id, lost.id].contains(other.id) {
            cluster.network.setLink(away.id, other.id, up: true)
        }
        #expect(cluster.run(until: { replica.log.firstIndex > removal }))
        #expect(replica.membership.configuration.membership.learners == [lost.id.rawValue])
        #expect(replica.consensus.members.peerIdentities.hellos[lost.id.rawValue]?.incarnation == 0)
    }

    /// Simulator seed 746356: the machine that has joined under the removed member's id is connected already. It has to
    /// introduce itself again, or its acknowledgements would never count.
    @Test func theNextMachineOfTheSameIDIntroducesItselfAgain() throws {
        let story = try Story(count: 3, seed: 17, settings: Story.settings())
        let cluster = story.cluster
        let member = try #require(cluster.leader)
        let replica = try #require(member.node?.replica)
        let peer = try #require(cluster.members.first { $0.id != member.id })
        let known = try #require(replica.consensus.members.peerIdentities.hellos[peer.id.rawValue])
        // The configuration at index 0 does not record the directories of the initial voters.
        let rest = replica.raft.membership.voters.filter { $0 != peer.id.rawValue }
        let later = ConfigurationLog(base: Membership(voters: rest, learners: [peer.id.rawValue]))
        replica.consensus.perform(replica.consensus.members.replace(later, applied: replica.appliedIndex, before: 0))
        #expect(replica.consensus.members.peerIdentities.hellos[peer.id.rawValue]?.incarnation == 0)
        cluster.run(milliseconds: 100)
        #expect(
            replica.consensus.members.peerIdentities.hellos[peer.id.rawValue]?.incarnation == known.incarnation)
    }

    /// Simulator seed 29609: a leader that is cut off removes itself, in vain. The others remove it by an earlier
    /// entry.
    @Test func aNodeThatRemovedItselfInVainLearnsOfItsRemoval() throws {
        let story = try Story(seed: 15)
        try story.produce(5)
        let old = try #require(story.cluster.members.first { $0.id != story.cluster.leader?.id })
        let peer = try #require(story.cluster.leader?.id)
        let replica = try #require(old.node?.replica)
        let others = Membership(
            voters: replica.membership.configuration.membership.voters.filter { $0 != old.id.rawValue })
        let known = replica.membership.configurations.lastIndex
        replica.consensus.remember(GroupConfiguration(membership: others), at: known + 10)
        replica.replication.onFrame(.notMember(configuration: known), from: peer)
        #expect(!old.isRemoved)
        replica.replication.onFrame(.notMember(configuration: known + 5), from: peer)
        #expect(old.isRemoved)
    }

    /// A leader can propose its removal before it has applied the previous configuration. The removal may be lost.
    @Test func aLeaderStaysUntilItsRemovalIsCommitted() throws {
        let story = try Story(seed: 15)
        try story.produce(5)
        let leader = try #require(story.cluster.leader)
        let replica = try #require(leader.node?.replica)
        let previous = replica.membership.configurations.lastIndex
        let others = Membership(voters: story.voters.filter { $0 != leader.id.rawValue })
        replica.consensus.remember(GroupConfiguration(membership: others), at: replica.log.lastIndex + 1)
        replica.membership.onApplied(configuration: previous)
        #expect(!leader.isRemoved)
    }

    /// A member with a lost disk is removed, and added again under its old id. It gets a snapshot and the live entries.
    @Test(arguments: [true, false]) func aLostDiskIsSeededAgain(_ isUpWhenAdded: Bool) throws {
        let story = try Story(seed: 10, settings: Story.settings(snapshotEntries: 20))
        let cluster = story.cluster
        try story.produce(40)
        try story.writer.recreateTopic()
        let before = story.writer.acknowledged
        let lost = try #require(cluster.members.first { $0.id != cluster.leader?.id })
        cluster.crash(lost, losesPower: true)
        for number in 0..<60 { try story.writer.produce("later \(number)") }
        cluster.run(milliseconds: 200)
        try story.make(.remove(lost.id.rawValue))
        #expect(cluster.leader?.node?.replica.log.firstIndex ?? 0 > 20)
        if isUpWhenAdded { try cluster.replaceDisk(of: lost) }
        try story.make(.addLearner(lost.id.rawValue))
        if !isUpWhenAdded { try cluster.replaceDisk(of: lost) }
        try story.make(.promote(lost.id.rawValue))
        cluster.run(milliseconds: 500)
        #expect(lost.fault == nil && lost.node?.replica.log.newestSnapshot != nil)
        #expect(lost.node?.replica.log.firstIndex ?? 0 > 20)
        #expect(try story.writer.readAll(at: lost, cluster) == (0..<60).map { "later \($0)" })
        #expect(story.writer.acknowledged == before + 60)
        // Its acknowledgements count again.
        let other = try #require(cluster.members.first { $0.id != cluster.leader?.id && $0.id != lost.id })
        cluster.crash(other, losesPower: true)
        try story.writer.produce("the last")
        cluster.run(milliseconds: 100)
        #expect(story.writer.acknowledged == before + 61)
        // After a restart it knows all this from its own disk.
        try cluster.restart(lost)
        #expect(lost.node?.replica.membership.configuration.membership.voters == [1, 2, 3])
        #expect(lost.node?.replica.membership.configuration.record(of: lost.id.rawValue).peer != nil)
    }

    /// A node that was away knows its leader by a directory that was replaced since. It follows the leader all the
    /// same.
    @Test func aLeaderThatWasSeededAgainIsFollowed() throws {
        let story = try Story(count: 5, seed: 13)
        let cluster = story.cluster
        try story.produce(10)
        let leader = try #require(cluster.leader)
        let others = cluster.members.filter { $0.id != leader.id }
        let (away, lost) = (others[0], others[1])
        story.cut(away)
        cluster.crash(lost, losesPower: true)
        try story.make(.remove(lost.id.rawValue))
        try cluster.replaceDisk(of: lost)
        try story.add(lost)
        cluster.run(milliseconds: 100)
        leader.node?.replica.transferLeadership(to: lost.id)
        try #require(cluster.run(until: { cluster.leader?.id == lost.id }, limit: 2_000))
        try story.produce(5)
        cluster.network.setLink(away.id, lost.id, up: true)
        try story.checkEqual()
        let known = away.node?.replica.membership.configuration.record(of: lost.id.rawValue)
        #expect(known != nil && known == lost.node?.replica.membership.configuration.record(of: lost.id.rawValue))
    }

    /// Simulator seed 9380: a node was seeded again while another one was away, and is the only one left that can lead.
    @Test func aNodeThatWasSeededAgainIsElected() throws {
        let story = try Story(count: 5, seed: 14)
        let cluster = story.cluster
        try story.produce(10)
        let leader = try #require(cluster.leader)
        let others = cluster.members.filter { $0.id != leader.id }
        let (away, lost, behind) = (others[0], others[1], others[2])
        story.cut(away)
        cluster.crash(lost, losesPower: true)
        try story.make(.remove(lost.id.rawValue))
        try cluster.replaceDisk(of: lost)
        try story.add(lost)
        cluster.run(milliseconds: 100)
        story.cut(behind)
        try story.produce(5)
        cluster.run(milliseconds: 100)
        for gone in [leader, others[3]] { cluster.crash(gone, losesPower: true) }
        for one in [away, behind] {
            for other in [away, lost, behind] where other.id != one.id {
                cluster.network.setLink(one.id, other.id, up: true)
            }
        }
        try #require(cluster.run(until: { cluster.leader?.id == lost.id }, limit: 5_000))
        try story.produce(5)
        cluster.run(milliseconds: 500)
        #expect(away.node?.replica.log.lastChainChecksum == lost.node?.replica.log.lastChainChecksum)
    }

    /// The cluster began as one node. Another machine gets that node's id and the beginning of its log, by which it is
    /// the only voter. It must not elect itself.
    @Test func theNextMachineWithTheFirstNodesIDDoesNotLeadAlone() throws {
        var settings = Story.settings()
        settings.raft.maximumAppendBytes = 100
        settings.raft.maximumInflightAppends = 1
        let story = try Story(count: 1, seed: 19, settings: settings)
        let cluster = story.cluster
        let first = cluster.members[0]
        try story.produce(30)
        for _ in 0..<2 { try story.add(try cluster.addMachine()) }
        try story.produce(10)
        first.node?.replica.transferLeadership(to: cluster.members[1].id)
        try #require(cluster.run(until: { cluster.leader?.id == cluster.members[1].id }))
        cluster.crash(first, losesPower: true)
        try story.make(.remove(first.id.rawValue))
        story.cut(first)
        try cluster.replaceDisk(of: first)
        try story.make(.addLearner(first.id.rawValue))
        story.rejoin(first)
        let isAmid = { first.node?.replica.raft.membership.voters == [first.id.rawValue] }
        for _ in 0..<1_000 where !isAmid() {
            cluster.tick()
            while !isAmid(), cluster.step() {}
        }
        try #require(isAmid())
        story.cut(first)
        cluster.run(milliseconds: 5_000)
        #expect(first.node?.replica.isLeader == false)
        story.rejoin(first)
        try story.make(.promote(first.id.rawValue))
        try story.produce(5)
        try story.checkEqual()
    }

    /// A directory is prepared to join under an id that is taken. The node waits, and does no harm.
    @Test func anEmptyDirectoryUnderATakenIDIsIgnored() throws {
        let story = try Story(seed: 11)
        let cluster = story.cluster
        try story.produce(5)
        let lost = try #require(cluster.members.first { $0.id != cluster.leader?.id })
        cluster.crash(lost, losesPower: true)
        try cluster.replaceDisk(of: lost)
        try story.produce(5)
        cluster.run(milliseconds: 1_000)
        #expect(lost.fault == nil && lost.node?.replica.raft.lastPosition.index == 0)
        #expect(cluster.leader?.node?.replica.consensus.members.peerIdentities.unknownPeers == [lost.id.rawValue])
        try story.make(.remove(lost.id.rawValue))
        try story.add(lost)
        try story.checkEqual()
    }

    // MARK: Everything at once

    /// Members change while links break and nodes lose power. In the end all members have the same log.
    @Test(.slow, arguments: 0..<40) func changesUnderFaults(_ seed: UInt64) throws {
        let story = try Story(seed: 1_000 + seed, settings: Story.settings(snapshotEntries: 15))
        let cluster = story.cluster
        var dice = SimulationRandom(seed: seed)
        for _ in 0..<2 { _ = try cluster.addMachine() }
        // Some seeds leave almost no moment with a majority. They go on until a change is committed under faults.
        for number in 0..<1_000 where number < 100 || story.changes == 0 {
            step(story, &dice)
            cluster.run(milliseconds: 10 * Int(1 + dice.next() % 12))
        }
        for one in cluster.members {
            for other in cluster.members where other.id > one.id { cluster.network.setLink(one.id, other.id, up: true) }
            if one.node == nil, !one.isRemoved { try cluster.start(one) }
        }
        #expect(cluster.members.allSatisfy { $0.fault == nil }, "\(cluster.members.map { $0.fault as Any })")
        #expect(cluster.run(until: { cluster.leader != nil }))
        try story.make(.restate)
        cluster.run(milliseconds: 1_000)
        let leader = try #require(cluster.leader)
        let configuration = try #require(leader.node?.replica.membership.configuration)
        for member in cluster.members where configuration.membership.contains(member.id.rawValue) {
            #expect(member.node?.replica.log.last.chain == leader.node?.replica.log.last.chain, "\(member.id)")
            #expect(member.node?.replica.membership.configuration == configuration, "\(member.id)")
        }
        #expect(story.writer.endOffset(at: leader) ?? 0 >= Int64(story.writer.acknowledged))
        #expect(story.changes > 0)
    }

    private func step(_ story: Story, _ dice: inout SimulationRandom) {
        let cluster = story.cluster
        let member = cluster.members[Int(dice.next() % UInt64(cluster.members.count))]
        let other = cluster.members[Int(dice.next() % UInt64(cluster.members.count))]
        switch dice.next() % 8 {
        case 0 where member.node != nil && cluster.members.count { $0.node == nil } < 2:
            cluster.crash(member, losesPower: dice.next() % 2 == 0)
        case 1, 2:
            // A removed node would only end again.
            if member.node == nil, !member.isRemoved { #expect(throws: Never.self) { try cluster.start(member) } }
        case 3 where member.id != other.id: cluster.network.setLink(member.id, other.id, up: dice.next() % 3 == 0)
        case 4, 5, 6:
            guard let replica = cluster.leader?.node?.replica else { return }
            let id = member.id.rawValue
            let membership = replica.membership.configuration.membership
            // A removed process does not come back, so it is not added again.
            if !membership.contains(id), member.isRemoved { return }
            let change: MembershipChange =
                membership.learners.contains(id)
                ? .promote(id) : membership.contains(id) ? .remove(id) : .addLearner(id)
            if case .remove = change, membership.voters.count < 3 { return }
            replica.change(change) { if case .committed = $0 { story.changes += 1 } }
        default:
            for _ in 0..<5 where cluster.leader != nil { #expect(throws: Never.self) { try story.writer.produce("x") } }
        }
    }
}

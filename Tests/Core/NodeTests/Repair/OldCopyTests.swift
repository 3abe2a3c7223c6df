import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft
import HoldfastSimulatedIO
import HoldfastTestCluster
import Testing

@testable import HoldfastNode
@testable import HoldfastReplication
@testable import HoldfastTestRigs

/// Nodes that are restored from an older copy of their data.
@Suite struct OldCopyTests {
    private let cluster: SimulatedCluster
    private let writer: Writer
    private let leader: Machine
    private let restored: Machine
    private let third: Machine

    init() throws {
        var settings = NodeSettings()
        settings.log.segmentBytes = 64 << 10
        settings.bootEpochRenewalInterval = .seconds(5)
        cluster = try SimulatedCluster(count: 3, seed: 1, settings: settings)
        writer = try Writer(cluster)
        cluster.run(milliseconds: 100)
        leader = try #require(cluster.leader)
        restored = cluster.members[(leader.number + 1) % 3]
        third = cluster.members[(leader.number + 2) % 3]
    }

    private func restore(_ member: Machine, _ copy: SimulatedDisk, asImage: Bool) throws {
        cluster.crash(member, losesPower: false)
        member.disk.restore(copy, asImage: asImage)
        try cluster.start(member)
    }

    private func expectEverywhere(_ values: [String]) throws {
        try #require(
            cluster.run(until: {
                cluster.leader != nil && cluster.members.allSatisfy { $0.node?.status.isRejoining == false }
            }))
        cluster.run(milliseconds: 200)
        for member in cluster.members { #expect(try writer.readAll(at: member, cluster) == values) }
    }

    enum Evidence: CaseIterable { case newFiles, laterStart, renewedStart }

    /// Many starts of the copy must not hide the number that the peer remembers.
    @Test(arguments: Evidence.allCases, [0, 40])
    func aCopyAndANodeThatIsBehindElectNobody(_ evidence: Evidence, restarts: Int) throws {
        // The log is idle long before the copy is made.
        cluster.run(milliseconds: 11_000)
        let copy = restored.disk.duplicate(seed: 1)
        if evidence == .laterStart { try cluster.restart(restored) }
        cluster.run(milliseconds: evidence == .renewedStart ? 5_000 : 100)
        cluster.crash(third, losesPower: true)
        try writer.produce(["a", "b"])
        #expect(writer.acknowledged == 2)
        cluster.crash(leader, losesPower: true)
        try restore(restored, copy, asImage: evidence != .newFiles)
        for _ in 0..<restarts { try cluster.restart(restored) }
        try cluster.start(third)
        #expect(!cluster.run(until: { cluster.leader != nil }, limit: 2_000))
        try cluster.restart(restored)
        #expect(!cluster.run(until: { cluster.leader != nil }, limit: 2_000))
        try cluster.start(leader)
        try expectEverywhere(["a", "b"])
    }

    @Test func aLeaderRecognisesALogThatIsShorterThanAcknowledged() throws {
        var losses: [NodeID] = []
        leader.node?.replica.callbacks.onEvent = {
            if case .followerLostEntries(let peer, _, _) = $0 { losses.append(peer) }
        }
        let copy = restored.disk.duplicate(seed: 1)
        try writer.produce(["a", "b"])
        try restore(restored, copy, asImage: true)
        cluster.settle()
        #expect(restored.node?.replica.isOldCopy == true)
        #expect(losses == [restored.id])
        try expectEverywhere(["a", "b"])
        // The second time, the copy has counted fewer losses than the leader remembers.
        try restore(restored, copy, asImage: true)
        try expectEverywhere(["a", "b"])
    }

    /// The old leader gets no ticks, like a paused process, and so still believes that it leads.
    @Test func aCopyDoesNotHelpADeposedLeaderToCommit() throws {
        let copy = restored.disk.duplicate(seed: 1)
        for other in [restored, third] { cluster.network.setLink(leader.id, other.id, up: false) }
        func tickOthers() {
            for _ in 0..<100 {
                for other in [restored, third] { other.node?.tick() }
                cluster.settle()
            }
        }
        tickOthers()
        try writer.produce("new", at: try #require([restored, third].first { $0.node?.replica.isLeader == true }))
        cluster.settle()
        cluster.crash(third, losesPower: false)
        try restore(restored, copy, asImage: false)
        tickOthers()
        cluster.network.setLink(leader.id, restored.id, up: true)
        try writer.produce("stale", at: leader)
        cluster.run(milliseconds: 1_000)
        #expect(writer.acknowledged == 1)
        cluster.network.setLink(leader.id, third.id, up: true)
        try cluster.start(third)
        try expectEverywhere(["new"])
    }

    @Test func replacedEntriesInACopyAreNotCommitted() throws {
        for other in [restored, third] { cluster.network.setLink(leader.id, other.id, up: false) }
        for _ in 0..<20 { try writer.produce("replaced", at: leader) }
        cluster.run(milliseconds: 1_500)
        let copy = leader.disk.duplicate(seed: 1)
        for other in [restored, third] { cluster.network.setLink(leader.id, other.id, up: true) }
        try writer.produce(["a"])
        try expectEverywhere(["a"])
        try restore(leader, copy, asImage: true)
        cluster.settle()
        #expect(leader.node?.replica.isOldCopy == true)
        try expectEverywhere(["a"])
    }

    @Test func aCopyOfTheOnlyVoterWaitsForLaterMembers() throws {
        let single = try SimulatedCluster(count: 1, seed: 1, settings: cluster.settings)
        let member = single.member(1)
        single.crash(member, losesPower: false)
        member.disk.restore(member.disk.duplicate(seed: 1), asImage: false)
        try single.start(member)
        #expect(!single.run(until: { single.leader != nil }, limit: 6_000))
        #expect(single.run(until: { single.leader != nil }))
    }

    @Test func aSoleVoterLeadsOnlyWhenItsPeersHaveAnswered() throws {
        var settings = cluster.settings
        settings.peers = [1, 2, 3]
        let single = try SimulatedCluster(count: 1, seed: 1, settings: settings)
        #expect(single.run(until: { single.leader != nil }, limit: 1_000), "the first start needs no answer")
        try single.restart(single.member(1))
        _ = try single.addMachine()
        #expect(!single.run(until: { single.leader != nil }, limit: 8_000))
        let replica = try #require(single.member(1).node?.replica)
        #expect(replica.raft.possibleLoss?.absent == [3])
        replica.onEmptyPeer(NodeID(3))
        #expect(single.run(until: { single.leader != nil }, limit: 2_000))
    }

    @Test func aDrillNeverNamesTheClientAddressesOfTheOriginal() throws {
        let drill = SimulatedCluster(copying: cluster, seed: 2)
        func expectNoAddress() {
            for node in drill.members.compactMap(\.node) {
                #expect(node.replica.membership.advertisement(of: NodeID(3)) == Advertisement())
            }
        }
        for member in drill.members.prefix(2) {
            try drill.start(member, advertisement: .simulated(member.id, moves: 1))
        }
        expectNoAddress()
        try #require(drill.run(until: { drill.members.prefix(2).allSatisfy { $0.node?.status.isReady == true } }))
        expectNoAddress()
    }

    /// Commits entries without records, until the leader has deleted the entry after `index`.
    private func deleteLog(of cluster: SimulatedCluster, at leader: Machine, through index: UInt64) throws {
        let replica = try #require(leader.node?.replica)
        try #require(
            cluster.run(until: {
                for _ in 0..<20 { replica.replication.leader?.appendNoop() }
                if replica.snapshots.canTake { replica.snapshots.take() }
                return replica.log.firstIndex > index + 1
            }))
    }

    @Test func aSoleVoterThatHasLedAloneStopsWhenItMeetsItsCluster() throws {
        let grown = try SimulatedCluster(count: 1, seed: 1, settings: cluster.settings)
        let first = grown.member(1)
        try #require(grown.run(until: { first.node?.status.isReady == true }))
        let image = first.disk.duplicate(seed: 1)
        let second = try grown.addMachine()
        first.node?.replica.change(.addLearner(2)) { _ in }
        grown.run(milliseconds: 500)
        grown.network.setLink(first.id, second.id, up: false)
        grown.crash(first, losesPower: false)
        first.disk.restore(image, asImage: true)
        try grown.start(first)
        try deleteLog(of: grown, at: first, through: try #require(second.node?.replica.log.lastIndex))
        grown.network.setLink(first.id, second.id, up: true)
        grown.settle()
        #expect(first.fault?.description.contains("is committed here") == true && second.fault == nil)
    }

    @Test func aLossIsNotAcceptedIfIntactEntriesFollowIt() throws {
        cluster.crash(third, losesPower: false)
        try writer.produce(["a"])
        let place = try #require(restored.node.flatMap { $0.replica.log.location(of: $0.replica.log.lastIndex) })
        let path = try #require(restored.disk.path(of: place.file))
        try writer.produce(["b"])
        cluster.run(milliseconds: 100)
        for member in [leader, restored] { cluster.crash(member, losesPower: false) }
        restored.disk.flip(path, byte: Int(place.payloadOffset), mask: 1)
        for member in [restored, third] { try cluster.start(member) }
        let replica = try #require(third.node?.replica)
        #expect(cluster.run(until: { replica.raft.possibleLoss?.needsRecovery == true }))
        replica.acceptLoss()
        cluster.run(milliseconds: 2_000)
        try cluster.start(leader)
        try expectEverywhere(["a", "b"])
    }

    @Test(arguments: [(false, false), (true, false), (false, true)])
    func aNodeKeepsTheEntriesWhoseLossWasAccepted(isLate: Bool, hasRepairableDamage: Bool) throws {
        cluster.settings.maximumFollowerLagEntries = 1
        let (path, common) = try leader.place(of: try #require(leader.node?.replica.log.lastIndex))
        let copy = restored.disk.duplicate(seed: 1)
        cluster.crash(third, losesPower: false)
        try writer.produce(["a", "b"])
        cluster.run(milliseconds: 20)
        cluster.crash(leader, losesPower: false)
        try restore(restored, copy, asImage: false)
        try cluster.acceptLoss(at: third, starting: [third])
        #expect(cluster.run(until: { cluster.leader != nil }))
        if isLate { try deleteLog(of: cluster, at: try #require(cluster.leader), through: 100) }
        if hasRepairableDamage { leader.disk.flip(path, byte: Int(common.payloadOffset), mask: 1) }
        try cluster.start(leader)
        try expectLeftOut(leader, of: cluster)
        #expect(cluster.leader != nil && restored.node?.status.isRejoining == false)
        if !hasRepairableDamage { #expect(leader.node?.replica.log.committed == leader.node?.replica.log.last) }
    }

    /// Checks that a node which has just started stays out, and keeps running with its log, term and known commit.
    private func expectLeftOut(_ member: Machine, of cluster: SimulatedCluster) throws {
        let replica = try #require(member.node?.replica)
        let (first, last, term, commit) = (
            replica.log.firstIndex, replica.log.last, replica.term, replica.log.committed
        )
        #expect(cluster.run(until: { replica.raft.isLeftOut }))
        cluster.run(milliseconds: 12_000)
        #expect(replica.log.firstIndex == first && replica.log.last == last && replica.log.committed == commit)
        #expect(member.fault == nil && replica.term == term && replica.raft.possibleLoss == nil)
    }

    /// The node keeps its connections while it hangs, and then reads all that the others have sent meanwhile.
    @Test func aNodeThatHungDuringTheDecisionStaysOut() throws {
        let copy = restored.disk.duplicate(seed: 1)
        cluster.crash(third, losesPower: false)
        try writer.produce(["a", "b"])
        cluster.run(milliseconds: 20)
        leader.pause(until: .max)
        try restore(restored, copy, asImage: false)
        try cluster.acceptLoss(at: third, starting: [third])
        try #require(cluster.run(until: { third.node?.status.isReady == true }))
        leader.resume()
        try expectLeftOut(leader, of: cluster)
    }

    /// The decision reaches one disk, or none, before both nodes lose their power.
    @Test(arguments: 0..<8) func anInterruptedDecisionCanBeRepeated(steps: Int) throws {
        try writer.produce(["a"])
        cluster.crash(leader, losesPower: false)
        try restore(restored, restored.disk.duplicate(seed: 1), asImage: false)
        try cluster.acceptLoss(at: third, starting: [])
        for _ in 0..<steps * steps { _ = cluster.step() }
        for member in [restored, third] { try cluster.restart(member) }
        if !cluster.run(until: { cluster.leader != nil }, limit: 2_000) {
            try cluster.acceptLoss(at: restored, starting: [])
        }
        try #require(cluster.run(until: { restored.node?.status.isReady == true }))
        #expect(try writer.readAll(at: restored, cluster) == ["a"])
    }

    @Test func aNodeThatWasLeftOutCanBeReplaced() throws {
        try writer.produce(["a"])
        cluster.crash(leader, losesPower: false)
        try restore(restored, restored.disk.duplicate(seed: 1), asImage: false)
        try cluster.acceptLoss(at: third, starting: [])
        try #require(cluster.run(until: { restored.node?.status.isReady == true }))
        try cluster.replaceDisk(of: leader, initialVoters: Membership(voters: []))
        try cluster.start(leader)
        let id = leader.id.rawValue
        for change in [MembershipChange.remove(id), .addLearner(id), .promote(id)] {
            cluster.run(milliseconds: 1_000)
            cluster.leader?.node?.replica.change(change) { _ in }
        }
        try expectEverywhere(["a"])
        #expect(leader.node?.status.voters.count == 3)
    }

    @Test func threeVotersDoNotWaitForAStandby() throws {
        let standby = try cluster.addMachine()
        leader.node?.replica.change(.addLearner(standby.id.rawValue)) { _ in }
        try #require(cluster.run(until: { standby.node?.status.isReady == true }))
        cluster.crash(standby, losesPower: false)
        try restore(restored, restored.disk.duplicate(seed: 1), asImage: false)
        #expect(cluster.run(until: { restored.node?.status.isRejoining == false }))
    }

    @Test func twoVotersDoNotWaitForARemovedNode() throws {
        cluster.settings.peers = [1, 2, 3]
        cluster.crash(third, losesPower: false)
        leader.node?.replica.change(.remove(third.id.rawValue)) { _ in }
        cluster.run(milliseconds: 500)
        for member in [leader, restored] { try restore(member, member.disk.duplicate(seed: 1), asImage: false) }
        #expect(cluster.run(until: { restored.node?.status.isReady == true }))
    }

    enum ReturnTime: CaseIterable { case atOnce, afterDeletion, withoutLeader, beforeElection }

    /// No peer can repair the first of the lost entries. The intact ones after it are the last copy.
    @Test(arguments: ReturnTime.allCases, [false, true])
    func aNodeKeepsTheLastCopyBehindDamage(time: ReturnTime, isHeaderDamaged: Bool) throws {
        cluster.settings.maximumFollowerLagEntries = 1
        let copy = restored.disk.duplicate(seed: 1)
        cluster.crash(third, losesPower: false)
        try writer.produce(["a"])
        let (path, place) = try leader.place(of: try #require(leader.node?.replica.log.lastIndex))
        try writer.produce(["b", "c"])
        cluster.run(milliseconds: 20)
        cluster.crash(leader, losesPower: false)
        try restore(restored, copy, asImage: false)
        try cluster.acceptLoss(at: third, starting: [third])
        try #require(cluster.run(until: { cluster.leader != nil }))
        if time == .afterDeletion { try deleteLog(of: cluster, at: try #require(cluster.leader), through: 100) }
        if time == .withoutLeader || time == .beforeElection {
            try writer.produce(["d", "e", "f", "g"])
            cluster.network.setLink(restored.id, third.id, up: time == .beforeElection)
            for member in [restored, third] { try restore(member, member.disk.duplicate(seed: 2), asImage: false) }
        }
        leader.disk.flip(path, byte: Int(isHeaderDamaged ? place.headerOffset + 12 : place.payloadOffset), mask: 1)
        try cluster.start(leader)
        try expectLeftOut(leader, of: cluster)
        guard time == .beforeElection else { return }
        // Both other nodes are old copies now, so they wait for all voters. The one that was left out cannot answer.
        try cluster.acceptLoss(at: third, starting: [])
        try #require(cluster.run(until: { [restored, third].allSatisfy { $0.node?.status.isRejoining == false } }))
        #expect(try writer.readAll(at: third, cluster) == ["d", "e", "f", "g"])
    }

    /// The first leader's last entries were never committed. It leads again after an accepted loss. A node that has
    /// lost committed entries of a later term must not take them for the lost ones.
    @Test func entriesThatReplaceLostOnesDoNotCountAsCommitted() throws {
        var settings = cluster.settings
        (settings.raft.maximumAppendBytes, settings.raft.maximumInflightAppends) = (1 << 10, 1)
        let five = try SimulatedCluster(count: 5, seed: 1, settings: settings)
        let writer = try Writer(five)
        five.run(milliseconds: 100)
        let first = try #require(five.leader)
        let others = five.members.filter { $0 !== first }
        let common = try #require(first.node?.replica.log.lastIndex)
        for member in others { five.crash(member, losesPower: false) }
        let copies = others.map { $0.disk.duplicate(seed: 1) }
        try writer.produce(Array(repeating: String(repeating: "x", count: 2_000), count: 3))
        five.crash(first, losesPower: false)

        for member in others { try five.start(member) }
        try #require(five.run(until: { five.leader != nil }))
        try writer.produce(["a", "b", "c", "d"])
        five.run(milliseconds: 100)
        let (hurt, keeper, restored) = (others[0], others[1], others[2...])
        let (path, place) = try hurt.place(of: common + 1)
        for member in others { five.crash(member, losesPower: false) }
        hurt.disk.damage(path) { $0.removeSubrange(Int(place.headerOffset)...) }
        for (member, copy) in zip(restored, copies[2...]) { member.disk.restore(copy, asImage: false) }

        try five.acceptLoss(at: first, starting: [first] + restored)
        try five.step(until: { first.node?.replica.consensus.isLeader == true })
        for member in restored { five.crash(member, losesPower: false) }
        try five.start(hurt)
        try expectLeftOut(hurt, of: five)
        #expect(hurt.node?.replica.log.flushedIndex == common)
        try five.start(keeper)
        try expectLeftOut(keeper, of: five)
    }

    /// Rolls `restored` back to before two records that `third` lacks, too. Only the leader could recognise the image.
    private func rollBackUnnoticed() throws {
        let image = restored.disk.duplicate(seed: 1)
        cluster.crash(third, losesPower: false)
        try writer.produce(["a", "b"])
        cluster.run(milliseconds: 20)
        for member in [restored, third] { cluster.network.setLink(leader.id, member.id, up: false) }
        try restore(restored, image, asImage: true)
        try cluster.start(third)
    }

    @Test func aStartingNodeAsksAllVotersBeforeItVotes() throws {
        cluster.settings.startupWait = .seconds(2)
        try rollBackUnnoticed()
        cluster.run(milliseconds: 1_500)
        leader.node?.replica.replication.isStopping = true
        cluster.network.setLink(leader.id, third.id, up: true)
        cluster.run(milliseconds: 3_000)
        leader.node?.replica.replication.isStopping = false
        cluster.network.setLink(leader.id, restored.id, up: true)
        try expectEverywhere(["a", "b"])
    }

    @Test func noSnapshotErasesTheLastCopyAfterAnUnnoticedRollback() throws {
        cluster.settings.maximumFollowerLagEntries = 1
        try rollBackUnnoticed()
        cluster.crash(leader, losesPower: false)
        #expect(cluster.run(until: { cluster.leader != nil }))
        try deleteLog(of: cluster, at: try #require(cluster.leader), through: 100)
        for member in [restored, third] { cluster.network.setLink(leader.id, member.id, up: true) }
        try cluster.start(leader)
        #expect(cluster.run(until: { leader.fault?.description.contains("is committed here") == true }))
    }

    @Test(arguments: [1, 2]) func aSingleNodeGivesUpOnlyItsLastEntryByItself(lost: UInt64) throws {
        let single = try SimulatedCluster(count: 1, seed: 1, settings: cluster.settings)
        let machine = single.member(1)
        try Writer(single).produce(["a", "b", "c"])
        let log = try #require(machine.node?.replica.log)
        try #require(single.run(until: { log.committed.index == log.lastIndex }))
        single.settle()
        let place = try #require(log.location(of: log.lastIndex + 1 - lost))
        let path = try #require(machine.disk.path(of: place.file))
        single.crash(machine, losesPower: false)
        machine.disk.damage(path) { $0.removeSubrange(Int(place.headerOffset)...) }
        try single.start(machine)
        single.run(milliseconds: 4_000)
        #expect((single.leader != nil) == (lost == 1))
        machine.node?.replica.acceptLoss()
        #expect(single.run(until: { single.leader != nil }) && machine.node?.replica.raft.generation.number == 1)
    }

    @Test func anAcceptedLossFencesProducersOnce() throws {
        let begin = Command.transactions(.initialize(name: "shop", timeoutMilliseconds: 60_000, expected: nil))
        let epoch = { third.node?.replica.broker.transaction(named: "shop")?.producer.epoch }
        try writer.propose(begin)
        cluster.crash(leader, losesPower: false)
        try restore(restored, restored.disk.duplicate(seed: 1), asImage: false)
        #expect(cluster.run(until: { third.node?.replica.raft.possibleLoss != nil }) && epoch() != .max)
        third.node?.replica.acceptLoss()
        #expect(cluster.run(until: { epoch() == .max && restored.node?.status.isRejoining == false }))
        try writer.propose(begin)
        for member in [restored, third] { try cluster.restart(member) }
        #expect(cluster.run(until: { cluster.leader != nil }))
        cluster.run(milliseconds: 200)
        #expect(epoch() == 0)
    }

    @Test func aWholeClusterCanBeMovedToOtherDisks() throws {
        try writer.produce(["a"])
        for member in cluster.members { cluster.crash(member, losesPower: false) }
        for member in cluster.members { try restore(member, member.disk.duplicate(seed: 1), asImage: false) }
        try expectEverywhere(["a"])
    }

    @Test func manyStartsThatAPeerHasMissedAreNoEvidence() throws {
        cluster.crash(third, losesPower: true)
        for _ in 0..<40 {
            try cluster.restart(restored)
            cluster.settle()
        }
        try cluster.start(third)
        cluster.run(milliseconds: 100)
        #expect(cluster.members.allSatisfy { $0.node?.replica.log.lossCount == 0 })
    }

    @Test(arguments: [0x1_0000_0010, 0x3fff_ffff_ffff_ffff, .max] as [UInt64])
    func anImpossibleTermIsRefused(_ term: UInt64) throws {
        let node = try #require(restored.node)
        let before = node.replica.term
        var refused: [UInt64] = []
        node.router.onPeerEvent = { if case .refusedTerm(_, let term) = $0 { refused.append(term) } }
        let beat = PeerFrame.raft(.heartbeat(Heartbeat(term: term, commit: 0, round: 0)), entries: [])
        for _ in 0..<3 { leader.node?.replica.consensus.send(beat, to: restored.id) }
        cluster.settle()
        #expect(node.replica.term == before && refused == [term])

        node.replica.storage.submit(node.replica.storage.log.saveHardState(term: term, vote: nil))
        cluster.settle()
        let fault = #expect(throws: NodeError.self) { try cluster.restart(restored) }
        #expect(fault?.description.hasPrefix("term-and-vote has term \(term),") == true)
    }
}

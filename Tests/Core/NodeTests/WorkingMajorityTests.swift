import HoldfastPorts
import HoldfastRaft
import HoldfastTestCluster
import HoldfastTestTiers
import Testing

@testable import HoldfastNode
@testable import HoldfastReplication

/// No command of an operator stops a working majority.
@Suite struct WorkingMajorityTests {
    enum Order: CaseIterable {
        case add, promoteAiling, removeAiling, removeHealthy, removeLeader, transferToAiling, transferToHealthy
        case stopFollower, stopLeader, upgrade
    }

    @Test(.slow, arguments: Order.allCases, AilingCluster.Ailment.allCases)
    func aCommandIsRefusedOrTheClusterGoesOn(_ order: Order, _ ailment: AilingCluster.Ailment) throws {
        for (count, ailing) in [(3, 1), (5, 1), (5, 2)] {
            let nodes = try AilingCluster(count: count)
            var victims = Array(nodes.followers.prefix(ailing))
            if order == .promoteAiling {
                victims.insert(try nodes.addLearner(), at: 0)
                try nodes.run(milliseconds: 100)
            }
            for victim in victims { nodes.set(victim, ailment) }
            if ailment == .farBehind { try nodes.writeBacklog() }
            try nodes.run(milliseconds: 700)

            let objects = try give(order, nodes, ailing: victims[0], healthy: nodes.followers[ailing])
            let hasSpare = count - ailing - 1 > count / 2
            let isUnsafe =
                switch order {
                case .add, .removeAiling, .transferToHealthy: false
                case .promoteAiling, .transferToAiling: true
                case .removeHealthy, .removeLeader, .stopFollower, .stopLeader: !hasSpare
                case .upgrade: ailment != .farBehind
                }
            #expect(objects == isUnsafe, "\(ailing) of \(count)")
            if objects, order == .stopFollower || order == .stopLeader { continue }
            try nodes.run(milliseconds: 1_000)
            let pause = nodes.longestPause
            #expect(pause < 800, "\(ailing) of \(count)")
        }
    }

    /// Returns true if the command is refused, or if a stopping node warns.
    private func give(_ order: Order, _ nodes: AilingCluster, ailing: Machine, healthy: Machine) throws -> Bool {
        let replica = try #require(nodes.leader.node?.replica)
        switch order {
        case .add: return try !nodes.promote(nodes.addLearner(), limit: 1_000)
        case .promoteAiling: return try nodes.refusal(of: .promote(ailing.id.rawValue)) != nil
        case .removeAiling: return try nodes.refusal(of: .remove(ailing.id.rawValue)) != nil
        case .removeHealthy: return try nodes.refusal(of: .remove(healthy.id.rawValue)) != nil
        case .removeLeader: return try nodes.refusal(of: .remove(nodes.leader.id.rawValue)) != nil
        case .transferToAiling: return replica.transferLeadership(to: ailing.id) != .started
        case .transferToHealthy:
            replica.transferLeadership(to: healthy.id)
            return try !nodes.run(limit: 100) { nodes.cluster.leader === healthy }
        case .stopFollower: return try nodes.stop(healthy)
        case .stopLeader: return try nodes.stop(nodes.leader)
        case .upgrade:
            do throws(UpgradeError) { _ = try replica.membership.commonLevel() } catch { return true }
            return try nodes.refusal(of: .restate) != nil
        }
    }

    /// A rolling restart waits for readiness before it stops the next node.
    @Test func aFollowerIsReadyOnlyWhenItHasCaughtUp() throws {
        let nodes = try AilingCluster(count: 3)
        let late = try #require(nodes.followers[0].node)
        nodes.set(nodes.followers[0], .cutOff)
        try nodes.writeBacklog()
        try nodes.run(milliseconds: 1_000)
        let goal = try #require(nodes.leader.node?.status.commitIndex)
        nodes.set(nodes.followers[0], .farBehind)
        let isReady = try nodes.run(limit: 30_000) { late.status.isReady }
        let applied = late.status.appliedIndex
        #expect(isReady && applied >= goal)
    }

    /// The leader and the hung node would be the only voters.
    /// The log is idle, so only the missing replies show the fault.
    @Test func aRemovalBesideAHungNodeIsRefused() throws {
        let nodes = try AilingCluster(count: 3)
        nodes.isProducing = false
        nodes.set(nodes.followers[0], .hung)
        try nodes.run(milliseconds: 1_000)
        let refusal = try nodes.refusal(of: .remove(nodes.followers[1].id.rawValue))
        let hung = nodes.followers[0].id.rawValue
        #expect(refusal == .noQuorum(working: 1, needed: 2, unreachable: [hung], behind: []))
    }

    /// The fault begins together with the command, so the leader has seen no sign of it.
    @Test(arguments: [true, false], [true, false])
    func aRemovalBesideANodeThatHasJustHungIsRefused(isDisk: Bool, removesLeader: Bool) throws {
        let nodes = try AilingCluster(count: 3)
        let hung = nodes.followers[0]
        if isDisk { nodes.hungDisk = hung.id } else { nodes.set(hung, .hung) }
        let refusal = try nodes.refusal(of: .remove((removesLeader ? nodes.leader : nodes.followers[1]).id.rawValue))
        let ids = [hung.id.rawValue]
        #expect(refusal == .noQuorum(working: 1, needed: 2, unreachable: isDisk ? [] : ids, behind: isDisk ? ids : []))
        try nodes.run(milliseconds: 1_000)
        let pause = nodes.longestPause
        #expect(pause < 400)
    }

    @Test func aFollowerWhoseDiskHangsBesideAnIdleLogIsNotReady() throws {
        let nodes = try AilingCluster(count: 3)
        let hung = nodes.followers[0]
        nodes.isProducing = false
        try nodes.run(milliseconds: 500)
        let wasReady = hung.node?.status.isReady
        nodes.hungDisk = hung.id
        let isNoticed = try nodes.run(limit: 16_000) {
            hung.node?.status.isReady == false && nodes.leader.node?.replica.membership.hasCaughtUp(hung.id) == false
        }
        nodes.hungDisk = nil
        let isReadyAgain = try nodes.run(limit: 1_000) { hung.node?.status.isReady == true }
        #expect(wasReady == true && isNoticed && isReadyAgain)
    }

    @Test func aLearnerThatHasJustHungIsNotPromoted() throws {
        let nodes = try AilingCluster(count: 3)
        let learner = try nodes.addLearner()
        try nodes.run(milliseconds: 1_000)
        let hadCaughtUp = nodes.leader.node?.replica.membership.hasCaughtUp(learner.id)
        nodes.set(learner, .hung)
        let refusal = try nodes.refusal(of: .promote(learner.id.rawValue))
        #expect(hadCaughtUp == true && refusal != nil)
    }

    @Test func aChangeThatWaitsForItsProbeEndsWithTheLeadership() throws {
        let nodes = try AilingCluster(count: 3)
        let replica = try #require(nodes.leader.node?.replica)
        var outcome: ChangeOutcome?
        replica.change(.remove(nodes.followers[0].id.rawValue)) { outcome = $0 }
        replica.replication.transfer.stepDown()
        try nodes.run(milliseconds: 2_000)
        let voters = nodes.cluster.leader?.node?.replica.raft.membership.voters
        #expect(outcome == .refused(.notLeader(leader: nil)) && voters == [1, 2, 3])
    }

    /// The new node becomes a voter only after it has copied the log, so commits never wait for it.
    @Test func aDeadNodeIsReplacedWithoutAPause() throws {
        let nodes = try AilingCluster(count: 3)
        try nodes.writeBacklog()
        nodes.set(nodes.followers[0], .dead)
        let new = try nodes.addLearner(.farBehind)
        let copy = { nodes.leader.node?.status.followers.first { $0.node == new.id }?.copy }
        let isEarly = try nodes.promote(new, limit: 1_000)
        let first = try #require(copy())
        let isStillEarly = try nodes.promote(new, limit: 1_000)
        let second = try #require(copy())
        #expect(!isEarly && !isStillEarly && first.source == .log && first.done < second.done)
        let isPromoted = try nodes.promote(new, limit: 30_000)
        try nodes.run(milliseconds: 2_000)
        let pause = nodes.longestPause
        #expect(isPromoted && pause < 1_000)
    }

    /// The leader must choose a healthy successor, even if the other node hangs only when the leader stops.
    @Test(arguments: [0, 1_000]) func aStoppingLeaderHandsOverDespiteAHungNode(hungFor milliseconds: Int) throws {
        let nodes = try AilingCluster(count: 5)
        nodes.isProducing = false
        nodes.set(nodes.followers[0], .hung)
        try nodes.run(milliseconds: milliseconds)
        nodes.leader.node?.beginStop()
        let isReplaced = try nodes.run(limit: milliseconds > 0 ? 50 : 400) {
            nodes.cluster.leader.map { $0 !== nodes.leader } ?? false
        }
        #expect(isReplaced)
    }

    /// The target hangs before the transfer begins, or when TimeoutNow is already on its way.
    @Test(arguments: [true, false]) func aFailedTransferDoesNotHappenLater(hangsAtOnce: Bool) throws {
        let nodes = try AilingCluster(count: 3)
        let (replica, target) = (try #require(nodes.leader.node?.replica), nodes.followers[0])
        nodes.isProducing = false
        if hangsAtOnce { nodes.set(target, .hung) } else { nodes.hangsBefore = .timeoutNow }
        let (before, result) = (replica.term, replica.transferLeadership(to: target.id))
        try nodes.run(milliseconds: 1_000)
        let failedIn = replica.term
        #expect(result == .started && failedIn == (hangsAtOnce ? before : before + 1))
        nodes.set(target, nil)
        try nodes.run(milliseconds: 1_000)
        let (isLeader, term) = (replica.isLeader, replica.term)
        #expect(isLeader && term == failedIn)
    }
}

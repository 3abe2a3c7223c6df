import HoldfastBytes
import HoldfastPorts
import HoldfastRaft
import HoldfastSimulatedIO
import HoldfastTestCluster
import Testing

@testable import HoldfastNode
@testable import HoldfastReplication
@testable import HoldfastTestRigs

/// A cluster whose nodes may fail without closing their connections. A producer writes five records a second.
final class AilingCluster {
    typealias Member = SimulatedCluster.Member

    enum Ailment: CaseIterable {
        case dead
        /// The process stands still. Its frames wait for it.
        case hung
        /// The process runs, but frames to and from it are lost.
        case cutOff
        /// The node answers, but its disk stores only 25 entries a second.
        case farBehind
    }

    let cluster: SimulatedCluster
    let leader: Member
    /// The other initial voters, ascending by id.
    let followers: [Member]
    var isProducing = true
    /// Node whose disk completes no write, while its event loop answers.
    var hungDisk: NodeID?
    /// Kind of the frame just before which its receiver hangs. Only one node is hit.
    var hangsBefore: PeerFrameKind?
    /// Longest time without an acknowledgement while the producer writes, in milliseconds.
    private(set) var longestPause = 0

    private let writer: Writer
    private var ailments: [NodeID: Ailment] = [:]
    private var waiting: [NodeID: [TransportEvent]] = [:]
    private var ticks = 0
    private var pause = 0

    init(count: Int) throws {
        var settings = MembershipStory.settings()
        settings.raft.maximumAppendBytes = 1
        settings.raft.maximumInflightAppends = 1
        let cluster = try SimulatedCluster(count: count, seed: 1, settings: settings)
        self.cluster = cluster
        writer = try Writer(cluster)
        cluster.run(milliseconds: 100)
        leader = try #require(cluster.leader)
        followers = cluster.members.filter { $0 !== cluster.leader }
        for member in cluster.members { intercept(member) }
    }

    // MARK: Faults

    private func intercept(_ member: Member) {
        let (id, deliver) = (member.id, member.node?.transport.deliver)
        member.node?.transport.deliver = { [unowned self] event in
            if case .frame(let sender, let bytes) = event {
                if ailments[id] == .cutOff || ailments[sender] == .cutOff { return }
                if bytes.withoutLevel[0] == hangsBefore?.rawValue { (ailments[id], hangsBefore) = (.hung, nil) }
            }
            if ailments[id] == .hung { waiting[id, default: []].append(event) } else { deliver?(event) }
        }
    }

    func set(_ member: Member, _ ailment: Ailment?) {
        ailments[member.id] = ailment
        if ailment == .dead { cluster.crash(member, losesPower: false) }
        for event in waiting.removeValue(forKey: member.id) ?? [] { member.node?.transport.deliver?(event) }
    }

    /// Commits as many entries as a node that is `farBehind` needs more than three seconds for.
    func writeBacklog() throws {
        for _ in 0..<80 {
            try writer.produce("backlog")
            settle()
        }
    }

    // MARK: Time

    func run(milliseconds: Int) throws {
        for _ in 0..<milliseconds / 10 { try tick() }
    }

    /// Returns false if `condition` is still false after `limit` milliseconds.
    func run(limit: Int, until condition: () throws -> Bool) throws -> Bool {
        for _ in 0..<limit / 10 {
            if try condition() { return true }
            try tick()
        }
        return false
    }

    private var running: [Member] { cluster.members.filter { $0.node != nil && ailments[$0.id] != .hung } }

    private func tick() throws {
        let before = writer.acknowledged
        ticks += 1
        cluster.clock.advance(milliseconds: 10)
        for member in running {
            member.node?.tick()
            if ticks.isMultiple(of: 4), member.id != hungDisk { member.queue.runNextBatch() }
        }
        if isProducing, ticks.isMultiple(of: 20), cluster.leader?.node?.replica.leader?.acceptsProposals == true {
            try writer.produce("record")
        }
        settle()
        for member in running where member.isRemoved { cluster.crash(member, losesPower: false) }
        pause = isProducing && writer.acknowledged == before ? pause + 10 : 0
        longestPause = max(longestPause, pause)
    }

    private func settle() {
        var isBusy = true
        while isBusy {
            isBusy = false
            for member in running {
                member.endTurn()
                if member.queue.runNextRead() || member.queue.runNextJob() { isBusy = true }
                if ailments[member.id] != .farBehind, member.id != hungDisk, member.queue.runNextBatch() {
                    isBusy = true
                }
            }
            while cluster.network.deliverNext() { isBusy = true }
        }
    }

    // MARK: Commands

    /// Returns nil if the change is made, otherwise the reason for its refusal.
    func refusal(of change: MembershipChange) throws -> ChangeRefusalReason? {
        var outcome: ChangeOutcome?
        try #require(cluster.leader?.node).replica.change(change) { outcome = $0 }
        settle()
        let hasOutcome = try run(limit: 1_000) { outcome != nil }
        if case .refused(let refusal)? = outcome { return refusal }
        #expect(hasOutcome, "\(change) is accepted, but waits for its commit")
        return nil
    }

    /// Starts a new machine and adds it as a learner.
    func addLearner(_ ailment: Ailment? = nil) throws -> Member {
        let member = try cluster.addMachine()
        intercept(member)
        set(member, ailment)
        let refusal = try refusal(of: .addLearner(member.id.rawValue))
        #expect(refusal == nil)
        return member
    }

    /// Retries the promotion until it is accepted, as `holdfast cluster add` does.
    func promote(_ member: Member, limit: Int) throws -> Bool {
        try run(limit: limit) { try refusal(of: .promote(member.id.rawValue)) == nil }
    }

    /// Stops a node as SIGTERM does. Returns whether it warns that the cluster needs it.
    func stop(_ member: Member) throws -> Bool {
        let node = try #require(member.node)
        let warns = node.replica.membership.isNeededForMajority
        node.beginStop()
        _ = try run(limit: 3_000) { !node.replica.isLeader && !node.replica.isTransferringLeadership }
        cluster.crash(member, losesPower: false)
        return warns
    }
}

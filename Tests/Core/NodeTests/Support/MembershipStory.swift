import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft
import HoldfastSimulatedIO
import HoldfastTestCluster
import Testing

@testable import HoldfastNode
@testable import HoldfastTestRigs

/// A cluster with a producer and an operator.
final class MembershipStory {
    typealias Member = SimulatedCluster.Member

    static func settings(snapshotEntries: Int = 200_000) -> NodeSettings {
        var settings = NodeSettings()
        settings.log.segmentBytes = 16 * 1024
        settings.snapshotIntervalEntries = snapshotEntries
        settings.cacheBytes = 8 * 1024
        settings.maximumFollowerLagEntries = 20
        // Readings of free space would also draw random numbers, and the seeds would reach other cases.
        settings.spaceInterval = .zero
        return settings
    }

    let cluster: SimulatedCluster
    let writer: Writer
    private(set) var produced: [String] = []
    var changes = 0

    init(count: Int = 3, seed: UInt64, settings: NodeSettings = MembershipStory.settings()) throws {
        cluster = try SimulatedCluster(count: count, seed: seed, settings: settings)
        writer = try Writer(cluster)
        cluster.run(milliseconds: 100)
    }

    func produce(_ count: Int) throws {
        for _ in 0..<count {
            try #require(cluster.run(until: { self.cluster.leader != nil }))
            produced.append("record \(produced.count)")
            try writer.produce(produced[produced.count - 1])
            cluster.run(milliseconds: 10)
        }
    }

    func cut(_ member: Member) { setLinks(of: member, up: false) }
    func rejoin(_ member: Member) { setLinks(of: member, up: true) }

    private func setLinks(of member: Member, up: Bool) {
        for other in cluster.members where other.id != member.id {
            cluster.network.setLink(member.id, other.id, up: up)
        }
    }

    func ask(_ change: MembershipChange, of member: Member? = nil) throws -> ChangeOutcome {
        try #require(cluster.run(until: { self.cluster.leader != nil }))
        var outcome: ChangeOutcome?
        let leader = try #require((member ?? cluster.leader)?.node)
        var record: MemberRecord?
        if case .addLearner(let id) = change {
            record = MemberRecord(id: id, peer: Endpoint(host: "n\(id)", port: 7))
        }
        leader.replica.change(change, record: record) { outcome = $0 }
        try #require(cluster.run(until: { outcome != nil }, limit: 3_000))
        return try #require(outcome)
    }

    /// Retries the change while the refusal is temporary.
    func make(_ change: MembershipChange) throws {
        for _ in 0..<200 {
            switch try ask(change) {
            case .committed: return
            case .refused(.pending), .refused(.notCaughtUp), .refused(.notReady), .refused(.noQuorum):
                cluster.run(milliseconds: 20)
            case .refused(let refusal):
                Issue.record("\(change): \(refusal)")
                return
            case .unknown: cluster.run(milliseconds: 20)
            }
        }
        Issue.record("\(change) was not made")
    }

    func add(_ member: Member) throws {
        try make(.addLearner(member.id.rawValue))
        try make(.promote(member.id.rawValue))
    }

    var voters: [MemberID] { cluster.leader?.node?.replica.membership.configuration.membership.voters ?? [] }

    /// Checks that all running members have the same log and state, with every acknowledged record.
    func checkEqual(_ context: String = "") throws {
        let cluster = cluster
        let isEqual = cluster.run(until: {
            guard let leader = cluster.leader?.node?.replica else { return false }
            return cluster.members.allSatisfy { member in
                guard let replica = member.node?.replica else { return true }
                let hasAll =
                    replica.appliedIndex == leader.log.lastIndex
                    && replica.log.lastChainChecksum == leader.log.lastChainChecksum
                return hasAll || !leader.membership.configuration.membership.contains(member.id.rawValue)
            }
        })
        let states = cluster.members.map { member in
            "\(member.id) \(member.fault as Any) \(member.node?.replica.raft.description ?? "down")"
        }
        try #require(isEqual, "\(context) \(states)")
        let leader = try #require(cluster.leader)
        let membership = try #require(leader.node?.replica.membership.configuration.membership)
        for member in cluster.members where member.node != nil && membership.contains(member.id.rawValue) {
            #expect(member.node?.replica.broker.digest() == leader.node?.replica.broker.digest(), "\(context)")
            #expect(try writer.readAll(at: member, cluster) == produced, "\(context) at \(member.id)")
            #expect(
                member.node?.replica.membership.configurations.newest
                    == leader.node?.replica.membership.configurations.newest)
        }
        #expect(writer.acknowledged == produced.count, "\(context)")
    }
}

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

/// Followers whose next entry the leader has deleted. They fetch a state snapshot in small pieces, begin their log
/// anew, and receive the live entries, whatever happens in between.
@Suite struct SnapshotTransferTests {
    /// A stopped cluster. Some of its nodes were away while the others deleted the beginning of the log.
    private final class Beginning {
        let cluster: SimulatedCluster
        let writer: Writer
        let away: [NodeID]

        init(count: Int, away awayCount: Int, interval: Int = 20, piece: Int = 40) throws {
            var settings = NodeSettings()
            settings.log.segmentBytes = 16 * 1024
            settings.snapshotIntervalEntries = interval
            settings.cacheBytes = 4 * 1024
            settings.maximumFollowerLagEntries = 30
            settings.snapshotChunkBytes = piece
            cluster = try SimulatedCluster(count: count, seed: UInt64(count), settings: settings)
            writer = try Writer(cluster)
            for number in 0..<5 { try writer.produce("early \(number)") }
            cluster.run(milliseconds: 100)
            let leader = try #require(cluster.leader)
            let absent = cluster.members.filter { $0.id != leader.id }.prefix(awayCount)
            away = absent.map { $0.id }
            for member in absent { cluster.crash(member, losesPower: false) }
            try writer.produce((0..<60).map { "doomed \($0) " + String(repeating: "x", count: 1000) })
            try writer.recreateTopic()
            try writer.produce((0..<50).map { "kept \($0) " + String(repeating: "y", count: 700) })
            cluster.run(milliseconds: 100)
            #expect(leader.node?.replica.log.firstIndex ?? 0 > 20, "the leader has deleted the log's beginning")
            for member in cluster.members where member.node != nil { cluster.crash(member, losesPower: false) }
        }
    }

    /// One run from a `Beginning`, with all nodes started except those that were away.
    private final class Run {
        let cluster: SimulatedCluster
        let writer: Writer
        let away: [SimulatedCluster.Member]
        var kept = (0..<50).map { "kept \($0) " + String(repeating: "y", count: 700) }

        init(_ beginning: Beginning, seed: UInt64, segmentBytes: UInt64 = 16 * 1024) throws {
            let cluster = SimulatedCluster(copying: beginning.cluster, seed: seed)
            cluster.settings.log.segmentBytes = segmentBytes
            self.cluster = cluster
            writer = Writer(cluster, continuing: beginning.writer)
            away = beginning.away.map { cluster.member($0.rawValue) }
            for member in cluster.members where !beginning.away.contains(member.id) { try cluster.start(member) }
            try #require(cluster.run(until: { cluster.leader != nil }))
        }

        func produce(_ count: Int) throws {
            for _ in 0..<count {
                try produceAtOnce()
                cluster.run(milliseconds: 10)
            }
        }

        func produceAtOnce() throws {
            kept.append("later \(kept.count)")
            try writer.produce(kept[kept.count - 1])
        }

        /// Bytes of the snapshot that have arrived; 0 without a transfer.
        func received(_ member: SimulatedCluster.Member) -> UInt64 {
            member.node?.replica.replication.snapshotTransfers.download.transfer?.received ?? 0
        }

        /// Whether the whole snapshot has arrived, and the log is not begun anew yet.
        func isInstalling(_ member: SimulatedCluster.Member) -> Bool {
            guard let replica = member.node?.replica else { return false }
            return replica.raft.isReceivingSnapshot && !replica.replication.snapshotTransfers.download.isActive
        }

        func isEqual(_ member: SimulatedCluster.Member, _ leader: SimulatedCluster.Member) -> Bool {
            guard let mine = member.node?.replica, let theirs = leader.node?.replica else { return false }
            return mine.appliedIndex == theirs.appliedIndex && mine.log.flushedIndex == theirs.log.flushedIndex
                && mine.log.lastChainChecksum == theirs.log.lastChainChecksum
                && theirs.appliedIndex == theirs.log.lastIndex
        }

        /// Runs until all running nodes have the leader's log and state, and checks that every record can be read.
        func converge(_ context: String) throws {
            let isDone = cluster.run(
                until: {
                    guard let leader = cluster.leader else { return false }
                    return cluster.members.allSatisfy { $0.node == nil || isEqual($0, leader) }
                }, limit: 10_000)
            #expect(isDone, "\(context): \(cluster.members.map { String(describing: $0.fault) })")
            guard isDone, let leader = cluster.leader else { return }
            for member in cluster.members where member.node != nil {
                #expect(member.fault == nil, "\(context)")
                #expect(member.node?.replica.broker.digest() == leader.node?.replica.broker.digest(), "\(context)")
                #expect(try writer.readAll(at: member, cluster) == kept, "\(context) at \(member.id)")
            }
        }

        /// Verifies the files of the nodes that were away, and starts them again from these files.
        func verifyAway(_ context: String) throws {
            for member in away {
                cluster.crash(member, losesPower: true)
                let disposition = LogVerifier().verify(member.disk, directory: "group-0")
                guard case .intact = disposition else {
                    Issue.record("\(context): \(disposition)")
                    continue
                }
                try cluster.start(member)
            }
            try converge(context + ", restarted")
        }
    }

    /// The power fails in each disk call after the start, and soon a second time.
    @Test func powerLossAtEveryDiskCall() throws {
        let beginning = try Beginning(count: 3, away: 1)
        var calls = 1
        var isDone = false
        while !isDone {
            try #require(calls < 300, "the power never fails too late")
            let run = try Run(beginning, seed: UInt64(calls))
            let away = run.away[0]
            for limit in [calls, 1 + calls % 17] {
                away.disk.callsUntilPowerLoss = limit
                do {
                    try run.cluster.start(away)
                    let isOver = { away.fault != nil || run.cluster.leader.map { run.isEqual(away, $0) } ?? false }
                    _ = run.cluster.run(until: isOver, limit: 400)
                } catch {
                    #expect("\(error)".contains("no power"))
                }
                if limit == calls { isDone = (away.disk.callsUntilPowerLoss ?? 0) > 0 }
                run.cluster.crash(away, losesPower: true)
            }
            try run.cluster.start(away)
            if calls % 3 == 0 { try run.produce(5) }
            try run.converge("power loss in call \(calls)")
            try run.verifyAway("power loss in call \(calls)")
            calls += 1
        }
        #expect(calls > 30)
    }

    @Test func theLeaderReportsTheProgressOfTheSnapshot() throws {
        let run = try Run(try Beginning(count: 3, away: 1), seed: 1)
        let away = run.away[0]
        try run.cluster.start(away)
        var seen: [CopyProgress] = []
        while !run.isInstalling(away), run.cluster.step() {
            let copy = run.cluster.leader?.node?.status.followers.first { $0.node == away.id }?.copy
            if let copy, copy.source == .snapshot, copy.done != seen.last?.done { seen.append(copy) }
        }
        let done = seen.map(\.done)
        #expect(done.count > 2 && done == done.sorted() && seen.allSatisfy { $0.done < $0.total })
    }

    /// The leader dies or hands over leadership in the middle of the transfer.
    @Test(arguments: [false, true]) func aLeaderChangeInTheMiddle(_ handsOver: Bool) throws {
        let beginning = try Beginning(count: 3, away: 1)
        var fetching = 0
        var installing = 0
        for steps in stride(from: 4, to: 84, by: 2) {
            let run = try Run(beginning, seed: 1000 + UInt64(steps))
            let (cluster, away) = (run.cluster, run.away[0])
            let leader = try #require(cluster.leader)
            try cluster.start(away)
            if steps % 8 == 0 {
                while !run.isInstalling(away), cluster.step() {}
                for _ in 0..<steps / 16 { cluster.step() }
            } else {
                for _ in 0..<steps { cluster.step() }
            }
            if run.received(away) > 0 { fetching += 1 }
            if run.isInstalling(away) { installing += 1 }
            if handsOver {
                leader.node?.beginLeadershipTransfer()
                cluster.run(milliseconds: 50)
            } else {
                cluster.crash(leader, losesPower: true)
                _ = cluster.run(until: { cluster.leader != nil })
                try run.produce(3)
                try cluster.start(leader)
            }
            try run.converge("leader change after \(steps) steps")
            try run.verifyAway("leader change after \(steps) steps")
        }
        #expect(fetching > 3 && installing > 1, "\(fetching) \(installing)")
    }

    /// The leader takes newer snapshots, and deletes more of its log, while the first snapshot is being fetched.
    @Test func aSnapshotReplacedInTheMiddle() throws {
        let beginning = try Beginning(count: 3, away: 1)
        for steps in 0..<12 {
            let run = try Run(beginning, seed: 2000 + UInt64(steps))
            let (cluster, away) = (run.cluster, run.away[0])
            try cluster.start(away)
            for _ in 0..<(steps * 6) { cluster.step() }
            if steps % 2 == 0 {
                try run.produce(30)
            } else {
                try run.writer.recreateTopic()
                run.kept = []
                try run.produce(70)
            }
            try run.converge("snapshot replaced after \(steps) steps")
            try run.verifyAway("snapshot replaced after \(steps) steps")
        }
    }

    /// Simulator seed 558: snapshots are due faster than one can be fetched.
    @Test func aSnapshotIsKeptWhileItIsFetched() throws {
        let run = try Run(try Beginning(count: 3, away: 1, interval: 2, piece: 8), seed: 4000)
        let away = run.away[0]
        try run.cluster.start(away)
        for turn in 0..<10_000 where (away.node?.replica.log.firstIndex ?? 0) <= 20 {
            if turn.isMultiple(of: 40) { try run.produceAtOnce() }
            if !run.cluster.step() { run.cluster.tick() }
        }
        #expect(away.node?.replica.log.firstIndex ?? 0 > 20, "it begins again and again")
        try run.converge("snapshots are due fast")
        try run.verifyAway("snapshots are due fast")
    }

    /// Simulator seed 120405: the log is begun anew while entries of the old one are still being read, to apply them.
    /// By the received state, nothing in the new log's first segments is live. They stay until the read has ended, as
    /// Raft does not know before that they are applied.
    @Test func segmentsStayUntilRaftKnowsThatTheyAreApplied() throws {
        let run = try Run(try Beginning(count: 3, away: 1), seed: 5000, segmentBytes: 1 << 20)
        let (cluster, away) = (run.cluster, run.away[0])
        try run.produce(60)
        try run.writer.recreateTopic()
        run.kept = []
        try run.produce(30)
        cluster.settings.log.segmentBytes = 16 * 1024
        cluster.settings.rewriteCheckInterval = .milliseconds(50)
        try cluster.start(away)
        let replica = try #require(away.node?.replica)
        while replica.log.firstIndex == 1 { if !cluster.step() { cluster.tick() } }
        let first = replica.log.firstIndex
        replica.replication.applier.state = .reading
        cluster.run(milliseconds: 500)
        let end = try #require(replica.log.sealedEnd(of: first))
        #expect(replica.log.newestSnapshot?.index ?? 0 > end && replica.broker.lowestLiveIndex ?? 0 > end)
        #expect(replica.log.firstIndex == first)
        replica.replication.applier.state = .idle
        replica.replication.applier.applyCommitted()
        try run.converge("the read has ended")
        cluster.run(milliseconds: 100)
        #expect(replica.log.firstIndex > end)
        try run.verifyAway("the read has ended")
    }

    @Test func twoFollowersFetchAtOnce() throws {
        let beginning = try Beginning(count: 5, away: 2)
        for seed in 0..<4 {
            let run = try Run(beginning, seed: 3000 + UInt64(seed))
            for member in run.away { try run.cluster.start(member) }
            for _ in 0..<(seed * 15) { run.cluster.step() }
            if seed > 1 {
                run.cluster.crash(run.away[1], losesPower: true)
                try run.produce(3)
                try run.cluster.start(run.away[1])
            }
            try run.converge("two at once, \(seed)")
            try run.verifyAway("two at once, \(seed)")
        }
    }

    /// The leader stops answering, while its link stays up.
    @Test func aTransferWithoutAnswersIsGivenUp() throws {
        let run = try Run(try Beginning(count: 3, away: 1), seed: 1)
        let (cluster, away) = (run.cluster, run.away[0])
        let leader = try #require(cluster.leader)
        try cluster.start(away)
        while run.received(away) == 0 { try #require(cluster.step()) }
        leader.node?.replica.replication.context.stop(.badSnapshot("silenced"))
        try #require(cluster.run(until: { cluster.leader != nil }))
        #expect(cluster.leader?.id != leader.id)
        cluster.crash(leader, losesPower: false)
        try run.converge("after the silence")
    }
}

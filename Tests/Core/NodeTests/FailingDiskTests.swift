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

/// A failing disk neither leads nor hides.
@Suite struct FailingDiskTests {
    private final class Rig {
        let cluster: SimulatedCluster
        let writer: Writer
        let leader: Machine
        let followers: [Machine]
        /// Replica of the first leader.
        let replica: Replica
        var hung: [NodeID: [DiskThread]] = [:]

        init(count: Int = 3) throws {
            var settings = NodeSettings()
            settings.log.segmentBytes = 16 << 10
            settings.cacheBytes = 1_000
            settings.snapshotIntervalEntries = 20
            let cluster = try SimulatedCluster(count: count, seed: 3, settings: settings)
            self.cluster = cluster
            writer = try Writer(cluster)
            cluster.run(milliseconds: 200)
            leader = try #require(cluster.leader)
            followers = cluster.members.filter { $0 !== cluster.leader }
            replica = try #require(leader.node?.replica)
        }

        /// Writes 30 records, which fill several segments and cause a snapshot.
        func fill() throws { try writer.produce((0..<30).map { _ in String(repeating: "v", count: 1_000) }) }

        func run(seconds: Int) {
            for _ in 0..<seconds * 100 {
                cluster.tick()
                while cluster.network.deliverNext() || cluster.members.contains(where: step) {}
            }
        }

        private func step(_ member: Machine) -> Bool {
            guard member.node != nil else { return false }
            member.endTurn()
            let threads = hung[member.id] ?? []
            if !threads.contains(.writer), member.queue.runNextBatch() { return true }
            if !threads.contains(.reader), member.queue.runNextRead() { return true }
            return !threads.contains(.jobs) && member.queue.runNextJob()
        }

        func acknowledges() throws -> Bool {
            let before = writer.acknowledged
            try writer.produce("probe")
            run(seconds: 1)
            return writer.acknowledged > before
        }
    }

    // MARK: Stalls

    /// The two healthy nodes take over, whichever disk thread hangs, even if the log is idle.
    @Test(arguments: [[0], [1], [0, 1, 2]], [false, true])
    func aLeaderWhoseDiskHangsIsReplaced(threads: [Int], isFollowerBehind: Bool) throws {
        let rig = try Rig()
        if isFollowerBehind { rig.cluster.crash(rig.followers[0], losesPower: false) }
        try rig.fill()
        rig.run(seconds: 2)
        rig.hung[rig.leader.id] = threads.compactMap(DiskThread.init)
        if isFollowerBehind { try rig.cluster.start(rig.followers[0]) }
        rig.run(seconds: 17)
        #expect(!rig.replica.isLeader && !rig.replica.diskProblems.isEmpty)
        #expect(try rig.acknowledges())
        for _ in 0..<4 {
            rig.cluster.leader?.node?.replica.replication.transfer.stepDown()
            rig.run(seconds: 2)
            #expect(!rig.replica.isLeader)
        }
        rig.hung = [:]
        rig.run(seconds: 1)
        #expect(rig.replica.diskProblems.isEmpty && rig.leader.node?.status.isReady == true)
    }

    @Test func aLeaderWhoseReadsHangVotesForTheOnlyOtherNode() throws {
        let rig = try Rig()
        rig.cluster.crash(rig.followers[0], losesPower: false)
        rig.hung[rig.leader.id] = [.reader]
        rig.run(seconds: 7)
        #expect(try rig.cluster.leader === rig.followers[1] && rig.acknowledges())
    }

    /// The disks of a majority hang. An election would not help, so the leader reports how long its commit has waited.
    @Test(arguments: [(1, 0), (3, 1), (3, 2)])
    func aLeaderThatNobodyCanReplaceStaysAndReportsTheWait(count: Int, hungFollowers: Int) throws {
        let rig = try Rig(count: count)
        let term = rig.replica.term
        for member in [rig.leader] + rig.followers.prefix(hungFollowers) { rig.hung[member.id] = DiskThread.allCases }
        #expect(try !rig.acknowledges())
        rig.run(seconds: 20)
        #expect(rig.replica.commitWait >= .seconds(20))
        rig.hung = [:]
        rig.run(seconds: 1)
        #expect(rig.replica.term == term && rig.writer.acknowledged == 1 && rig.replica.commitWait == .zero)
    }

    // MARK: Deleted files

    /// Another program deletes open files. All acknowledged records must survive the next power failure.
    @Test(arguments: ["01.log", ".log", ".spare", ".snapshot", "term-and-vote", "identity", ""], [false, true])
    func filesThatAreDeletedOnAllNodesAreRewritten(suffix: String, isBusy: Bool) throws {
        let rig = try Rig()
        try rig.fill()
        for member in rig.cluster.members {
            for path in member.disk.paths where path.hasSuffix(suffix) { member.disk.lose(path) }
        }
        if isBusy { try rig.fill() }
        rig.run(seconds: 1)
        #expect(isBusy || rig.replica.diskProblems.count == 1)
        #expect(rig.cluster.members.allSatisfy { $0.disk.deletedOpenFile == nil && $0.fault == nil })
        for member in rig.cluster.members { rig.cluster.crash(member, losesPower: true) }
        for member in rig.cluster.members { try rig.cluster.start(member) }
        rig.run(seconds: 2)
        for member in rig.cluster.members {
            #expect(try rig.writer.readAll(at: member, rig.cluster).count == (isBusy ? 60 : 30))
        }
    }

    @Test func aNodeIsNoCopyUntilItHasRewrittenItsFiles() throws {
        let rig = try Rig()
        let disk = rig.followers[1].disk
        rig.cluster.crash(rig.followers[0], losesPower: false)
        for path in disk.paths where path.hasSuffix(".log") { disk.lose(path) }
        disk.capacity = disk.usedBytes
        #expect(try !rig.acknowledges())
        let problems = try #require(rig.followers[1].node?.replica.diskProblems)
        #expect(problems.contains { if case .filesMissing = $0 { true } else { false } })
        disk.capacity = 1 << 40
        rig.run(seconds: 1)
        #expect(rig.writer.acknowledged == 1)
    }

    // MARK: Background jobs

    /// The disk has free space but no inodes, so the node cannot create log files.
    @Test func aJobThatKeepsFailingIsAProblemUntilItSucceeds() throws {
        let rig = try Rig(count: 1)
        rig.leader.disk.faults = Array(repeating: .init(operation: "create", errno: 28), count: 1_000)
        try rig.fill()
        #expect(rig.replica.diskProblems.isEmpty)
        rig.run(seconds: 25)
        #expect(rig.replica.diskProblems.contains { if case .jobFails(.logFiles, _) = $0 { true } else { false } })
        rig.leader.disk.faults = []
        try rig.fill()
        rig.run(seconds: 20)
        #expect(rig.replica.diskProblems.isEmpty)
    }

    @Test func aJobThatNeverEndsIsAProblem() throws {
        let rig = try Rig(count: 1)
        rig.hung[rig.leader.id] = [.jobs]
        rig.run(seconds: 32)
        #expect(rig.replica.diskProblems.contains { if case .jobStalled = $0 { true } else { false } })
    }

    @Test(arguments: [(1, false), (10, true), (60, false)])
    func onlyFailuresThatLastAndRecurCountBesideSuccesses(interval: Int, isFailing: Bool) {
        var health = JobHealth()
        let failure = DiskError(operation: "open", path: "a", errno: 5, reason: "")
        for number in 0..<3 {
            health.onFailure(failure, of: .scrub, now: .seconds(number * interval))
            health.onSuccess(of: .scrub)
        }
        #expect((health.lastingFailure(of: .scrub, now: .seconds(2 * interval)) != nil) == isFailing)
    }
}

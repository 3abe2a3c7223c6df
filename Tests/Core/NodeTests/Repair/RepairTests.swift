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

/// Damage to durable entries, on stopped and on running nodes. It is named, and repaired with copies from other nodes,
/// while the cluster serves.
@Suite struct RepairTests {
    private func settings() -> NodeSettings {
        var settings = NodeSettings()
        settings.log.segmentBytes = 16 * 1024
        settings.cacheBytes = 2 * 1024
        settings.scrubInterval = .milliseconds(100)
        return settings
    }

    private func value(_ number: Int) -> String { "value \(number) " + String(repeating: "v", count: 300) }

    private func begin(
        seed: UInt64, _ count: Int = 80, settings: NodeSettings? = nil
    ) throws -> (SimulatedCluster, Writer) {
        let cluster = try SimulatedCluster(count: 3, seed: seed, settings: settings ?? self.settings())
        let writer = try Writer(cluster)
        try writer.produce((0..<count).map(value))
        // An idle node saves its flushed mark after a second.
        cluster.run(milliseconds: 1_500)
        return (cluster, writer)
    }

    private func isWhole(_ member: SimulatedCluster.Member, _ leader: SimulatedCluster.Member?) -> Bool {
        guard let replica = member.node?.replica, let leader = leader?.node?.replica else { return false }
        return replica.log.damagedRanges.isEmpty && replica.appliedIndex == leader.appliedIndex
            && replica.log.lastChainChecksum == leader.log.lastChainChecksum
            && replica.log.flushedIndex == leader.log.lastIndex
    }

    private func converge(
        _ cluster: SimulatedCluster, _ writer: Writer, count: Int = 80, _ context: String
    ) throws {
        let isDone = cluster.run(
            until: { cluster.members.allSatisfy { isWhole($0, cluster.leader) } })
        let states = cluster.members.map {
            "\(String(describing: $0.fault)) \($0.node?.replica.log.damagedRanges ?? [])"
        }
        try #require(isDone, "\(context): \(states)")
        for member in cluster.members {
            #expect(member.fault == nil, "\(context)")
            #expect(try writer.readAll(at: member, cluster) == (0..<count).map(value), "\(context) at \(member.id)")
        }
        for member in cluster.members {
            cluster.crash(member, losesPower: true)
            let disposition = LogVerifier().verify(member.disk, directory: "group-0")
            guard case .intact = disposition else {
                Issue.record("\(context), node \(member.id): \(disposition)")
                continue
            }
        }
    }

    /// Ways to damage the log from an entry on.
    private enum Damage: CaseIterable {
        case payload, header, block, zeros, end
    }

    private func damage(_ kind: Damage, from first: UInt64, _ member: SimulatedCluster.Member) throws {
        let (path, location) = try member.place(of: first)
        damage(kind, path, location, member)
    }

    private func damage(
        _ kind: Damage, _ path: String, _ location: EntryLocation, _ member: SimulatedCluster.Member
    ) {
        let start = Int(location.headerOffset)
        member.disk.damage(path) { bytes in
            switch kind {
            case .payload: bytes[start + 150] ^= 4
            case .header: bytes[start + 20] ^= 4
            case .block: for at in start..<min(start + 2_000, bytes.count) { bytes[at] ^= 0x55 }
            case .zeros: for at in start..<min(start + 900, bytes.count) { bytes[at] = 0 }
            // Zeros up to the end of the segment.
            case .end: for at in start..<bytes.count { bytes[at] = 0 }
            }
        }
    }

    private func removeSegmentIndexes(_ member: SimulatedCluster.Member) throws {
        for file in try member.disk.list("group-0") where file.name.hasSuffix(".idx") {
            try member.disk.remove("group-0/" + file.name)
        }
    }

    /// Without index files, the start reads the segments and finds the damage. With them, the background check finds
    /// it.
    @Test(arguments: [true, false]) func damageToAStoppedFollowerIsRepaired(_ hasIndexes: Bool) throws {
        for (number, kind) in Damage.allCases.enumerated() {
            let (cluster, writer) = try begin(seed: 20 + UInt64(number))
            let leader = try #require(cluster.leader)
            let member = try #require(cluster.members.first { $0.id != leader.id })
            let place = try member.place(of: 31)
            cluster.crash(member, losesPower: true)
            if !hasIndexes { try removeSegmentIndexes(member) }
            damage(kind, place.path, place.at, member)
            try cluster.start(member)
            if !hasIndexes {
                #expect(member.node?.replica.log.damagedRanges.isEmpty == false)
            }
            var repaired: UInt64 = 0
            member.node?.replica.callbacks.onEvent = {
                if case .repaired(let first, let last, _) = $0 { repaired += last - first + 1 }
            }
            _ = cluster.run(until: { repaired > 0 && isWhole(member, cluster.leader) })
            #expect(repaired > 0, "\(kind), segment indexes \(hasIndexes)")
            #expect(member.node?.replica.metrics.repairedEntries == repaired)
            try converge(cluster, writer, "\(kind), segment indexes \(hasIndexes)")
        }
    }

    /// Simulator seed 25418: only the payload of a configuration entry is damaged. Its place and term are known at the
    /// start, but not the members in it.
    @Test(arguments: [true, false]) func aRepairedConfigurationCountsAfterARestart(_ hasIndexes: Bool) throws {
        let (cluster, writer) = try begin(seed: 47)
        let follower = try #require(cluster.members.first { $0.id != cluster.leader?.id })
        let known = try #require(follower.node?.replica.membership.configurations)
        let (path, location) = try follower.place(of: known.lastIndex)
        cluster.crash(follower, losesPower: false)
        if !hasIndexes { try removeSegmentIndexes(follower) }
        follower.disk.flip(path, byte: Int(location.headerOffset) + location.byteCount - 3, mask: 4)
        try cluster.start(follower)
        #expect(follower.node?.replica.membership.configurations != known)
        #expect(cluster.run(until: { if case .restartAfterRepair = follower.fault { true } else { false } }))
        try cluster.restart(follower, losesPower: false)
        #expect(follower.node?.replica.membership.configurations == known)
        try converge(cluster, writer, "configuration")
    }

    @Test func damageToRunningNodesIsRepaired() throws {
        for (number, kind) in Damage.allCases.enumerated() {
            let (cluster, writer) = try begin(seed: 40 + UInt64(number))
            // The leader and a follower are damaged, in different places.
            let leader = try #require(cluster.leader)
            let follower = try #require(cluster.members.first { $0.id != leader.id })
            try damage(kind, from: 12, leader)
            try damage(kind, from: 60, follower)
            let repaired = { (member: SimulatedCluster.Member) in member.node?.replica.metrics.repairedEntries ?? 0 }
            #expect(cluster.run(until: { repaired(leader) > 0 && repaired(follower) > 0 }), "\(kind)")
            cluster.run(milliseconds: 3_000)
            try converge(cluster, writer, "\(kind), running")
        }
    }

    /// Simulator seed 79953: the disk returns an entry again that it could not read before. No other node is needed.
    @Test func anEntryThatCanBeReadAgainIsNotDamagedAnyMore() throws {
        let (cluster, _) = try begin(seed: 21)
        let alone = try #require(cluster.members.first { $0.id != cluster.leader?.id })
        let replica = try #require(alone.node?.replica)
        for other in cluster.members where other.id != alone.id {
            cluster.network.setLink(alone.id, other.id, up: false)
        }
        let (path, location) = try alone.place(of: 40)
        alone.disk.flip(path, byte: Int(location.payloadOffset) + 3, mask: 1)
        replica.replication.repair.suspect(40)
        #expect(cluster.run(until: { !replica.log.damagedRanges.isEmpty }, limit: 1_000))
        cluster.run(milliseconds: 2_500)
        #expect(!replica.log.damagedRanges.isEmpty)
        alone.disk.flip(path, byte: Int(location.payloadOffset) + 3, mask: 1)
        #expect(cluster.run(until: { replica.log.damagedRanges.isEmpty }, limit: 2_500))
        #expect(alone.fault == nil)
    }

    /// No node has a whole log, so none can lead, but each entry is whole on some node.
    @Test func allNodesDamagedInDifferentPlacesRecover() throws {
        for (number, kind) in Damage.allCases.enumerated() where kind != .end {
            let (cluster, writer) = try begin(seed: 60 + UInt64(number))
            for (offset, member) in cluster.members.enumerated() {
                try damage(kind, from: 20 + UInt64(offset) * 15, member)
            }
            for member in cluster.members {
                cluster.crash(member, losesPower: true)
                try removeSegmentIndexes(member)
            }
            for member in cluster.members { try cluster.start(member) }
            #expect(cluster.members.allSatisfy { $0.node?.replica.log.damagedRanges.isEmpty == false })
            try converge(cluster, writer, "\(kind), everywhere")
        }
    }

    @Test func aNodeStopsWithTheNumberOfAnEntryThatIsLostEverywhere() throws {
        let (cluster, _) = try begin(seed: 80)
        for member in cluster.members { try damage(.payload, from: 33, member) }
        for member in cluster.members {
            cluster.crash(member, losesPower: true)
            try removeSegmentIndexes(member)
        }
        for member in cluster.members { try cluster.start(member) }
        cluster.run(milliseconds: 2_000)
        #expect(cluster.leader == nil, "no node with a damaged log is elected")
        _ = cluster.run(until: { cluster.members.allSatisfy { $0.fault != nil } })
        for member in cluster.members {
            guard case .noCopyLeft(let group, 33, 33) = member.fault else {
                Issue.record("\(String(describing: member.fault))")
                continue
            }
            #expect(group == GroupID(0))
            #expect(member.fault?.description.contains("group 0: entries 33 to 33") == true)
        }
    }

    /// One of three nodes is down and one is damaged. They have a leader once the third one has sent copies.
    @Test func twoNodesRepairAndServeWithoutTheThird() throws {
        let (cluster, writer) = try begin(seed: 81)
        let leader = try #require(cluster.leader)
        let others = cluster.members.filter { $0.id != leader.id }
        try damage(.header, from: 40, others[0])
        for member in cluster.members { cluster.crash(member, losesPower: true) }
        try removeSegmentIndexes(others[0])
        try cluster.start(others[0])
        cluster.run(milliseconds: 5_000)
        #expect(others[0].fault == nil && others[0].node?.replica.log.damagedRanges.count == 1, "it waits for others")
        try cluster.start(others[1])
        try #require(cluster.run(until: { cluster.leader != nil }))
        try writer.produce(value(80))
        cluster.run(milliseconds: 200)
        try cluster.start(leader)
        try converge(cluster, writer, count: 81, "one away")
    }

    /// More entries are lost than one answer may have.
    @Test func copiesComeInSeveralAnswers() throws {
        var settings = settings()
        settings.maximumRepairBytes = 1_000
        let (cluster, writer) = try begin(seed: 90, settings: settings)
        let member = try #require(cluster.members.first { $0.id != cluster.leader?.id })
        let place = try member.place(of: 20)
        cluster.crash(member, losesPower: true)
        try removeSegmentIndexes(member)
        damage(.end, place.path, place.at, member)
        try cluster.start(member)
        let range = try #require(member.node?.replica.log.damagedRanges.first)
        #expect(range.last - range.first > 10)
        #expect(cluster.run(until: { member.node?.replica.log.damagedRanges.isEmpty == true }))
        #expect(member.node?.replica.metrics.repairedEntries == range.last - range.first + 1)
        try converge(cluster, writer, "in pieces")
    }

    /// An entry that only a former leader has is damaged, and the next leader replaces it. The node cannot know whether
    /// that entry was committed, so its vote counts for less until it has everything committed again.
    @Test func aNodeWhoseLogIsCutWithDamageInItRejoins() throws {
        let (cluster, writer) = try begin(seed: 91)
        let member = try #require(cluster.leader)
        let others = cluster.members.filter { $0.id != member.id }
        for other in others { cluster.network.setLink(member.id, other.id, up: false) }
        try writer.produce(value(80), at: member)
        cluster.run(milliseconds: 1_500)
        let place = try member.place(of: try #require(member.node?.replica.log.lastIndex))
        cluster.crash(member, losesPower: true)
        damage(.header, place.path, place.at, member)
        for other in others { cluster.network.setLink(member.id, other.id, up: true) }
        try #require(cluster.run(until: { cluster.leader != nil }))
        try cluster.start(member)
        #expect(member.node?.replica.log.damagedRanges.count == 1 && member.node?.replica.log.lossCount == 1)
        #expect(cluster.run(until: { member.node?.replica.log.lossCount == 2 }))
        #expect(cluster.run(until: { member.node?.replica.log.isRejoining == false }))
        #expect(member.node?.replica.raft.isRejoining == false)
        try converge(cluster, writer, "replaced")
    }

    /// Simulator seed 343135: a misdirected write has left a copy of the last entry behind the log's end, and the
    /// headers before the entry are lost. The copies do not fill the gap up to the misplaced entry, so the segment is
    /// written anew.
    @Test func copiesThatDoNotFitTakeANewFile() throws {
        let (cluster, writer) = try begin(seed: 89)
        let member = try #require(cluster.members.first { $0.id != cluster.leader?.id })
        let last = try #require(member.node?.replica.log.lastIndex)
        let places = try [last - 2, last - 1, last].map { try member.place(of: $0) }
        try #require(places.allSatisfy { $0.path == places[0].path })
        cluster.crash(member, losesPower: true)
        member.disk.damage(places[0].path) { bytes in
            let start = Int(places[2].at.headerOffset)
            let copy = bytes[start..<start + places[2].at.byteCount]
            let target = start + 2_048
            bytes += [UInt8](repeating: 0, count: max(target + copy.count - bytes.count, 0))
            bytes.replaceSubrange(target..<target + copy.count, with: copy)
            for place in places.dropLast() { bytes[Int(place.at.headerOffset) + 20] ^= 4 }
        }
        try cluster.start(member)
        #expect(cluster.run(until: { member.fault?.requiresRestart == true }))
        try cluster.restart(member)
        try converge(cluster, writer, "written anew")
    }

    /// Simulator seed 39180: two neighbouring entries are lost, and the other nodes have them in two segments.
    @Test func copiesComeFromSeveralSegments() throws {
        let cluster = try SimulatedCluster(count: 3, seed: 88, settings: settings())
        let member = cluster.members[2]
        cluster.crash(member, losesPower: true)
        cluster.settings.log.segmentBytes = 1 << 20
        try cluster.start(member)
        cluster.settings.log.segmentBytes = settings().log.segmentBytes
        let writer = try Writer(cluster)
        try writer.produce((0..<80).map(value))
        cluster.run(milliseconds: 1_500)
        let names = try cluster.members[0].disk.list("group-0").map(\.name).filter { $0.hasSuffix(".log") }.sorted()
        let boundary = try #require(UInt64(names[1].dropLast(4)))
        let places = try [boundary - 1, boundary].map { try member.place(of: $0) }
        try #require(places[0].path == places[1].path)
        cluster.crash(member, losesPower: true)
        for (path, location) in places { member.disk.flip(path, byte: Int(location.headerOffset) + 20, mask: 1) }
        try cluster.start(member)
        #expect(member.node?.replica.log.damagedRanges.map { $0.first...$0.last } == [boundary - 1...boundary])
        try converge(cluster, writer, "two segments")
    }

    /// A guessed term must not prove that this node lacks a committed entry, and so is an old copy.
    @Test func anEntryWithAGuessedTermIsNotMissing() throws {
        let (cluster, _) = try begin(seed: 88)
        let member = cluster.members[2]
        let places = try [11, 12, 13].map { try member.place(of: $0) }
        try #require(places[0].path == places[2].path)
        cluster.crash(member, losesPower: true)
        try removeSegmentIndexes(member)
        for (path, location) in places.dropLast() { damage(.header, path, location, member) }
        try cluster.start(member)
        let replica = try #require(member.node?.replica)
        let term = try #require(replica.log.term(at: 10))
        // The header of entry 13 identifies entry 12.
        #expect([11, 12].map { replica.raft.lacks(Position(index: $0, term: term + 1)) } == [false, true])
    }

    /// The job that makes an index of a segment finds the damage, before the background check does.
    @Test(arguments: [".idx", ".rows"]) func damageThatPreventsAnIndexIsRepairedAtOnce(_ suffix: String) throws {
        var settings = settings()
        settings.scrubInterval = .milliseconds(1 << 30)
        // Entries that a snapshot covers are not applied, and so not read, after the restart.
        settings.snapshotIntervalEntries = 20
        let cluster = try SimulatedCluster(count: 3, seed: 84, settings: settings)
        let writer = try Writer(cluster)
        try writer.produce((0..<80).map(value))
        cluster.run(milliseconds: 1_500)
        let leader = try #require(cluster.leader)
        let member = try #require(cluster.members.first { $0.id != leader.id })
        let (path, location) = try member.place(of: 31)
        let index = path.dropLast(4) + suffix
        cluster.crash(member, losesPower: true)
        try member.disk.remove(String(index))
        // Only the index of rows is made from payloads.
        if suffix == ".rows" { damage(.payload, path, location, member) }
        try cluster.start(member)
        let replica = try #require(member.node?.replica)
        if suffix == ".idx" {
            #expect(replica.log.damagedRanges.isEmpty)
            damage(.header, path, location, member)
        }
        cluster.run(milliseconds: 2_000)
        #expect(replica.metrics.damagedEntries == 1 && replica.metrics.repairedEntries == 1)
        #expect(try member.disk.list("group-0").contains { "group-0/" + $0.name == index })
        try converge(cluster, writer, "\(suffix)")
    }

    /// The background check begins again at the log's beginning, although the log grows faster than it is checked.
    @Test func damageIsFoundWhileTheLogGrows() throws {
        var settings = settings()
        settings.scrubBytes = 1
        settings.scrubInterval = .milliseconds(10)
        let cluster = try SimulatedCluster(count: 3, seed: 85, settings: settings)
        let writer = try Writer(cluster)
        for number in 0..<240 {
            if number == 60 { try damage(.payload, from: 5, cluster.members[0]) }
            try writer.produce(value(number))
            cluster.run(milliseconds: 10)
        }
        #expect(cluster.members[0].node?.replica.metrics.repairedEntries == 1)
    }

    @Test func damagedStateFilesAndSnapshotsAreWrittenAgain() throws {
        let (cluster, writer) = try begin(seed: 82)
        var events: [String] = []
        let member = cluster.members[1]
        let replica = try #require(member.node?.replica)
        replica.callbacks.onEvent = { if case .fileDamaged(let name) = $0 { events.append(name) } }
        replica.snapshots.onApplied(payloadBytes: 1 << 40)
        try writer.produce(value(80))
        cluster.run(milliseconds: 500)
        let snapshot = try #require(replica.log.newestSnapshot)
        member.disk.flip("group-0/term-and-vote", byte: 4_100, mask: 1)
        member.disk.flip(snapshot.path, byte: 100, mask: 1)
        #expect(cluster.run(until: { events.count >= 2 }))
        cluster.run(milliseconds: 3_000)
        #expect(events.sorted() == [snapshot.path, "term-and-vote"].sorted())
        #expect(replica.metrics.rewrittenFiles == 2)
        try converge(cluster, writer, count: 81, "other files")
    }

    /// The background check also finds damaged index files.
    @Test func damagedIndexFilesAreMadeAgain() throws {
        let (cluster, writer) = try begin(seed: 87)
        let member = cluster.members[1]
        let replica = try #require(member.node?.replica)
        var events: [UInt64] = []
        replica.callbacks.onEvent = { if case .indexDamaged(let first) = $0 { events.append(first) } }
        let paths = member.disk.paths.filter { $0.hasSuffix("1.idx") || $0.hasSuffix("1.rows") }
        try #require(paths.count == 2)
        let before = paths.map(member.disk.contents)
        for path in paths { member.disk.flip(path, byte: 50, mask: 1) }
        #expect(cluster.run(until: { events.count == 2 && paths.map(member.disk.contents) == before }))
        #expect(events == [1, 1] && replica.metrics.rewrittenFiles == 2)
        try converge(cluster, writer, "indexes")
    }

    /// No other node knows this node's term and vote.
    @Test func aStartWithoutTermAndVoteIsRefusedWithAdvice() throws {
        let (cluster, _) = try begin(seed: 86, 5)
        let member = cluster.members[0]
        cluster.crash(member, losesPower: true)
        for slot in [0, 4096] { member.disk.flip("group-0/term-and-vote", byte: slot + 30, mask: 1) }
        do {
            try cluster.start(member)
            Issue.record("started without its vote")
        } catch {
            let words = "\(error)"
            #expect(words.contains("term and vote") && words.contains("cluster remove") && words.contains("--join"))
        }
    }

    /// Simulator seed 709877: the last entry of a segment is lost, and so is the next segment's header with its chain
    /// checksum. A copy of the entry behind it is the proof instead.
    @Test func theNextEntryProvesACopyIfTheSegmentHeaderIsLost() throws {
        let (cluster, writer) = try begin(seed: 24)
        let member = try #require(cluster.members.first { $0.id != cluster.leader?.id })
        let log = try #require(member.node?.replica.log)
        let end = try #require(log.sealedEnd(of: log.firstIndex))
        let (path, location) = try member.place(of: end)
        let next = try member.place(of: end + 1).path
        cluster.crash(member, losesPower: true)
        member.disk.flip(path, byte: Int(location.headerOffset) + 20, mask: 1)
        for copy in [0, 4096] { member.disk.flip(next, byte: copy + 20, mask: 1) }
        try member.disk.remove(String(path.dropLast(4)) + ".idx")
        try cluster.start(member)
        #expect(member.node?.replica.log.damagedRanges.count == 1)
        try converge(cluster, writer, "without the header behind")
    }

    /// The last entry has the right index, term and checksum, but another content.
    @Test func aReplicaWithAnotherHistoryStops() throws {
        let (cluster, writer) = try begin(seed: 84)
        let member = try #require(cluster.members.first { $0.id != cluster.leader?.id })
        cluster.crash(member, losesPower: false)
        let log = try LogStore.open(
            member.disk, directory: Node.groupDirectory, settings: settings().log, entropy: { 7 }
        ).store
        let last = log.last
        var operations = log.truncate(after: last.index - 1)
        operations += log.append([
            LogEntry.make(
                after: log.lastChainChecksum, index: last.index, term: last.term, kind: .noop, timestamp: 9, payload: []
            )
        ])
        for operation in operations { try operation.run(on: member.disk) }
        try #require(log.last.index == last.index && log.last.term == last.term && log.lastChainChecksum != last.chain)
        try cluster.start(member)
        try writer.produce(value(80))
        #expect(cluster.run(until: { member.fault != nil }))
        guard case .divergence = member.fault else {
            Issue.record("\(String(describing: member.fault))")
            return
        }
        #expect(cluster.members.count { $0.fault == nil } == 2 && cluster.leader != nil)
    }

    /// A node that differs from a majority stops. A node that differs from one other does not.
    @Test func aNodeThatDiffersFromTheMajorityStops() throws {
        let (cluster, _) = try begin(seed: 83)
        let member = cluster.members[0]
        let replica = try #require(member.node?.replica)
        let index = replica.appliedIndex
        let own = try #require(replica.chain(at: index))
        replica.replication.onFrame(.chain(index: index, chain: own ^ 1), from: NodeID(2))
        #expect(member.fault == nil)
        replica.replication.onFrame(.chain(index: index, chain: own), from: NodeID(2))
        replica.replication.onFrame(.chain(index: index, chain: own ^ 1), from: NodeID(3))
        replica.replication.onFrame(.chain(index: index + 100, chain: own ^ 1), from: NodeID(2))
        #expect(member.fault == nil, "uncommitted entries are not compared")
        replica.replication.onFrame(.chain(index: index, chain: own ^ 1), from: NodeID(2))
        guard case .divergence(index, _, _) = member.fault else {
            Issue.record("\(String(describing: member.fault))")
            return
        }
    }

    /// Simulator seed 134547: only the leader can be reached, and the entry that makes it a member is not in this log.
    @Test func aLeaderIsAskedForCopiesEvenIfThisLogDoesNotNameIt() throws {
        let (cluster, writer) = try begin(seed: 21)
        let leader = try #require(cluster.leader)
        let away = try #require(cluster.members.first { $0.id != leader.id })
        let (path, location) = try away.place(of: try #require(away.node?.replica.log.lastIndex))
        cluster.crash(away, losesPower: true)
        away.disk.flip(path, byte: Int(location.headerOffset) + 20, mask: 1)
        let machine = try cluster.addMachine()
        try make(.addLearner(machine.id.rawValue), cluster)
        try make(.promote(machine.id.rawValue), cluster)
        cluster.leader?.node?.replica.transferLeadership(to: machine.id)
        try #require(cluster.run(until: { cluster.leader?.id == machine.id }))
        for other in cluster.members where ![away.id, machine.id].contains(other.id) {
            cluster.network.setLink(away.id, other.id, up: false)
        }
        try cluster.start(away)
        #expect(away.node?.replica.log.damagedRanges.isEmpty == false)
        try converge(cluster, writer, "led by a machine that has joined")
    }

    /// A leader finds damage when it reads entries for a follower. It is repaired before the background check finds it.
    @Test func damageFoundWhileReadingForAFollowerIsRepaired() throws {
        var slow = settings()
        slow.scrubInterval = .milliseconds(1 << 30)
        let (cluster, writer) = try begin(seed: 23, 5, settings: slow)
        let leader = try #require(cluster.leader)
        let away = try #require(cluster.members.first { $0.id != leader.id })
        cluster.crash(away, losesPower: true)
        try writer.produce((5..<80).map(value))
        let (path, location) = try leader.place(of: 20)
        leader.disk.loseBlock(Int(location.headerOffset) / 4096, of: path)
        try cluster.start(away)
        try converge(cluster, writer, "with a block lost at the leader")
    }

    /// An only voter has no peer with copies, whoever bootstrapped the cluster with it. It does not start without its
    /// entries.
    @Test(arguments: [true, false]) func theEndOfALogIsGivenUpOnlyWithPeers(_ isAlone: Bool) throws {
        let (cluster, writer) = try begin(seed: 22)
        let member = try #require(cluster.leader)
        for other in cluster.members where isAlone && other.id != member.id {
            try make(.remove(other.id.rawValue), cluster)
        }
        try writer.produce((80..<110).map(value))
        let (path, location) = try member.place(of: try #require(member.node?.replica.log.lastIndex))
        cluster.crash(member, losesPower: true)
        member.disk.loseBlock(Int(location.headerOffset) / 4096, of: path)
        if isAlone {
            #expect {
                try cluster.start(member)
            } throws: { error in
                if case NodeError.log(.disk) = error { true } else { false }
            }
        } else {
            try cluster.start(member)
            #expect(member.node?.replica.log.isRejoining == true)
            try converge(cluster, writer, count: 110, "with the end of a log lost")
        }
    }

    private func make(_ change: MembershipChange, _ cluster: SimulatedCluster) throws {
        var isMade = false
        for _ in 0..<100 where !isMade {
            cluster.leader?.node?.replica.change(change, record: nil) { if case .committed = $0 { isMade = true } }
            cluster.run(milliseconds: 50)
        }
        try #require(isMade)
    }
}

import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastRecords
import HoldfastSimulatedIO

/// Situation in which a run ends, after all clients have stopped.
enum Ending: String, CaseIterable, Sendable, CustomStringConvertible {
    case idle
    case nodeDown = "node-down"
    case lowDisks = "low-disks"
    case slowFollower = "slow-follower"
    case fullTable = "full-table"
    case fullFollower = "full-follower"

    var description: String { rawValue }
}

/// Checks the rules I24 to I26 of `Testing/Simulator.md`: without clients the log stops growing (I24), low disks become
/// free after deletions (I25), and a follower on a slow link catches up (I26). One producer writes records that stay
/// (`keptPartition`), and many more that it deletes again (`passingPartition`).
extension Simulation {
    private static let endingTopic: ByteString = "ending"
    private static let keptPartition: UInt32 = 0
    private static let passingPartition: UInt32 = 1
    private static let recordsPerSegment = 3
    /// Time limit for work that may copy the whole log several times, in microseconds.
    private static let rewriteBound = 6 * livenessBound

    private var leadingMachine: Machine? { machines.first(where: \.isLeader) }
    private var leadingReplica: Replica? { leadingMachine?.node?.replica }

    /// Runs the plan's `Ending`, unless some node may be unable to work.
    func runEnding() {
        let members = members
        let areWell = members.allSatisfy {
            $0.isUp && !$0.health.isDamaged && !$0.health.hasBadEntry && !$0.disk.hasUnreadable
        }
        guard let ending = plan.ending, areWell, clusterOperator.membership.voters.count >= 3 else { return }
        logEvent("phase", "ending", "\(ending)")
        if [.lowDisks, .fullTable, .fullFollower].contains(ending) { addWatermark() }
        // The restart ends all connections and calls, and brings the new settings.
        stopClients()
        for machine in machines { crash(machine, .killed) }
        for machine in members { start(machine) }
        guard wait(for: { self.leadingMachine == nil ? "I17: no node leads" : nil }) else { return }
        switch ending {
        case .idle: _ = awaitRest()
        case .nodeDown: if leaveFollowerBehind() != nil, awaitRest() { checkHeldBytes() }
        case .lowDisks, .fullTable:
            // Entries that wait for the bucket must not keep the disks low.
            backup?.allowGaps()
            backup?.setFault(.bucketDown)
            ending == .lowDisks ? drainLowDisks() : compactOnLowDisks()
            if violation == nil { backup?.audit() }
        case .fullFollower: drainFullFollower()
        case .slowFollower: if let follower = leaveFollowerBehind() { awaitCatchingUp(of: follower) }
        }
    }

    // MARK: I24

    /// Waits until the log has not grown for longer than the leader needs to look for work.
    private func awaitRest() -> Bool {
        let quiet = UInt64(plan.settings.rewriteCheckInterval.wholeMilliseconds + 1_000)
            .converted(from: .milliseconds, to: .microseconds)
        var last: (index: UInt64?, since: UInt64) = (nil, now)
        func growth() -> String? {
            let index = leadingReplica?.log.lastIndex
            if index == nil || index != last.index { last = (index, now) }
            return now - last.since >= quiet ? nil : "I24: no client writes, but the log does not stop growing"
        }
        return wait(within: Self.rewriteBound, for: growth, backlog: uncompactedCount)
    }

    /// Number of offsets that no compaction has reached. With memory for only a few keys, that takes many passes.
    private func uncompactedCount() -> Int? {
        guard let broker = leadingReplica?.broker else { return nil }
        let keys = broker.topicNumbers.flatMap { topic in
            (0..<(broker.partitionCount(ofTopic: topic) ?? 0)).map { PartitionKey(topic: topic, partition: UInt32($0)) }
        }
        return keys.compactMap { broker.partition($0) }.reduce(0) { $0 + Int($1.endOffset - $1.cleaning.through) }
    }

    private func checkHeldBytes() {
        _ = wait {
            guard let leader = self.leadingReplica else { return "I17: no node leads" }
            let firstLive = leader.broker.lowestLiveIndex ?? .max
            let held = leader.log.sealedSegments(through: firstLive - 1).reduce(0) { $0 + $1.bytes }
            let limit = self.plan.settings.maximumHeldBytes + (leader.log.newestSnapshot?.fileSize ?? 0)
            return held <= limit ? nil : "I24: the leader keeps \(held) bytes for a node that is down"
        }
    }

    // MARK: I25

    /// Sets `minimumFreeBytes` (the *reserve*), below which a disk counts as low. It has room for a few segments and
    /// snapshots, but not always for all records that stay.
    private func addWatermark() {
        let snapshot = members.compactMap { $0.node?.replica.log.newestSnapshot?.fileSize }.max() ?? 0
        plan.settings.minimumFreeBytes = 4 * (plan.settings.log.segmentBytes + max(snapshot, 4_096))
        plan.settings.spaceInterval = .milliseconds(100)
        // A merged checkpoint moves as a whole, so it must be smaller than the reserve.
        plan.settings.maximumIndexCheckpoints = NodeSettings().maximumIndexCheckpoints
        plan.settings.rewriteLivePercent = NodeSettings().rewriteLivePercent
    }

    /// Deletes records after a follower has run out of space, so that it cannot store the deletion.
    private func drainFullFollower() {
        var segments = 8 + reserveSegments
        guard createEndingTopic(alone: true), write(segments: segments, to: Self.passingPartition), awaitRest() else {
            return
        }
        let follower = networkRandom.pick(members.filter { !$0.isLeader })
        follower.disk.capacity = follower.disk.usedBytes + plan.settings.minimumFreeBytes - 1
        // A follower that is further behind would have to replace its whole log.
        while run(until: now + 500_000, { self.hasCaughtUp(follower) }), segments < 3 * (8 + reserveSegments) {
            segments += 1
            guard write(segments: segments, to: Self.passingPartition) else { return }
        }
        guard deletePassingRecords() else { return }
        _ = wait(within: Self.rewriteBound) {
            self.hasCaughtUp(follower) ? nil : "I25: most records are deleted, but node \(follower.id) stays full"
        }
    }

    private func drainLowDisks() {
        guard createEndingTopic(alone: true), write(segments: 6, to: Self.keptPartition),
            write(segments: 8 + reserveSegments / 2, to: Self.passingPartition), awaitRest(), makeDisksLow(),
            deletePassingRecords()
        else { return }
        _ = awaitFreeDisks(orFail: "I25: most records are deleted, but disks stay low")
    }

    /// Overwrites some keys of a compacted topic that is twice as large as the reserve. The leader may crash while it
    /// compacts.
    private func compactOnLowDisks() {
        let keyCount = 2 * reserveSegments * Self.recordsPerSegment
        let overwritten = networkRandom.pick([1, keyCount / 2, keyCount])
        let keys = Array(0..<keyCount) + (0..<keyCount).map { _ in networkRandom.below(overwritten) }
        guard createEndingTopic(alone: true, policy: "compact"), write(keys: keys, to: Self.keptPartition),
            awaitRest(), makeDisksLow()
        else { return }
        _ = run(until: now + networkRandom.between(0...3_000_000)) { false }
        if networkRandom.chance(perMille: 500), let leader = leadingMachine {
            crash(leader, .killed)
            start(leader)
        }
        guard awaitFreeDisks(orFail: "I25: many keys are overwritten, but disks stay low"), awaitRest(),
            let stored = storedOffsets(in: Self.keptPartition)
        else { return }
        for key in 0..<keyCount {
            guard let last = keys.lastIndex(of: key), !stored.contains(Int64(last)) else { continue }
            return fail("I25: compaction has removed the last record of key \(key), at offset \(last)")
        }
    }

    private var reserveSegments: Int { Int(plan.settings.minimumFreeBytes / plan.settings.log.segmentBytes) }
    private var lowDiskCount: Int { members.count { $0.node?.replica.diskSpace.lastReading?.isLow != false } }

    private func makeDisksLow() -> Bool {
        let reserve = plan.settings.minimumFreeBytes
        return wait {
            for machine in self.members { machine.disk.capacity = machine.disk.usedBytes + reserve - 1 }
            return self.lowDiskCount == self.members.count ? nil : "I25: a node does not notice that its disk is low"
        }
    }

    private func awaitFreeDisks(orFail reason: String) -> Bool {
        let isFree = { self.lowDiskCount == 0 && self.leadingReplica?.diskSpace.areWritesBlocked == false }
        return wait(within: Self.rewriteBound, for: { isFree() ? nil : reason }, backlog: uncompactedCount)
    }

    /// Reads the offsets of a partition's records at the leader. Returns nil after a violation.
    private func storedOffsets(in partition: UInt32) -> Set<Int64>? {
        guard let machine = leadingMachine, let replica = machine.node?.replica,
            let (key, state) = Self.partition(partition, in: replica.broker)
        else {
            fail("I17: no node leads")
            return nil
        }
        let reader = RangeReader(replica.reader, key, from: 0, to: state.endOffset)
        var offsets: Set<Int64> = []
        var next: Int64 = 0
        var isReading = false
        let isRead = wait(within: Self.rewriteBound) {
            if next == state.endOffset { return nil }
            if !exchange(&isReading, with: true) {
                reader.next(maximumBytes: 1 << 20) { stretch in
                    _ = stretch?.forEachBatch { if $1.recordCount > 0 { offsets.insert($1.baseOffset) } }
                    next = stretch?.nextOffset ?? next
                    isReading = false
                }
                self.finishTurn(machine)
            }
            return "I25: the compacted topic cannot be read at offset \(next)"
        }
        return isRead ? offsets : nil
    }

    // MARK: I26

    /// Starts `follower` on a link that needs some seconds for the leader's log.
    private func awaitCatchingUp(of follower: Machine) {
        guard wait(for: { self.leadingMachine == nil ? "I17: no node leads" : nil }), let leader = leadingMachine,
            let log = leader.node?.replica.log
        else { return }
        let bandwidth = max(leader.disk.usedBytes / 3_000, 16)
        // With the smallest budgets, each entry and each chunk of a snapshot takes a round trip.
        let chunks = (log.newestSnapshot?.fileSize ?? 0) / UInt64(plan.settings.snapshotChunkBytes)
        let copying = (leader.disk.usedBytes / bandwidth + 50 * (log.lastIndex + 1 - log.firstIndex + chunks))
            .converted(from: .milliseconds, to: .microseconds)
        slowLink = (follower.id, Int(bandwidth))
        start(follower)
        _ = wait(within: 2 * (Self.livenessBound + copying)) {
            self.hasCaughtUp(follower) ? nil : "I26: no client writes, but node \(follower.id) does not catch up"
        }
    }

    private func hasCaughtUp(_ follower: Machine) -> Bool {
        guard let leader = leadingReplica, let replica = follower.node?.replica else { return false }
        return min(replica.log.flushedIndex, replica.appliedIndex) >= leader.log.lastIndex
    }

    /// Gives the followers that answer some time to copy what is committed now. Until then they hold old segments.
    func letFollowersCatchUp() {
        guard let goal = leadingReplica?.raft.commitIndex else { return }
        let members = members.map(\.id.rawValue)
        for _ in 0..<Self.rewriteBound / 50_000 where violation == nil {
            guard let leader = leadingReplica,
                members.contains(where: {
                    leader.raft.answers($0) && leader.raft.progress(of: $0)?.matched ?? goal < goal
                })
            else { return }
            _ = run(until: now + 50_000) { false }
        }
    }

    // MARK: The producer

    /// Kills a follower, and lets records pass through the log. Returns the follower; nil after a violation.
    private func leaveFollowerBehind() -> Machine? {
        guard createEndingTopic(alone: networkRandom.chance(perMille: 500)) else { return nil }
        let follower = networkRandom.pick(members.filter { !$0.isLeader })
        crash(follower, .killed)
        let parts = [(Self.keptPartition, 2), (Self.passingPartition, 10)].shuffled(using: &networkRandom)
        return parts.allSatisfy { write(segments: $1, to: $0) } && deletePassingRecords() ? follower : nil
    }

    /// Creates the producer's topic. With `alone`, the topics of the stopped clients are deleted.
    private func createEndingTopic(alone: Bool, policy: ByteString = "delete") -> Bool {
        let creation = TopicCommand.create(
            name: Self.endingTopic, id: TopicID(high: 0x65_6e64, low: 1), partitionCount: 2,
            configs: [
                ConfigEntry(name: "retention.ms", value: "-1"), ConfigEntry(name: "cleanup.policy", value: policy),
            ])
        return submit(orFail: "I17: a topic cannot be created") { broker in
            guard broker.topicNumber(named: Self.endingTopic) == nil else { return [] }
            let others = alone ? broker.topicNumbers.filter { !broker.storesQueue($0) } : []
            return others.map { .topics(.delete($0)) } + [.topics(creation)]
        }
    }

    private func deletePassingRecords() -> Bool {
        submit(orFail: "I17: records cannot be deleted") { broker in
            guard let (key, state) = Self.partition(Self.passingPartition, in: broker),
                state.logStartOffset < state.endOffset
            else { return [] }
            return [.records(.delete(key, before: state.endOffset))]
        }
    }

    /// Submits `commands` to the leader again and again, until there are none.
    private func submit(orFail reason: String, _ commands: (Broker) -> [Command]) -> Bool {
        wait {
            guard let machine = self.leadingMachine, let broker = machine.node?.replica.broker else { return reason }
            let missing = commands(broker)
            if missing.isEmpty { return nil }
            machine.submit(missing)
            self.finishTurn(machine)
            return reason
        }
    }

    /// Fills about `segments` segments with records.
    private func write(segments: Int, to partition: UInt32) -> Bool {
        write(keys: Array(0..<segments * Self.recordsPerSegment), to: partition)
    }

    /// Writes a batch with one record for each of `keys`. Only one entry is uncommitted at a time.
    private func write(keys: [Int], to partition: UInt32) -> Bool {
        let size = Int(plan.settings.log.segmentBytes - LogStore.segmentHeaderBytes) / Self.recordsPerSegment - 400
        let value = ByteSlice([UInt8](repeating: 1, count: size))
        var last: UInt64 = 0
        return wait(within: Self.rewriteBound) {
            let reason = "I17: records are not stored"
            guard let machine = self.leadingMachine, let replica = machine.node?.replica, let leader = replica.leader,
                let (key, state) = Self.partition(partition, in: replica.broker)
            else { return reason }
            if state.endOffset >= keys.count { return nil }
            guard replica.appliedIndex >= min(last, replica.log.lastIndex) else { return reason }
            var builder = RecordBatchBuilder(producerId: -1, producerEpoch: -1, baseSequence: -1)
            let recordKey = ByteSlice(utf8: "\(keys[Int(state.endOffset)])")
            builder.append(key: recordKey, value: value, headers: [], timestamp: 1_700_000_000_000)
            _ = leader.admit(builder.finish(), to: key)
            last = leader.tailIndex
            self.finishTurn(machine)
            return reason
        }
    }

    private static func partition(_ number: UInt32, in broker: Broker) -> (PartitionKey, PartitionState)? {
        guard let topic = broker.topicNumber(named: endingTopic) else { return nil }
        let key = PartitionKey(topic: topic, partition: number)
        return broker.partition(key).map { (key, $0) }
    }
}

import HoldfastBroker
import HoldfastKafkaGateway
import HoldfastLogStore
import HoldfastNode
import HoldfastRaft
import HoldfastSimulatedIO

/// Random parameters of a run. Times are in microseconds. Each run has many faults of a few kinds: this finds more
/// defects than a few faults of every kind (swarm testing, Groce et al. 2012).
package struct SimulationPlan: Sendable {
    package let seed: UInt64
    package var machines: Int
    package var faults: [FaultClass] = []
    package var faultInterval: UInt64
    /// Length of the phase with faults.
    package var safetyPhase: UInt64
    package var settings = NodeSettings()
    package var kafka = KafkaSettings()
    package var latency: ClosedRange<UInt64>
    /// Whether links between nodes behave like TCP: messages may be late, but none is lost or overtakes another.
    package var hasReliableLinks: Bool
    /// Whether a connection between nodes breaks when it is blocked for long.
    package var timesOutLinks = true
    package var diskLatency: ClosedRange<UInt64>
    package var producers: Int
    package var consumers: Int
    /// Number of transactional ids.
    package var transactionalProducers = 0
    package var groups: GroupPlan?
    package var compaction: CompactionPlan?
    var queues: QueuePlan?
    var rocketMQ: RocketMQPlan?
    var dedup: DedupPlan?
    var subscriptions: SubscriptionPlan?
    package var partitions: Int
    package var produceInterval: UInt64
    package var maximumValueBytes: Int
    /// Mean time after which the producers change to a new topic.
    package var topicLifetime: UInt64
    /// Every n-th topic has `holdfast.flush=async`, or `holdfast.acks.leader=allow`; 0 means no topic.
    private var every = (relaxed: 0, leaderAcks: 0)

    /// Lowest seed that can have queues: odd seeds from here on do.
    package static let firstSeedWithQueues: UInt64 = 1_000_000
    /// Lowest seed that can have RocketMQ clients: the multiples of 5 from here on do.
    package static let firstSeedWithRocketMQ: UInt64 = 2_000_000
    /// Lowest seed whose commit window can be so small that clients wait for their turn to write.
    package static let firstSeedWithSmallWindow: UInt64 = 4_500_000
    /// Lowest seed that can have subscriptions: the seeds from here on that end in 3 or 8 do.
    package static let firstSeedWithSubscriptions: UInt64 = 6_000_000

    /// Whether nodes have racks, and consumers use them and fetch sessions. Lower seeds keep their runs.
    var hasSessionsAndRacks: Bool { seed >= Self.firstSeedWithRocketMQ && consumers > 0 }

    /// Creates the plan of a seed. The flags add these clients even if the seed has none.
    package init(seed: UInt64, withQueues: Bool = false, withRocketMQ: Bool = false, withSubscriptions: Bool = false) {
        self.init(drawing: seed)
        if seed >= Self.firstSeedWithQueues, seed % 3 == 0 { settings.maximumIndexCheckpoints = 4 }
        if withQueues || seed >= Self.firstSeedWithQueues && seed % 2 == 1 { addQueues() }
        if withRocketMQ || seed >= Self.firstSeedWithRocketMQ && seed % 5 == 0 { addRocketMQ() }
        if queues != nil || rocketMQ != nil { dedup = DedupPlan(seed: seed) }
        if let limit = dedup?.memoryLimit { settings.dedupBytes = limit }
        if seed >= Self.firstSeedWithSmallWindow, seed % 7 < 3 { settings.minimumWindowBytes = 256 << (seed % 7 * 2) }
        if withSubscriptions || seed >= Self.firstSeedWithSubscriptions && seed % 5 == 3 { addSubscriptions() }
    }

    /// Adds share consumers and gRPC consumers, in place of most other clients. Some RocketMQ runs need their own
    /// faults, and stay as they are.
    private mutating func addSubscriptions() {
        if let rocketMQ, rocketMQ.upgradeTime != nil || rocketMQ.hasOnlyTransfers || rocketMQ.hasOnlyFreezes { return }
        let plan = SubscriptionPlan(seed: seed)
        subscriptions = plan
        guard queues == nil, rocketMQ == nil else { return }
        settings.stepsPerTurn = plan.stepsPerTurn
        // Only a new leader looks at the wall clocks.
        if plan.fault == .clockJump { makeRoom(adding: .transferToMember) }
        makeRoom(adding: plan.fault)
        if plan.hasOnlyJumpsAndTransfers { (faults, faultInterval) = ([.clockJump, .transferToMember], 200_000) }
    }

    /// Adds queues, in place of most other clients.
    private mutating func addQueues() {
        let queues = QueuePlan(seed: seed)
        self.queues = queues
        (settings.stepsPerTurn, settings.maximumRoutingSteps) = (queues.stepsPerTurn, queues.routingSteps)
        makeRoom(adding: queues.fault)
        if queues.fanOut.contains(.archive), faults.contains(.bitRot) {
            faults += Array(repeating: .bitRot, count: faults.count / 3)
        }
        if queues.sessions.hasOnlyMildFaults { (faults, faultInterval) = (SessionPlan.mildFaults, 500_000) }
        if queues.sessions.hasCuts { faults += Array(repeating: .cutAtRequest, count: 1 + faults.count / 2) }
    }

    /// Adds RocketMQ clients, in place of most other clients.
    private mutating func addRocketMQ() {
        var rocketMQ = RocketMQPlan(seed: seed)
        if rocketMQ.hasOnlyTransfers { (faults, rocketMQ.fault) = ([.transferToMember], nil) }
        if rocketMQ.hasOnlyFreezes { (faults, rocketMQ.fault, faultInterval) = ([.leaderFrozen], nil, 2_500_000) }
        // An upgrade needs all members, so none of them may be missing for good.
        if rocketMQ.upgradeTime != nil {
            faults.removeAll(where: (FaultClass.dataLossFaults + FaultClass.membershipFaults + [.helix]).contains)
        }
        self.rocketMQ = rocketMQ
        makeRoom(adding: rocketMQ.fault)
    }

    /// Removes most Kafka clients, so that a run with other clients does not get longer. Makes `fault` frequent.
    private mutating func makeRoom(adding fault: FaultClass?) {
        if let fault { faults += Array(repeating: fault, count: 1 + faults.count / 2) }
        (groups, compaction, transactionalProducers) = (nil, nil, 0)
        (producers, consumers, maximumValueBytes) = (1, 0, 16)
        produceInterval = max(produceInterval, 100_000)
    }

    private init(drawing seed: UInt64) {
        self.seed = seed
        var random = SimulationRandom(seed: seed)
        machines = random.chance(perMille: 800) ? 3 : 5
        faultInterval = UInt64(random.between(50_000...1_500_000))
        safetyPhase = random.between(4_000_000...12_000_000)
        let least = random.between(20...500)
        latency = least...(least + random.between(50...2000))
        hasReliableLinks = random.chance(perMille: 600)
        let fastest = random.between(50...500)
        diskLatency = fastest...(fastest + random.between(100...5000))
        producers = 1 + random.below(4)
        consumers = 1 + random.below(2)
        partitions = 1 + random.below(3)
        produceInterval = random.between(15_000...250_000)
        maximumValueBytes = random.pick([16, 200, 1500])
        topicLifetime = random.between(1_500_000...6_000_000)
        let changesMembers = random.chance(perMille: 400)
        for fault in FaultClass.allCases where FaultClass.injected.contains(fault) && random.chance(perMille: 300) {
            if changesMembers || !FaultClass.membershipFaults.contains(fault) { faults.append(fault) }
        }
        drawSettings(&random)
        // Draw new parameters last, so that existing seeds keep their values for the older parameters.
        for fault in FaultClass.added where random.chance(perMille: 300) { faults.append(fault) }
        if random.chance(perMille: 500) { transactionalProducers = 1 + random.below(2) }
        if random.chance(perMille: 300) { enableSpaceChecks() }
        groups = GroupPlan(seed: seed)
        if let groups {
            groups.configure(&kafka.groups)
            // The retention outlasts a run, so no offset expires. Clock jumps do not matter: they hit only a minority.
            settings.tasks.offsetRetentionMilliseconds = 600_000
            settings.tasks.offsetCheckMilliseconds = 500
        }
        settings.rewriteCheckMilliseconds = 100 << random.below(6)
        settings.rewriteLivePercent = random.pick([25, 60, 95])
        settings.rewriteStepBytes = 512 << random.below(8)
        compaction = CompactionPlan(seed: seed)
        compaction?.configure(&settings)
        if random.chance(perMille: 300) { every.relaxed = random.pick([1, 1, 2]) }
        if hasRelaxed, spares == 0, random.chance(perMille: 600) {
            faults += Array(repeating: .forgetfulMinority, count: faults.count)
            produceInterval /= 4
            // Some cases of `forgetfulMinority` drop single messages, which is impossible on reliable links.
            if random.chance(perMille: 600) { hasReliableLinks = false }
            // With small messages, a fault can drop only some of the entries that the leader sends.
            if random.chance(perMille: 500) {
                settings.raft.maximumAppendBytes = 512
                settings.raft.maximumInflightBytes = 8 * 512
            }
        }
        if random.chance(perMille: 250) { every.leaderAcks = random.pick([1, 2]) }
        settings.maximumRepairBytes = 256 << random.below(10)
        if random.chance(perMille: 200) { faults.append(.lostBlock) }
        if random.chance(perMille: 200) { faults.append(.truncatedFile) }
        if random.chance(perMille: 100), !hasRelaxed, spares == 0 {
            // `helix` damages every log, so other damage could destroy the last good copy of an entry.
            faults.removeAll(where: FaultClass.dataLossFaults.contains)
            faults.append(.helix)
        }
        settings.scrubMilliseconds = 50 << random.below(5)
        settings.log.residentEntries = random.pick([1, 1, 100, 200_000])
        settings.maximumUnflushedBytes = 32_768 << random.below(8)
        settings.bootEpochRenewalMilliseconds = 250 << random.below(5)
        if random.chance(perMille: 200), !faults.contains(.helix) {
            faults += [.oldCopy, .oldCopy, .oldImage, .oldImage]
        }
    }

    /// Whether some topics have `holdfast.flush=async`. False in runs with both power failures and membership changes,
    /// because the machines that lose power could become a majority of the members.
    var hasRelaxed: Bool {
        every.relaxed > 0 && (spares == 0 || !faults.contains(where: FaultClass.powerFaults.contains))
    }

    func allowsLeaderAcks(topic number: Int) -> Bool { every.leaderAcks > 0 && number % every.leaderAcks == 0 }

    func isRelaxed(topic number: Int) -> Bool { hasRelaxed && number % every.relaxed == 0 }

    /// Number of extra machines, for members that join later.
    package var spares: Int { faults.contains(where: FaultClass.membershipFaults.contains) ? 2 : 0 }

    /// Lets nodes refuse new records before their disks are full.
    private mutating func enableSpaceChecks() {
        faults.append(.lowSpace)
        settings.spaceMilliseconds = 100
        settings.minimumFreeBytes = 2 * settings.log.segmentBytes
    }

    private mutating func drawSettings(_ random: inout SimulationRandom) {
        settings.tickMilliseconds = 20
        settings.raft.electionTicks = 10 + random.below(10)
        settings.raft.heartbeatTicks = 2 + random.below(3)
        settings.raft.maximumAppendBytes = 512 << random.below(10)
        settings.raft.maximumInflightBytes = settings.raft.maximumAppendBytes * (1 + random.below(8))
        settings.raft.maximumInflightAppends = 1 + random.below(16)
        settings.raft.promotionLag = 1 << UInt64(random.below(8))
        settings.log.segmentBytes = 16384 << UInt64(random.below(3))
        settings.maximumEntryBytes = 1024 << random.below(8)
        settings.cacheBytes = 256 << random.below(12)
        settings.snapshotIntervalEntries = 20 << random.below(5)
        settings.maximumFollowerLagEntries = 10 << UInt64(random.below(7))
        settings.coldReadBytes = 1024 << random.below(8)
        settings.snapshotChunkBytes = 256 << random.below(8)
        settings.spaceMilliseconds = 0
        kafka.autoCreateTopics = false
        // So few that some consumers get no fetch session.
        kafka.maximumSessionPartitions = 8
        settings.tasks.retentionCheckMilliseconds = 200 << random.below(4)
        settings.tasks.expirationCheckMilliseconds = 500
    }
}

extension FaultClass {
    /// Faults that a plan draws in its first round. Newer faults are drawn later, so that existing seeds keep their
    /// runs. Events that are only effects of faults are never drawn.
    static let injected: [FaultClass] = allCases.filter {
        !consequences.contains($0) && !added.contains($0)
            && ![.lowSpace, .forgetfulMinority, .lostBlock, .truncatedFile, .helix, .oldCopy, .oldImage].contains($0)
    }

    static let added: [FaultClass] = [.bitRot, .leaderRelay]

    private static let consequences: [FaultClass] =
        [
            .lostWrite, .tornWrite, .reorderedWrites, .lostName, .memberReturned, .stateFetched,
        ] + groupEvents + rewriteEvents + asyncFlushEvents + leaderAckEvents + queueEvents + rocketMQEvents
        + subscriptionEvents

    /// Events that the simulated consumer groups cause themselves.
    static let groupEvents: [FaultClass] = [
        .groupMemberCrashed, .groupMemberPaused, .groupMemberLeft, .staticMemberReplaced, .groupProtocolChanged,
        .sharedWithClassic, .classicRebalance, .consumerRebalance, .staleCommitRefused, .groupTransactionCommitted,
        .groupTransactionAborted, .slowRevocation, .unstableOffsets, .formerCoordinatorAsked,
    ]

    static let rewriteEvents: [FaultClass] = [.partitionCleaned, .segmentsRewritten, .replacementRefused]

    static let asyncFlushEvents: [FaultClass] = [.committedUnflushed, .rejoined]

    static let leaderAckEvents: [FaultClass] = [.acknowledgedByLeader, .leaderAckLost]

    package static let queueEvents: [FaultClass] = [
        .redelivered, .publishRefused, .publishReturned, .queueTransaction, .queueReadByKafka, .queueWrittenByKafka,
        .deadRejected, .deadExpired, .deadMaxlen, .deadDeliveryLimit, .crashAtAnswer, .leaderFrozen, .deadDiverted,
        .budgetSpent, .cutAtRequest, .sessionResumed, .sessionBlocked, .sessionLost, .publishAbandoned, .publishFailed,
        .directReply, .repeatDropped, .sharedMoved, .sharedInSnapshot, .sharedRepaired, .policySet, .hostDeleted,
    ]

    package static let subscriptionEvents = Array(
        allCases.drop { $0 != .shareRedelivered }.prefix { $0 != .sendRetried })

    package static let rocketMQEvents = Array(allCases.drop { $0 != .sendRetried })

    /// Changes of the members. A run with one of these has extra machines.
    static let membershipFaults: [FaultClass] = [
        .memberAdded, .memberRemoved, .leaderRemoved, .lostDisk, .lostDiskAsFounder, .twoChanges,
    ]

    /// Faults that can destroy stored data. They hit only a fixed minority of the machines.
    static let dataLossFaults: [FaultClass] = [
        .syncError, .writeError, .readError, .damagedLog, .damagedSegmentIndex, .damagedSnapshot, .damagedVoteSlot,
        .staleSector, .misdirectedWrite, .lostDisk, .lostDiskAsFounder, .lostBlock, .truncatedFile, .bitRot, .oldCopy,
        .oldImage,
    ]

    /// Power failures. In runs with `holdfast.flush=async`, they can destroy data, and so hit only a fixed minority.
    static let powerFaults: [FaultClass] = [
        .powerOne, .powerAll, .crashInRecovery, .crashInSnapshot, .crashInTruncation, .crashInElection,
        .crashInSegmentRoll, .forgetfulMinority,
    ]
}

import HoldfastBackup
import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastRecords
import HoldfastSimulatedIO

/// Run of one failure schedule of the continuous backup. Unlike a `Simulation`, it can have several clusters on one
/// bucket, and lose them. Each cluster has few topics and no gateways.
package final class BucketRun: CommitWaiter {
    package enum Schedule: String, CaseIterable, Sendable {
        case randomFaults = "random-faults"
        case deposedLeader = "deposed-leader"
        case lostSite = "lost-site"
        case idleSuccessor = "idle-successor"
        case longOutage = "long-outage"
        case fullDisks = "full-disks"
        case secondCluster = "second-cluster"
        case clonedVolumes = "cloned-volumes"
        case steadyLoad = "steady-load"
        case restoreBesideSweep = "restore-beside-sweep"
        case lifecycleRule = "lifecycle-rule"
        case tieredStorage = "tiered-storage"
        case inheritedRemoteSegments = "inherited-remote-segments"
        case lostRemoteSegment = "lost-remote-segment"
    }

    /// A cluster and its producer. Its position in `sites` is also that in `BackupCheck.sites`.
    final class Site {
        let cluster: SimulatedCluster
        var isWriting = true
        /// Objects that the cluster's leaders have reported as missing.
        var alarms: [String] = []
        /// Highest index that each node had on disk when one of its processes exited.
        fileprivate var flushed: [UInt64] = [0, 0, 0]

        init(_ cluster: SimulatedCluster) { self.cluster = cluster }

        var leader: Machine? { cluster.members.first { $0.isLeader && !$0.isPaused } }
        var isLost: Bool { !cluster.members.contains(where: \.isUp) }
    }

    /// The producers' load in each tick.
    struct Load {
        var recordBytes = 100...1_200
        /// Whether the producer deletes all but its newest records.
        var deletes = true
        /// Whether the topic has `holdfast.flush=async`.
        var isRelaxed = false
        /// Whether the topic keeps most of its records in remote segments.
        var hasRemoteSegments = false
    }

    private static let topic: ByteString = "t"
    private static let initialVoters = Membership(voters: [1, 2, 3])

    let bucket: SimulatedBucket
    let check: BackupCheck
    var random: SimulationRandom
    /// Settings of the clusters that are added from now on.
    var settings = NodeSettings()
    var load = Load()
    /// Transactional producers, which write to the newest site.
    var transfers: [TransferClient] = []
    private(set) var sites: [Site] = []

    private let schedule: Schedule
    private let clock = VirtualClock()
    private let trace: ((UInt64, String, String, String) -> Void)?
    private var violation: String?

    package init(_ schedule: Schedule, seed: UInt64, trace: ((UInt64, String, String, String) -> Void)? = nil) {
        self.schedule = schedule
        self.trace = trace
        random = SimulationRandom(seed: seed)
        bucket = SimulatedBucket(seed: random.next(), clock: clock)
        bucket.pageSize = random.pick([3, 20, 1_000])
        check = BackupCheck(bucket)
        settings.tickMilliseconds = 20
        settings.raft.electionTicks = 10
        settings.raft.heartbeatTicks = 3
        settings.log.segmentBytes = 16_384
        settings.cacheBytes = random.pick([4_096, 1 << 20])
        settings.snapshotIntervalEntries = 50
        settings.rewriteCheckInterval = .milliseconds(100)
        settings.backup.uploadInterval = .milliseconds(100)
        settings.backup.listLag = .milliseconds(300)
        settings.backup.baseBackupInterval = .seconds(1)
        settings.backup.keepTime = .seconds(2)
        settings.backup.partBytes = random.pick([4_096, 65_536, 1 << 20])
        settings.tiering.minimumSegmentBytes = 4_096
        settings.tiering.maximumSegmentBytes = 16_384
        settings.tiering.checkInterval = .milliseconds(100)
        check.onViolation = { [unowned self] in violation = violation ?? $0 }
        check.isFlushed = { [unowned self] number, index in
            let site = sites[number]
            return zip(site.cluster.members, site.flushed).count { max($0.flushedIndex, $1) >= index } >= 2
        }
    }

    /// Returns the first violation; nil if there is none.
    package func run() -> String? {
        defer { for site in sites { lose(site) } }
        do {
            log("schedule", schedule.rawValue)
            try play(schedule)
            try finish()
        } catch {
            violation = violation ?? "\(error)"
        }
        if let violation { log("checker", "VIOLATION", violation) }
        return violation.map { "\($0) (\(schedule.rawValue))" }
    }

    func log(_ who: String, _ what: String, _ detail: @autoclosure () -> String = "") {
        trace?(clock.microseconds, who, what, detail())
    }

    /// Heals the bucket, and stops the producers. Each cluster must then become restorable, and leave the bucket alone.
    private func finish() throws {
        bucket.faults = .init()
        bucket.aim = nil
        for site in sites { site.isWriting = false }
        let numbers = sites.indices.filter { !sites[$0].isLost }
        try wait { bucket.isIdle ? nil : "the bucket does not finish its late requests" }
        try wait { numbers.allSatisfy { sites[$0].leader != nil } ? nil : "I17: no node leads" }
        for number in numbers { try awaitBackup(of: number) }
        let interval = min(settings.backup.baseBackupInterval, .seconds(3))
        try pass(.seconds(1))
        let changes = check.sites.map(\.lastChange)
        try pass(interval * 5)
        let puts = check.putCount
        try pass(interval * 2)
        if check.putCount > puts, check.sites.map(\.lastChange) == changes {
            throw ViolationError("O6: nothing changes, but the bucket gets more objects")
        }
        for number in numbers {
            for isNewest in [false, false, true] { check.restore(number, isNewest: isNewest, using: &random) }
            let reader = try check.reader(of: try timeline(of: number).id)
            _ = try reader.verify()
            if let problem = reader.problems.first { throw ViolationError("O2: verify reports \(problem)") }
        }
    }

    // MARK: Clusters

    /// Starts a new cluster, and waits for its first base backup. It is empty, or restored from `point`.
    @discardableResult func addSite(from point: RestorePoint? = nil) throws -> Site {
        let cluster = SimulatedCluster(empty: 3, seed: random.next(), settings: settings, clock: clock)
        let entropy = SeededEntropy(seed: random.next())
        let id = point?.newCluster(inputs: "") ?? ClusterID(high: random.next(), low: random.next())
        for member in cluster.members {
            if let point {
                let identity = NodeIdentity(cluster: id, node: member.id, membership: Self.initialVoters)
                try point.image.install(on: member.disk, as: identity, settings: settings.log, entropy: entropy)
            } else {
                try member.format(id, initialVoters: Self.initialVoters, settings.log)
            }
        }
        let site = try start(cluster, known: BackupCheck.Site())
        try awaitBackup(of: sites.count - 1)
        return site
    }

    /// Starts a cluster with copies of the first one's disks.
    func addClone() throws -> Site {
        try start(SimulatedCluster(copying: sites[0].cluster, seed: random.next(), clock: clock), known: check.sites[0])
    }

    private func start(_ cluster: SimulatedCluster, known: BackupCheck.Site) throws -> Site {
        let number = sites.count
        let site = Site(cluster)
        sites.append(site)
        check.sites.append(known)
        check.keepTime = settings.backup.keepTime
        cluster.bucket = bucket
        cluster.firstSender = number * BackupCheck.sendersPerSite
        cluster.onStart = { [unowned self] member in
            guard let replica = member.node?.replica else { return }
            check.watch(replica, of: number)
            replica.callbacks.onEvent = { [unowned self, id = member.id] event in
                log("site \(number + 1), node \(id)", "event", "\(event)")
            }
            replica.brokerCallbacks.onEvent = { [unowned self, id = member.id] event in
                log("site \(number + 1), node \(id)", "event", "\(event)")
                if case .backup(.missing(let object)) = event { sites[number].alarms.append(object) }
            }
        }
        for member in cluster.members { try cluster.start(member) }
        return site
    }

    func crash(_ member: Machine, of site: Site) {
        guard member.isUp else { return }
        log("nemesis", "crash", "node \(member.id)")
        site.flushed[member.number] = max(site.flushed[member.number], member.flushedIndex)
        member.node?.abandon()
        site.cluster.crash(member, losesPower: !load.isRelaxed && random.chance(perMille: 500))
    }

    func lose(_ site: Site) { for member in site.cluster.members { crash(member, of: site) } }

    func setLinks(of member: Machine, in site: Site, up: Bool) {
        log("nemesis", up ? "connects" : "isolates", "node \(member.id)")
        for other in site.cluster.members where other !== member {
            site.cluster.network.setLink(member.id, other.id, up: up)
        }
    }

    func timeline(of number: Int) throws -> BackupTimeline {
        guard let timeline = check.sites[number].timeline else {
            throw ViolationError("O6: no leader begins a timeline")
        }
        return timeline
    }

    func leader(of site: Site) throws -> Machine {
        try wait { site.leader == nil ? "I17: no node leads" : nil }
        guard let leader = site.leader else { throw ViolationError("I17: no node leads") }
        return leader
    }

    // MARK: Time

    func tick() throws {
        clock.advance(milliseconds: UInt64(settings.tickMilliseconds))
        for site in sites {
            site.cluster.tickNodes()
            if site.isWriting, let replica = site.leader?.node?.replica { write(to: replica) }
            if site.isWriting, site === sites.last, let replica = site.leader?.node?.replica {
                for client in transfers { try client.step(at: replica) }
            }
            site.cluster.settle()
            for member in site.cluster.members where member.isUp {
                guard let fault = member.fault else { continue }
                guard fault.requiresRestart else { throw ViolationError("node \(member.id) stops: \(fault)") }
                crash(member, of: site)
                try site.cluster.start(member)
            }
        }
        if let violation { throw ViolationError(violation) }
    }

    func pass(_ time: Duration) throws {
        for _ in 0..<Int(time.wholeMilliseconds) / settings.tickMilliseconds { try tick() }
    }

    /// Runs until `pendingReason` returns nil. After `limit`, throws the last reason.
    func wait(within limit: Duration = .seconds(20), for pendingReason: () throws -> String?) throws {
        let end = clock.now + limit
        while let reason = try pendingReason() {
            guard clock.now < end else { throw ViolationError(reason) }
            try tick()
        }
    }

    /// Waits until all entries so far are restorable.
    func awaitBackup(of number: Int) throws {
        let goal = check.sites[number].lastChange
        try wait { check.lag(of: number, goal: goal) }
    }

    // MARK: The producer

    /// Waits until the leader's topic has a remote segment of the site's own timeline, and returns it.
    @discardableResult func awaitRemoteSegment(at number: Int) throws -> RemoteSegment {
        var found: RemoteSegment?
        let reason = "O6: no record moves to tiered storage"
        try wait {
            let id = try timeline(of: number).id
            found = sites[number].leader?.node?.replica.broker.remoteSegmentsByPartition.joined().first {
                $0.id.timeline == id
            }
            return found == nil ? reason : nil
        }
        guard let found else { throw ViolationError(reason) }
        return found
    }

    /// Waits until the cluster has stored `count` more records.
    func awaitRecords(_ count: Int64, at site: Site) throws {
        var first: Int64?
        try wait(within: .seconds(60)) {
            let reason = "O5: the cluster stores no records while the bucket is down"
            guard let end = site.leader?.node.flatMap({ Self.partition(in: $0.replica.broker) })?.state.endOffset else {
                return reason
            }
            first = first ?? end
            return end - (first ?? end) < count ? reason : nil
        }
    }

    private func write(to replica: Replica) {
        guard let leader = replica.leader else { return }
        guard let (key, state) = Self.partition(in: replica.broker) else {
            var configs = [ConfigEntry(name: "retention.ms", value: "-1")]
            if load.isRelaxed { configs.append(ConfigEntry(name: "holdfast.flush", value: "async")) }
            if load.hasRemoteSegments {
                configs.append(ConfigEntry(name: ConfigCatalog.remoteStorageName, value: "true"))
                configs.append(ConfigEntry(name: "local.retention.bytes", value: "2000"))
            }
            let creation = TopicCommand.create(
                name: Self.topic, id: TopicID(high: 1, low: 1), partitionCount: 1, configs: configs)
            _ = leader.propose(.topics(creation), waiter: self, ticket: 0)
            return
        }
        let kept: Int64 = load.hasRemoteSegments ? 40 : 10
        if load.deletes, state.endOffset - state.logStartOffset >= 2 * kept {
            _ = leader.propose(.records(.delete(key, before: state.endOffset - kept)), waiter: self, ticket: 0)
        }
        guard !replica.diskSpace.areWritesBlocked else { return }
        let size = load.recordBytes.lowerBound + random.below(load.recordBytes.count)
        let value = ByteSlice([UInt8](repeating: UInt8(truncatingIfNeeded: random.next()), count: size))
        var builder = RecordBatchBuilder(producerId: -1, producerEpoch: -1, baseSequence: -1)
        builder.append(key: nil, value: value, headers: [], timestamp: clock.wallMilliseconds)
        _ = leader.admit(builder.finish(), to: key)
    }

    package func onCommitOutcome(ticket: UInt64, _ outcome: CommitOutcome) {}

    private static func partition(in broker: Broker) -> (key: PartitionKey, state: PartitionState)? {
        guard let number = broker.topicNumber(named: topic) else { return nil }
        let key = PartitionKey(topic: number, partition: 0)
        return broker.partition(key).map { (key, $0) }
    }
}

extension Machine {
    /// Last entry on the disk of the running node; 0 while the process is down.
    fileprivate var flushedIndex: UInt64 { node?.replica.log.flushedIndex ?? 0 }
}

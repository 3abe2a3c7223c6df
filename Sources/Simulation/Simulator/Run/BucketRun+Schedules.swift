import HoldfastBackup
import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastSimulatedIO

/// The schedules of `Internals/ContinuousBackup.md`. `BackupCheck` watches all of them, and each adds its own demands.
extension BucketRun {
    func play(_ schedule: Schedule) throws {
        switch schedule {
        case .randomFaults: try injectRandomFaults()
        case .deposedLeader: try deposeSweepingLeader()
        case .lostSite: try loseSite()
        case .idleSuccessor: try leaveIdleSuccessor()
        case .longOutage: try outlastOutage()
        case .fullDisks: try fillDisks()
        case .secondCluster: try addSecondClusters()
        case .clonedVolumes: try cloneVolumes()
        case .steadyLoad: try keepSteadyLoad()
        case .restoreBesideSweep: try restoreBesideSweep()
        case .lifecycleRule: try loseObjects()
        case .tieredStorage: try sweepRemoteSegments()
        case .inheritedRemoteSegments: try inheritRemoteSegments()
        case .lostRemoteSegment: try loseRemoteSegment()
        }
    }

    /// Starts the first cluster, and lets it work for a while.
    @discardableResult private func begin() throws -> Site {
        let site = try addSite()
        try pass(.milliseconds(random.between(1_000...3_500)))
        return site
    }

    private func injectRandomFaults() throws {
        load.isRelaxed = random.chance(perMille: 500)
        let site = try begin()
        for _ in 0..<12 {
            let fault = random.chance(perMille: 700) ? random.pick(FaultClass.bucketFaults) : nil
            log("bucket", fault?.rawValue ?? "healed")
            bucket.faults = .init(fault)
            let member = site.leader ?? random.pick(site.cluster.members)
            let harm = random.below(4)
            if harm == 0 { crash(member, of: site) }
            if harm == 1 { setLinks(of: member, in: site, up: false) }
            try pass(.milliseconds(random.between(100...1_500)))
            if !member.isUp { try site.cluster.start(member) }
            if harm == 1 { setLinks(of: member, in: site, up: true) }
            check.restore(0, isNewest: random.chance(perMille: 300), using: &random)
        }
    }

    /// The leader is paused as it starts to list the bucket for a sweep (the deletion of unneeded objects). It resumes
    /// listing after the next leader has stored a base backup.
    private func deposeSweepingLeader() throws {
        bucket.pageSize = 1
        settings.backup.keepTime = .seconds(10)
        let site = try begin()
        let old = try leader(of: site)
        let prefix = try timeline(of: 0).id.prefix
        bucket.aim = { request in
            if request.operation == .list, request.name == prefix { old.pause(until: .max) }
            return nil
        }
        try wait { old.isPaused ? nil : "O6: the leader does not sweep" }
        bucket.aim = nil
        setLinks(of: old, in: site, up: false)
        let base = try timeline(of: 0).baseBackups.last
        try wait { try timeline(of: 0).baseBackups.last == base ? "O6: the next leader stores no base backup" : nil }
        log("nemesis", "resumes", "node \(old.id)")
        old.resume()
        try pass(.milliseconds(500))
        setLinks(of: old, in: site, up: true)
    }

    /// One part never arrives, later ones do, and all disks are lost. A new cluster is restored.
    ///
    /// Three producers are about to commit when the cluster is lost. The backup has 0, 1 and 2 of their two records.
    private func loseSite() throws {
        let site = try begin()
        transfers = (0...2).map { TransferClient(name: "transfers-\($0)") }
        try awaitTransfers()
        for (client, step) in zip(transfers, [TransferClient.Step.debit, .credit, .commit]) { client.pause = step }
        try wait { transfers.allSatisfy(\.isPaused) ? nil : "O5: a transaction does not go on" }
        try awaitBackup(of: 0)
        for client in transfers { client.pause = .commit }
        var hole: UInt64?
        bucket.aim = { request in
            guard request.operation == .put, case .part(let part) = BucketHistory.parse(request.name)?.object,
                !part.stored.contains(part.first)
            else { return nil }
            hole = hole ?? part.first
            return hole == part.first ? .failed : nil
        }
        try pass(.milliseconds(600))
        lose(site)
        bucket.aim = nil
        let point = try restoreWhole(from: try check.reader(of: try timeline(of: 0).id))
        guard point.last.index + 1 == hole, point.shortfall != nil else {
            let said = point.shortfall == nil ? "without" : "with"
            throw ViolationError(
                "O1: entry \(hole ?? 0) is missing; a restore ends at \(point.last.index), \(said) a note")
        }
        for client in transfers { client.pause = nil }
        try addSite(from: point)
        try awaitTransfers()
        try pass(.seconds(1))
    }

    /// Waits until each transactional producer has committed again.
    private func awaitTransfers() throws {
        let before = transfers.map(\.commits)
        try wait { zip(transfers, before).allSatisfy { $0.commits > $1 } ? nil : "O1: a transaction stays open" }
    }

    /// The leader dies with entries that the bucket lacks. No client writes again, and no base backup is due.
    private func leaveIdleSuccessor() throws {
        settings.backup.baseBackupInterval = .hours(1)
        let site = try begin()
        bucket.faults.outage = .unreachable
        try awaitRecords(5, at: site)
        site.isWriting = false
        crash(try leader(of: site), of: site)
    }

    /// The bucket is silent while records pass through the log, and while all nodes restart. No gap may follow.
    private func outlastOutage() throws {
        let site = try begin()
        bucket.faults.isSilent = true
        try awaitRecords(200, at: site)
        lose(site)
        for member in site.cluster.members { try site.cluster.start(member) }
        try awaitRecords(50, at: site)
    }

    /// More records pass through the log than the disks can keep for the bucket.
    private func fillDisks() throws {
        let segment = settings.log.segmentBytes
        settings.minimumFreeBytes = 8 * segment
        settings.spaceInterval = .milliseconds(100)
        let site = try begin()
        bucket.faults.outage = .unreachable
        check.sites[0].excused.insert(.gap)
        for member in site.cluster.members { member.disk.capacity = member.disk.usedBytes + 32 * segment }
        load.recordBytes = 2_000...3_000
        try awaitRecords(400, at: site)
        bucket.faults.outage = nil
        try awaitBackup(of: 0)
        guard try timeline(of: 0).lastBreak == .gap else { throw ViolationError("O2: the log reports no gap") }
    }

    /// A restore drill and an empty cluster use the prefix of a running cluster.
    private func addSecondClusters() throws {
        try begin()
        try addSite(from: try restoreWhole(from: try check.reader(of: try timeline(of: 0).id)))
        try addSite()
        try pass(.seconds(3))
        try requireQuestion(try BackupStore(BlockingBucket(bucket)), about: "--timeline")
    }

    /// All disks are copied, and both clusters run. Sometimes the original rests until the clone has begun to upload.
    private func cloneVolumes() throws {
        settings.backup.baseBackupInterval = .seconds(3)
        let original = try begin()
        let shared = try timeline(of: 0).id
        original.isWriting = random.chance(perMille: 300)
        try pass(.milliseconds(200))
        check.disturbed.insert(shared)
        check.sites[0].excused.insert(.clone)
        _ = try addClone()
        try pass(.milliseconds(800))
        original.isWriting = true
        try wait { try timeline(of: 0).id == timeline(of: 1).id ? "O4: two clusters go on writing one timeline" : nil }
        let store = try BackupStore(BlockingBucket(bucket), only: shared)
        let branches = store.timelines.flatMap { BackupCatalog($0).branches }
        log("operator", "lists", "\(branches.count) branches")
        if branches.count > 1 { try requireQuestion(store, about: "--branch") }
        for branch in branches { try restoreOrName(.newest) { try store.reader(branch: branch.writer) } }
        // A cluster that stays in the shared timeline has replaced all its base backups after this time.
        try pass(settings.backup.baseBackupInterval * 4)
        check.disturbed = []
    }

    private func keepSteadyLoad() throws {
        load.recordBytes = 300...300
        try begin()
        var sizes: [Int] = []
        for _ in 0..<160 {
            try pass(.milliseconds(200))
            sizes.append(bucket.usedBytes)
        }
        let early = sizes[10..<35].reduce(0, max)
        let late = sizes[135...].reduce(0, max)
        if late > 2 * early { throw ViolationError("O6: under steady load, the bucket grows from \(early) to \(late)") }
    }

    /// A restore lists small parts. Before it reads them, the leader merges and deletes them. Another node of the new
    /// cluster lists later, and so restores another entry.
    private func restoreBesideSweep() throws {
        load.deletes = false
        settings.backup.keepTime = .hours(1)
        settings.backup.partBytes = 1 << 20
        try begin()
        let id = try timeline(of: 0).id
        let early = try check.reader(of: id)
        try pass(settings.backup.baseBackupInterval * 3)
        _ = try restoreWhole(from: early)
        _ = try restoreWhole(from: try check.reader(of: id))
    }

    /// A lifecycle rule removes objects until one is missing that the log relies on.
    private func loseObjects() throws {
        load.deletes = random.chance(perMille: 500)
        settings.backup.keepTime = .hours(1)
        let site = try begin()
        let before = try timeline(of: 0)
        check.sites[0].excused.insert(.damage)
        for name in bucket.names.shuffled(using: &random) {
            log("lifecycle rule", "removes", name)
            if check.lose(name) { break }
        }
        for target in [.newest] + before.baseBackups.map({ RestorePoint.Target.entry($0.base.last) }) {
            try restoreOrName(target) { try check.reader(of: before.id) }
        }
        try wait(within: settings.backup.baseBackupInterval * 3) {
            site.alarms.isEmpty ? "O2: an object is lost, and no leader reports it" : nil
        }
        try pass(settings.backup.baseBackupInterval * 2)
        try awaitBackup(of: 0)
        _ = try restoreWhole(from: try check.reader(of: try timeline(of: 0).id))
        // If only an old base backup was hit, the timeline goes on and stays damaged.
        lose(site)
    }

    // MARK: Remote segments

    /// Remote segments are written and retired under random faults. In the end, the bucket keeps no retired segment and
    /// no orphan.
    private func sweepRemoteSegments() throws {
        load.hasRemoteSegments = true
        try injectRandomFaults()
        bucket.faults = .init()
        try wait { bucket.isIdle ? nil : "the bucket does not finish its late requests" }
        let segment = try awaitRemoteSegment(at: 0)
        let garbage = check.garbageRemoteSegments(of: 0) + [segment.id.name]
        try wait { garbage.first { bucket.contents($0) != nil }.map { "O6: no sweep deletes \($0)" } }
    }

    /// A site is lost and restored. The new cluster deletes the old records, but no remote segment of the old timeline.
    private func inheritRemoteSegments() throws {
        load.hasRemoteSegments = true
        load.deletes = false
        let site = try begin()
        try awaitRemoteSegment(at: 0)
        try awaitBackup(of: 0)
        lose(site)
        try addSite(from: try restoreWhole(from: try check.reader(of: try timeline(of: 0).id)))
        try pass(settings.backup.baseBackupInterval * 2)
        if let alarm = sites[1].alarms.first { throw ViolationError("O3: a restored cluster misses \(alarm)") }
        load.deletes = true
        try awaitRemoteSegment(at: 1)
        try pass(settings.backup.baseBackupInterval * 2)
    }

    /// A lifecycle rule removes a remote segment with live records.
    private func loseRemoteSegment() throws {
        load.hasRemoteSegments = true
        load.deletes = false
        let site = try begin()
        let name = try awaitRemoteSegment(at: 0).id.name
        log("lifecycle rule", "removes", name)
        _ = check.lose(name)
        try wait(within: settings.backup.baseBackupInterval * 3) {
            let isReported = site.alarms.contains { $0.hasPrefix("the object \(name) (offsets ") }
            return isReported ? nil : "O3: a remote segment is lost, and no leader reports it"
        }
        lose(site)
    }

    // MARK: Restores

    /// Restores the newest entry, which must succeed.
    private func restoreWhole(from reader: BackupReader) throws -> RestorePoint {
        do {
            return try check.restore(.newest, from: reader)
        } catch let error as BackupError {
            throw ViolationError("O2: the newest entry cannot be restored: \(error)")
        }
    }

    /// Restores from a timeline that a cloned cluster or a lifecycle rule has changed. The restore may fail with an
    /// error, but must not return wrong data.
    private func restoreOrName(_ target: RestorePoint.Target, from reader: () throws -> BackupReader) throws {
        do {
            _ = try check.restore(target, from: try reader())
        } catch let error where !(error is ViolationError) {
            log("operator", "cannot restore", "\(error)")
        }
    }

    /// Checks that a restore refuses to choose between two clusters' backups, and asks the operator to pass `flag`.
    private func requireQuestion(_ store: BackupStore, about flag: String) throws {
        do {
            _ = try store.reader()
        } catch let error as BackupError where error.description.contains("Choose one with \(flag)") {
            return
        }
        throw ViolationError("O1: two clusters have written, and a restore does not ask for \(flag)")
    }
}

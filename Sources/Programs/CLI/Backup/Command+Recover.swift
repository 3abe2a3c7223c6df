import Glibc
import HoldfastBackup
import HoldfastBroker
import HoldfastBytes
import HoldfastCLICore
import HoldfastLogStore
import HoldfastMigration
import HoldfastNode
import HoldfastObjectStorage
import HoldfastPorts
import HoldfastRaft
import HoldfastServer
import HoldfastSystemIO

extension Command {
    static let recover = Command(
        "recover", "create a new cluster from one node after losing a majority",
        flags: [
            Flag("data", "DIR", "data directory of the surviving node, which must be stopped", need: .required),
            Flag(switch: "accept-loss", "perform the recovery; without this flag, only print what may be lost"),
            Flag("to", "DIR", "write the new cluster to this empty directory and leave --data unchanged"),
            Flag(
                switch: "salvage", "with --to: create a separate cluster to read from while the old one still runs"),
            Flag("object-store", "BUCKET", "the cluster's backup, to compare with this node [from --config]"),
            Flag(switch: "ignore-backup", "recover even if the backup is newer than this node"),
            Flag(
                "remote-segments-in", "BUCKET",
                "the node's object-store, to search for remote segments of damaged entries"),
            NewDirectory.giveUpFlag, NewDirectory.giveUpRemoteSegmentsFlag, NewDirectory.giveUpAtomicityFlag,
            NewDirectory.segmentFlag,
        ] + Flag.cluster + Flag.bucket,
        details: """
            Use this only if at least half of the voters are permanently lost. Acknowledged records may be lost.
              1. Stop one surviving node. Leave the other survivors running.
              2. Run this command on its host. List all other nodes in --admin, including the lost ones. The command
                 refuses to continue if a majority responds, or if a node with a newer log does.
              3. Run it again with --accept-loss. The disk needs enough free space for a copy of the log.
              4. Stop the other survivors and start this node as usual. It is now a single-node cluster with a new id.
              5. Add empty nodes with 'holdfast format --join' and 'holdfast cluster add', or with auto-format.

            Pass the node's --config for its cluster key, its segment-bytes and its bucket. The command then reports
            whether the node or the continuous backup is newer. If the bucket is unreachable, it prints a warning and
            continues. If the admin ports use TLS, start --admin with https://, and name a private CA, too.

            Damaged records are listed, and are dropped only with --give-up-damaged. This also recovers a single-node
            cluster that cannot start because of damage.

            If the command is interrupted, run it again. The exit code is 0 only if the node was recovered.
            """,
        examples: ["holdfast recover --data /var/lib/holdfast --admin node2:8081,node3:8081"]
    ) { arguments throws(CommandError) in
        if arguments.has("salvage"), !arguments.has("to") { throw .usage("--salvage needs --to") }
        return try makeCluster(arguments, isSalvage: arguments.has("salvage")) { disk, directory in
            (try checkSurvivor(disk, directory, arguments), nil)
        }
    }

    private static let adviceOnSpace = "The old log stays until the new one is complete, so use --to with a larger disk"

    /// Reads and checks a stopped node. Returns it, and the id for its new cluster; nil for a random id.
    typealias SurvivorCheck = (SystemDisk, NewDirectory) throws -> (survivor: SurvivingNode, cluster: ClusterID?)

    /// Makes the node in `--data` the initial voter of a new cluster, or finishes an interrupted run. Returns the exit
    /// code.
    static func makeCluster(_ arguments: Arguments, isSalvage: Bool = false, check: SurvivorCheck) throws(CommandError)
        -> Int32
    {
        let path = try arguments.text("data")
        let directory = try NewDirectory(arguments)
        let identity = try namingErrors(with: path) {
            let disk = try openStopped(path)
            // A report, or a copy to another directory, must leave this one usable for its old build.
            if arguments.has("accept-loss"), !arguments.has("to") { try Migration.prepare(disk) }
            try requireMigrated(disk)
            try Node.requireKnownVersion(on: disk)
            guard let pending = try ClusterImage.pendingIdentity(on: disk) else {
                Progress.show("reading \(disk.root)")
                let (survivor, cluster) = try check(disk, directory)
                return try install(survivor, from: disk, as: cluster, directory, arguments)
            }
            guard arguments.has("accept-loss"), !arguments.has("to") else {
                throw BackupError("a recovery was interrupted; finish it with --accept-loss and without --to")
            }
            try ClusterImage.finishInterrupted(on: disk)
            return pending
        }
        let advice =
            isSalvage
            ? "Start it on different addresses, with only itself in --peers, and read the records from it."
            : "Stop all other old nodes, then start this one. New nodes join with this cluster id and the same key."
        try Output.printAll(
            """
            recovered \(arguments.given("to") ?? path) for node \(identity.node) of cluster \(identity.cluster)
            \(advice)

            """)
        return 0
    }

    private static func openStopped(_ path: String) throws -> SystemDisk {
        do {
            return try SystemDisk(root: path, creating: false)
        } catch  where error.errno == EWOULDBLOCK {
            throw BackupError("another process is using it; stop the node first")
        }
    }

    private static func checkSurvivor(
        _ disk: SystemDisk, _ directory: NewDirectory, _ arguments: Arguments
    ) throws -> SurvivingNode {
        let key = try arguments.configuredKey()?.key ?? ClusterKey.read(inDirectory: disk.root)
        var survivor = try SurvivingNode(
            disk, settings: directory.settings, entropy: SystemEntropy(), observer: try CrashReporter.watchEntries(),
            bucket: try NewDirectory.tieredStorageBucket(arguments))
        if !arguments.has("salvage") { try checkOtherNodes(survivor, key: key, arguments) }
        try Output.printAll(losses(survivor.image.state))
        if survivor.hasDiverged {
            Console.error(
                "warning: this node's state differed from that of the majority, and the new cluster will inherit it. "
                    + "Check its users, permissions, settings and offsets afterwards")
        }
        NewDirectory.warnAboutTransactions(of: survivor.image.state)
        warnAboutRemoteSegments(of: survivor.image.state)
        if !arguments.has("salvage") { try compareBackup(with: survivor, arguments) }
        let advice =
            survivor.image.damage.isIncomplete
            ? "Another node or a backup may have these records"
            : "If another node is left, run both: they will repair each other"
        try NewDirectory.check(survivor.image.damage, arguments, advice: advice)
        guard arguments.has("accept-loss") || arguments.has("salvage") else {
            if !arguments.has("to"), let shortage = try directory.shortage(for: survivor.image, on: disk) {
                Console.error("warning: \(shortage). \(adviceOnSpace)")
            }
            throw CommandError.failed("nothing was changed; add --accept-loss to recover from this node")
        }
        let held = survivor.image.state.holdExpiry()
        warnAboutPausedExpiry(held, in: survivor.image.state)
        return survivor
    }

    /// Says whether the node or its backup is newer. Throws if the backup is, unless `--ignore-backup` is set.
    private static func compareBackup(with survivor: SurvivingNode, _ arguments: Arguments) throws {
        let risk = "warning: the backup in the bucket may be newer than this node"
        guard let location = try arguments.bucketValues()["object-store"] ?? arguments.given("remote-segments-in"),
            BackupSource.isBucket(location)
        else {
            if survivor.image.state.backups.timeline == nil { return }
            return Console.error("\(risk); add --config or --object-store to compare them")
        }
        let store = try arguments.objectStore(at: location)
        store.retryTime = BlockingObjectStore.briefRetryTime
        let newest: (timeline: TimelineID, last: Position, timeMs: Int64)?
        do {
            newest = try BackupStore(store).newestPoint(of: survivor.identity.cluster)
        } catch {
            return Console.error("\(risk), but it cannot be read: \(error)")
        }
        guard let (timeline, last, timeMs) = newest else {
            return Console.error("warning: \(location) has no restorable backup of this cluster")
        }
        let backup = "The backup in \(location) ends at entry \(last.index) of \(CalendarTime.iso(timeMs))"
        let restore = "'holdfast restore' with --from \(location) --timeline \(timeline.text)"
        guard (last.term, last.index) > (survivor.lastTerm, survivor.image.last) else {
            let verdict = last.index == survivor.image.last ? "ends at the same entry" : "is newer"
            let damage = survivor.image.damage.isHarmless ? "" : " But it is damaged, so \(restore) may lose less."
            return try Output.printAll("\(backup). This node \(verdict).\(damage)\n")
        }
        try Output.printAll("\(backup). It is newer than this node.\n")
        if arguments.has("ignore-backup") { return }
        throw CommandError.failed(
            "nothing was changed. \(restore) loses less, unless it reports damage. "
                + "To recover from this node anyway, add --ignore-backup")
    }

    private static func install(
        _ survivor: SurvivingNode, from disk: SystemDisk, as cluster: ClusterID?, _ directory: NewDirectory,
        _ arguments: Arguments
    ) throws -> NodeIdentity {
        let node = survivor.identity.node
        let entropy = SystemEntropy()
        let identity = NodeIdentity(
            cluster: cluster ?? ClusterID(high: entropy.next(), low: entropy.next()), node: node,
            membership: Membership(voters: [node.rawValue]))
        var target = disk
        if let path = arguments.given("to") {
            let key = try ClusterKey.read(inDirectory: disk.root)
            target = try SystemDisk(root: path)
            try NewDirectory.requireUnused(target)
            try key?.write(to: target)
        }
        try directory.write(survivor.image, to: target, as: identity, advice: adviceOnSpace)
        return identity
    }

    /// Queries the status of the other nodes and prints it. Throws if their status forbids the recovery.
    private static func checkOtherNodes(_ survivor: SurvivingNode, key: ClusterKey?, _ arguments: Arguments) throws {
        let own = survivor.identity
        let voters = survivor.voters.filter { $0 != own.node.rawValue }
        if voters.isEmpty, survivor.isDamaged { return }
        if voters.isEmpty { throw BackupError("node \(own.node) is the only node of cluster \(own.cluster); start it") }
        let selection = try ClusterSelection(arguments)
        let addresses = try selection.adminAddresses()
        // Require explicit addresses: silence at the default addresses says nothing about this cluster.
        guard arguments.has("admin") || arguments.has("context"), Set(addresses.map { "\($0)" }).count >= voters.count
        else {
            let names = voters.map { "\($0)" }.joined(separator: ", ")
            throw CommandError.usage("--admin must list the admin addresses of nodes \(names), including lost ones")
        }
        let others = OtherNodes(
            of: survivor, at: addresses, token: try key.map { AdminToken(.read, key: $0) } ?? selection.adminToken(),
            timeoutMilliseconds: try selection.timeoutMilliseconds() ?? 5_000)
        let end = "whose log ends at entry \(survivor.image.last) of term \(survivor.lastTerm)"
        try Output.printAll((["this is node \(own.node), \(end)"] + others.lines).joined(separator: "\n") + "\n")
        if !others.objections.isEmpty { throw CommandError.failed(others.objections.joined(separator: "\n")) }
    }

    private static func losses(_ state: Broker) -> String {
        var rows = [["TOPIC", "PARTITION", "KEPT OFFSETS", "MAY BE LOST"]]
        for topic in state.topics.sorted(by: { $0.name < $1.name }) {
            for (number, partition) in topic.partitions.enumerated() {
                let start = partition.logStartOffset
                let end = partition.endOffset
                // An open transaction may have been committed by entries that this node lacks. Now it will be aborted.
                let stable = partition.lastStableOffset
                let open = stable < end ? "; open transactions from \(stable) onwards" : ""
                let kept = start < end ? "\(start) to \(end - 1)" : "none"
                rows.append([topic.name.description, "\(number)", kept, "from \(end) onwards" + open])
            }
        }
        return """

            \(TextTable(rows: rows).text)
            The last change on this node is from \(CalendarTime.iso(state.clock)).
            Later changes may be lost, too: new topics, group offsets, users, ACLs and settings.

            """
    }
}

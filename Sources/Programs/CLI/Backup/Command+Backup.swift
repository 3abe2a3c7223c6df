import Glibc
import HoldfastBackup
import HoldfastBroker
import HoldfastBytes
import HoldfastCLICore
import HoldfastLogStore
import HoldfastMigration
import HoldfastNode
import HoldfastPorts
import HoldfastSystemIO

extension Command {
    static let backup = Command(
        "backup", "back up a running cluster to a directory",
        flags: [
            Flag("to", "DIR", "backup directory, empty or with earlier backups; created if missing", need: .required),
            Flag("keep", "N", "keep only the newest N backups of this cluster [all]"),
            Flag("bytes-per-second", "N", "maximum copy rate [no limit]"),
        ] + Flag.cluster,
        details: """
            The backup contains everything that a majority had acknowledged when the command started: records, topics,
            groups, transactions, users, ACLs and quotas. It is not encrypted. Requires --key-file or --token-file.

            The first working node in --admin sends the data; it does not have to be the leader. Backups are
            incremental, so run the same command every night, and again after an interruption.

            Use 'holdfast backup list' to list backups, 'holdfast verify' to check them, and 'holdfast restore' to
            create a cluster from one. For continuous backup to a bucket, set object-store on the nodes.
            """,
        examples: ["holdfast backup --to /mnt/backups --keep 7 --key-file /var/lib/holdfast/cluster.key"]
    ) { arguments throws(CommandError) in
        let path = try arguments.text("to")
        if BackupSource.isBucket(path) {
            throw .usage("--to must be a directory; for a bucket, set object-store on the nodes")
        }
        let rate =
            arguments.has("bytes-per-second")
            ? try arguments.integer("bytes-per-second", in: 1024...(1 << 40)) : nil
        let keep = arguments.has("keep") ? try arguments.integer("keep", in: 1...10_000) : .max
        let nodes = try AdminNodes(arguments)
        try namingErrors(with: path) {
            Progress.show("checking \(path)")
            let lock = try SystemDisk(root: path)
            defer { withExtendedLifetime(lock) {} }
            try Migration.requireKnownVersion(on: lock)
            let writer = try BackupWriter(try arguments.objectStore(at: path), token: SystemEntropy().next())
            var run = BackupRun(nodes, writer, bytesPerSecond: rate)
            try report(verified: try run.run(keeping: keep), in: path)
            try Output.printAll("copied \(run.copiedBytes) bytes (\(NumberText.bytes(run.copiedBytes)))\n")
            do {
                try run.recordCompletion()
            } catch {
                Console.error("warning: the cluster has not recorded this backup, and shows an older one: \(error)")
            }
        }
        return 0
    }

    /// Verifies the backups at `path` and prints the result. Returns false if `path` is no bucket and holds no backup.
    static func verifyBackup(_ path: String, _ arguments: Arguments) throws(CommandError) -> Bool {
        if !BackupSource.isBucket(path), try !holdsBackup(path) { return false }
        let source = try BackupSource(path, arguments)
        guard source.target == .newest else {
            let (point, reader) = try source.read()
            if source.isBucket, reader.problems.isEmpty {
                try namingErrors(with: path) {
                    try source.watching(reader) { try reader.checkRemoteSegments(of: point.image.state) }
                }
            }
            guard reader.problems.isEmpty else { throw .failed("\(path): the backup is damaged") }
            try Output.printAll("\(path): verified cluster \(point.cluster) at \(point.text)\n")
            return true
        }
        let branches = source.backups.timelines.flatMap { BackupCatalog($0).branches.map(\.writer) }
        if let branch = source.branch, !branches.contains(branch) {
            throw .failed("\(path): there is no branch \(branch.text); 'holdfast backup list' shows the branches")
        }
        func hasBaseBackup(_ listing: BackupListing) -> Bool { listing.baseBackups.contains { $0.manifestSize != nil } }
        let complete = source.backups.timelines.filter(hasBaseBackup)
        var isDamaged = false
        for listing in source.backups.timelines where !complete.isEmpty && !hasBaseBackup(listing) {
            // The first base backup of a large cluster may take hours.
            let dayAgo = SystemClock.wallMilliseconds - Duration.hours(24).wholeMilliseconds
            let isNew = source.backups.firstWrittenMs(of: listing.timeline) > dayAgo
            let problem = "timeline \(listing.timeline.text) has no complete base backup, so it cannot be restored"
            Console.error(isNew ? "warning: \(problem) yet" : "missing: \(problem); 'holdfast backup prune' removes it")
            isDamaged = isDamaged || !isNew
        }
        for listing in complete.isEmpty ? source.backups.timelines : complete {
            for branch in source.branches(of: listing) {
                let isIntact = try namingErrors(with: path) { try verify(listing.timeline, branch, of: source) }
                isDamaged = isDamaged || !isIntact
            }
        }
        if isDamaged { throw .failed("\(path): the backup is damaged") }
        return true
    }

    private static func verify(_ timeline: TimelineID, _ branch: WriterID?, of source: BackupSource) throws -> Bool {
        let reader = try source.backups.reader(of: timeline, branch: branch)
        let ranges = restorableRanges(of: reader.catalog)
        guard let manifest = try source.watching(reader, reader.verify), reader.problems.isEmpty else { return false }
        try Output.printAll(
            "\(source.location): complete and verified backup of cluster \(manifest.cluster), "
                + "timeline \(timeline.text)\n" + ranges)
        return true
    }

    private static func holdsBackup(_ path: String) throws(CommandError) -> Bool {
        guard let directory = opendir(path) else { return false }
        closedir(directory)
        return try namingErrors(with: path) {
            try BackupStore.exists(on: try SystemDisk(root: path, creating: false, exclusive: false))
        }
    }

    private static func report(verified manifest: BackupManifest, in path: String) throws(CommandError) {
        Progress.show(nil)
        try Output.printAll(
            "\(path): complete and verified backup of cluster \(manifest.cluster) at entry \(manifest.last.index)\n")
    }

    /// Runs `body`, and names `path` in its errors.
    static func namingErrors<Value>(with path: String, _ body: () throws -> Value) throws(CommandError) -> Value {
        do {
            return try body()
        } catch {
            throw error as? CommandError ?? .failed("\(path): \(error)")
        }
    }
}

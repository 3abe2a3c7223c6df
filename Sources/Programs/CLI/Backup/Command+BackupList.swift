import HoldfastBackup
import HoldfastBroker
import HoldfastBytes
import HoldfastCLICore
import HoldfastNode
import HoldfastObjectStorage
import HoldfastSystemIO

extension Command {
    static let backupList = Command(
        "backup list", "show what a backup can restore, and its deletions and purges",
        flags: [
            Flag("from", "BACKUP", BackupSource.locationHelp, need: .required, isOperand: true),
            BackupSource.historyFlag, Flag("limit", "N", "show the newest N deletions and purges", default: "20"),
            .json,
        ] + Flag.bucket,
        details: """
            Each cluster that has written to the backup has a history. To undo a deletion or a purge, give its
            UNTIL-ENTRY to 'holdfast restore-topic' as --until-entry. Only a bucket has the deletions and purges.
            A lowered retention is listed, too, and so is a policy that sets or lowers a limit.

            'holdfast status' shows the history of a running cluster.

            The command judges by the names and sizes of the objects. 'holdfast verify' reads them all.
            """
    ) { arguments throws(CommandError) in
        let limit = try arguments.integer("limit", in: 0...1_000_000)
        let source = try BackupSource(try arguments.text("from"), arguments, needsHistory: false)
        var documents: [JSONValue] = []
        let listings = source.backups.histories + source.backups.remnants
        for listing in listings.sorted(by: { $0.modifiedMs < $1.modifiedMs }) {
            let size = NumberText.bytes(Int64(clamping: listing.bytes))
            let firstMs = source.backups.firstWrittenMs(of: listing.history)
            var text =
                "history \(listing.history.text): \(listing.count) objects, \(size), "
                + "written from \(TimeText.iso(firstMs)) to \(TimeText.iso(listing.modifiedMs))\n"
            var branches: [JSONValue] = []
            if listing.hasOnlyClaims { text += "claim of a restore on packs; prune it once its cluster has run\n" }
            if listing.hasOnlyPacks { text += "pruned, except for packs that another history needed\n" }
            for branch in source.branches(of: listing) where !listing.hasOnlyClaims && !listing.hasOnlyPacks {
                if let branch { text += "branch \(branch.text):\n" }
                text += try namingErrors(with: source.location) {
                    let reader = try source.backups.reader(of: listing.history, branch: branch)
                    let removals = try source.watching(reader) {
                        reader.excludeTruncatedParts()
                        return try reader.removals(limit: limit)
                    }
                    branches.append(document(of: reader.catalog, branch: branch, removals))
                    return restorableRanges(of: reader.catalog) + table(of: removals)
                }
            }
            let members: [(String, JSONValue)] = [
                ("history", .string(listing.history.text)), ("objects", .integer(Int64(clamping: listing.count))),
                ("bytes", .integer(Int64(clamping: listing.bytes))), ("lastWrittenMs", .integer(listing.modifiedMs)),
                ("firstWrittenMs", .integer(firstMs)), ("branches", .array(branches)),
            ]
            documents.append(.object(members))
            if !arguments.has("json") { try Output.printAll(text + "\n") }
        }
        if arguments.has("json") { try Output.printAll(JSONValue.array(documents).encoded + "\n") }
        return 0
    }

    static let backupPrune = Command(
        "backup prune", "delete the history of a cluster that no longer runs",
        flags: [
            Flag("history", "HISTORY", "id that 'holdfast backup list' shows", need: .required, isOperand: true),
            Flag(switch: "give-up-packs", "also delete the packs that no other history names"),
            Flag(switch: "replaced", "skip the 24 hours, because the cluster has begun another history"),
            BackupSource.fromFlag, .yes,
        ] + Flag.bucket,
        details: """
            A cluster deletes only its own old objects. So the history of a lost cluster or of a drill stays until you
            run this command. It refuses a history that was written in the last 24 hours. If it is interrupted, run it
            again.

            A history may have packs: the only copy of the old records of topics with remote.storage.enable. The command
            keeps the packs that another history names, or that a restore has claimed. It refuses to delete the others,
            or the claim of a restore, without --give-up-packs.
            """
    ) { arguments throws(CommandError) in
        let source = try BackupSource(try arguments.text("from"), arguments, needsHistory: false)
        let listing = (source.backups.histories + source.backups.remnants)[0]
        let history = "history \(listing.history.text)"
        let written = "was last written \(TimeText.iso(listing.modifiedMs))"
        let isOld = listing.modifiedMs < SystemClock.wallMilliseconds - Duration.hours(24).wholeMilliseconds
        guard isOld || arguments.has("replaced") else {
            throw .failed(
                "\(history) \(written), so its cluster may still run; stop it, and wait for 24 hours. "
                    + "If that cluster has begun another history, add --replaced")
        }
        if listing.hasOnlyClaims, !arguments.has("give-up-packs") {
            throw .failed(
                "\(history) keeps packs for a restored cluster that may not have run yet. If that cluster has begun "
                    + "its own history in this bucket, or is not needed, add --give-up-packs")
        }
        func plan() throws(CommandError) -> BackupStore.Pruning {
            try namingErrors(with: source.location) { try source.backups.pruning(of: listing.history) }
        }
        let pruning = try plan()
        if pruning.deletedPacks > 0, !arguments.has("give-up-packs") {
            throw .failed(
                "\(history) has \(pruning.deletedPacks) packs with the only copy of old records. A stopped cluster "
                    + "may need them, or a backup in a directory. If none does, add --give-up-packs")
        }
        let packs =
            pruning.deletedPacks == 0
            ? "" : ", and \(pruning.deletedPacks) packs with the only copy of its topics' old records"
        try arguments.confirm("Delete \(history), which \(written)\(packs)", about: "Backup: \(source.location)")
        if pruning.deletedPacks > 0, try plan().names != pruning.names {
            throw .failed("nothing was deleted, because other packs are needed now; run the command again")
        }
        let names = pruning.names
        try namingErrors(with: source.location) {
            for start in stride(from: 0, to: names.count, by: 8) {
                Progress.show("deleting object \(start + 1) of \(names.count)")
                for deletion in names[start...].prefix(8).map(source.objects.startDelete) { try deletion.wait() }
            }
        }
        Progress.show(nil)
        try Output.printAll("deleted \(history): \(names.count) objects\n")
        if pruning.keptPacks > 0 {
            let reason = pruning.unreadable.map { "history \($0.text) has no readable base, and may need them" }
            try Output.printAll(
                "kept \(pruning.keptPacks) packs: \(reason ?? "another history or a restore needs them")\n")
        }
        return 0
    }

    /// Lines about the entries at which a history can be restored, and about what is missing.
    static func restorableRanges(of catalog: BackupCatalog) -> String {
        var lines = catalog.ranges.map {
            "restorable: entries \($0.entries.lowerBound) to \($0.entries.upperBound), "
                + "from \(TimeText.iso($0.firstMs)) to \(TimeText.iso($0.lastMs))"
        }
        if lines.isEmpty { lines = ["restorable: nothing"] }
        lines += catalog.holes.map {
            "\(reason(for: $0)): entries \($0.entries.lowerBound) to \($0.entries.upperBound)"
        }
        lines += catalog.bases.compactMap(\.missing).map { "missing: the object \($0.name(in: catalog.history))" }
        return lines.map { $0 + "\n" }.joined()
    }

    private static func reason(for hole: BackupCatalog.Hole) -> String {
        switch hole.kind {
        case .damage: "missing"
        case .gap: "never stored"
        case .unfinished: "not stored yet"
        }
    }

    static func change(of removal: Removal) -> String {
        switch removal.kind {
        case .topicDeleted: "topic deleted"
        case .queueDeleted: "queue deleted"
        case .queuePurged: "queue purged"
        case .recordsDeleted: "records deleted"
        case .retentionLowered: "retention lowered"
        case .policyLowered: "policy lowered"
        }
    }

    /// One branch of a history, for --json. `branch` is nil if the history has no fork.
    private static func document(of catalog: BackupCatalog, branch: WriterID?, _ removals: [Removal]) -> JSONValue {
        func entry(_ index: UInt64) -> JSONValue { .integer(Int64(clamping: index)) }
        func object(_ members: [(String, JSONValue)]) -> JSONValue { .object(members) }
        func span(_ entries: ClosedRange<UInt64>, _ more: [(String, JSONValue)]) -> JSONValue {
            object([("firstEntry", entry(entries.lowerBound)), ("lastEntry", entry(entries.upperBound))] + more)
        }
        let ranges = catalog.ranges.map {
            span($0.entries, [("firstMs", .integer($0.firstMs)), ("lastMs", .integer($0.lastMs))])
        }
        let holes = catalog.holes.map { span($0.entries, [("reason", .string(reason(for: $0)))]) }
        let missing = catalog.bases.compactMap(\.missing).map { JSONValue.string($0.name(in: catalog.history)) }
        let changes = removals.map {
            object([
                ("timeMs", .integer($0.timeMs)), ("entry", entry($0.entry)), ("change", .string(change(of: $0))),
                ("name", .name($0.name)), ("untilEntry", entry(max($0.entry, 1) - 1)),
            ])
        }
        return object([
            ("branch", branch.map { .string($0.text) } ?? .null), ("restorable", .array(ranges)),
            ("holes", .array(holes)), ("missingObjects", .array(missing)), ("removals", .array(changes)),
        ])
    }

    private static func table(of removals: [Removal]) -> String {
        if removals.isEmpty { return "" }
        let rows = removals.map { removal in
            let change = Self.change(of: removal)
            let before = max(removal.entry, 1) - 1
            return [TimeText.iso(removal.timeMs), "\(removal.entry)", change, removal.name.description, "\(before)"]
        }
        return TextTable(rows: [["TIME", "ENTRY", "CHANGE", "NAME", "UNTIL-ENTRY"]] + rows).text
    }
}

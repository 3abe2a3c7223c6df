import HoldfastBackup
import HoldfastBroker
import HoldfastBytes
import HoldfastCLICore
import HoldfastConfiguration
import HoldfastLogStore
import HoldfastMigration
import HoldfastNode
import HoldfastObjectStorage
import HoldfastPorts
import HoldfastSystemIO

/// Steps that `holdfast restore` and `holdfast recover` share when they write the data directory of a new cluster.
struct NewDirectory {
    static let segmentFlag = Flag("segment-bytes", "BYTES", "size of each log segment [the node's setting]")
    static let giveUpFlag = Flag(switch: "give-up-damaged", "drop damaged records and keep all others")
    static let giveUpRemoteSegmentsFlag = Flag(
        switch: "give-up-remote-segments", "also drop intact remote segments that precede lost records")
    static let giveUpAtomicityFlag = Flag(
        switch: "give-up-atomicity", "also keep committed transactions that may be incomplete")

    /// Opens the bucket of `--remote-segments-in`; nil without that flag.
    static func tieredStorageBucket(_ arguments: Arguments) throws(CommandError) -> BlockingObjectStore? {
        guard let location = arguments.given("remote-segments-in") else { return nil }
        guard BackupSource.isBucket(location) else {
            throw .usage("--remote-segments-in '\(location)' is not s3://BUCKET/PREFIX")
        }
        return try arguments.objectStore(at: location)
    }

    /// Maximum number of pending syncs. Most of them are for 8 MiB of the log.
    private static let pendingSyncs = 64

    let settings: LogStoreSettings

    init(_ arguments: Arguments) throws(CommandError) {
        let name = "segment-bytes"
        let bytes = try arguments.nodeSettings([name]) { values throws(ConfigurationError) in try values.integer(name) }
        settings = LogStoreSettings(segmentBytes: UInt64(bytes))
        do throws(SystemError) {
            // Raise the limit on open files, because a log keeps all its segments open.
            try ProcessMetrics.raiseDescriptorLimit()
        } catch {
            Console.error("the open file limit cannot be raised: \(error)")
        }
        do throws(SystemError) {
            try ProcessMetrics.tuneMemory()
        } catch {
            Console.error("warning: \(error)")
        }
    }

    static func requireUnused(_ disk: SystemDisk) throws {
        try Migration.requireKnownVersion(on: disk)
        let names = NodeIdentity.fileNames + [Node.groupDirectory]
        if try disk.list("").contains(where: { names.contains($0.name) }) || BackupStore.exists(on: disk)
            || ClusterImage.pendingIdentity(on: disk) != nil
        {
            throw CommandError.failed("\(disk.root) already contains a node or a backup; choose an empty directory")
        }
    }

    /// Prints what is damaged. Throws if needed data is lost, unless `--give-up-damaged` is set. Intact remote segments
    /// need `--give-up-remote-segments`, too, and partial transactions `--give-up-atomicity`. `advice` suggests an
    /// alternative.
    static func check(_ damage: LogDamage, _ arguments: Arguments, advice: String) throws(CommandError) {
        Progress.show(nil)
        for line in damage.lines { Console.error(line.printable) }
        if damage.needsBucket, !arguments.has("give-up-remote-segments") {
            let remedy =
                arguments.has("from") ? advice : "Specify the bucket in --remote-segments-in of 'holdfast recover'"
            throw .failed(
                "nothing was changed. The bucket may have the lost records, in the remote segment of a damaged entry. "
                    + "\(remedy). To continue without them, add --give-up-remote-segments and --give-up-damaged")
        }
        if damage.droppedRemoteSegments > 0, !arguments.has("give-up-remote-segments") {
            throw .failed(
                "nothing was changed. A partition cannot have a gap, so \(damage.droppedRemoteSegments) intact "
                    + "remote segments before the lost records would be lost, too. \(advice). A restore from the "
                    + "bucket, also with --until-entry, may keep them. To continue without them, add "
                    + "--give-up-remote-segments and --give-up-damaged")
        }
        if damage.hasPartialTransactions, !arguments.has("give-up-atomicity") {
            let backup = arguments.has("from") ? "" : ". 'holdfast restore' of an intact backup keeps them whole"
            throw .failed(
                "nothing was changed. The partial transactions can no longer be aborted\(backup). \(advice). "
                    + "To let consumers read their remaining parts, add --give-up-atomicity and --give-up-damaged")
        }
        if damage.isHarmless || arguments.has("give-up-damaged") { return }
        throw .failed("nothing was changed; add --give-up-damaged to continue without the lost data. \(advice)")
    }

    /// Lists the open Kafka transactions, which a cluster that starts from `state` aborts.
    static func warnAboutTransactions(of state: Broker) {
        for open in state.ongoingTransactions.compactMap(state.transaction(named:)) {
            let topics = Set(open.partitions.compactMap { state.name(ofTopic: $0.topic) }).sorted()
            let names = topics.isEmpty ? "none" : topics.map(\.description).joined(separator: ", ")
            Console.error(
                "warning: the new cluster will abort the open transaction '\(open.name.description.printable)', and "
                    + "fence its producer (started \(CalendarTime.iso(open.startedAt)); topics: \(names.printable))")
        }
    }

    /// Says that the log of `image` may not fit on `disk`; nil if it fits.
    func shortage(for image: ClusterImage, on disk: SystemDisk) throws -> String? {
        let needed = image.fileBytes(settings)
        let free = try disk.space().free
        if needed <= free { return nil }
        func text(_ bytes: UInt64) -> String { NumberText.bytes(Int64(clamping: bytes)) }
        return "the new log needs up to \(text(needed)) with segment-bytes \(text(settings.segmentBytes)), "
            + "and \(disk.root) has \(text(free)) free"
    }

    /// Writes the new node. It tries even if space seems short, because a file system may compress. `advice` says what
    /// to do about a full disk.
    func write(_ image: ClusterImage, to disk: SystemDisk, as identity: NodeIdentity, advice: String) throws {
        try ClusterImage.removeDraft(on: disk)
        let shortage = try shortage(for: image, on: disk)
        if let shortage { Console.error("warning: \(shortage)") }
        let draft = try SystemDraftDisk(disk, limit: Self.pendingSyncs)
        defer { Progress.show(nil) }
        do {
            try image.install(on: disk, as: identity, settings: settings, entropy: SystemEntropy(), draft: draft) {
                if $0 % 64 == 0 { Progress.show("writing entry \($0) of \(image.last)") }
            }
        } catch  where Self.isOutOfSpace(error) {
            let needed = NumberText.bytes(Int64(clamping: image.fileBytes(settings)))
            let reason = shortage ?? "the new log needs up to \(needed), and other files have taken that space"
            throw CommandError.failed("the disk is full: \(reason). \(advice)")
        }
    }

    private static func isOutOfSpace(_ error: any Error) -> Bool {
        if case LogStoreError.disk(let failure) = error { return failure.isOutOfSpace }
        return (error as? DiskError)?.isOutOfSpace == true
    }
}

import HoldfastBackup
import HoldfastBroker
import HoldfastBytes
import HoldfastCLICore
import HoldfastLogStore
import HoldfastNode
import HoldfastObjectStorage
import HoldfastPorts
import HoldfastSystemIO

/// Steps that `holdfast restore` and `holdfast recover` share when they write the data directory of a new cluster.
struct NewDirectory {
    static let segmentFlag = Flag("segment-bytes", "BYTES", "size of the log files", default: "134217728")
    static let giveUpFlag = Flag(switch: "give-up-damaged", "leave out damaged records, and keep all others")
    static let giveUpPacksFlag = Flag(switch: "give-up-packs", "also leave out intact packs before lost records")
    static let giveUpAtomicityFlag = Flag(
        switch: "give-up-atomicity", "also keep committed transactions that may lack a part")

    /// Opens the bucket of `--packs-in`; nil without that flag.
    static func packBucket(_ arguments: Arguments) throws(CommandError) -> BlockingObjectStore? {
        guard let location = arguments.given("packs-in") else { return nil }
        guard BackupSource.isBucket(location) else {
            throw .usage("--packs-in '\(location)' is not s3://BUCKET/PREFIX")
        }
        return try arguments.objectStore(at: location)
    }

    /// Maximum number of waiting syncs. Most of them are for 8 MiB of the log.
    private static let waitingSyncs = 64

    let settings: LogStoreSettings

    init(_ arguments: Arguments) throws(CommandError) {
        let bytes = try arguments.integer("segment-bytes", in: (1 << 20)...(1 << 31))
        settings = LogStoreSettings(segmentBytes: UInt64(bytes))
        do throws(SystemError) {
            // Raise the limit on open files, because a log keeps all its segments open.
            try ProcessMetrics.raiseDescriptorLimit()
        } catch {
            Console.error("the limit of open files cannot be raised: \(error)")
        }
        do throws(SystemError) {
            try ProcessMetrics.tuneMemory()
        } catch {
            Console.error("warning: \(error)")
        }
    }

    static func requireUnused(_ disk: SystemDisk) throws {
        try Node.requireKnownVersion(on: disk)
        let names = NodeIdentity.fileNames + [Node.groupDirectory]
        if try disk.list("").contains(where: { names.contains($0.name) }) || BackupStore.exists(on: disk)
            || ClusterImage.pendingIdentity(on: disk) != nil
        {
            throw CommandError.failed("\(disk.root) holds a node or a backup already; choose an empty directory")
        }
    }

    /// Prints what is damaged. Throws if needed data is lost, unless `--give-up-damaged` is set. Intact packs need
    /// `--give-up-packs`, too, and partial transactions `--give-up-atomicity`. `advice` suggests an alternative.
    static func check(_ damage: LogDamage, _ arguments: Arguments, advice: String) throws(CommandError) {
        Progress.show(nil)
        for line in damage.lines { Console.error(line.printable) }
        if damage.needsBucket, !arguments.has("give-up-packs") {
            let remedy = arguments.has("from") ? advice : "Name the bucket in --packs-in of 'holdfast recover'"
            throw .failed(
                "nothing was changed. The bucket may have the lost records, in the pack of a damaged entry. \(remedy). "
                    + "To go on without them, add --give-up-packs and --give-up-damaged")
        }
        if damage.droppedPacks > 0, !arguments.has("give-up-packs") {
            throw .failed(
                "nothing was changed. A partition cannot have a hole, so \(damage.droppedPacks) intact packs before "
                    + "the lost records would be lost, too. \(advice). A restore from the bucket, also with "
                    + "--until-entry, may keep them. To go on without them, add --give-up-packs and --give-up-damaged")
        }
        if damage.hasPartialTransactions, !arguments.has("give-up-atomicity") {
            let backup = arguments.has("from") ? "" : ". 'holdfast restore' of an intact backup keeps them whole"
            throw .failed(
                "nothing was changed. The partial transactions cannot be aborted any more\(backup). \(advice). "
                    + "To let consumers read their remaining parts, add --give-up-atomicity and --give-up-damaged")
        }
        if damage.isHarmless || arguments.has("give-up-damaged") { return }
        throw .failed("nothing was changed; add --give-up-damaged to go on without the lost data. \(advice)")
    }

    /// Lists the open Kafka transactions, which a cluster that starts from `state` aborts.
    static func warnAboutTransactions(of state: Broker) {
        for open in state.ongoingTransactions.compactMap(state.transaction(named:)) {
            let topics = Set(open.partitions.compactMap { state.name(ofTopic: $0.topic) }).sorted()
            let names = topics.isEmpty ? "none" : topics.map(\.description).joined(separator: ", ")
            Console.error(
                "warning: the new cluster aborts the open transaction '\(open.name.description.printable)', and "
                    + "fences its producer (begun \(TimeText.iso(open.startedAt)); topics: \(names.printable))")
        }
    }

    func write(_ image: ClusterImage, to disk: SystemDisk, as identity: NodeIdentity) throws {
        let draft = try SystemDraftDisk(disk, limit: Self.waitingSyncs)
        try image.install(on: disk, as: identity, settings: settings, entropy: SystemEntropy(), draft: draft) { index in
            if index % 64 == 0 { Progress.show("writing entry \(index) of \(image.last)") }
        }
        Progress.show(nil)
    }
}

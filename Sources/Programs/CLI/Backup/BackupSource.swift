import HoldfastBackup
import HoldfastBroker
import HoldfastBytes
import HoldfastCLICore
import HoldfastLogStore
import HoldfastNode
import HoldfastObjectStorage
import HoldfastPorts

extension BlockingObjectStore: WaitingStore {
    package func startDownload(_ name: String, count: Int) -> Download {
        let pending = startGet(name, count: count)
        return { try pending.wait() }
    }
}

/// A bucket or a directory with backups, and the point in it that the flags choose.
struct BackupSource {
    static let locationHelp = "s3://BUCKET/PREFIX, or a directory with backups"
    static let fromFlag = Flag("from", "BACKUP", locationHelp, need: .required)
    static let historyFlag = Flag("history", "ID", "history to use, if several clusters have written to the backup")
    static let flags =
        [
            Flag("until", "TIME", "use only the changes up to this time [all]"),
            Flag("until-entry", "N", "use only the log entries up to this one [all]"), historyFlag,
            Flag("branch", "ID", "branch to use, if clones of one cluster have written to the history"),
        ] + Flag.bucket

    let location: String
    let objects: BlockingObjectStore
    let backups: BackupStore
    let target: RestorePoint.Target
    let branch: WriterID?

    var isBucket: Bool { Self.isBucket(location) }

    static func isBucket(_ location: String) -> Bool { location.hasPrefix("s3://") }

    /// Lists the objects at `location`. Without `needsHistory`, claims or packs will do.
    init(_ location: String, _ arguments: Arguments, needsHistory: Bool = true) throws(CommandError) {
        self.location = location
        try arguments.allowOne(of: "until", "until-entry")
        if arguments.has("until-entry") {
            target = .entry(UInt64(try arguments.integer("until-entry", in: 1...(1 << 61))))
        } else {
            target = try arguments.time("until").map { .time($0) } ?? .newest
        }
        let history = arguments.given("history").flatMap { HistoryID(text: $0) }
        branch = arguments.given("branch").flatMap(WriterID.init(text:))
        for (flag, isValid) in [("history", history != nil), ("branch", branch != nil)] where !isValid {
            if let text = arguments.given(flag) { throw .usage("'\(text)' is no \(flag) of 'holdfast backup list'") }
        }
        let objects = try arguments.objectStore(at: location)
        self.objects = objects
        Progress.show("listing \(location)")
        backups = try Command.namingErrors(with: location) {
            let backups = try BackupStore(objects, only: history)
            if needsHistory || backups.remnants.isEmpty { try backups.requireHistory() }
            return backups
        }
    }

    /// Reads the cluster at the chosen point, and prints what is wrong with the backup. `copies` keeps the downloads.
    func read(copies: (any Disk)? = nil, meter: CopyMeter? = nil) throws(CommandError) -> (RestorePoint, BackupReader) {
        try Command.namingErrors(with: location) {
            let reader = try backups.reader(branch: branch, copies: copies)
            if let meter { reader.limitCopies(by: meter) }
            reader.timeText = TimeText.iso
            let point = try watching(reader) { try RestorePoint(target, from: reader) }
            if let shortfall = point.shortfall { Console.error("warning: \(shortfall)") }
            return (point, reader)
        }
    }

    /// The branches of a history that the flags allow; only nil if the history has no fork.
    func branches(of listing: BackupListing) -> [WriterID?] {
        let all: [WriterID?] = BackupCatalog(listing).branches.map(\.writer)
        if branch != nil, all.contains(branch) { return [branch] }
        return all.count > 1 ? all : [nil]
    }

    /// Shows the progress of `reader` while `body` runs. Then names the damaged and missing objects.
    func watching<Value>(_ reader: BackupReader, _ body: () throws -> Value) rethrows -> Value {
        reader.onProgress = { Progress.show("reading entry \($0) of \($1)") }
        defer {
            reader.onProgress = { _, _ in }
            Progress.show(nil)
            for problem in reader.problems { Console.error(problem) }
        }
        return try body()
    }
}

extension RestorePoint {
    /// Entry and time of the point, for the operator.
    var text: String { "entry \(last.index) of \(TimeText.iso(image.state.clock))" }
}

import HoldfastBackup
import HoldfastBroker
import HoldfastBytes
import HoldfastCLICore
import HoldfastLogStore
import HoldfastNode
import HoldfastObjectStorage
import HoldfastPorts
import HoldfastSystemIO

extension BlockingObjectStore: BlockingStore {
    package func startDownload(_ name: String, count: Int) -> Download {
        let pending = startGet(name, count: count)
        return { try pending.wait() }
    }
}

/// A bucket or a directory with backups, and the point in it that the flags choose.
struct BackupSource {
    static let locationHelp = "s3://BUCKET/PREFIX, or a directory with backups"
    static let fromFlag = Flag("from", "BACKUP", locationHelp, need: .required)
    static let timelineFlag = Flag("timeline", "ID", "timeline to use, if the backup has more than one")
    static let flags =
        [
            Flag("until", "TIME", "include only changes up to this time [all]"),
            Flag("until-entry", "N", "include only log entries up to this index [all]"), timelineFlag,
            Flag("branch", "ID", "branch to use, if clones of one cluster have written to the timeline"),
        ] + Flag.bucket

    let location: String
    let objects: BlockingObjectStore
    let backups: BackupStore
    let target: RestorePoint.Target
    let branch: WriterID?

    var isBucket: Bool { Self.isBucket(location) }

    static func isBucket(_ location: String) -> Bool { location.hasPrefix("s3://") }

    /// Lists the objects at `location`. Without `needsTimeline`, claims or remote segments will do.
    init(_ location: String, _ arguments: Arguments, needsTimeline: Bool = true) throws(CommandError) {
        self.location = location
        try arguments.allowOne(of: "until", "until-entry")
        if arguments.has("until-entry") {
            target = .entry(UInt64(try arguments.integer("until-entry", in: 1...(1 << 61))))
        } else {
            target = try arguments.time("until").map { .time($0) } ?? .newest
        }
        let timeline = arguments.given("timeline").flatMap { TimelineID(text: $0) }
        branch = arguments.given("branch").flatMap(WriterID.init(text:))
        for (flag, isValid) in [("timeline", timeline != nil), ("branch", branch != nil)] where !isValid {
            if let text = arguments.given(flag) { throw .usage("'\(text)' is not a \(flag) in 'holdfast backup list'") }
        }
        let objects = try arguments.objectStore(at: location)
        self.objects = objects
        Progress.show("listing \(location)")
        backups = try Command.namingErrors(with: location) {
            let backups = try BackupStore(objects, only: timeline)
            if needsTimeline || backups.remnants.isEmpty { try backups.requireTimeline() }
            return backups
        }
    }

    /// Reads the cluster at the chosen point, and prints what is wrong with the backup. `copies` keeps the downloads.
    func read(copies: (any Disk)? = nil, meter: CopyMeter? = nil) throws(CommandError) -> (RestorePoint, BackupReader) {
        try Command.namingErrors(with: location) {
            let reader = try backups.reader(branch: branch, copies: copies)
            if let meter { reader.limitCopies(by: meter) }
            reader.timeText = CalendarTime.iso
            let point = try watching(reader) { try RestorePoint(target, from: reader) }
            if let shortfall = point.shortfall { Console.error("warning: \(shortfall)") }
            return (point, reader)
        }
    }

    /// The branches of a timeline that the flags allow; only nil if the timeline has no fork.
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
    var text: String { "entry \(last.index) of \(CalendarTime.iso(image.state.clock))" }
}

import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts

/// Looks for live files that another program has deleted, renamed or replaced, and has the log writer rewrite them.
/// The log writer itself checks only the files that it syncs.
final class LiveFileMonitor {
    private static let checkInterval = Duration.seconds(1)
    /// Time for which a rewrite stays an alarm. The program that has deleted the files may run again.
    private static let alarmTime = Duration.minutes(5)

    private var isChecking = false
    private var failure: DiskError?
    private var lastRewrite: (path: String, alarmEnd: Int)?

    private let context: ReplicaContext
    private let storage: Storage

    /// Blocks, to open the files that the node needs only at its next start.
    init(context: ReplicaContext, storage: Storage, disk: any Disk) {
        self.context = context
        self.storage = storage
        for path in NodeIdentity.fileNames + [storage.log.newestSnapshot?.path].compactMap(\.self) {
            do { try disk.keep(path) } catch { storage.report(error, of: .fileCheck) }
        }
    }

    var problems: [DiskProblem] {
        if let failure { return [.filesMissing(failure)] }
        guard let lastRewrite, context.ticks < lastRewrite.alarmEnd else { return [] }
        return [.filesRewritten(lastRewrite.path)]
    }

    func tick() {
        guard context.isDue(every: Self.checkInterval), !isChecking else { return }
        isChecking = true
        storage.run({ !$0.missingFiles().isEmpty }, as: .fileCheck) { [unowned self] result in
            isChecking = result.value == true
            if isChecking { storage.submit([.rewriteMissingFiles]) { [unowned self] in isChecking = false } }
        }
    }

    func onRewritten(_ paths: [String], failure new: DiskError?) {
        if let new, failure == nil { context.report(.filesMissing(new)) }
        failure = new
        guard let first = paths.first else { return }
        lastRewrite = (first, context.tick(in: Self.alarmTime))
        context.metrics.rewrittenFiles += UInt64(paths.count)
        context.report(.filesRewritten(first: first, count: paths.count))
        storage.submit(storage.log.onFilesRewritten())
    }
}

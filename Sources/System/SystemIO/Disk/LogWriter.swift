import Glibc
import HoldfastBytes
import HoldfastCSystem
import HoldfastPorts
import Synchronization

/// Runs batches of disk operations in order, on the log-writer thread. Stops for good after a failure, because the
/// kernel may have dropped the data of a failed fsync, and the next fsync would then falsely succeed.
final class LogWriter {
    /// Pause before each attempt to rewrite missing files, in microseconds. A running `rm -r` should finish first.
    var rewritePause: UInt32 = 500_000
    /// Gets the result of each such attempt. Returns whether a failed one should be retried.
    var onRewritten: ([String], DiskError?) -> Bool = { _, _ in false }

    private let disk: SystemDisk
    private let metrics: DiskMetrics
    private let deleter: FileDeleter
    private let direct = DirectAppends()
    private var zeroFiller = ZeroFiller()
    private var pages: WrittenPages = WrittenPages()
    private var run: PendingWrite?
    private var lastSynced: FileLocation?
    private(set) var hasFailed = false

    /// Successive writes to one file, combined into one. A write may overlap the end of the previous one: the log fills
    /// its last page with zeros, and replaces the zeros with the next entries.
    private struct PendingWrite {
        let file: DiskFile
        let offset: UInt64
        private(set) var end: UInt64
        private(set) var pieces: [ByteSlice]
        /// Index of the first merged write in `GroupCommit.steps`. A failure is reported for that step.
        let firstStep: Int

        init(file: DiskFile, offset: UInt64, end: UInt64, pieces: [ByteSlice], firstStep: Int) {
            self.file = file
            self.offset = offset
            self.end = end
            self.pieces = pieces
            self.firstStep = firstStep
        }

        func canMerge(_ file: DiskFile, from start: UInt64, to end: UInt64) -> Bool {
            file == self.file && offset <= start && start <= self.end && self.end <= end
        }

        mutating func add(_ added: [ByteSlice], from start: UInt64, to end: UInt64) {
            var covered = Int(self.end - start)
            while covered > 0, let last = pieces.popLast() {
                if last.count > covered { pieces.append(last.slice(0, last.count - covered)) }
                covered -= min(covered, last.count)
            }
            pieces += added
            self.end = end
        }
    }

    /// Failed operation, with its position in the `GroupCommit`.
    private struct StepError: Error {
        let step: Int
        let failure: DiskError
    }

    init(disk: SystemDisk, metrics: DiskMetrics, deleter: FileDeleter) {
        self.deleter = deleter
        self.disk = disk
        self.metrics = metrics
    }

    /// Runs `batches` and returns their completions in order. If an operation fails, returns `.finished` for the
    /// complete batches, and then `.failed` for the next one.
    func execute(_ batches: [DiskBatch]) -> [DiskCompletion] {
        guard !hasFailed else { fatalError("LogWriter: work after a failure") }
        let group = GroupCommit(batches)
        metrics.batchesPerGroupCommit.record(UInt64(batches.count))
        do throws(StepError) {
            for (position, step) in group.steps.enumerated() {
                if let step { try perform(step, position) }
            }
            try finishWrite()
        } catch {
            hasFailed = true
            let finished = group.finished(before: error.step)
            let failedToken = group.batches[finished.count].token
            return finished.map { .finished(token: $0) } + [.failed(token: failedToken, error.failure)]
        }
        return group.batches.map { .finished(token: $0.token) }
    }

    /// Call this after `execute`, once its completions are on their way. Frees the pages of large appends, unless they
    /// are `kept`.
    func freePages(unless kept: Bool) {
        guard let (file, range) = pages.take(), !kept,
            case .success(let open) = Result(catching: { try disk.openFile(file, "fadvise") })
        else { return }
        holdfast_drop_pages(open.descriptor, range.lowerBound, range.upperBound - range.lowerBound)
    }

    private func perform(_ step: DiskOperation, _ position: Int) throws(StepError) {
        if case .write(let file, let offset, let pieces) = step {
            return try gather(file, offset, pieces, position)
        }
        try finishWrite()
        do throws(DiskError) {
            switch step {
            case .write: break
            case .hint(let file, let offset, let pieces): try disk.write(file, offset: offset, pieces)
            case .reclaim(let file, let range):
                direct.forget(file)
                try retryingIfMissing { () throws(DiskError) in try disk.reclaim(file, range) }
            case .sync(let file): try sync(file)
            case .rename(let from, let to):
                try retryingIfMissing { () throws(DiskError) in try disk.rename(from, to: to) }
            case .remove(let path): try deleter.discard(path)
            case .syncDirectory(let path):
                try retryingIfMissing { () throws(DiskError) in try disk.syncDirectory(path) }
            case .rewriteMissingFiles: try rewriteMissingFiles()
            case .close(let file):
                direct.forget(file)
                disk.close(file)
            }
        } catch {
            throw StepError(step: position, failure: error)
        }
    }

    private func gather(
        _ file: DiskFile, _ offset: UInt64, _ pieces: [ByteSlice], _ position: Int
    ) throws(StepError) {
        let end = offset &+ pieces.reduce(0) { $0 + UInt64($1.count) }
        if run?.canMerge(file, from: offset, to: end) == true {
            run?.add(pieces, from: offset, to: end)
            return
        }
        try finishWrite()
        run = PendingWrite(file: file, offset: offset, end: end, pieces: pieces, firstStep: position)
    }

    private func finishWrite() throws(StepError) {
        guard let write = run else { return }
        run = nil
        do throws(DiskError) {
            let file = try retryingIfMissing { () throws(DiskError) in try disk.openFile(write.file, "write") }
            if try direct.write(write.pieces, from: write.offset, to: write.end, of: write.file, file) {
                metrics.directWrites.wrappingAdd(1, ordering: .relaxed)
            } else {
                try file.write(offset: write.offset, write.pieces)
                direct.recordCachedWrite(write.pieces, from: write.offset, to: write.end, of: write.file)
                pages.onWrite(write.offset..<write.end, of: write.file)
            }
            let now = SystemClock.now
            try zeroFiller.onWrite(from: write.offset, to: write.end, of: write.file, file, at: now)
        } catch {
            throw StepError(step: write.firstStep, failure: error)
        }
        metrics.writeBytes.record(write.end &- write.offset)
    }

    private func sync(_ file: DiskFile) throws(DiskError) {
        let start = SystemClock.now
        let open = try retryingIfMissing { () throws(DiskError) in try disk.openFile(file, "fdatasync") }
        try open.flush()
        pages.onSync(of: file)
        metrics.syncTimes.record(SystemClock.now - start)
        if let lastSynced, lastSynced.file == file, lastSynced.isUnchanged { return }
        if disk.missingPath(of: file) != nil { try rewriteMissingFiles() }
        lastSynced = disk.location(of: file)
    }

    private func retryingIfMissing<Value>(_ operation: () throws(DiskError) -> Value) throws(DiskError) -> Value {
        do {
            return try operation()
        } catch {
            guard error.isMissing else { throw error }
            try rewriteMissingFiles()
            return try operation()
        }
    }

    /// Blocks until no live file is missing, so that the node acknowledges nothing meanwhile. A failure is not final
    /// here: an exit would close the descriptors, and each attempt writes new files.
    private func rewriteMissingFiles() throws(DiskError) {
        var failure: DiskError?
        var directories: Set<String> = []
        while failure != nil || !disk.missingFiles().isEmpty {
            direct.reset()
            lastSynced = nil
            usleep(rewritePause)
            var paths: [String] = []
            do throws(DiskError) {
                try disk.rewriteMissingFiles(&paths)
                // The previous attempt may have failed between a rename and its sync.
                for directory in directories { try disk.syncDirectory(directory) }
                failure = nil
            } catch {
                failure = error
                directories.formUnion(paths.map(SystemDisk.directory))
            }
            if !onRewritten(paths, failure), let failure { throw failure }
        }
    }
}

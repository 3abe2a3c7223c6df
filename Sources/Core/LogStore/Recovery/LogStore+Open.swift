import HoldfastPorts

extension LogStore {
    /// Creates an empty log in `directory`, which must be missing or empty. The first entry will follow `base`.
    package static func format(
        _ disk: any Disk, directory: String, after base: LogPoint = .zero, settings: LogStoreSettings,
        entropy: () -> UInt64
    ) throws(LogStoreError) {
        try LogDirectory(disk: disk, directory: directory).format(after: base, settings: settings, entropy: entropy)
    }

    package static func isFormatted(_ disk: any Disk, directory: String) throws(LogStoreError) -> Bool {
        try LogDirectory(disk: disk, directory: directory).isFormatted()
    }

    /// Opens a log and recovers it after a crash. Blocking. All entries of the returned log are durable.
    ///
    /// With `guessesHeaders`, a segment without a header is no error. No node may run on such a log.
    /// - Parameter mayLoseEnd: called if the end of the log cannot be read, so that entries may be lost. If it returns
    ///   true, the log is opened without them, and peers must send them again. Otherwise, `open` throws the disk error.
    package static func open(
        _ disk: any Disk, directory: String, settings: LogStoreSettings, entropy: @escaping () -> UInt64,
        formats: OwnerFormats = OwnerFormats(), guessesHeaders: Bool = false,
        mayLoseEnd: (RecoveredLog) -> Bool = { _ in true }
    ) throws(LogStoreError) -> (store: LogStore, recovered: RecoveredLog) {
        var examination = LogExamination(
            disk: disk, directory: directory, group: settings.group, usesSegmentIndexes: true)
        examination.settings = settings
        examination.guessesHeaders = guessesHeaders
        examination.formats = formats
        try examination.run()
        let statePath = directory + "/" + FileNames.state
        let stateFile = try wrapDiskError { () throws(DiskError) in try disk.open(statePath, .readWrite) }
        let store = LogStore(
            disk: disk, directory: directory, settings: settings, entropy: entropy, stateFile: stateFile,
            state: examination.state)
        var recovery = LogRecovery(of: store, examination)
        return (store, try recovery.run(mayLoseEnd: mayLoseEnd))
    }

    /// Throws if a file of the log has an unknown version. Changes nothing, and leaves other problems to `open`.
    package static func requireKnownVersions(
        _ disk: any Disk, directory: String, formats: OwnerFormats
    ) throws(LogStoreError) {
        var examination = LogExamination(disk: disk, directory: directory, group: nil, usesSegmentIndexes: true)
        examination.formats = formats
        do {
            try examination.run()
        } catch {
            if case .unknownVersion = error { throw error }
        }
    }

    /// Reads the entries from `first` on with blocking calls. `first` is at least `firstIndex`.
    package func replay(from first: UInt64) -> LogReplay {
        LogReplay(disk, directory: directory, segments: segments, from: first, through: last.index)
    }

    /// Runs `operations` at once. Blocking; only for start-up and offline tools.
    func execute(_ operations: [DiskOperation]) throws(LogStoreError) {
        try wrapDiskError { () throws(DiskError) in
            for operation in operations { try operation.run(on: disk) }
        }
    }
}

import HoldfastBytes
import HoldfastPorts

extension LogStore {
    /// Creates an empty log in `directory`, which may be missing or empty. The state file is written last: `open`
    /// refuses a directory without it, so a log that is only half created is never used. The first entry will follow
    /// `base`.
    package static func format(
        _ disk: any Disk, directory: String, after base: LogPoint = .zero, settings: LogStoreSettings,
        entropy: () -> UInt64
    ) throws(LogStoreError) {
        let salt = entropy()
        let isEmpty = try onDisk { () throws(DiskFailure) in
            if try !exists(disk, directory) { try disk.createDirectory(directory) }
            return try disk.list(directory).isEmpty
        }
        guard isEmpty else { throw .notEmpty(directory: directory) }
        try onDisk { () throws(DiskFailure) in
            let unknown = EntryIdentity(term: base.term, payloadLength: 0, payloadChecksum: 0, isKnown: false)
            let header = SegmentHeader(
                group: settings.group, first: base.index + 1, salt: salt, previousChain: base.chain,
                previous: base == .zero ? .none : unknown, epoch: 0, previousFirst: 0)
            disk.close(try createSegment(disk, directory: directory, header: header, size: settings.segmentBytes))
            var state = LogState()
            state.group = settings.group
            state.sequence = 1
            state.logStart = base.index + 1
            state.flushed = base
            let slot = state.encode()
            let block = [slot, LogState.padding]
            try disk.replace(directory + "/" + FileNames.state, with: block + block, directory: directory)
            let parent = directory.lastIndex(of: "/").map { String(directory[..<$0]) } ?? ""
            try disk.syncDirectory(parent)
        }
    }

    package static func isFormatted(_ disk: any Disk, directory: String) throws(LogStoreError) -> Bool {
        try onDisk { () throws(DiskFailure) in
            guard try exists(disk, directory) else { return false }
            return try disk.list(directory).contains { $0.name == FileNames.state }
        }
    }

    private static func exists(_ disk: any Disk, _ directory: String) throws(DiskFailure) -> Bool {
        var parent = ""
        var name = Substring(directory)
        if let slash = directory.lastIndex(of: "/") {
            parent = String(directory[..<slash])
            name = directory[directory.index(after: slash)...]
        }
        return try disk.list(parent).contains { $0.name == name && $0.isDirectory }
    }

    static func createSegment(
        _ disk: any Disk, directory: String, header: SegmentHeader, size: UInt64
    ) throws(DiskFailure) -> DiskFile {
        let path = directory + "/" + FileNames.segment(header.first)
        let file = try disk.createAnew(path + FileNames.temporarySuffix)
        do {
            try disk.preallocate(file, size: size)
            try disk.write(file, offset: 0, [header.encode()])
            try disk.sync(file)
            try disk.rename(path + FileNames.temporarySuffix, to: path)
            try disk.syncDirectory(directory)
        } catch {
            disk.close(file)
            throw error
        }
        return file
    }

    /// Opens a log and recovers it after a crash. Blocking. All entries of the returned log are durable.
    /// - Parameter mayLoseEnd: called if the end of the log cannot be read, so that entries may be lost. If it returns
    ///   true, the log is opened without them, and peers must send them again. Otherwise, `open` throws the disk error.
    package static func open(
        _ disk: any Disk, directory: String, settings: LogStoreSettings, entropy: @escaping () -> UInt64,
        formats: OwnerFormats = OwnerFormats(), mayLoseEnd: (RecoveredLog) -> Bool = { _ in true }
    ) throws(LogStoreError) -> (store: LogStore, recovered: RecoveredLog) {
        var examination = LogExamination(disk, directory: directory, group: settings.group, usesSidecars: true)
        examination.settings = settings
        examination.formats = formats
        try examination.run()
        let statePath = directory + "/" + FileNames.state
        let stateFile = try onDisk { () throws(DiskFailure) in try disk.open(statePath, .readWrite) }
        let store = LogStore(
            disk: disk, directory: directory, settings: settings, entropy: entropy, stateFile: stateFile,
            state: examination.state)
        store.noteLostWrites()
        // The state may be in the page cache only. Make it durable before removing files that it declares obsolete.
        try store.execute(store.writeState() + [.syncDirectory(directory)])
        try store.adoptSpares(examination)
        try store.adoptSegments(examination)
        try store.chooseSnapshot(&examination)
        store.flushedIndex = store.last.index
        let recovered = try store.recoveredLog(examination)
        if let failure = examination.lostEnd {
            guard mayLoseEnd(recovered) else { throw .disk(failure) }
            store.state.noteLoss()
            store.state.sequence += 1
            try store.execute(store.writeState())
        }
        try store.settle(examination)
        return (store, recovered)
    }

    /// If the machine has restarted after writes that were not synced, records in the state that entries may be lost.
    private func noteLostWrites() {
        guard state.unsyncedIn != 0, state.unsyncedIn != disk.cacheIdentity else { return }
        state.noteLoss()
        state.unsyncedIn = 0
    }

    func execute(_ operations: [DiskOperation]) throws(LogStoreError) {
        let disk = disk
        try onDisk { () throws(DiskFailure) in
            for operation in operations { try operation.run(on: disk) }
        }
    }
}

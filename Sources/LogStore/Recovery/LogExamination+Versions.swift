import HoldfastBytes
import HoldfastPorts

/// Data with a valid checksum and an unknown version comes from another build. It is not damaged, so recovery must not
/// repair, cut or remove it.
extension LogExamination {
    func requireVersion(_ known: UInt32, found: UInt32?, _ path: String) throws(LogStoreError) {
        if let found, found != known { throw .unknownVersion(path: path, field: "format version", found) }
    }

    func requireKnownKind(_ kind: UInt32?, _ path: String) throws(LogStoreError) {
        guard let kind, UInt8(exactly: kind).flatMap(EntryKind.init) == nil else { return }
        throw .unknownVersion(path: path, field: "entry kind", kind)
    }

    func checkIndexVersions(_ files: [DirectoryEntry]) throws(LogStoreError) {
        for name in files.map(\.name) {
            if FileNames.number(of: name, suffix: FileNames.sidecarSuffix) != nil { try checkSidecar(path(name)) }
            if FileNames.number(of: name, suffix: FileNames.rowsSuffix) != nil { try checkRows(path(name)) }
        }
    }

    private func checkSidecar(_ path: String) throws(LogStoreError) {
        let head = try onDisk { () throws(DiskFailure) in
            try disk.reading(path) { (file: DiskFile) throws(DiskFailure) in
                try disk.salvage(file, offset: 0, count: Sidecar.headerSize).bytes
            }
        }
        guard let head, let version = head.formatVersion(magic: Sidecar.magic, size: Sidecar.headerSize) else { return }
        try requireVersion(Sidecar.version, found: version, path)
        // The segment is not read, so its index file tells the highest kind of its entries.
        try requireKnownKind(head.uint32(at: 12), path)
    }

    private func checkRows(_ path: String) throws(LogStoreError) {
        let version = try onDisk { () throws(DiskFailure) in
            try disk.reading(path) { (file: DiskFile) throws(DiskFailure) in
                try formats.unknownRowsVersion(disk, file)
            }
        }
        if let version { throw .unknownVersion(path: path, field: "format version", version) }
    }
}

extension LogStore {
    /// Throws if a file of the log has an unknown version. Changes nothing, and leaves other problems to `open`.
    package static func requireKnownVersions(
        _ disk: any Disk, directory: String, formats: OwnerFormats
    ) throws(LogStoreError) {
        var examination = LogExamination(disk, directory: directory, group: nil, usesSidecars: true)
        examination.formats = formats
        do {
            try examination.run()
        } catch {
            if case .unknownVersion = error { throw error }
        }
    }
}

import HoldfastBytes

/// A disk that can write its *missing* files again: the `LiveFiles` that another program has deleted, renamed or
/// replaced. Their open descriptors may hold the only copy of acknowledged records.
package protocol RewritableDisk: Disk {
    /// Path at which `file` should be; nil unless the file is missing.
    func missingPath(of file: DiskFile) -> String?
    /// Creates the directories of these missing files durably.
    func prepareDirectories(for paths: [String]) throws(DiskError)
    /// Renames `copy` from `temporary` to `path`, and makes the id `file` refer to it.
    func substitute(_ copy: DiskFile, at temporary: String, for file: DiskFile, at path: String) throws(DiskError)
}

extension RewritableDisk {
    /// Writes all missing files again, durably, and adds their paths to `rewritten`. Their ids stay valid. Only the log
    /// writer may call this, so that the files do not change meanwhile.
    ///
    /// Paths are sorted, so that the state and identity files come last. After a crash in between, a node that lacks
    /// them refuses to start.
    package func rewriteMissingFiles(_ rewritten: inout [String]) throws(DiskError) {
        let missing = missingFiles().compactMap { file in missingPath(of: file).map { (file: file, path: $0) } }
        if missing.isEmpty { return }
        try prepareDirectories(for: missing.map(\.path))
        for (file, path) in missing.sorted(by: { $0.path < $1.path }) {
            let temporary = path + ".rewritten" + LiveFiles.temporarySuffix
            try removeIfPresent(temporary)
            let copy = try open(temporary, .createNew)
            defer { close(copy) }
            do {
                try copyContents(of: file, to: copy)
                // A newer snapshot may have taken the path, or the operator may have moved the file back.
                if missingPath(of: file) == path { try substitute(copy, at: temporary, for: file, at: path) }
            } catch {
                try removeIfPresent(temporary)
                throw error
            }
            rewritten.append(path)
            try removeIfPresent(temporary)
            try syncDirectory(Self.directory(of: path))
        }
    }

    package static func directory(of path: String) -> String {
        path.lastIndex(of: "/").map { String(path[..<$0]) } ?? ""
    }

    private func copyContents(of file: DiskFile, to copy: DiskFile) throws(DiskError) {
        let size = try size(file)
        let chunk = 1 << 20
        if size > 0 { try preallocate(copy, size: size) }
        for offset in stride(from: 0, to: size, by: chunk) {
            try write(copy, offset: offset, [try salvage(file, offset: offset, count: chunk).bytes])
        }
        try sync(copy)
    }
}

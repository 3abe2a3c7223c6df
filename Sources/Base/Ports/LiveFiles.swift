/// The *live files* of a disk, with the paths at which the next start expects them. A file is live while it is open for
/// writing, or after `Disk.keep`. Only the disk's own calls change this table, so it reveals changes by other programs.
package struct LiveFiles: Sendable {
    /// Suffix of unfinished and discarded files, which no start needs.
    static let temporarySuffix = ".tmp"

    private var paths: [DiskFile: String] = [:]
    private var files: [String: DiskFile] = [:]
    /// Files that are open only for this table.
    private var kept: Set<DiskFile> = []

    package init() {}

    package var all: [DiskFile] { Array(paths.keys) }

    /// Path at which `file` must be; nil if no start needs the file.
    package func path(of file: DiskFile) -> String? {
        paths[file].flatMap { $0.hasSuffix(Self.temporarySuffix) ? nil : $0 }
    }

    /// Call `forget` for the path first.
    package mutating func add(_ file: DiskFile, at path: String, isKept: Bool = false) {
        paths[file] = path
        files[path] = file
        if isKept { kept.insert(file) }
    }

    /// Forgets a file, or the files of a directory in the root. Returns the files that the caller must close.
    package mutating func forget(_ path: String) -> [DiskFile] {
        let inside = path.contains("/") ? [] : files.filter { $0.key.hasPrefix(path + "/") }.map(\.value)
        let found = files[path].map { [$0] } ?? inside
        for file in found { onClosed(file) }
        return found.filter { kept.remove($0) != nil }
    }

    package mutating func onClosed(_ file: DiskFile) {
        if let path = paths.removeValue(forKey: file) { files[path] = nil }
    }

    package mutating func onRenamed(_ from: String, to: String) {
        if let file = files.removeValue(forKey: from) { add(file, at: to) }
    }

    package mutating func onRenumbered(_ file: DiskFile, to new: DiskFile) {
        if let path = paths.removeValue(forKey: file) { add(new, at: path) }
    }
}

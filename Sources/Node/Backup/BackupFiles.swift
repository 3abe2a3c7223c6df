import Broker
import Bytes
import LogStore
import Ports

/// Reads and verifies the directory of a backup. All calls block, and none changes a file.
package struct BackupFiles {
    static let manifestName = "manifest"
    /// Name of the manifest until the backup is complete and verified.
    static let unfinishedName = "manifest.unfinished"
    static let stateName = "state"

    let disk: any Disk
    package let manifest: BackupManifest

    /// Whether the directory holds a backup, complete or not.
    package static func exists(on disk: any Disk) throws(DiskFailure) -> Bool {
        try disk.list("").contains { [manifestName, unfinishedName].contains($0.name) }
    }

    /// Reads every file, and throws at the first problem.
    package func verify() throws {
        _ = try encodedState()
        try forEachEntry { _ in }
    }

    package func image() throws -> ClusterImage {
        ClusterImage(
            state: try Broker(snapshot: try encodedState()), configuration: manifest.configuration,
            first: manifest.first, last: manifest.last.index, term: manifest.last.term,
            forEachEntry: { try forEachEntry($0) })
    }

    private func encodedState() throws -> ByteSlice {
        let bytes = try disk.wholeFile(Self.stateName)
        guard bytes.count == manifest.stateLength, CRC32C.checksum(bytes) == manifest.stateChecksum else {
            throw BackupError("the backup is damaged: the file '\(Self.stateName)' has a wrong checksum")
        }
        return bytes
    }

    /// Passes on all entries in order. They are proven to lead to the state only when the call returns.
    private func forEachEntry(_ body: (LogEntry) throws -> Void) throws {
        var next = manifest.first
        var previous: LogEntry?
        for first in try disk.list("").compactMap({ BackupPart.first(ofFile: $0.name) }) where first <= next {
            for entry in try entries(from: first) where entry.index == next && next <= manifest.last.index {
                guard previous.map({ entry.continues($0.chain) }) ?? true,
                    entry.term >= previous?.term ?? 1, entry.term <= manifest.last.term,
                    entry.index < manifest.last.index || entry.chain == manifest.last.chain
                else {
                    throw BackupError(
                        "the backup is damaged: entry \(next) in \(BackupPart.name(first)) belongs to another history")
                }
                try body(entry)
                previous = entry
                next += 1
            }
        }
        guard next > manifest.last.index else { throw BackupError("the backup is damaged: entry \(next) is missing") }
    }

    private func entries(from first: UInt64) throws -> [LogEntry] {
        do {
            return try BackupPart.decode(try disk.wholeFile(BackupPart.name(first)), first: first)
        } catch let error as DecodeError {
            throw BackupError("the backup is damaged: \(BackupPart.name(first)): \(error)")
        }
    }
}

extension BackupFiles {
    /// Opens a complete backup.
    package init(_ disk: any Disk) throws {
        guard try Self.exists(on: disk) else { throw BackupError("not a backup: there is no file 'manifest'") }
        guard try disk.has(Self.manifestName) else {
            throw BackupError("the backup is incomplete; run 'holdfast backup' with this directory again to finish it")
        }
        self.init(disk: disk, manifest: try BackupManifest(decoding: try disk.wholeFile(Self.manifestName)))
    }
}

extension Disk {
    func has(_ name: String) throws(DiskFailure) -> Bool { try list("").contains { $0.name == name } }

    func wholeFile(_ name: String) throws(DiskFailure) -> ByteSlice {
        let file = try open(name, .readOnly)
        defer { close(file) }
        return try read(file, offset: 0, count: Int(try size(file)))
    }
}

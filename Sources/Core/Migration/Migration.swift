import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastReplication

/// Converts the data directory of a node or a spool of commit 0e4bb64e, before it is opened. All calls block.
///
/// Only the identity, `term-and-vote` and the headers of snapshots are converted. The log and the state stay as they
/// are, at `ClusterLevel.migrated`, and the first leader raises that level.
///
/// 1. All new files are written beside the old ones. After a failure here, the old build can still use the directory.
/// 2. `term-and-vote` is rewritten in place, because its creation time tells a node from its copy. From then on, the
///    old build refuses the directory.
/// 3. The new files get their names. The identity comes last, so an interrupted migration is repeated.
package enum Migration {
    /// Suffix of a converted file that has not replaced its original yet.
    private static let suffix = ".migrated.tmp"
    private static let identityNames = [NodeIdentity.draftFileName] + NodeIdentity.fileNames
    /// Directories that may have a log. The second is from an interrupted restore.
    private static let logNames = [Node.groupDirectory, "new-log"]

    package static func isNeeded(on disk: any Disk) throws(DiskError) -> Bool { try !identities(on: disk).isEmpty }

    /// Throws if the directory has a format that this build can neither open nor migrate. Changes nothing.
    package static func requireKnownVersion(on disk: any Disk) throws(NodeError) {
        let isMigratable: Bool
        do { isMigratable = try isNeeded(on: disk) } catch { throw .disk(error) }
        if !isMigratable { try Node.requireKnownVersion(on: disk) }
    }

    /// Migrates the directory if necessary, and returns true if it did. Throws if it has an unknown format.
    @discardableResult package static func prepare(_ disk: any Disk) throws(NodeError) -> Bool {
        let isMigrated: Bool
        do { isMigrated = try run(on: disk) } catch { throw .migration(error) }
        try Node.requireKnownVersion(on: disk)
        return isMigrated
    }

    private static func run(on disk: any Disk) throws(DiskError) -> Bool {
        let identities = try identities(on: disk)
        if identities.isEmpty { return false }
        let logs = try logs(on: disk)
        var stateFiles: [MigratedStateFile] = []
        var snapshots: [String] = []
        do throws(DiskError) {
            for log in logs {
                guard let stateFile = try MigratedStateFile(in: log, on: disk) else { continue }
                stateFiles.append(stateFile)
                snapshots += try convertSnapshots(in: log, logStart: stateFile.logStart, on: disk)
            }
            for (name, bytes) in identities {
                try writeBeside(name, on: disk) { (file: DiskFile) throws(DiskError) in
                    try disk.write(file, offset: 0, [bytes])
                }
            }
        } catch {
            for directory in logs + [""] { try removeConverted(in: directory, on: disk) }
            throw error
        }
        for stateFile in stateFiles { try stateFile.write() }
        for path in snapshots { try disk.rename(path + suffix, to: path) }
        for log in logs { try disk.syncDirectory(log) }
        for (name, _) in identities { try disk.rename(name + suffix, to: name) }
        try disk.syncDirectory("")
        return true
    }

    /// Writes the converted form of each old snapshot beside it. Returns the paths of the originals.
    private static func convertSnapshots(in log: String, logStart: UInt64, on disk: any Disk) throws(DiskError)
        -> [String]
    {
        var converted: [String] = []
        for name in try disk.list(log).map(\.name) where name.hasSuffix(".snapshot") || name.hasSuffix(".received") {
            let path = "\(log)/\(name)"
            let old = try disk.open(path, .readOnly)
            defer { disk.close(old) }
            guard let snapshot = try MigratedSnapshot(old, on: disk, logStart: logStart) else { continue }
            try writeBeside(path, on: disk, snapshot.write)
            converted.append(path)
        }
        return converted
    }

    private static func writeBeside(_ path: String, on disk: any Disk, _ fill: (DiskFile) throws(DiskError) -> Void)
        throws(DiskError)
    {
        let file = try disk.createOrReplace(path + suffix)
        defer { disk.close(file) }
        try fill(file)
        try disk.sync(file)
    }

    private static func removeConverted(in directory: String, on disk: any Disk) throws(DiskError) {
        for entry in try disk.list(directory) where entry.name.hasSuffix(suffix) {
            try disk.remove(directory.isEmpty ? entry.name : "\(directory)/\(entry.name)")
        }
    }

    private static func logs(on disk: any Disk) throws(DiskError) -> [String] {
        try disk.list("").filter { $0.isDirectory && logNames.contains($0.name) }.map(\.name)
    }

    /// Converted contents of the identity files that have the old format; none unless the directory can be migrated.
    private static func identities(on disk: any Disk) throws(DiskError) -> [(name: String, bytes: ByteSlice)] {
        var found: [(name: String, bytes: ByteSlice)] = []
        for entry in try disk.list("") where identityNames.contains(entry.name) && !entry.isDirectory {
            let file = try disk.open(entry.name, .readOnly)
            defer { disk.close(file) }
            let old = try disk.salvage(file, offset: 0, count: Int(min(try disk.size(file), 1 << 20))).bytes
            if let new = convert(identity: old) { found.append((entry.name, new)) }
        }
        if found.isEmpty { return [] }
        // Still older builds wrote the same identity, but another `term-and-vote`.
        for log in try logs(on: disk) where try MigratedStateFile(in: log, on: disk) != nil { return found }
        return []
    }

    /// Version 9 of an intact identity of version 3. It adds `Membership.isShrinking` before the incarnation.
    private static func convert(identity old: ByteSlice) -> ByteSlice? {
        let end = old.count - 4
        guard end >= 16, old.uint32(at: 0) == 0x4846_4944, old.uint32(at: 4) == 3,
            old.uint32(at: end) == CRC32C.checksum(old.slice(0, end))
        else { return nil }
        var new = ByteWriter()
        new.bytes(old.slice(0, end - 8))
        new.patch(UInt32(9), at: 4)
        new.uint8(0)
        new.bytes(old.slice(end - 8, 8))
        new.uint32(new.withWrittenBytes { CRC32C.checksum($0) })
        return new.finish()
    }
}

extension ByteWriter {
    /// Sets the version of a file header, and the checksum of all bytes from the version on.
    mutating func sealHeader(version: UInt32) {
        patch(version, at: 8)
        patch(withWrittenBytes { CRC32C.checksum(UnsafeRawBufferPointer(rebasing: $0[8...])) }, at: 4)
    }
}

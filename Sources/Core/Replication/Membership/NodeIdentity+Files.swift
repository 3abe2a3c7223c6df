import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts

/// The identity is written once, to two files. If one file is damaged, it is written again from the other.
extension NodeIdentity {
    package static let fileNames = ["identity", "identity.copy"]
    /// Name of the temporary file with a restored identity. It is written when the new log is complete, and removed
    /// when the new log has replaced the old log.
    package static let draftFileName = "new-identity"
    private static let temporaryName = "identity.new"

    package func write(to disk: any Disk) throws(DiskError) {
        for name in Self.fileNames { try write(to: disk, as: name) }
    }

    private func write(to disk: any Disk, as name: String) throws(DiskError) {
        if try disk.list("").contains(where: { $0.name == Self.temporaryName }) { try disk.remove(Self.temporaryName) }
        let file = try disk.open(Self.temporaryName, .createNew)
        defer { disk.close(file) }
        try disk.write(file, offset: 0, [encoded()])
        try disk.sync(file)
        try disk.rename(Self.temporaryName, to: name)
        try disk.syncDirectory("")
    }

    /// Reads the identity, and writes a missing or damaged file again. Throws `.notFormatted` if neither file exists.
    package static func read(from disk: any Disk, formats: OwnerFormats) throws(NodeError) -> (
        identity: NodeIdentity, findings: [RecoveryFinding]
    ) {
        var found: NodeIdentity?
        var faults: [(name: String, fault: NodeError)] = []
        for name in fileNames {
            do {
                let identity = try read(name, from: disk)
                found = found ?? identity
            } catch {
                if case .log(.unknownVersion) = error { throw error }
                faults.append((name, error))
            }
        }
        guard let found else {
            if try DataDirectory.wrapDiskError({ () throws(DiskError) in try disk.has(draftFileName) }) {
                throw .badIdentity("'holdfast recover' or 'holdfast restore' was interrupted; run that command again")
            }
            // A disk error is reported before any other fault: the file may be readable later.
            throw faults.map(\.fault).first { if case .disk = $0 { true } else { false } } ?? faults[0].fault
        }
        if !faults.isEmpty {
            // Write nothing if the log has an unknown format version: a directory from another build must stay
            // unchanged.
            do {
                try LogStore.requireKnownVersions(disk, directory: DataDirectory.groupDirectory, formats: formats)
            } catch {
                throw .log(error)
            }
        }
        var findings: [RecoveryFinding] = []
        for (name, fault) in faults {
            do {
                try found.write(to: disk, as: name)
                findings.append(RecoveryFinding(file: name, what: "\(fault.reason); rewritten from the other copy"))
            } catch {
                // One copy is enough to start, and only a running node can free space on a full disk.
                findings.append(RecoveryFinding(file: name, what: "\(fault.reason); not rewritten: \(error)"))
            }
        }
        return (found, findings)
    }

    /// Reads one of the two files, and changes nothing.
    package static func read(_ name: String, from disk: any Disk) throws(NodeError) -> NodeIdentity {
        let bytes: ByteSlice?
        do {
            bytes = try contents(of: name, on: disk)
        } catch {
            throw .disk(error)
        }
        guard let bytes else { throw .notFormatted }
        do {
            return try NodeIdentity(decoding: bytes)
        } catch {
            if case .badValue(versionField, let version) = error {
                throw .log(.unknownVersion(path: name, field: "format version", UInt32(version)))
            }
            throw .badIdentity(error.description)
        }
    }

    private static func contents(of name: String, on disk: any Disk) throws(DiskError) -> ByteSlice? {
        guard try disk.list("").contains(where: { $0.name == name }) else { return nil }
        let file = try disk.open(name, .readOnly)
        defer { disk.close(file) }
        return try disk.read(file, offset: 0, count: Int(min(try disk.size(file), 1 << 20)))
    }
}

extension NodeError {
    fileprivate var reason: String {
        switch self {
        case .notFormatted: "missing"
        case .badIdentity(let what): what
        case .disk(let failure): failure.description
        default: description
        }
    }
}

extension Disk {
    package func has(_ name: String) throws(DiskError) -> Bool { try list("").contains { $0.name == name } }
}

import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastRaft

/// The file that lets an automatic bootstrap continue after a crash. All functions block.
/// Byte layout: CRC-32C of the rest, ticket u64, and the plan if there is one.
package struct BootstrapFile {
    private static let name = "first-start"
    /// Beginnings of the names that a node or a restore creates. Other names, such as lost+found, do not count.
    private static let nodePrefixes = ["identity", "group-", "new-"]

    /// Random id of the empty directory; 0 once a node may have run on it.
    package private(set) var ticket: UInt64
    /// Plan with which formatting has begun.
    private var plan: FormatPlan?

    /// Gives an empty directory its ticket, and undoes an interrupted `format`. Returns nil and changes nothing if the
    /// directory has any other data of a node, even without an identity.
    package static func prepare(_ disk: any Disk, entropy: any Entropy) throws(DiskError) -> BootstrapFile? {
        var names = try disk.list("").map(\.name).filter { nodePrefixes.contains(where: $0.hasPrefix) }
        var file = try read(disk) ?? BootstrapFile(ticket: 0)
        let log = Node.groupDirectory
        if file.ticket != 0, file.plan != nil, names.allSatisfy([log, "identity.new"].contains) {
            if names.contains(log) {
                for entry in try disk.list(log) { try disk.remove(log + "/" + entry.name) }
                try disk.syncDirectory(log)
            }
            while let name = names.popLast() { try disk.remove(name) }
            try disk.syncDirectory("")
        }
        guard names.isEmpty else { return nil }
        while file.ticket == 0 { file.ticket = entropy.next() }
        file.plan = nil
        try file.write(to: disk)
        return file
    }

    package func format(
        _ disk: any Disk, node: NodeID, plan: FormatPlan, settings: LogStoreSettings, entropy: any Entropy
    ) throws(NodeError) {
        do { try BootstrapFile(ticket: ticket, plan: plan).write(to: disk) } catch { throw .disk(error) }
        let initialVoters = Membership(voters: plan.initialVoters.keys.map(\.rawValue).sorted())
        let identity = NodeIdentity(cluster: plan.cluster, node: node, membership: initialVoters)
        try DataDirectory.format(disk, identity: identity, settings: settings, entropy: entropy)
    }

    /// Voids the ticket of a formatted directory. Call it before the node runs: a directory that loses its log later
    /// must not be an initial voter again. Returns the plan of the directory; nil if an operator has formatted it.
    package static func finish(_ disk: any Disk, cluster: ClusterID) throws(DiskError) -> FormatPlan? {
        let file = try read(disk)
        if let file, file.ticket != 0 { try BootstrapFile(ticket: 0, plan: file.plan).write(to: disk) }
        // A killed process may have replaced the file without making that durable.
        if file != nil { try disk.syncDirectory("") }
        return file?.plan?.cluster == cluster ? file?.plan : nil
    }

    private func write(to disk: any Disk) throws(DiskError) {
        var head = ByteWriter()
        var body = ByteWriter()
        body.uint64(ticket)
        plan?.encode(into: &body)
        head.uint32(body.withWrittenBytes { CRC32C.checksum($0) })
        try disk.replace(Self.name, with: [head.finish(), body.finish()], directory: "")
    }

    /// Returns nil for a missing or damaged file. That is safe: a directory without its ticket bootstraps nothing
    /// twice.
    private static func read(_ disk: any Disk) throws(DiskError) -> BootstrapFile? {
        guard try disk.list("").contains(where: { $0.name == name }) else { return nil }
        let file = try disk.open(name, .readOnly)
        defer { disk.close(file) }
        let bytes = try disk.read(file, offset: 0, count: Int(min(try disk.size(file), 1 << 20)))
        do throws(DecodeError) {
            var reader = ByteReader(bytes)
            guard try reader.uint32() == CRC32C.checksum(bytes.dropFirst(4)) else { return nil }
            let ticket = try reader.uint64()
            return BootstrapFile(ticket: ticket, plan: reader.isAtEnd ? nil : try FormatPlan(reading: &reader))
        } catch {
            return nil
        }
    }
}

import HoldfastBackup
import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastMigration
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastSystemIO
import Synchronization

/// The file `spool.json`, which marks a data directory as a spool's. It stores the cluster's id, and the name that each
/// route uses in the cluster. Every change is on disk when the call returns. Callable from any thread.
package final class SpoolFile: Sendable {
    private static let fileName = "spool.json"
    private static let clusterMember = "cluster"

    private let disk: any Disk
    private let accepted: ClusterID?
    private let members: Mutex<[String: String]>

    /// Creates and formats the data directory if necessary. Refuses the directory of a cluster node, because a spool
    /// deletes every record that it has delivered.
    static func prepare(_ path: String, segmentBytes: Int) throws {
        let disk = try SystemDisk(root: path)
        let isSpool = try disk.has(fileName)
        do {
            if isSpool { try Migration.prepare(disk) } else { try Migration.requireKnownVersion(on: disk) }
        } catch {
            throw SpoolError("\(path): \(error)")
        }
        try ClusterImage.finishInterrupted(on: disk)
        let names = try disk.list("").map(\.name)
        let isFormatted = names.contains { NodeIdentity.fileNames.contains($0) || $0 == Node.groupDirectory }
        if !isSpool {
            if isFormatted { throw SpoolError("\(path) belongs to a node of a cluster; choose another directory") }
            try create(on: disk)
        }
        if isFormatted { return }
        try ClusterKey.random().write(to: disk)
        let cluster = ClusterID(high: SystemEntropy().next(), low: SystemEntropy().next())
        try DataDirectory.format(
            disk, identity: NodeIdentity(cluster: cluster, node: NodeID(1), membership: Membership(voters: [1])),
            settings: LogStoreSettings(segmentBytes: UInt64(segmentBytes)), entropy: SystemEntropy())
    }

    package static func create(on disk: any Disk) throws {
        try disk.replace(fileName, with: [ByteSlice(utf8: "{}\n")], directory: "")
    }

    /// Reads the file. `accepted` is the id of a cluster that may replace the stored cluster.
    package init(_ disk: any Disk, _ accepted: ClusterID?) throws {
        self.disk = disk
        self.accepted = accepted
        let file = try disk.open(Self.fileName, .readOnly)
        defer { disk.close(file) }
        let text = try disk.read(file, offset: 0, count: Int(try disk.size(file))).text
        var found: [String: String] = [:]
        do {
            guard case .object(let members) = try JSONValue(parsing: text) else { throw SpoolError("no object") }
            for (name, value) in members { found[name.description] = value.text }
        } catch {
            throw SpoolError(
                "\(Self.fileName) in the data directory is damaged: \(error). Replace its contents with {}; the "
                    + "records of the last transaction may then arrive twice")
        }
        members = Mutex(found)
    }

    /// Id of the cluster that the spool delivers to; nil until it has reached one.
    var cluster: String? { members.withLock { $0[Self.clusterMember] } }

    /// Throws unless the spool may deliver to the cluster `id`. Stores the id if it is the first, or was accepted.
    func require(cluster id: String) throws {
        let known = cluster
        if known == id { return }
        if let known, id != accepted.map({ "\($0)" }) {
            throw SpoolError(
                "the cluster has the id \(id), but this spool has delivered to \(known). If the new cluster "
                    + "replaces the old one, start the spool with --accept-cluster \(id)", isOutage: false)
        }
        try set(Self.clusterMember, id)
    }

    /// Names that the routes use in the cluster, sorted.
    var names: [String] { members.withLock { $0.filter { $0.key != Self.clusterMember }.values.sorted() } }

    /// Name that the route uses in the cluster, as its transactional id and for the topic or queue with its progress.
    /// Nil until `rename` has been called.
    func name(of route: Route) -> String? { members.withLock { $0["\(route)"] } }

    /// Gives the route a name that the cluster has never seen, and returns it.
    func rename(_ route: Route, random: () -> UInt64) throws -> String {
        let name = "\(TopicName.forwarderPrefix)\(ClusterID(high: random(), low: random()))"
        try set("\(route)", name)
        return name
    }

    private func set(_ name: String, _ value: String) throws {
        try members.withLock { members in
            var changed = members
            changed[name] = value
            let document = JSONValue.object(changed.sorted { $0.key < $1.key }.map { ($0.key, .string($0.value)) })
            try disk.replace(Self.fileName, with: [ByteSlice(utf8: document.encoded + "\n")], directory: "")
            members = changed
        }
    }
}

import Glibc
import HoldfastCLICore
import HoldfastConfiguration
import HoldfastLogStore
import HoldfastMigration
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastSystemIO

extension Command {
    static let format = Command(
        "format", "initialize the data directory of a new node",
        flags: [
            Flag("config", "FILE", "configuration file of the node; replaces --data, --node-id and --peers"),
            Flag("data", "DIR", "data directory; created if missing, but its parent must exist"),
            Flag(
                "cluster-id", "UUID", "cluster id, the same on all nodes; generate one with 'uuidgen'",
                need: .required),
            Flag("node-id", "N", "unique id of this node"),
            Flag("peers", "1=HOST:PORT,...", "addresses of all nodes of a new cluster, including this one"),
            Flag(switch: "join", "join a running cluster; use instead of --peers"),
            Flag("key-file", "FILE", "cluster key to copy: cluster.key of another node [HOLDFAST_KEY_FILE]"),
            Flag("segment-bytes", "BYTES", "size of the first log segment", default: "134217728"),
        ],
        details: """
            Run this once per node, before the first 'holdfast serve', as the user that runs the node. A directory that
            is already formatted is left unchanged.

            All nodes need the same cluster key. Format the first node without --key-file to create DIR/cluster.key, and
            copy that file to the others. If all --peers are loopback addresses, the key is taken from a sibling of DIR
            that has the same cluster id and is owned by you.

            Never use --peers to reformat a node that has lost its data, because the other nodes rely on what it had
            stored. Replace it instead: stop it and move its data aside. With auto-format, start it with an empty
            directory, and it joins by itself. Otherwise:
              1. 'holdfast cluster remove' removes the node from the cluster.
              2. 'holdfast format --join --key-file FILE' initializes an empty directory.
              3. 'holdfast serve' starts the node.
              4. 'holdfast cluster add' adds it again, with --learner for a standby. It then copies all data.
            """,
        examples: [#"holdfast format --config /etc/holdfast/holdfast.conf --cluster-id "$CLUSTER_ID""#]
    ) { typed throws(CommandError) in
        let arguments = try addingConfiguration(to: typed)
        let path = try arguments.text("data")
        let (identity, peers) = try identity(arguments, cluster: try clusterID(arguments))
        let segmentBytes = try arguments.integer("segment-bytes", in: (1 << 20)...(1 << 31))
        let given = try givenKey(arguments)
        var origin = ""
        Progress.show("formatting \(path)")
        do {
            let disk = try SystemDisk(root: path)
            try Migration.requireKnownVersion(on: disk)
            // Write the key first, so that a crash cannot leave a formatted node without a key.
            let names = NodeIdentity.fileNames + [Node.groupDirectory]
            if try !disk.list("").contains(where: { names.contains($0.name) }) {
                let chosen = try given ?? defaultKey(path, identity.cluster, peers)
                try chosen.key.write(to: disk)
                origin = chosen.origin
            }
            try DataDirectory.format(
                disk, identity: identity, settings: LogStoreSettings(segmentBytes: UInt64(segmentBytes)),
                entropy: SystemEntropy())
        } catch let failure as CommandError {
            throw failure
        } catch let fault as NodeError {
            guard case .badIdentity(let reason) = fault else { throw .failed("\(path): \(fault)") }
            throw .failed("\(path): \(reason)")
        } catch {
            throw .failed("\(path): \(error)")
        }
        try Output.printAll("formatted \(path) for node \(identity.node) of cluster \(identity.cluster)\n\(origin)\n")
        warnAboutOtherOwner(path)
        return 0
    }

    /// Adds the flags for which the file in `--config` has a value. Flags on the command line win.
    private static func addingConfiguration(to arguments: Arguments) throws(CommandError) -> Arguments {
        guard let file = arguments.given("config") else { return arguments }
        var words: [String] = []
        do throws(ConfigurationError) {
            let values = try SettingValues(
                arguments: ["--config", file], environment: [:], readFile: readConfiguration)
            let names = ["data", "node-id", "segment-bytes"] + (arguments.has("join") ? [] : ["peers"])
            for name in names where !arguments.has(name) {
                guard let value = try values.optionalText(name) else {
                    throw ConfigurationError("\(file) does not set \(name)")
                }
                words += ["--\(name)", value]
            }
        } catch {
            throw .usage(error.description)
        }
        return try Arguments(words + arguments.words, for: format)
    }

    /// Warns if the directory belongs to another user. A node run by that user could not open the new files.
    private static func warnAboutOtherOwner(_ path: String) {
        var details = stat()
        guard stat(path, &details) == 0, details.st_uid != 0, details.st_uid != geteuid() else { return }
        Console.error(
            "warning: \(path) belongs to a different user than the new files; if that user runs the node, run: "
                + "chown -R \(details.st_uid):\(details.st_gid) \(path)")
    }

    /// Key for a new node, and a sentence that tells the user where it comes from.
    typealias ChosenKey = (key: ClusterKey, origin: String)

    static func givenKey(_ arguments: Arguments) throws(CommandError) -> ChosenKey? {
        let variable = Environment.variables[ClusterSelection.variable("key-file")].flatMap { $0.isEmpty ? nil : $0 }
        if let file = arguments.given("key-file") ?? variable {
            return (try KeyFile.read(file), "copied the cluster key from \(file)")
        }
        if arguments.has("join") { throw .usage("--join needs --key-file: a copy of cluster.key of a running node") }
        return nil
    }

    static func defaultKey(_ path: String, _ cluster: ClusterID, _ peers: [Address]) throws -> ChosenKey {
        let own = path + "/" + ClusterKey.fileName
        if let key = try ClusterKey.read(inDirectory: path) { return (key, "kept the cluster key in \(own)") }
        let isLocal = peers.allSatisfy { isLoopbackAddress($0.host) }
        if isLocal, let file = try KeyFile.ofSibling(of: path, cluster: cluster) {
            return (try KeyFile.read(file), "copied the cluster key from \(file), which belongs to the same cluster")
        }
        return (.random(), "created the cluster key \(own); give all other nodes a copy of it (--key-file)")
    }

    static func clusterID(_ arguments: Arguments) throws(CommandError) -> ClusterID {
        let text = try arguments.text("cluster-id")
        guard let cluster = ClusterID(text) else {
            throw .usage("--cluster-id '\(text)' is not a UUID (32 hexadecimal digits)")
        }
        return cluster
    }

    /// Identity of the new node, and the addresses in `--peers`.
    static func identity(
        _ arguments: Arguments, cluster: ClusterID
    ) throws(CommandError) -> (NodeIdentity, [Address]) {
        let node = NodeID(UInt32(try arguments.integer("node-id", in: 1...Int(Int32.max))))
        if arguments.has("join") {
            if arguments.has("peers") { throw .usage("give --join or --peers, not both") }
            return (NodeIdentity(cluster: cluster, node: node, membership: Membership(voters: [])), [])
        }
        let peers: [NodeID: Address]
        do {
            peers = try SettingValues.parseAddresses(try arguments.text("peers"), setting: "--peers")
        } catch let error as ConfigurationError {
            throw .usage(error.description)
        } catch let error as CommandError {
            throw error
        } catch {
            throw .failed("\(error)")
        }
        guard peers[node] != nil else { throw .usage("--peers does not list node \(node) itself") }
        let membership = Membership(voters: peers.keys.map(\.rawValue).sorted())
        return (NodeIdentity(cluster: cluster, node: node, membership: membership), Array(peers.values))
    }
}

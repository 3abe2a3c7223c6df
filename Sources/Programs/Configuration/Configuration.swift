import Glibc
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastObjectStorage
import HoldfastPorts
import HoldfastSystemIO

/// Invalid setting; the text names the setting and, for a file, the line.
package struct ConfigurationError: Error, CustomStringConvertible {
    package let description: String
    package init(_ description: String) { self.description = description }
}

/// Checked values of all settings of `holdfast serve`.
package struct Configuration: Sendable {
    package var data: String
    package var node: NodeID
    /// Setting `auto-format`.
    package var formatsItself: Bool
    package var rack: String
    package var peerListen: Address
    package var peers: [NodeID: Address]
    package var adminListen: Address
    package var trust: TrustConfiguration
    /// Setting `object-store`, with the settings of its client; nil if it is not set.
    package var bucket: BucketSettings?
    /// Whether `object-store` is `off`: the operator has ended the continuous backup on purpose.
    package var isBucketOff = false
    package var backup: BackupSettings
    /// Nil without the setting `shards`.
    let shards: ShardConfiguration?
    /// Setting `remote-segment-bytes`: the least size of a remote segment, in bytes. The largest is twice that.
    var remoteSegmentBytes: Int
    package var queuesInMetrics: Int
    package var topicsInMetrics: Int
    package var groupsInMetrics: Int
    /// Time after the last lost or refused message at which its alarm ends.
    package var lossAlarmTime: Duration
    /// Age of the last backup that raises an alarm, in hours; 0 if no backups are expected.
    package var backupHours: Int
    package var defaultPartitions: Int
    package var tasks: LeaderTaskSettings
    /// Age at which an open Kafka transaction raises an alarm.
    package var transactionAlarm: Duration
    package var rewriteCheckInterval: Duration
    let memory: MemoryBudget
    package var dedupBytes: Int
    package var commitTarget: Duration
    /// Nil if the number follows from the cores.
    package var receiverThreads: Int?
    package var maximumRequestBytes: Int
    package var arrivingRequestBytes: Int
    package var maximumConnections: Int
    /// Maximum number of client connections from one address; nil for half of the limit of one port.
    package var connectionsPerHost: Int?
    package var idleMilliseconds: Int
    package var unreadResponseBytes: Int
    package var segmentBytes: Int
    package var minimumFreeBytes: Int
    package var maximumHeldBytes: Int
    /// Whether the data directory may be on `VolatileStorage` without an alarm.
    package var allowsVolatileData: Bool
    package var cacheBytes: Int
    package var snapshotBytes: Int
    /// Path of the `CutFile`; nil if the links of this node cannot be cut.
    package var cutFile: String?
    package var electionMilliseconds: Int
    package var heartbeatMilliseconds: Int
    package var logLevel: LogLevel
    /// Maximum size of the log in bytes if this node runs as a spool (a store-and-forward node); otherwise nil.
    package var spoolBytes: Int?
    /// Whether a spool may discard damaged records that it has not delivered yet (`--give-up-damaged`).
    package var givesUpDamage = false
    /// Whether a spool may deliver the rest of a transaction that has lost records (`--give-up-atomicity`).
    package var givesUpAtomicity = false
    /// Whether SIGHUP stops the node, so that it exits with its terminal. Otherwise it reloads the certificates.
    package var stopsAtHangup = false
    /// Whether callers on other machines, like local ones, read messages without a token while no client is checked.
    package var showsMessagesToAll = false
    package var access: AccessConfiguration
    package var management: ManagementConfiguration

    package init(_ given: SettingValues) throws(ConfigurationError) {
        data = try given.text("data")
        node = try Self.nodeID(given)
        peers = try given.addresses("peers")
        let values = try given.withDerivedDefaults(peer: peers[node])
        formatsItself = try values.boolean("auto-format")
        peerListen = try values.address("peer-listen")
        adminListen = try values.address("admin-listen")
        trust = try TrustConfiguration(values)
        bucket = try Self.bucket(values)
        isBucketOff = try values.optionalText("object-store") == "off"
        backup = try BackupSettings(values)
        shards = try ShardConfiguration(values, adminListen: adminListen)
        remoteSegmentBytes = try values.integer("remote-segment-bytes")
        queuesInMetrics = try values.integer("metrics-max-queues")
        topicsInMetrics = try values.integer("metrics-max-topics")
        groupsInMetrics = try values.integer("metrics-max-groups")
        lossAlarmTime = .milliseconds(try values.integer("loss-alarm-ms"))
        backupHours = try values.integer("backup-max-age-hours")
        rack = try values.optionalText("rack") ?? ""
        guard rack.utf8.count <= 255 else { throw ConfigurationError("rack is longer than 255 bytes") }
        defaultPartitions = try values.integer("default-partitions")
        tasks = try LeaderTaskSettings(values)
        transactionAlarm = .milliseconds(try values.integer("transaction-alarm-ms"))
        rewriteCheckInterval = .milliseconds(try values.integer("rewrite-check-ms"))
        memory = try MemoryBudget(values)
        dedupBytes = try memory.limit("dedup-bytes", of: values)
        commitTarget = .milliseconds(try values.integer("commit-target-ms"))
        receiverThreads = values.isGiven("receiver-threads") ? try values.integer("receiver-threads") : nil
        maximumRequestBytes = try values.integer("max-request-bytes")
        arrivingRequestBytes = try memory.limit("arriving-request-bytes", of: values)
        maximumConnections = try values.integer("max-connections")
        if try values.optionalText("max-connections-per-host") != nil {
            connectionsPerHost = try values.integer("max-connections-per-host")
        }
        idleMilliseconds = try values.integer("connections-max-idle-ms")
        unreadResponseBytes = try memory.limit("unread-answer-bytes", of: values)
        segmentBytes = try values.integer("segment-bytes")
        minimumFreeBytes = try values.integer("min-free-bytes", default: 3 * segmentBytes)
        maximumHeldBytes = try values.integer("max-held-bytes", default: 4 * segmentBytes)
        allowsVolatileData = try values.boolean("allow-volatile-data")
        cacheBytes = try values.integer("cache-bytes")
        snapshotBytes = try values.integer("snapshot-bytes")
        cutFile = try values.optionalText("unsafe-cut-file")
        electionMilliseconds = try values.integer("election-ms")
        heartbeatMilliseconds = try values.integer("heartbeat-ms")
        let level = try values.text("log-level")
        guard let parsed = LogLevel(named: level) else {
            throw ConfigurationError("log-level '\(level)' is not debug, info, warn or error")
        }
        logLevel = parsed
        access = try AccessConfiguration(values)
        let needsAuthentication = access.checksClients || !access.anonymousReads.includesAll(isLocal: true)
        management = try ManagementConfiguration(values, needsAuthentication: needsAuthentication)
        try checkConsistency()
        if try values.boolean("require-tls") { try checkThatAllPortsRequireTLS() }
    }

    private static func nodeID(_ values: SettingValues) throws(ConfigurationError) -> NodeID {
        guard try values.boolean("id-from-hostname") else {
            return NodeID(UInt32(try values.integer("node-id")))
        }
        if values.isGiven("node-id") { throw ConfigurationError("give node-id or id-from-hostname, not both") }
        var bytes = [UInt8](repeating: 0, count: 256)
        guard gethostname(&bytes, 255) == 0 else { throw ConfigurationError("the host name cannot be read") }
        let host = String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
        let words = host.prefix { $0 != "." }.split(separator: "-", omittingEmptySubsequences: false)
        guard let number = words.dropFirst().last.flatMap({ UInt32($0) }), number < Int32.max else {
            throw ConfigurationError("id-from-hostname: the host name '\(host)' is not NAME-N, such as holdfast-0")
        }
        return NodeID(number + 1)
    }

    private func checkConsistency() throws(ConfigurationError) {
        guard heartbeatMilliseconds * 3 <= electionMilliseconds else {
            throw ConfigurationError(
                "heartbeat-ms \(heartbeatMilliseconds) must be at most a third of election-ms \(electionMilliseconds)")
        }
        guard peers[node] != nil else {
            throw ConfigurationError("peers does not list this node, \(node)")
        }
        guard cutFile == nil || isLoopbackAddress(peerListen.host) else {
            throw ConfigurationError(
                "unsafe-cut-file is only for a cluster on one machine, but peer-listen is \(peerListen); remove it")
        }
        guard maximumRequestBytes <= segmentBytes else {
            throw ConfigurationError(
                "max-request-bytes \(maximumRequestBytes) must not exceed segment-bytes \(segmentBytes)")
        }
        // Free space falls by a whole segment at a time, and the critical threshold of the reserve is 9/16 of the
        // watermark.
        let leastFreeBytes = segmentBytes * 5 / 2
        guard minimumFreeBytes == 0 || minimumFreeBytes >= leastFreeBytes else {
            throw ConfigurationError(
                "min-free-bytes \(minimumFreeBytes) leaves a nearly full disk no room to reclaim space; "
                    + "set at least \(leastFreeBytes), or lower segment-bytes")
        }
    }
}

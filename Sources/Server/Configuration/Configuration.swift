import HoldfastBroker
import HoldfastKafkaGateway
import HoldfastNode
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
    package var kafkaListen: Address
    /// Address at which Kafka clients are told to connect.
    package var kafkaAdvertise: Address
    package var rack: String
    package var peerListen: Address
    package var peers: [NodeID: Address]
    package var adminListen: Address
    var trust: TrustConfiguration
    var queuesInMetrics: Int
    var topicsInMetrics: Int
    var groupsInMetrics: Int
    package var autoCreateTopics: Bool
    package var defaultPartitions: Int
    package var groups: GroupSettings
    package var transactions = TransactionSettings()
    package var duties: DutySettings
    package var publishesOffsets: Bool
    package var rewriteCheckMilliseconds: Int
    package var maximumRequestBytes: Int
    package var maximumQueueMessageBytes: Int
    package var arrivingRequestBytes: Int
    package var maximumConnections: Int
    /// Most client connections from one address; nil for half of what one port takes.
    package var connectionsPerHost: Int?
    package var idleMilliseconds: Int
    package var unreadAnswerBytes: Int
    package var hasPlainListener: Bool
    package var segmentBytes: Int
    package var minimumFreeBytes: Int
    package var cacheBytes: Int
    package var snapshotBytes: Int
    package var levels: ClosedRange<ClusterLevel>
    package var electionMilliseconds: Int
    package var heartbeatMilliseconds: Int
    package var logLevel: LogLevel
    package var firstBrokerID: Int
    /// Largest size of the log in bytes, if this node is the store of a spool; otherwise nil.
    var spoolBytes: Int?
    /// Whether a spool leaves out damaged records that it has not delivered.
    package var givesUpDamage = false
    package var access: AccessConfiguration

    package init(_ values: SettingValues) throws(ConfigurationError) {
        data = try values.text("data")
        node = NodeID(UInt32(try values.integer("node-id", in: 1...Int(Int32.max))))
        kafkaListen = try values.address("kafka-listen")
        peerListen = try values.address("peer-listen")
        adminListen = try values.address("admin-listen")
        peers = try values.addresses("peers")
        trust = try TrustConfiguration(values)
        queuesInMetrics = try values.integer("metrics-max-queues", in: 0...10_000)
        topicsInMetrics = try values.integer("metrics-max-topics", in: 0...10_000)
        groupsInMetrics = try values.integer("metrics-max-groups", in: 0...10_000)
        let advertised = try values.optionalAddress("kafka-advertise")
        kafkaAdvertise = try Self.reachable(advertised ?? kafkaListen)
        rack = try values.optionalText("rack") ?? ""
        guard rack.utf8.count <= 255 else { throw ConfigurationError("rack is longer than 255 bytes") }
        autoCreateTopics = try values.boolean("auto-create-topics")
        defaultPartitions = try values.integer("default-partitions", in: 1...10_000)
        groups = try GroupSettings(values)
        transactions.maximumTimeoutMilliseconds =
            Int32(try values.integer("transaction-max-timeout-ms", in: 1...Int(Int32.max)))
        duties = try DutySettings(values)
        rewriteCheckMilliseconds = try values.integer("rewrite-check-ms", in: 100...86_400_000)
        publishesOffsets = try values.boolean("offsets-topic")
        maximumRequestBytes = try values.integer("max-request-bytes", in: 1024...(1 << 30))
        maximumQueueMessageBytes = try values.integer("amqp-max-message-bytes", in: 1024...(32 << 20))
        arrivingRequestBytes = try values.integer("arriving-request-bytes", in: (1 << 20)...(1 << 40))
        maximumConnections = try values.integer("max-connections", in: 1...1_000_000)
        if try values.optionalText("max-connections-per-host") != nil {
            connectionsPerHost = try values.integer("max-connections-per-host", in: 1...1_000_000)
        }
        idleMilliseconds = try values.integer("connections-max-idle-ms", in: 1000...(1 << 40))
        unreadAnswerBytes = try values.integer("unread-answer-bytes", in: (1 << 20)...(1 << 40))
        hasPlainListener = try values.boolean("plain-listener")
        segmentBytes = try values.integer("segment-bytes", in: (1 << 20)...(1 << 31))
        minimumFreeBytes = try values.integer("min-free-bytes", in: 0...(1 << 60), default: 2 * segmentBytes)
        cacheBytes = try values.integer("cache-bytes", in: 0...(1 << 40))
        snapshotBytes = try values.integer("snapshot-bytes", in: (1 << 20)...(1 << 40))
        let (lowest, highest) = (ClusterLevel.supported.lowerBound, ClusterLevel.supported.upperBound)
        let limit = try values.integer("max-cluster-level", in: Int(lowest.rawValue)...Int(highest.rawValue))
        levels = lowest...ClusterLevel(rawValue: UInt16(limit))
        electionMilliseconds = try values.integer("election-ms", in: 50...60_000)
        heartbeatMilliseconds = try values.integer("heartbeat-ms", in: 10...10_000)
        let level = try values.text("log-level")
        guard let parsed = LogLevel(named: level) else {
            throw ConfigurationError("log-level '\(level)' is not debug, info, warn or error")
        }
        logLevel = parsed
        firstBrokerID = try values.integer("first-broker-id", in: 0...1_000_000)
        access = try AccessConfiguration(values, kafkaListen: kafkaListen, kafkaAdvertise: advertised)
        try checkAgainstEachOther()
    }

    /// Rejects an address like 0.0.0.0, with which clients on other machines would connect to themselves.
    static func reachable(_ address: Address) throws(ConfigurationError) -> Address {
        if address.isReachable { return address }
        throw ConfigurationError(
            "clients cannot connect to \(address): set kafka-advertise to the address by which they reach this node")
    }

    private func checkAgainstEachOther() throws(ConfigurationError) {
        guard heartbeatMilliseconds * 3 <= electionMilliseconds else {
            throw ConfigurationError(
                "heartbeat-ms \(heartbeatMilliseconds) must be at most a third of election-ms \(electionMilliseconds)")
        }
        guard !doors.isEmpty else {
            throw ConfigurationError(
                "plain-listener is false, so clients have no port: set ssl-port-offset, sasl-port-offset or "
                    + "sasl-ssl-port-offset")
        }
        guard peers[node] != nil else {
            throw ConfigurationError("peers does not list this node, \(node)")
        }
        guard maximumRequestBytes <= segmentBytes else {
            throw ConfigurationError(
                "max-request-bytes \(maximumRequestBytes) must not exceed segment-bytes \(segmentBytes)")
        }
    }
}

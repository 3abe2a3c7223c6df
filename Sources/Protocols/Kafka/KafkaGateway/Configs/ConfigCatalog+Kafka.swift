import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastOperations

/// Definitions of the settings that Kafka's tools can read and change. Each list is sorted by name.
extension ConfigCatalog {
    /// Broker settings that can change while the cluster runs. They apply to all nodes.
    package static let ofBrokers: [ConfigDefinition] = {
        let defaults = brokerNames.compactMap { name, topicName in
            all.definition(of: topicName).map {
                ConfigDefinition(
                    name: name, type: $0.type, defaultValue: $0.defaultValue, rule: $0.rule, level: $0.level,
                    documentation: $0.documentation)
            }
        }
        return (defaults + unusedOfBrokers).sorted { $0.name < $1.name }
    }()

    /// Settings that can differ between groups. A node's configuration file has the defaults of `consumer.*`.
    package static let ofGroups = (ofMembers("consumer") + ofMembers("share") + [shareRenewal] + ofSubscriptions)
        .sorted { $0.name < $1.name }

    static let shareRenewal = ConfigDefinition(
        name: "share.renew.acknowledge.enable", type: .boolean, defaultValue: "true", rule: .boolean, level: .first,
        documentation: "Whether share consumers may renew the locks of their records.")

    private static func ofMembers(_ type: ByteString) -> [ConfigDefinition] {
        [
            unused(
                "\(type).assignment.interval.ms", .int, "0", .integer(0...2_147_483_647),
                "A new assignment never waits for an interval."),
            unused("\(type).assignor.offload.enable", .boolean, "false", .boolean, "The number of threads is fixed."),
            ConfigDefinition(
                name: "\(type).heartbeat.interval.ms", type: .int, defaultValue: "5000", rule: .integer(10...600_000),
                level: .first,
                documentation: "Interval between the heartbeats of a member."),
            ConfigDefinition(
                name: "\(type).session.timeout.ms", type: .int, defaultValue: "45000", rule: .integer(100...1_800_000),
                level: .first,
                documentation: "Time without a heartbeat after which a member is removed."),
        ]
    }

    /// Broker setting with the default for a topic setting, such as `log.retention.ms` for `retention.ms`; nil if none.
    package static func brokerName(of topicName: ByteString) -> ByteString? {
        brokerNames.first { $0.topic == topicName }?.broker
    }

    /// Broker settings that have no effect here. They are accepted, because tools change them on running Kafka brokers.
    private static let unusedOfBrokers: [ConfigDefinition] = {
        let ownThreads = "The number of threads is fixed."
        let notThrottled = "Replication is never throttled."
        let settings: [(ByteString, ByteString, String)] = [
            ("background.threads", "10", ownThreads), ("log.cleaner.threads", "1", ownThreads),
            ("num.io.threads", "8", ownThreads), ("num.network.threads", "3", ownThreads),
            ("num.recovery.threads.per.data.dir", "2", ownThreads), ("num.replica.fetchers", "1", ownThreads),
            ("follower.replication.throttled.rate", "9223372036854775807", notThrottled),
            ("leader.replication.throttled.rate", "9223372036854775807", notThrottled),
            ("replica.alter.log.dirs.io.max.bytes.per.second", "9223372036854775807", "A node has one directory."),
            ("sasl.kerberos.min.time.before.relogin", "60000", "Kerberos is not supported."),
        ]
        return settings.map { unused($0.0, .long, $0.1, .integer(0...Int64.max), $0.2) }
    }()
}

extension ConfigType {
    /// Code that stands for this type in Kafka's protocol (KIP-569).
    var kafkaNumber: Int8 {
        switch self {
        case .boolean: 1
        case .string: 2
        case .int: 3
        case .long: 5
        case .double: 6
        case .list: 7
        }
    }
}

extension RateQuotaKind {
    /// Name of this kind of rate quota in Kafka's protocol (KIP-546).
    var name: ByteString {
        switch self {
        case .producerByteRate: "producer_byte_rate"
        case .consumerByteRate: "consumer_byte_rate"
        case .requestPercentage: "request_percentage"
        }
    }
}

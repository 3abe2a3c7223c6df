import HoldfastAMQPGateway
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastRecords
import HoldfastSystemIO

/// Settings for RabbitMQ clients.
struct AMQPConfiguration: ProtocolConfiguration {
    static let name = "amqp"
    static let title = "RabbitMQ clients"
    static let listenerSettings =
        [
            Setting("amqp-listen", "HOST:PORT|off", "address for RabbitMQ clients", "127.0.0.1:5672"),
            Setting("amqp-tls-listen", "HOST:PORT|off", "TLS address for RabbitMQ clients", "off"),
            Setting(
                "amqp-authentication", "true|false",
                "require RabbitMQ clients to authenticate (default: true if access control is on)"),
            Setting(
                "amqp-remote-guests", "true|false",
                "like remote-guests, only for RabbitMQ clients (default: remote-guests)"),
            Setting(
                "amqp-vhosts", "NAME,...|*", "virtual hosts to create once, or * to allow any name; set on all nodes",
                "/"),
            Setting(
                "amqp-heartbeat-seconds", "SECONDS",
                "heartbeat that the broker proposes, or 0 for none; clients leave a dead node after two or three", "60",
                in: 0...65_535),
            Setting(
                "amqp-hung-consumer-ms", "MS",
                "how long a consumer can hold a message before the web UI shows a warning", "120000",
                in: 1...2_147_483_647),
            Setting(
                "amqp-keep-spare-messages", "true|false",
                "keep rejected and unroutable messages for seven days while there is room; set on all nodes", "true"),
            Setting(
                "amqp-max-message-bytes", "BYTES",
                "maximum size of an AMQP message body; at most half of max-request-bytes", "16777216",
                in: 1024...33_554_432),
        ] + ManagementConfiguration.settings

    private(set) var listeners: [ListenerConfiguration] = []
    private var settings = AMQPSettings()
    private let maximumMessageBytes: Int
    private let hungConsumerTime: Duration
    private let keepsSpareMessages: Bool
    private let virtualHosts: Set<ByteString>?

    /// The property `message-id`, or the header of that name if a Kafka client has written the record.
    static func names(of record: Record, topic: ByteString) -> (keys: [ByteString], ids: [ByteString]) {
        let properties = QueueMessage.read(record, of: topic).1
        let header = record.headers.last { $0.name == "message-id" }?.value.map { ByteString($0) }
        return ([], [properties.messageID ?? header].compactMap { $0 })
    }

    static func asksForAuthentication(_ values: SettingValues) throws(ConfigurationError) -> Bool {
        try values.givenBoolean("amqp-authentication") == true
    }

    init(_ values: SettingValues, named: [NamedListener], policy: PortPolicy) throws(ConfigurationError) {
        let authentication = try values.givenBoolean("amqp-authentication")
        maximumMessageBytes = try values.integer("amqp-max-message-bytes")
        hungConsumerTime = .milliseconds(try values.integer("amqp-hung-consumer-ms"))
        keepsSpareMessages = try values.boolean("amqp-keep-spare-messages")
        settings.heartbeatSeconds = UInt16(try values.integer("amqp-heartbeat-seconds"))
        settings.allowsRemoteGuests = try values.givenBoolean("amqp-remote-guests") == true
        let hosts = try values.text("amqp-vhosts")
        virtualHosts = hosts == "*" ? nil : Set(try values.names("amqp-vhosts"))
        if virtualHosts?.contains("*") == true {
            throw ConfigurationError("amqp-vhosts is either '*' or a list of names, not both")
        }
        if hosts.utf8.count > 1 << 16 || virtualHosts?.contains(where: { $0.count > 255 }) == true {
            throw ConfigurationError("amqp-vhosts may have 255 bytes per name, and 65536 in total")
        }
        if policy.needsAuthentication(given: authentication), settings.allowsRemoteGuests,
            !named.contains(where: { $0.needsAuthentication == false })
        {
            throw ConfigurationError(
                "amqp-remote-guests is true, but AMQP clients must log in; remove it, or set "
                    + "amqp-authentication to false")
        }
        if policy.admitsRemoteGuests, !values.isGiven("amqp-remote-guests") { settings.allowsRemoteGuests = true }
        for (setting, kind) in [("amqp-listen", AMQPListener.plain), ("amqp-tls-listen", .tls)]
        where try values.text(setting) != "off" {
            let checksCertificates = kind == .tls && values.isGiven("tls-client-ca")
            let needsAuthentication = policy.needsAuthentication(
                given: authentication, checksCertificates: checksCertificates)
            // Failing to open the default port is not fatal: another node or RabbitMQ on this machine may be using it.
            listeners.append(
                ListenerConfiguration(
                    setting: setting, listener: kind.listener(needsAuthentication: needsAuthentication),
                    address: try values.address(setting),
                    sharesConnectionLimit: kind == .plain, isOptional: !values.isGiven(setting)))
        }
        for one in named {
            let kind: AMQPListener = one.usesTLS ? .tls : .plain
            listeners.append(
                one.port(
                    like: kind.listener(needsAuthentication: policy.needsAuthentication(one, given: authentication))))
        }
    }

    func configure(_ node: inout NodeSettings, _ common: Configuration) {
        node.maximumQueueMessageBytes = maximumMessageBytes
        // A user's memory quota must hold the largest message, also with a small `memory-bytes`.
        node.limits[.amqpMemory] = max(node.limits[.amqpMemory], 4 * maximumMessageBytes)
        node.virtualHosts = virtualHosts
        node.hungConsumerTime = hungConsumerTime
        node.keepsSpareMessages = node.keepsSpareMessages && keepsSpareMessages
        let entryBytes = max(node.maximumQueueEntryBytes, 2 * maximumMessageBytes)
        node.maximumQueueEntryBytes = min(entryBytes, common.maximumRequestBytes)
    }

    func makeGateway(_ hub: GatewayHub, _ common: Configuration, _ logger: LineLogger) -> any Gateway {
        var settings = settings
        settings.isSpool = common.spoolBytes != nil
        let gateway = AMQPGateway(hub, settings: settings)
        gateway.onWarning = { logger.warning("AMQP client error", ["host": $0, "reason": $1]) }
        gateway.onSessionLost = { logger.warning("AMQP session lost", ["host": $0, "reason": $1, "abandoned": $2]) }
        return gateway
    }
}

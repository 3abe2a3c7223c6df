import Glibc
import HoldfastAMQPGateway
import HoldfastBroker
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastLogStore
import HoldfastNode
import HoldfastRaft
import HoldfastSystemIO

extension Configuration {
    var nodeSettings: NodeSettings {
        var settings = NodeSettings()
        settings.raft.electionTicks = max(electionMilliseconds / settings.tickMilliseconds, 2)
        settings.raft.heartbeatTicks = max(heartbeatMilliseconds / settings.tickMilliseconds, 1)
        settings.log = LogStoreSettings(segmentBytes: UInt64(segmentBytes))
        settings.minimumFreeBytes = UInt64(minimumFreeBytes)
        settings.maximumLogBytes = UInt64(spoolBytes ?? 0)
        settings.isSpool = spoolBytes != nil
        settings.maximumQueueMessageBytes = maximumQueueMessageBytes
        let queueEntryBytes = max(settings.maximumQueueEntryBytes, 2 * maximumQueueMessageBytes)
        settings.maximumQueueEntryBytes = min(queueEntryBytes, maximumRequestBytes)
        settings.cacheBytes = cacheBytes
        settings.snapshotIntervalBytes = snapshotBytes
        settings.levels = levels
        settings.rewriteCheckMilliseconds = rewriteCheckMilliseconds
        settings.duties = duties
        settings.advertisement = Advertisement(rack: rack, listeners: listeners(\.advertised))
        return settings
    }

    /// Absolute path of the data directory; the configured path if it cannot be resolved.
    private var absoluteData: String {
        guard let path = realpath(data, nil) else { return data }
        defer { free(path) }
        return String(cString: path)
    }

    var gatewaySettings: GatewaySettings {
        var settings = GatewaySettings()
        settings.access = access.settings
        settings.idleMilliseconds = idleMilliseconds
        settings.maximumUnreadBytes = unreadAnswerBytes
        return settings
    }

    var kafkaSettings: KafkaSettings {
        var settings = KafkaSettings()
        settings.autoCreateTopics = autoCreateTopics
        settings.defaultPartitions = defaultPartitions
        settings.dataDirectory = absoluteData
        settings.groups = groups
        settings.transactions = transactions
        settings.publishesOffsets = publishesOffsets
        settings.firstBrokerID = Int32(firstBrokerID)
        settings.listeners = listeners(\.listen)
        settings.maximumRequestBytes = maximumRequestBytes
        settings.maximumConnections = maximumConnections
        return settings
    }

    var amqpSettings: AMQPSettings {
        var settings = AMQPSettings()
        settings.allowsRemoteGuests = access.amqp.allowsRemoteGuests
        settings.virtualHosts = access.amqp.virtualHosts
        settings.isSpool = spoolBytes != nil
        return settings
    }

    /// All ports for Kafka clients; at least one. The plain port comes first, unless it is switched off.
    var doors: [AccessConfiguration.Door] {
        let plain = AccessConfiguration.Door(kafka: .plain, listen: kafkaListen, advertised: kafkaAdvertise)
        return (hasPlainListener ? [plain] : []) + access.doors
    }

    private func listeners(_ address: (AccessConfiguration.Door) -> Address) -> [ListenerAddress] {
        doors.map { ListenerAddress($0.kafka.rawValue, address($0).endpoint) }
    }
}

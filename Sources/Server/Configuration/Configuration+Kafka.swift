import HoldfastBytes
import HoldfastKafkaGateway
import HoldfastNode

extension GroupSettings {
    init(_ values: SettingValues) throws(ConfigurationError) {
        self.init()
        initialRebalanceDelayMilliseconds = try values.integer("group-rebalance-delay-ms", in: 0...300_000)
        minimumSessionMilliseconds = Int32(try values.integer("group-min-session-ms", in: 100...1_800_000))
        maximumSessionMilliseconds = Int32(try values.integer("group-max-session-ms", in: 100...Int(Int32.max)))
        maximumMembers = try values.integer("group-max-size", in: 1...100_000)
        consumerSessionMilliseconds = try values.integer("group-consumer-session-ms", in: 100...Int(Int32.max))
        consumerHeartbeatMilliseconds = try values.integer("group-consumer-heartbeat-ms", in: 10...600_000)
        // Longer texts do not fit into old versions of Kafka's protocol.
        maximumMetadataBytes = try values.integer("offset-metadata-max-bytes", in: 0...Int(Int16.max))
        guard minimumSessionMilliseconds <= maximumSessionMilliseconds else {
            throw ConfigurationError(
                "group-min-session-ms \(minimumSessionMilliseconds) must be at most "
                    + "group-max-session-ms \(maximumSessionMilliseconds)")
        }
        guard consumerHeartbeatMilliseconds < consumerSessionMilliseconds else {
            throw ConfigurationError(
                "group-consumer-heartbeat-ms \(consumerHeartbeatMilliseconds) must be less than "
                    + "group-consumer-session-ms \(consumerSessionMilliseconds)")
        }
    }
}

extension DutySettings {
    init(_ values: SettingValues) throws(ConfigurationError) {
        self.init()
        retentionCheckMilliseconds = try values.integer("retention-check-ms", in: 100...86_400_000)
        offsetRetentionMilliseconds = Int64(try values.integer("offset-retention-minutes", in: 1...52_560_000))
            .converted(from: .minutes, to: .milliseconds)
        let transactions = try values.integer("transactional-id-expiration-ms", in: 1000...Int(Int32.max))
        let producers = try values.integer("producer-id-expiration-ms", in: 1000...Int(Int32.max))
        (transactionExpirationMilliseconds, producerExpirationMilliseconds) = (Int64(transactions), Int64(producers))
        // Nothing is kept for more than twice its time.
        expirationCheckMilliseconds = min(expirationCheckMilliseconds, transactions, producers)
        offsetCheckMilliseconds = min(offsetCheckMilliseconds, Int(offsetRetentionMilliseconds))
    }
}

import HoldfastBytes

/// Settings that Kafka 4.4 has and Holdfast refuses, with the reason for users. The catalogs come first, and then the
/// first match in a list. The handbook's page "Kafka's settings" has the same rows, and a test compares the two.
struct RefusedSettings {
    /// Names of settings. A final `*` stands for any text.
    private let patterns: [ByteString]
    private let reason: String

    /// `names` are separated by spaces.
    private init(_ names: String, reason: String) {
        patterns = ByteString(names).split(separator: " ")
        self.reason = reason
    }

    static let ofBrokers = [
        Self(
            "log.retention.hours log.retention.minutes",
            reason: "set log.retention.ms instead"),
        Self(
            "log.roll.hours log.roll.jitter.hours",
            reason: "set log.roll.ms or log.roll.jitter.ms instead"),
        Self(
            "log.cleaner.* log.flush.* log.dir.failure.timeout.ms log.initial.task.delay.ms cordoned.log.dirs",
            reason: "each node has one log in one directory, and maintains it by its own rules"),
        Self(
            "remote.* follower.fetch.last.tiered.offset.enable",
            reason: "set 'object-store' in the configuration of each node"),
        Self(
            "controller.* metadata.* process.roles broker.heartbeat.interval.ms broker.session.timeout.ms "
                + "initial.broker.registration.timeout.ms inter.broker.listener.name security.inter.broker.protocol "
                + "controlled.shutdown.enable server.max.startup.time.ms early.start.listeners request.timeout.ms",
            reason: "Holdfast has no separate controllers; 'peers' and `holdfast cluster` set the members"),
        Self(
            "replica.selector.class",
            reason: "set 'rack' in the configuration of each node"),
        Self(
            "replica.* replication.quota.* alter.log.dirs.* num.replica.alter.log.dirs.threads "
                + "auto.leader.rebalance.enable leader.imbalance.check.interval.seconds "
                + "unclean.leader.election.interval.ms",
            reason: "Raft replicates one log, and one node leads all partitions"),
        Self(
            "group.share.*",
            reason: "set share.* for each group instead"),
        Self(
            "errors.deadletterqueue.*",
            reason: "each share group has its own dead-letter topic, .DLQ.<group>"),
        Self(
            "group.streams.*",
            reason: "the Streams group protocol is not supported; use group.protocol=classic"),
        Self(
            "group.consumer.* group.coordinator.* share.coordinator.* offsets.* transaction.* "
                + "add.partitions.to.txn.* producer.id.expiration.check.interval.ms",
            reason: "the leader coordinates all groups and transactions in its log, with fixed rules"),
        Self(
            "ssl.* sasl.* listener.* security.providers principal.builder.class connections.max.reauth.ms "
                + "connection.failed.authentication.delay.ms",
            reason: "TLS and authentication are set in the configuration of each node"),
        Self(
            "authorizer.class.name super.users allow.everyone.if.no.acl.found",
            reason: "set 'authorization', 'super-users' and 'allow-without-acl' in the configuration of each node"),
        Self(
            "delegation.token.*",
            reason: "delegation tokens are not supported"),
        Self(
            "max.connections.per.ip max.connections.per.ip.overrides max.connection.creation.rate",
            reason: "set 'max-connections-per-host' in the configuration of each node"),
        Self(
            "max.incremental.fetch.session.cache.slots",
            reason: "set 'fetch-session-partitions' in the configuration of each node"),
        Self(
            "socket.* queued.max.* quota.window.* fetch.max.bytes max.request.partition.size.limit "
                + "fetch.purgatory.* producer.purgatory.* share.fetch.purgatory.* delete.records.purgatory.*",
            reason: "Holdfast sizes its buffers and windows automatically"),
        Self(
            "metric.reporters metrics.* kafka.metrics.* telemetry.max.bytes",
            reason: "Holdfast serves its metrics at /metrics of the admin port"),
        Self(
            "alter.config.policy.class.name create.topic.policy.class.name client.quota.callback.class "
                + "config.providers",
            reason: "Holdfast loads no Java classes"),
        Self(
            "internal.* unstable.*",
            reason: "it is only for tests of Kafka itself"),
    ]

    static let ofGroups = [
        Self(
            "streams.*",
            reason: "the Streams group protocol is not supported; use group.protocol=classic"),
        Self(
            "errors.deadletterqueue.*",
            reason: "each share group has its own dead-letter topic, .DLQ.<group>"),
    ]

    /// Kafka's defaults of the refused group settings. They ask for nothing, so a tool that copies all settings of a
    /// group may send them.
    static let groupDefaults: [ByteString: ByteString] = [
        "errors.deadletterqueue.copy.record.enable": "false", "errors.deadletterqueue.topic.name": "",
        "streams.acceptable.recovery.lag": "10000", "streams.assignment.interval.ms": "1000",
        "streams.assignor.offload.enable": "true", "streams.heartbeat.interval.ms": "5000",
        "streams.initial.rebalance.delay.ms": "3000", "streams.num.standby.replicas": "0",
        "streams.num.warmup.replicas": "2", "streams.rack.aware.assignment.tags": "",
        "streams.session.timeout.ms": "45000", "streams.task.offset.interval.ms": "60000",
    ]

    static let ofClients = [
        Self(
            "controller_mutation_rate",
            reason: "requests that create or delete topics already take turns at the leader"),
        Self(
            "connection_creation_rate",
            reason: "set 'max-connections-per-host' in the configuration of each node"),
    ]

    /// Message for a setting that no catalog has; nil if Kafka does not have it either.
    static func message(for name: ByteString, in list: [Self]) -> String? {
        let row = list.first { $0.patterns.contains { $0.hasSuffix("*") ? name.hasPrefix($0.dropLast()) : name == $0 } }
        return row.map { "'\(name)' cannot be set: \($0.reason)" }
    }
}

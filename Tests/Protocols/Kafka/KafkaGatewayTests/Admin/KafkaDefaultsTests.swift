import HoldfastBytes
import HoldfastKafkaWire
import HoldfastRecords
import Testing

@testable import HoldfastKafkaGateway

/// Settings that were written for Kafka 4.4 are accepted.
struct KafkaDefaultsTests {
    /// All topic settings with their defaults, as a tool that copies a topic sends them.
    private static let topicDefaults = """
        cleanup.policy=delete compression.gzip.level=-1 compression.lz4.level=9 compression.type=producer \
        compression.zstd.level=3 delete.retention.ms=86400000 errors.deadletterqueue.group.enable=false \
        file.delete.delay.ms=60000 flush.messages=9223372036854775807 flush.ms=9223372036854775807 \
        follower.replication.throttled.replicas= index.interval.bytes=4096 leader.replication.throttled.replicas= \
        local.retention.bytes=-2 local.retention.ms=-2 max.compaction.lag.ms=9223372036854775807 \
        max.decompressed.message.bytes=2147483639 max.message.bytes=1048588 message.timestamp.after.max.ms=3600000 \
        message.timestamp.before.max.ms=9223372036854775807 message.timestamp.type=CreateTime \
        min.cleanable.dirty.ratio=0.5 min.compaction.lag.ms=0 min.insync.replicas=1 preallocate=false \
        remote.copy.lag.bytes=-1 remote.copy.lag.ms=0 remote.log.copy.disable=false \
        remote.log.delete.on.disable=false remote.storage.enable=false retention.bytes=-1 retention.ms=604800000 \
        segment.bytes=1073741824 segment.index.bytes=10485760 segment.jitter.ms=0 segment.ms=604800000 \
        unclean.leader.election.enable=false
        """

    private static let groupDefaults = """
        consumer.assignment.interval.ms=1000 consumer.assignor.offload.enable=true \
        consumer.heartbeat.interval.ms=5000 consumer.session.timeout.ms=45000 \
        errors.deadletterqueue.copy.record.enable=false errors.deadletterqueue.topic.name= \
        share.assignment.interval.ms=1000 share.assignor.offload.enable=true share.auto.offset.reset=latest \
        share.delivery.count.limit=5 share.heartbeat.interval.ms=5000 share.isolation.level=read_uncommitted \
        share.partition.max.record.locks=2000 share.record.lock.duration.ms=30000 \
        share.renew.acknowledge.enable=true share.session.timeout.ms=45000 streams.acceptable.recovery.lag=10000 \
        streams.assignment.interval.ms=1000 streams.assignor.offload.enable=true streams.heartbeat.interval.ms=5000 \
        streams.initial.rebalance.delay.ms=3000 streams.num.standby.replicas=0 streams.num.warmup.replicas=2 \
        streams.rack.aware.assignment.tags= streams.session.timeout.ms=45000 streams.task.offset.interval.ms=60000
        """

    private static func settings(_ text: String) -> [KafkaConfigSetting] {
        ByteString(text).split(separator: " ").map {
            let parts = $0.split(separator: "=", omittingEmptySubsequences: false)
            return KafkaConfigSetting(name: parts[0], value: parts[1])
        }
    }

    @Test(arguments: [
        topicDefaults,
        // Kafka Streams: a repartition topic, and the changelogs of a window store and of a versioned store.
        "cleanup.policy=delete segment.bytes=52428800 retention.ms=-1 message.timestamp.type=CreateTime",
        "cleanup.policy=compact,delete retention.ms=9223372036854775807",
        "cleanup.policy=compact min.compaction.lag.ms=86460000",
        // Debezium's schema history.
        "cleanup.policy=delete retention.ms=9223372036854775807 retention.bytes=-1",
        // Values from the topic definitions of applications.
        "min.insync.replicas=2 unclean.leader.election.enable=true compression.type=zstd retention.bytes=-2",
        "max.decompressed.message.bytes=131072 errors.deadletterqueue.group.enable=true remote.copy.lag.ms=-1",
    ]) func aTopicWithTheseSettingsAcceptsRecords(settings: String) throws {
        let cluster = try TestCluster.ready()
        let client = try cluster.connect()
        try client.create("t", configs: Self.settings(settings))
        var batch = RecordBatchBuilder()
        batch.append(key: ByteSlice(utf8: "k"), value: ByteSlice(utf8: "v"), timestamp: 0)
        #expect(try client.produce(batch.finish(), to: "t").errorCode == .none)
    }

    @Test func aGroupAcceptsAllDefaultsButNoOtherValueOfAnUnsupportedSetting() throws {
        let cluster = try TestCluster.ready()
        let client = try cluster.connect()
        func alter(_ text: String) throws -> String? {
            let resource = AlterConfigsRequest.Resource(
                resourceType: 32, resourceName: "g", configs: Self.settings(text))
            let request = AlterConfigsRequest(resources: [resource], validateOnly: false)
            return try client.call(request, as: AlterConfigsResponse.self).responses[0].errorMessage
        }
        #expect(try alter(Self.groupDefaults) == nil)
        #expect(try alter("streams.num.standby.replicas=1")?.contains("group.protocol=classic") == true)
    }
}

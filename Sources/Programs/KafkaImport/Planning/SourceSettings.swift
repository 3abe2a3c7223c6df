import HoldfastBytes
import HoldfastKafkaWire

/// The settings of a source's topic or group, with the names and values that Kafka 4 has for the same behaviour.
package struct SourceSettings {
    package struct Setting {
        package let value: ByteString
        /// Kafka's code for the origin of the value (KIP-226).
        let origin: Int8
    }

    static let setForTopic: Int8 = 1, builtIn: Int8 = 5, setForGroup: Int8 = 8
    /// Names of the settings that `isCompacted` and `removesTombstones` read.
    static let compactionNames: [ByteString] = ["cleanup.policy", "delete.retention.ms"]
    private static let unlimited: ByteString = "\(Int64.max)"

    package private(set) var all: [ByteString: Setting] = [:]

    package init(_ configs: [DescribeConfigsResponse.Config]) {
        for config in configs {
            all[config.name] = config.value.map { Setting(value: $0, origin: config.configSource) }
        }
        // MSK Serverless documents "Delete", Confluent Cloud "compact, delete", and Redpanda has "none".
        change("cleanup.policy") { policy in
            policy?.lowercased().split(separator: ",").map(\.trimmed).filter { $0 != "none" }.joined(separator: ",")
        }
        // Redpanda reports -1 for "never". A source that reports no limit must not get Holdfast's default one.
        change("delete.retention.ms") { [isCompacted] in Self.limit($0) ?? (isCompacted ? Self.unlimited : nil) }
        change("segment.ms") { $0.map { Self.limit($0) ?? Self.unlimited } }
        change("segment.bytes") { Self.limit($0).flatMap { Int64($0) }.map { "\(Int32(clamping: $0))" } }
        change("retention.ms") { Self.limit($0) ?? "-1" }
        change("retention.bytes") { Self.limit($0) ?? "-1" }
        // Up to Kafka 3.5, one setting limits both directions. Up to 3.9, it applies if the new one is unlimited.
        let difference = all.removeValue(forKey: "message.timestamp.difference.max.ms")?.value
        for name in ["message.timestamp.after.max.ms", "message.timestamp.before.max.ms"] as [ByteString] {
            change(name) { Self.limit($0 == Self.unlimited ? nil : $0) ?? Self.limit(difference) ?? Self.unlimited }
        }
    }

    var isCompacted: Bool { all["cleanup.policy"]?.value.split(separator: ",").contains("compact") == true }
    var removesTombstones: Bool { isCompacted && all["delete.retention.ms"]?.value != Self.unlimited }
    /// Nil if the source deletes no records by their age.
    var retentionMilliseconds: Int64? {
        all["cleanup.policy"]?.value.split(separator: ",").contains("delete") == true
            ? Self.limit(all["retention.ms"]?.value).flatMap { Int64($0) } : nil
    }
    var maximumMessageBytes: Int { all["max.message.bytes"].flatMap { Int($0.value) } ?? 0 }

    /// For a share group: whether it skips all records of a partition that it has not read yet. Holdfast's never do.
    var startsAtEnd: Bool {
        all["share.auto.offset.reset"]?.value == "latest" && !all.keys.contains { $0.hasPrefix("holdfast.") }
    }

    /// Whether records may be in object storage, where DescribeLogDirs does not count them.
    var isTiered: Bool {
        let switches: [ByteString] = [
            "remote.storage.enable", "confluent.tier.enable", "redpanda.remote.read", "redpanda.remote.write",
        ]
        return switches.contains { all[$0]?.value.lowercased() == "true" }
            || ["tiered", "cloud"].contains(all["redpanda.storage.mode"]?.value)
    }

    private mutating func change(_ name: ByteString, _ convert: (ByteString?) -> ByteString?) {
        let old = all[name]
        all[name] = convert(old?.value).map { Setting(value: $0, origin: old?.origin ?? Self.builtIn) }
    }

    /// Returns the value if it is a number from 0 to `Int64.max`.
    private static func limit(_ value: ByteString?) -> ByteString? {
        value.flatMap { Int64($0) } ?? -1 >= 0 ? value : nil
    }
}

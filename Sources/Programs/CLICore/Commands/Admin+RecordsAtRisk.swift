import HoldfastBytes
import HoldfastClient
import HoldfastKafkaWire
import HoldfastSystemIO

extension Admin {
    /// Time within which a removal counts as the immediate effect of a new setting.
    private static let horizon = Duration.minutes(10)
    private static let removingSettings = [
        "retention.ms", "retention.bytes", "cleanup.policy", "holdfast.retention.keep.unread", "remote.storage.enable",
        "min.compaction.lag.ms", "delete.retention.ms",
    ]

    /// Upper bound for the records that a topic keeps now, and may remove as soon as its settings have changed. A nil
    /// value in `changes` resets a setting.
    func recordsAtRisk(in topic: String, after changes: [(name: String, value: String?)]) async throws -> Int64 {
        let relevant = changes.filter { Self.removingSettings.contains($0.name) }
        if relevant.isEmpty { return 0 }
        let configs = try await topicConfigs(topic)
        let defaults = try await defaults(ofTopic: topic)
        func old(_ name: String) -> String { configs.first { $0.name == name }?.value ?? "" }
        func new(_ name: String) -> String {
            SettingText.trimmed(relevant.last { $0.name == name }.map { $0.value ?? defaults[name] ?? "" } ?? old(name))
        }
        func limit(_ text: String) -> Int64 { Int64(text).flatMap { $0 < 0 ? nil : $0 } ?? .max }
        func has(_ policy: String, _ text: String) -> Bool { text.split { !$0.isLetter }.contains { $0 == policy } }
        func gains(_ policy: String) -> Bool {
            has(policy, new("cleanup.policy")) && !has(policy, old("cleanup.policy"))
        }
        func turnsOff(_ name: String) -> Bool { old(name) == "true" && new(name).lowercased() != "true" }

        var ranges = try await ranges(of: topic, only: nil).filter { $0.range.count > 0 }
        let compactsSooner =
            has("compact", new("cleanup.policy"))
            && ["min.compaction.lag.ms", "delete.retention.ms"].contains {
                limit(new($0)) < min(limit(old($0)), Self.horizon.wholeMilliseconds)
            }
        if gains("compact") || compactsSooner || turnsOff("remote.storage.enable") {
            return ranges.reduce(0) { $0 &+ $1.range.count }
        }
        guard has("delete", new("cleanup.policy")) else { return 0 }
        let deletesMore = gains("delete") || turnsOff("holdfast.retention.keep.unread")
        var count: Int64 = 0
        let bytes = limit(new("retention.bytes"))
        if bytes < (deletesMore ? .max : limit(old("retention.bytes"))) {
            let sizes = old("remote.storage.enable") == "true" ? [:] : try await partitionSizes(ofTopic: topic)
            let isTooLarge = { (key: TopicPartition) in sizes[key.partition] ?? .max > bytes }
            count = ranges.reduce(0) { isTooLarge($1.key) ? $0 &+ $1.range.count : $0 }
            ranges.removeAll { isTooLarge($0.key) }
        }
        // Any value may remove records that the built-in retention has spared.
        let cutoff = SystemClock.wallMilliseconds + Self.horizon.wholeMilliseconds - limit(new("retention.ms"))
        guard cutoff > 0, deletesMore || relevant.contains(where: { $0.name == "retention.ms" }) else { return count }
        for (key, range) in ranges { count &+= try await offset(of: key, at: cutoff) - range.start }
        return count
    }

    /// The values that the topic's settings would have if it set none.
    private func defaults(ofTopic topic: String) async throws -> [String: String] {
        var request = DescribeConfigsRequest(
            resources: [.init(resourceType: 2, resourceName: ByteString(topic), configurationKeys: nil)])
        request.includeSynonyms = true
        return try await call("reading the defaults of topic '\(topic)'", request) {
            (response: DescribeConfigsResponse, _) in
            response.results.flatMap(\.configs).reduce(into: [:]) { defaults, config in
                defaults[config.name.description] = config.synonyms.first { $0.source != 1 }?.value?.description
            }
        }
    }

    /// Sizes in bytes by partition; empty if the user may not describe the cluster.
    private func partitionSizes(ofTopic topic: String) async throws -> [Int32: Int64] {
        try await call("reading the size of topic '\(topic)'", DescribeLogDirsRequest(topics: nil)) {
            (response: DescribeLogDirsResponse, _) in
            let own = response.results.flatMap(\.topics).filter { $0.name == ByteString(topic) }
            return own.flatMap(\.partitions).reduce(into: [:]) { $0[$1.partitionIndex] = $1.partitionSize }
        }
    }
}

import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastOperations
import HoldfastQueues

/// Keeps the rules for topics that are in several shards.
///
/// - Order by key and deduplication need a topic in one shard. The leader refuses each command that would break that.
///   It also refuses while a shard is silent, because that shard may have created the topic since its last status.
///   Statuses may be late, so two shards can still break it together. That is a `Conflict`.
/// - The leader logs `ConfigEntry.spreadMark` for each spread topic. Statuses are lost at a restart, and the mark must
///   outlast the topic in the other shard.
package final class SpreadTopics: CommandRules {
    /// A spread topic that needs to be in one shard.
    package struct Conflict: Equatable {
        package let topic: ByteString
        package let setting: ByteString
        /// Another shard that has the topic.
        package let shard: Int
    }

    private static let maximumConflicts = 10
    /// Maximum number of topics that are being marked at a time.
    private static let maximumMarks = 100
    private static let retryPause = Duration.seconds(1)

    private unowned let shards: Shards
    private let replica: Replica
    private unowned let proposer: Proposer
    /// Number of this shard's topics that another shard has, too.
    package private(set) var count = 0
    package private(set) var conflicts: [Conflict] = []
    /// Numbers of the spread topics without a mark.
    private var unmarked: [UInt32] = []
    /// Digests of all shards' topics at the last scan; empty if this shard's settings may have changed since.
    private var scanned: [UInt64] = []
    private var nextScan = Instant.zero
    private var nextMark = Instant.zero

    init(_ shards: Shards, replica: Replica, proposer: Proposer) {
        self.shards = shards
        self.replica = replica
        self.proposer = proposer
    }

    // MARK: Commands

    package func reviewed(_ command: Command) throws(BrokerError) -> Command {
        let mark = ConfigEntry.spreadMark
        switch command {
        case .topics(.create(let name, let id, let count, let configs, let isAutomatic)):
            guard shards.reporter.lists(name), replica.broker.topicNumber(named: name) == nil else { return command }
            if isAutomatic || configs.contains(.notSpread) { try requireUnused(name, isAutomatic: isAutomatic) }
            guard mayBeSpread(name) else { return command }
            for (watch, topic) in shards.holders(of: name) {
                guard let setting = topic.singleShardSetting else { continue }
                throw .invalidConfig(
                    name: "the topic's shard", value: "\(shards.settings.own)",
                    expected: "\(watch.shard), because shard \(watch.shard) has topic '\(name)' with \(setting), "
                        + "which needs a topic in one shard")
            }
            for entry in configs { try check(entry, of: name) }
            let marked = configs.filter { $0.name != mark.name } + [mark]
            return .topics(
                .create(name: name, id: id, partitionCount: count, configs: marked, isAutomatic: isAutomatic))
        case .topics(.configure(let number, let changes, let replacesAll)):
            guard let topic = replica.broker.topic(number: number), topic.queue == nil, mayBeSpread(topic.name) else {
                return command
            }
            for change in changes {
                if change.name == mark.name, change.value != mark.value, topic.hasSpreadMark {
                    try requireOneShard(for: .notSpread, of: topic.name, otherwise: mark.value)
                }
                // Tools repeat the settings that a topic has already.
                guard let entry = change.value.map({ ConfigEntry(name: change.name, value: $0) }),
                    !topic.overrides.contains(entry)
                else { continue }
                try check(entry, of: topic.name)
            }
            guard replacesAll, topic.hasSpreadMark, !changes.contains(Self.marking) else { return command }
            return .topics(.configure(topic: number, changes: changes + [Self.marking], replacesAll: true))
        default: return command
        }
    }

    private static var marking: ConfigChange {
        ConfigChange(name: ConfigEntry.spreadMark.name, value: ConfigEntry.spreadMark.value)
    }

    private func mayBeSpread(_ name: ByteString) -> Bool { shards.unheard != nil || !shards.holders(of: name).isEmpty }

    /// Throws if another shard has or may have a topic or a queue with this name. A second topic would move the keys of
    /// RocketMQ's producers, or take those producers away from the queue.
    private func requireUnused(_ name: ByteString, isAutomatic: Bool) throws(BrokerError) {
        if let other = shards.holders(of: name).first?.watch ?? shards.holder(ofQueue: name) {
            if isAutomatic { throw .unknownTopic }
            throw .invalidConfig(
                name: "the topic's shard", value: "\(shards.settings.own)",
                expected: "\(other.shard), because shard \(other.shard) has a topic or queue '\(name)'")
        }
        if let shard = shards.unheard { throw .shardSilent(shard, topic: name) }
    }

    /// Throws if the setting needs a topic in one shard, and the topic may be spread.
    private func check(_ entry: ConfigEntry, of name: ByteString) throws(BrokerError) {
        let isFIFO = entry == SubscriptionSettings.fifoTopic
        guard isFIFO || entry.name == DedupSettings.windowName && Int64(entry.value) != 0 else { return }
        try requireOneShard(for: entry, of: name, otherwise: isFIFO ? "normal" : "0")
    }

    /// Throws if the topic may be spread. `allowed` is the value that the setting may have then.
    private func requireOneShard(
        for entry: ConfigEntry, of name: ByteString, otherwise allowed: ByteString
    ) throws(BrokerError) {
        if let other = shards.holders(of: name).first?.watch {
            throw .invalidConfig(
                name: entry.name, value: entry.value,
                expected: "\(allowed), because shard \(other.shard) has topic '\(name)', too")
        }
        if let shard = shards.unheard { throw .shardSilent(shard, topic: name) }
    }

    // MARK: Marks and conflicts

    func onTopicsChanged() { scanned = [] }

    func tick(now: Instant) {
        let digests = [shards.reporter.topics.digest] + shards.others.map(\.topics.digest)
        if digests != scanned, now >= nextScan {
            scanned = digests
            nextScan = now + ShardReporter.pausePerTopic * shards.reporter.topics.all.count
            scan()
        }
        guard replica.leader != nil, !unmarked.isEmpty, now >= nextMark else { return }
        // The marks change the topics, so the next scan finds those that are left or were refused.
        nextMark = now + Self.retryPause
        let commands = unmarked.prefix(Self.maximumMarks).map {
            Command.topics(.configure(topic: $0, changes: [Self.marking], replacesAll: false))
        }
        proposer.propose(commands) { _ in }
    }

    private func scan() {
        count = 0
        conflicts = []
        unmarked = []
        for own in shards.reporter.topics.all {
            let holders = shards.holders(of: own.name)
            guard let first = holders.first, let topic = replica.broker.topic(named: own.name), topic.queue == nil
            else { continue }
            count += 1
            if !topic.hasSpreadMark { unmarked.append(topic.number) }
            let setting = ([own] + holders.map(\.topic)).compactMap(\.singleShardSetting).first
            if let setting, conflicts.count < Self.maximumConflicts {
                conflicts.append(Conflict(topic: own.name, setting: setting, shard: first.watch.shard))
            }
        }
    }
}

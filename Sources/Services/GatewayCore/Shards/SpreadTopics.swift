import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastQueues

/// Enforces the rules for *spread* topics: those that exist under the same name in several shards.
///
/// - Order by key and deduplication need a topic in one shard, and only a user's command spreads a topic. The leader
///   asks the other shards first (`NameChecks`), and refuses each command that would or might break these rules.
/// - If another shard creates `orders` too, it draws RocketMQ's producers away from the existing `orders`. So a queue's
///   name must be unique across shards, and only users who may alter a topic choose its settings in another shard.
/// - An unreachable shard may have any name, so no topic is created meanwhile. The exceptions are the topics that each
///   shard has for itself (`TopicName.isPerShard`). They never get FIFO or deduplication.
/// - The leader logs `ConfigEntry.spreadMark` for each spread topic, because the other shards' statuses are lost at a
///   restart. The mark stays even if the other shard deletes its topic.
/// - A shard can bring topics that were never checked, as after a restore. If one breaks the first rule, the leader
///   logs `ConfigEntry.conflictMark` until the statuses of all shards show that the conflict has ended.
package final class SpreadTopics: CommandRules {
    /// Use of one name in the other shards.
    private struct Usage {
        /// The shards that have a topic or a queue with the name, ascending.
        var users: [(shard: Int, use: NameUse)] = []
        /// The first shard whose use is not known for sure.
        var unreachableShard: Int?

        var holders: [(shard: Int, use: NameUse)] { users.filter(\.use.isTopic) }
        var queueShard: Int? { users.first { $0.use == .queue }?.shard }
        var mayBeSpread: Bool { unreachableShard != nil || !holders.isEmpty }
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
    /// Names of the first topics that have `ConfigEntry.conflictMark`.
    package private(set) var conflicts: [ByteString] = []
    /// Commands for the first topics whose mark is missing or outdated. New conflicts come first.
    private var markings: [Command] = []
    /// Digests of the working shards' topics at the last scan; empty if this shard's settings may have changed since.
    private var scanned: [UInt64?] = []
    private var nextScan = Instant.zero
    private var nextMark = Instant.zero
    /// Log index of each topic's last proposed change of settings, until it is applied.
    private var lastChanges: [UInt32: UInt64] = [:]

    init(_ shards: Shards, replica: Replica, proposer: Proposer) {
        self.shards = shards
        self.replica = replica
        self.proposer = proposer
    }

    // MARK: Commands

    package func reviewed(_ command: Command, for permissions: Permissions) throws(BrokerError) -> Command {
        try reviewed(command, for: permissions) { usage(of: $0, answers: nil) }
    }

    package func mustWait(_ command: Command) -> Bool { nameToCheck(for: command) != nil }

    package func prepare(
        _ commands: [Command], deadline: Instant, _ completion: @escaping (Result<Review, OperationError>) -> Void
    ) {
        prepare(commands, checked: [], answers: [:], deadline: deadline, completion)
    }

    /// Checks until `answers` cover the commands. Other commands can make them depend on more names during the wait.
    private func prepare(
        _ commands: [Command], checked: Set<ByteString>, answers: NameChecks.Uses, deadline: Instant,
        _ completion: @escaping (Result<Review, OperationError>) -> Void
    ) {
        let names = checked.union(commands.compactMap(nameToCheck))
        guard names == checked else {
            return shards.nameChecks.check(names.sorted(), deadline: deadline) { [unowned self] result in
                switch result {
                case .success(let answers):
                    prepare(commands, checked: names, answers: answers, deadline: deadline, completion)
                case .failure(let error): completion(.failure(error))
                }
            }
        }
        completion(.success(review(with: answers)))
        for case .topics(.configure(let number, _, _)) in commands { lastChanges[number] = replica.leader?.tailIndex }
    }

    private func review(with answers: NameChecks.Uses) -> Review {
        { [unowned self] command, permissions throws(BrokerError) in
            try reviewed(command, for: permissions) { usage(of: $0, answers: Self.needsCheck($0) ? answers : nil) }
        }
    }

    /// The name on whose use in other shards the command depends. Nil if there is none, or if it is refused anyway.
    private func nameToCheck(for command: Command) -> ByteString? {
        var needed: ByteString?
        do throws(BrokerError) {
            _ = try reviewed(command, for: nil) { name in
                needed = name
                return usage(of: name, answers: nil)
            }
        } catch {
            return nil
        }
        return needed.flatMap { Self.needsCheck($0) ? $0 : nil }
    }

    /// Whether other shards must be asked about `name`. Not for a topic that each shard has for itself, and not for an
    /// illegal name, which `apply` refuses anyway.
    private static func needsCheck(_ name: ByteString) -> Bool {
        !TopicName.isPerShard(name) && TopicName.invalidReason(of: name) == nil
    }

    /// Takes the use in each shard from `answers`. A shard without an answer counts as unreachable.
    /// If `answers` is nil, the statuses count.
    private func usage(of name: ByteString, answers: NameChecks.Uses?) -> Usage {
        var usage = Usage(unreachableShard: answers == nil ? shards.firstUnreachable : nil)
        for watch in shards.others {
            let answer = answers?[watch.shard]?[name]
            if answers != nil, answer == nil { usage.unreachableShard = usage.unreachableShard ?? watch.shard }
            let use = answer ?? watch.use(of: name)
            if use != .free { usage.users.append((watch.shard, use)) }
        }
        return usage
    }

    /// Calls `usage` only if the result depends on other shards. Skips authorization if `permissions` is nil.
    private func reviewed(_ command: Command, for permissions: Permissions?, usage: (ByteString) -> Usage)
        throws(BrokerError)
        -> Command
    {
        let mark = ConfigEntry.spreadMark
        switch command {
        case .topics(.create(let name, let id, let count, let configs, let isAutomatic)):
            guard shards.reporter.lists(name) else { return command }
            // An invalid creation reserves no name. It must fail here, or an unapplied deletion could let it pass.
            if case .refused(let error) = replica.broker.preview(command) { throw error }
            let usage = usage(name)
            if !TopicName.isPerShard(name) {
                if isAutomatic || configs.contains(.notSpread) {
                    try requireUnused(name, usage, isAutomatic: isAutomatic)
                }
                if !usage.users.isEmpty { try permissions?.requireSpreading(name) }
                if let shard = usage.queueShard { throw wrongShard(shard, has: "a queue '\(name)'") }
                try requireNoSingleShardSetting(name, usage)
                if !configs.contains(mark) { try requireTrustedSettings(name, usage) }
            } else if usage.mayBeSpread, !name.hasPrefix(TopicName.forwarderPrefix) {
                try permissions?.requireSpreading(name)
            }
            for entry in configs { try check(entry, of: name, usage) }
            guard usage.mayBeSpread else { return command }
            let marked = configs.filter { $0.name != mark.name } + [mark]
            return .topics(
                .create(name: name, id: id, partitionCount: count, configs: marked, isAutomatic: isAutomatic))
        case .topics(.configure(let number, let changes, let replacesAll)):
            guard let topic = replica.broker.topic(number: number), topic.queue == nil else { return command }
            // A topic with FIFO or deduplication is in one shard already. An unapplied change may be removing both.
            let isInOneShard =
                lastChanges[number] ?? 0 <= replica.appliedIndex
                && shards.reporter.use(of: topic.name).singleShardSetting != nil
                && topic.spreadMark != .conflictMark && !TopicName.isPerShard(topic.name)
            for change in changes {
                let entry = change.value.map { ConfigEntry(name: change.name, value: $0) }
                if change.name == mark.name, entry == nil || entry == .notSpread, topic.hasSpreadMark {
                    try requireOneShard(for: .notSpread, of: topic.name, usage(topic.name), otherwise: mark.value)
                }
                if let entry, !isInOneShard { try check(entry, of: topic.name, usage(topic.name)) }
            }
            guard replacesAll, let kept = topic.spreadMark, !changes.contains(where: { $0.name == mark.name }),
                usage(topic.name).mayBeSpread
            else { return command }
            let keeping = ConfigChange(name: kept.name, value: kept.value)
            return .topics(.configure(topic: number, changes: changes + [keeping], replacesAll: true))
        default: return command
        }
    }

    private func wrongShard(_ other: Int, has thing: String) -> BrokerError {
        .invalidConfig(
            name: "the topic's shard", value: "\(shards.settings.own)",
            expected: "\(other), because shard \(other) has \(thing)")
    }

    /// Throws if another shard has a topic or a queue with this name. A second topic would move the keys of RocketMQ's
    /// producers, or take those producers away from the queue.
    private func requireUnused(_ name: ByteString, _ usage: Usage, isAutomatic: Bool) throws(BrokerError) {
        guard let other = usage.holders.first ?? usage.users.first else { return }
        throw isAutomatic ? .unknownTopic : wrongShard(other.shard, has: "a topic or queue '\(name)'")
    }

    /// Throws if another shard has or may have the topic with FIFO or deduplication.
    private func requireNoSingleShardSetting(_ name: ByteString, _ usage: Usage) throws(BrokerError) {
        for (shard, use) in usage.holders {
            guard let setting = use.singleShardSetting else { continue }
            throw wrongShard(shard, has: "topic '\(name)' with \(setting), which needs a topic in one shard")
        }
        if let shard = usage.unreachableShard { throw .shardUnreachable(shard, topic: name) }
    }

    /// Throws if the topic in another shard has custom settings from a creator who may not alter it. For example, that
    /// user may have created `orders` first with a short retention, so that the messages sent to that shard are lost.
    private func requireTrustedSettings(_ name: ByteString, _ usage: Usage) throws(BrokerError) {
        guard let other = usage.users.first(where: \.use.hasUntrustedSettings) else { return }
        throw .invalidConfig(
            name: ConfigEntry.notSpread.name, value: ConfigEntry.notSpread.value,
            expected: "true, after you have checked the settings of topic '\(name)' in shard \(other.shard): "
                + "its creator has no permission to alter it")
    }

    /// Throws if the setting needs a topic in one shard, and the topic may be spread.
    private func check(_ entry: ConfigEntry, of name: ByteString, _ usage: @autoclosure () -> Usage) throws(BrokerError)
    {
        let isFIFO = entry == SubscriptionSettings.fifoTopic
        guard isFIFO || entry.name == DedupSettings.windowName && Int64(entry.value) != 0 else { return }
        let allowed: ByteString = isFIFO ? "normal" : "0"
        if TopicName.isPerShard(name) {
            throw .invalidConfig(
                name: entry.name, value: entry.value,
                expected: "\(allowed), because each shard can have its own topic '\(name)'")
        }
        try requireOneShard(for: entry, of: name, usage(), otherwise: allowed)
    }

    /// Throws if the topic may be spread. `allowed` is the value that the setting may have then.
    private func requireOneShard(
        for entry: ConfigEntry, of name: ByteString, _ usage: Usage, otherwise allowed: ByteString
    ) throws(BrokerError) {
        if let other = usage.holders.first {
            throw .invalidConfig(
                name: entry.name, value: entry.value,
                expected: "\(allowed), because shard \(other.shard) has topic '\(name)', too")
        }
        if let shard = usage.unreachableShard { throw .shardUnreachable(shard, topic: name) }
    }

    // MARK: Queues

    /// Error if a new queue may not have its name. The last statuses decide, so no declaration waits for another shard.
    func refusal(of queue: QueueDeclaration, _ authorizer: Authorizer) -> QueueError? {
        let name = queue.name.topicName
        // The broker chooses the names that begin with "amq.", at random.
        guard Self.needsCheck(name), !name.hasPrefix("amq.") else { return nil }
        if let other = usage(of: name, answers: nil).users.first {
            return .nameTakenInShard(queue.name, shard: other.shard)
        }
        if authorizer.allowsSpreading(name, by: Principal(declaredBy: queue.owner)) { return nil }
        // An unreachable shard may have a queue with this name, which would lose its route.
        return shards.firstUnreachable.map { .broker(.shardUnreachable($0, topic: name)) }
    }

    // MARK: Marks and conflicts

    /// Whether a working shard has this shard's topic, too, and one of them has it with FIFO or deduplication.
    /// The status of an unreachable shard is too old to begin a conflict, or to end one.
    package func statusesShowConflict(of name: ByteString, now: Instant) -> Bool {
        let others = shards.others.compactMap { $0.works(now: now) ? $0.topics[name] : nil }
        guard !others.isEmpty, !TopicName.isPerShard(name), let own = shards.reporter.topics[name] else { return false }
        return (others + [own]).contains { NameUse($0).singleShardSetting != nil }
    }

    func onTopicsChanged() { scanned = [] }

    func tick(now: Instant) {
        lastChanges = lastChanges.filter { $0.value > replica.appliedIndex }
        let digests =
            [shards.reporter.topics.digest] + shards.others.map { $0.works(now: now) ? $0.topics.digest : nil }
        if digests != scanned, now >= nextScan {
            scanned = digests
            nextScan = now + ShardReporter.pausePerTopic * shards.reporter.topics.all.count
            scan(now: now)
        }
        guard replica.leader != nil, !markings.isEmpty, now >= nextMark else { return }
        nextMark = now + Self.retryPause
        let commands = markings
        markings = []
        proposer.propose(commands) { [weak self] outcomes in
            // The next scan finds the topics that are left, and those whose mark was refused.
            self?.scanned = []
            if outcomes.allSatisfy({ OperationError($0) == nil }) { self?.nextMark = .zero }
        }
    }

    private func scan(now: Instant) {
        count = 0
        conflicts = []
        markings = []
        var lessUrgent: [Command] = []
        for own in shards.reporter.topics.all {
            guard let topic = replica.broker.topic(named: own.name), topic.queue == nil else { continue }
            let holders = shards.holders(of: own.name)
            if !holders.isEmpty { count += 1 }
            let mark = topic.spreadMark
            if mark == .conflictMark, conflicts.count < Self.maximumConflicts { conflicts.append(own.name) }
            guard mark != nil || !holders.isEmpty else { continue }
            let hasConflict = statusesShowConflict(of: own.name, now: now)
            let wanted: ConfigEntry =
                hasConflict || mark == .conflictMark && shards.firstUnreachable != nil ? .conflictMark : .spreadMark
            if mark == wanted { continue }
            let change = ConfigChange(name: wanted.name, value: wanted.value)
            let command = Command.topics(.configure(topic: topic.number, changes: [change], replacesAll: false))
            if hasConflict { markings.append(command) } else { lessUrgent.append(command) }
        }
        markings = Array((markings + lessUrgent).prefix(Self.maximumMarks))
    }
}

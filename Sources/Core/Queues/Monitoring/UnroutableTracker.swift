import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Recent messages that have reached no queue from one exchange.
package struct UnroutableDrops: Sendable {
    /// The client that has published a message.
    package struct Publisher: Equatable, Sendable {
        /// Name that the client gives itself; empty if it gives none.
        package let name: ByteString
        package let user: ByteString
        package let host: ByteString

        package init(name: ByteString, user: ByteString, host: ByteString) {
            self.name = name
            self.user = user
            self.host = host
        }
    }

    fileprivate static let maximumExamples = 3

    package let exchange: QueueName
    /// Whether the messages went back to their publishers, which may or may not have noticed.
    package let isReturned: Bool
    /// Name of the queue in which the latest message is kept as spare; nil if the messages are not kept.
    package fileprivate(set) var keptIn: ByteString?
    package fileprivate(set) var count: Int64 = 0
    /// The latest distinct routing keys, oldest first. `publisher` is nil for a delayed message.
    package fileprivate(set) var examples: [(key: ByteString, publisher: Publisher?)] = []
    /// Whether a message was delayed. It was confirmed long ago, so it counts even if its exchange is deleted.
    package fileprivate(set) var includesDelayed = false
    fileprivate var firstAt = Instant.zero
    fileprivate var lastAt = Instant.zero

    /// Whether messages have been kept for so long that the application probably uses unbound keys as a filter.
    package var isRoutine: Bool { keptIn != nil && lastAt - firstAt >= SpareTracker.reportTime }
}

/// Decides which unroutable messages are losses, and remembers those. A message is no loss if it was meant only for
/// clients that are listening at the moment: a reply to a caller that has gone, or a broadcast.
struct UnroutableTracker {
    /// Time without a loss after which an exchange is forgotten.
    private static let quietTime = Duration.seconds(300)
    private static let maximumExchanges = 1_000
    /// `departed.current` replaces `departed.previous` at `maximumDeparted` digests, or after `departedLifetime`. Only
    /// the first `maximumBindings` bindings of a deleted queue are remembered.
    private static let maximumDeparted = 65_536
    private static let departedLifetime = Duration.minutes(60)
    private static let maximumBindings = 16
    /// Maximum number of words before the first wildcard of a topic pattern that `isLoss` still recognizes.
    private static let maximumWords = 4

    private var drops: [QueueName: UnroutableDrops] = [:]
    private var returns: [QueueName: UnroutableDrops] = [:]
    private var kept: [QueueName: UnroutableDrops] = [:]
    /// Digests of the exchanges and routing keys that led to temporary queues which are deleted now.
    private var departed: (current: Set<UInt64>, previous: Set<UInt64>, since: Instant) = ([], [], .zero)
    private var audiences = AudienceCache()

    /// Whether further exchanges would go unnoticed.
    var isFull: Bool { drops.count >= Self.maximumExchanges }

    /// Call this before the queue's deletion is proposed.
    mutating func onDeleting(_ queue: LeaderQueue, _ context: QueueContext) {
        guard let isTemporary = context.broker.queue(ofTopic: UInt32(queue.id))?.isTemporary else { return }
        let bindings = context.broker.routing.bindings.scan(to: .queue(queue.id), near: queue.name)
        var digests = bindings.prefix(Self.maximumBindings).compactMap { row in
            row.map { $0.exchange.digest(withKey: Self.fixedPart(of: $0.binding.key)) }
        }
        if !queue.name.name.hasPrefix(QueueName.generatedPrefix) {
            digests.append(queue.name.sibling("").digest(withKey: queue.name.name))
        }
        context.charge(Steps.queue * digests.count)
        guard isTemporary else {
            departed.current.subtract(digests)
            return departed.previous.subtract(digests)
        }
        if departed.current.count >= Self.maximumDeparted { departed = ([], departed.current, context.now) }
        departed.current.formUnion(digests)
    }

    /// The part of a topic pattern before its first wildcard, such as "ui.user7."; the whole key if it has none.
    private static func fixedPart(of key: ByteString) -> ByteString {
        ByteString(Array(key.prefix { $0 != UInt8(ascii: "*") && $0 != UInt8(ascii: "#") }))
    }

    private func hasDeparted(_ exchange: QueueName, key: ByteString) -> Bool {
        let digest = exchange.digest(withKey: key)
        return departed.current.contains(digest) || departed.previous.contains(digest)
    }

    /// Whether `queue` is the name of a temporary queue that is deleted, or a name that the broker has generated.
    func isFormerReplyQueue(_ queue: QueueName) -> Bool {
        queue.name.hasPrefix(QueueName.generatedPrefix) || hasDeparted(queue.sibling(""), key: queue.name)
    }

    /// Whether a message that has reached no queue is a loss.
    mutating func isLoss(_ message: QueueMessage, at name: QueueName, _ context: QueueContext) -> Bool {
        let key = message.routingKey
        if name.name.isEmpty { return !isFormerReplyQueue(name.sibling(key)) }
        guard let exchange = context.broker.routing[name] else { return true }
        let (audience, steps) = audiences.audience(of: name, in: context.broker)
        context.charge(Steps.message * steps)
        if exchange.routingType == .fanout { return audience == .lasting }
        let isPersistent = context.properties(of: message)?.isPersistent
        if isPersistent == true { return true }
        let wordEnds = key.indices.filter { exchange.routingType == .topic && key[$0] == UInt8(ascii: ".") }
        let keys = [key] + wordEnds.prefix(Self.maximumWords).map { ByteString(Array(key[...$0])) }
        if keys.contains(where: { hasDeparted(name, key: $0) }) { return false }
        guard audience == .none else { return audience == .lasting }
        // Without any binding, this may be a broadcast, or a binding may have been forgotten. The application must
        // have said that the message or its exchange is transient.
        return ![.topic, .headers].contains(exchange.routingType) || isPersistent ?? exchange.isDurable
    }

    /// Records a loss. `key` is nil if it is unknown, and `publisher` is nil for a delayed message.
    mutating func addLoss(
        at exchange: QueueName, key: ByteString?, publisher: UnroutableDrops.Publisher?, keptIn: ByteString?,
        _ context: QueueContext
    ) {
        let new = UnroutableDrops(exchange: exchange, isReturned: false, keptIn: keptIn)
        if keptIn != nil { return Self.add(to: &kept, new, key: key, publisher: publisher, context) }
        Self.add(to: &drops, new, key: key, publisher: publisher, context)
    }

    /// Records a mandatory message that would otherwise have been a loss. Some libraries ignore returns by default.
    mutating func addReturn(
        at exchange: QueueName, key: ByteString, publisher: UnroutableDrops.Publisher, _ context: QueueContext
    ) {
        let new = UnroutableDrops(exchange: exchange, isReturned: true)
        Self.add(to: &returns, new, key: key, publisher: publisher, context)
    }

    /// Counts one message. `new` is the entry to begin with, if the table has none for its exchange.
    private static func add(
        to table: inout [QueueName: UnroutableDrops], _ new: UnroutableDrops, key: ByteString?,
        publisher: UnroutableDrops.Publisher?, _ context: QueueContext
    ) {
        let exchange = new.exchange
        guard table.count < maximumExchanges || table[exchange] != nil,
            !context.broker.isMuted(exchange, isExchange: true)
        else { return }
        var entry = table.removeValue(forKey: exchange) ?? new
        entry.count += 1
        entry.lastAt = context.now
        if entry.count == 1 { entry.firstAt = entry.lastAt }
        entry.keptIn = new.keptIn
        if publisher == nil { entry.includesDelayed = true }
        if let key {
            entry.examples.removeAll { $0.key == key }
            if entry.examples.count == UnroutableDrops.maximumExamples { entry.examples.removeFirst() }
            entry.examples.append((key, publisher))
        }
        table[exchange] = entry
    }

    mutating func prune(now: Instant) {
        drops = drops.filter { now - $0.value.lastAt < Self.quietTime }
        returns = returns.filter { now - $0.value.lastAt < Self.quietTime }
        kept = kept.filter { now - $0.value.lastAt < Self.quietTime }
        if now - departed.since >= Self.departedLifetime { departed = ([], departed.current, now) }
    }

    /// Losses, kept messages and returns within `age`, each sorted by exchange. Muted exchanges are left out.
    func recent(within age: Duration?, _ context: QueueContext) -> [UnroutableDrops] {
        let broker = context.broker
        return [drops, kept, returns].flatMap { $0.values.sorted { $0.exchange < $1.exchange } }.filter { entry in
            let name = entry.exchange
            // An operator has sent the kept messages on, or has purged them.
            if let kept = entry.keptIn,
                broker.number(ofQueue: name.sibling(kept)).map({ broker.size(ofTopic: $0).records }) ?? 0 == 0
            {
                return false
            }
            let exists = name.name.isEmpty || broker.routing[name] != nil
            return context.now - entry.lastAt < age ?? Self.quietTime && (exists || entry.includesDelayed)
                && context.replica.hasVirtualHost(name.host) && !broker.isMuted(name, isExchange: true)
        }
    }
}

import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Numbers of the dead letters that a redrive has moved, and of those that are left.
package typealias RedriveCounts = (moved: Int, left: Int)

/// The parts of a group's redrive that depend on its caller and on the protocols.
package protocol RedriveRequest {
    var group: ByteString { get }
    /// Maximum number of dead letters to move.
    var limit: Int { get }
    /// Owner of a new retry topic.
    var user: Principal { get }
    /// Throws unless the caller may go on now. `storesRetries` tells whether the next entry has copies for the group.
    func permit(storesRetries: Bool) throws(SubscriptionError)
    /// Makes a copy for the retry topic, without a count of failures; nil if no consumer could get it.
    func retry(of letter: Record, from origin: ByteString?) -> Record?
    /// Charges the size of copies to the caller's rate quota.
    func charge(bytes: Int)
}

/// Returns the dead letters of a group to its consumers. As in a queue, one log entry both brings messages to their
/// `RedriveTarget` and removes their dead letters.
///
/// Records can be deleted only from the start of a topic. If the dead letter at offset 0 has no target and the one at
/// offset 1 has one, the entry copies the first to the end of the topic, and deletes both offsets.
final class GroupRedrive {
    /// The changes of one log entry.
    private struct Entry {
        /// Dead letters that the entry deletes.
        var offsets: Range<Int64>
        var retries: [Record] = []
        var originals: [PartitionKey: [Int64]] = [:]
        var kept: [Record] = []
        var moved = 0
    }

    let reply: SubscriptionReply<RedriveCounts>
    /// Whether copies for the retry topic are in the log and not applied yet.
    private(set) var isStoringRetries = false

    private unowned let manager: SubscriptionManager
    private let context: QueueContext
    private let request: any RedriveRequest
    private let source: PartitionKey
    /// End of the dead letters when the redrive began. Messages that fail again are not moved again.
    private let end: Int64
    private var moved = 0
    /// Offset of a movable dead letter that `advance(from:)` has found further on in the topic; -1 if none. The dead
    /// letters before it that cannot move are then copied to the end.
    private var found: Int64 = -1

    init(
        _ request: any RedriveRequest, from source: PartitionKey, _ manager: SubscriptionManager,
        _ reply: @escaping SubscriptionReply<RedriveCounts>
    ) {
        self.request = request
        self.source = source
        self.manager = manager
        self.reply = reply
        context = manager.context
        end = context.broker.partition(source)?.lastStableOffset ?? 0
    }

    private func finish(_ result: Result<RedriveCounts, SubscriptionError>) {
        manager.redrives[request.group] = nil
        reply(result)
    }

    // MARK: Choosing dead letters

    /// Moves the oldest dead letters. With a later `searchOffset`, it only looks for one that has a target.
    func advance(from searchOffset: Int64 = 0) {
        do { try request.permit(storesRetries: false) } catch { return finish(.failure(error)) }
        guard let partition = context.broker.partition(source) else { return finish(.failure(.refused(.unknownTopic))) }
        let oldest = partition.logStartOffset
        let start = max(oldest, searchOffset)
        guard start < end, moved < request.limit else {
            return finish(.success((moved, Int(partition.endOffset - oldest))))
        }
        let reader = RedriveReader(context: context) { [self] in finish(.failure($0)) }
        reader.letters(in: source, start..<end) { [self] letters, next in
            let originals = zip(letters, targets(of: letters)).compactMap { letter, target -> RedriveReader.Original? in
                guard case .original(let key, let offset) = target else { return nil }
                return .init(letter: letter, key: key, offset: offset)
            }
            reader.verify(originals, wanted: request.limit - moved) { [self] verified in
                let entry = plan(letters, at: start..<next, verified: verified)
                if start == oldest, entry.moved > 0 || letters.isEmpty || found >= next {
                    do throws(SubscriptionError) { try store(entry) } catch { finish(.failure(error)) }
                } else {
                    found = entry.moved > 0 ? entry.offsets.upperBound - 1 : -1
                    advance(from: entry.moved > 0 ? 0 : next)
                }
            }
        }
    }

    private func targets(of letters: [Record]) -> [RedriveTarget?] {
        let broker = context.broker
        let group = broker.record(ofGroup: request.group)
        let kind = group.kind
        let now = context.agreedMilliseconds
        return letters.map { RedriveTarget(of: $0, group: group, kind: kind, broker, now: now) }
    }

    /// Plans one log entry for `letters`. It deletes them through the last one that moves, and copies those that must
    /// stay to the end of the topic. If none moves, it copies and deletes them all.
    private func plan(_ letters: [Record], at offsets: Range<Int64>, verified: Set<Int64>) -> Entry {
        var entry = Entry(offsets: offsets)
        for (letter, target) in zip(letters, targets(of: letters)) where moved + entry.moved < request.limit {
            if case .retryTopic(let origin) = target, let copy = request.retry(of: letter, from: origin) {
                entry.retries.append(copy)
            } else if case .original(let key, let offset) = target, verified.contains(letter.offset) {
                entry.originals[key, default: []].append(offset)
            } else {
                entry.kept.append(letter)
                continue
            }
            entry.moved += 1
            entry.offsets = offsets.lowerBound..<letter.offset + 1
        }
        entry.kept.removeAll { [moving = entry.offsets] in !moving.contains($0.offset) }
        return entry
    }

    // MARK: Moving them

    private func store(_ entry: Entry) throws(SubscriptionError) {
        try request.permit(storesRetries: !entry.retries.isEmpty)
        if context.replica.isCongested { throw .refused(.entryFull) }
        // Another group may read this topic, and have had a redrive itself.
        if context.broker.subscriptions.hasRedriven(in: source, before: entry.offsets.upperBound) {
            throw .refused(.recordsAreRedriven)
        }
        var copies = entry.kept.map { (record: $0, key: source) }
        if !entry.retries.isEmpty {
            guard let key = try retryPartition() else { return }
            copies += entry.retries.map { ($0, key) }
        }
        for (record, key) in copies { try check(record, for: key) }
        let redeliveries = try entry.originals.sorted { $0.key < $1.key }.map {
            key, offsets throws(SubscriptionError) in
            (offsets, try manager.partition(forRedeliveryAt: key, group: request.group))
        }
        var move = QueueUpdate.Move(targets: Set(copies.map(\.key.topic)).sorted(), cause: .redrive)
        move.offsets.insert(entry.offsets)
        let log = manager.log
        log.inOwnEntry {
            for (record, key) in copies { manager.mover.append(record, to: key) }
            for (offsets, partition) in redeliveries { manager.redeliver(offsets, in: partition) }
            log.update(internal: source) { $0.moves = [move] }
        }
        request.charge(bytes: copies.reduce(0) { $0 + $1.record.sizeInBatch })
        isStoringRetries = !entry.retries.isEmpty
        log.whenStored { [self] _ in if context.isOpen { onApplied(entry) } }
    }

    /// Finds the retry topic. If the result is nil, the topic is being prepared, and the step then begins again.
    private func retryPartition() throws(SubscriptionError) -> PartitionKey? {
        guard let name = Broker.retryTopicName(ofGroup: request.group),
            let origin = context.broker.name(ofTopic: source.topic)
        else { throw .refused(.unknownTopic) }
        if let key = manager.topics.target(name, forCopyFrom: origin) { return key }
        manager.topics.prepare(name, forCopyFrom: origin, group: request.group, by: request.user) { [self] result in
            guard context.isOpen else { return }
            if case .failure(let error) = result { finish(.failure(error)) } else { advance() }
        }
        return nil
    }

    private func check(_ copy: Record, for key: PartitionKey) throws(SubscriptionError) {
        if context.areWritesBlocked || context.isBlocked(key.topic) { throw .lowDisk }
        if let error = manager.mover.refusal(of: copy, at: key) { throw .refused(error) }
    }

    /// Continues after `entry` is applied. If a command just before it has deleted one of its target topics, the dead
    /// letters were not removed, and the redrive fails with an error that asks for a retry.
    private func onApplied(_ entry: Entry) {
        isStoringRetries = false
        guard context.broker.partition(source)?.logStartOffset ?? .max >= entry.offsets.upperBound else {
            return finish(.failure(.refused(.entryFull)))
        }
        moved += entry.moved
        advance()
    }
}

import HoldfastBytes

/// All subscriptions. They never expire.
package struct SubscriptionTable: Sendable {
    /// Subscriptions, sorted by id.
    package private(set) var all = ChunkedArray<Subscription>()
    /// Number of messages that were delivered and are not settled.
    package private(set) var unsettledCount = 0
    /// Number of subscriptions. One with a long name counts as several.
    private(set) var usage = Tally<Principal>()
    /// Number of their positions.
    private(set) var positionUsage = Tally<Principal>()
    /// Ids by group and topic.
    private var idsOfGroup: [ByteString: [UInt32: UInt64]] = [:]
    private var idsOfTopic: [UInt32: Set<UInt64>] = [:]
    /// Ids of the subscriptions that have had a redrive, by topic.
    private var redrivenIDs: [UInt32: Set<UInt64>] = [:]
    /// For each group with a subscription, the users who have subscribed it to a topic other than a retry or
    /// dead-letter topic. Only the first `GroupUser.maximumCount` are kept, oldest first.
    private var usersOfGroup: [ByteString: [GroupUser]] = [:]

    init() {}

    package subscript(id: UInt64) -> Subscription? { slot(of: id).map { all[$0] } }
    package func has(_ id: UInt64) -> Bool { slot(of: id) != nil }
    package func has(group: ByteString) -> Bool { idsOfGroup[group] != nil }
    package func id(group: ByteString, topic: UInt32) -> UInt64? { idsOfGroup[group]?[topic] }
    package func find(group: ByteString, topic: UInt32) -> Subscription? {
        id(group: group, topic: topic).flatMap { self[$0] }
    }

    /// Subscriptions of a group, sorted by id.
    package func all(ofGroup group: ByteString) -> [Subscription] {
        (idsOfGroup[group]?.values.sorted() ?? []).compactMap { self[$0] }
    }

    package func users(ofGroup group: ByteString) -> [GroupUser] { usersOfGroup[group] ?? [] }

    package var groupCount: Int { idsOfGroup.count }
    func count(ofGroup group: ByteString) -> Int { idsOfGroup[group]?.count ?? 0 }
    func count(ofTopic topic: UInt32) -> Int { idsOfTopic[topic]?.count ?? 0 }
    func ids(ofTopic topic: UInt32) -> [UInt64] { idsOfTopic[topic]?.sorted() ?? [] }
    /// Groups of the oldest subscriptions to a topic.
    func groups(ofTopic topic: UInt32, limit: Int) -> [ByteString] {
        ids(ofTopic: topic).prefix(limit).compactMap { self[$0]?.group }
    }
    /// The order differs between nodes, so no result in the state may depend on it.
    func unsortedGroups(ofTopic topic: UInt32) -> [ByteString] {
        (idsOfTopic[topic] ?? []).compactMap { self[$0]?.group }
    }
    package func redriven(inTopic topic: UInt32) -> Set<UInt64> { redrivenIDs[topic] ?? [] }

    /// Whether a group has unsettled messages in the topic that may come from a redrive.
    func hasRedriven(inTopic topic: UInt32) -> Bool {
        redriven(inTopic: topic).contains { self[$0]?.hasRedriven == true }
    }

    package func hasRedriven(in key: PartitionKey, before offset: Int64) -> Bool {
        redriven(inTopic: key.topic).contains { id in
            guard let position = self[id]?[key.partition] else { return false }
            return position.hasRedriven && position.firstUnsettled < offset
        }
    }

    private func slot(of id: UInt64) -> ChunkedArray<Subscription>.Index? {
        let slot = all.lowerBound { $0.id < id }
        return all.element(at: slot)?.id == id ? slot : nil
    }

    // MARK: Changes

    /// Adds a subscription whose id is larger than all others.
    mutating func append(_ new: Subscription) {
        all.insert(new, at: all.endIndex)
        idsOfGroup[new.group, default: [:]][new.topic] = new.id
        idsOfTopic[new.topic, default: []].insert(new.id)
        if new.positions.contains(where: { $0.redrivenEnd > 0 }) { redrivenIDs[new.topic, default: []].insert(new.id) }
        usage.add(GroupListSize.subscriptionCount(length: new.group.count), to: new.owner)
        positionUsage.add(new.positions.count, to: new.owner)
        for position in new.positions { unsettledCount &+= position.attempts.messageCount }
    }

    /// Remembers a user of a group that has a subscription, or gets one by the same entry.
    mutating func note(_ user: GroupUser, ofGroup group: ByteString) {
        if users(ofGroup: group).wouldAdd(user.principal) { usersOfGroup[group, default: []].append(user) }
    }

    mutating func remove(_ id: UInt64, keepsUsers: Bool = false) {
        guard let slot = slot(of: id) else { return }
        let old = all[slot]
        all.remove(at: slot)
        idsOfGroup[old.group]?[old.topic] = nil
        if idsOfGroup[old.group]?.isEmpty == true { idsOfGroup[old.group] = nil }
        if !keepsUsers, !has(group: old.group) { usersOfGroup[old.group] = nil }
        idsOfTopic[old.topic]?.remove(id)
        redrivenIDs[old.topic]?.remove(id)
        usage.add(-GroupListSize.subscriptionCount(length: old.group.count), to: old.owner)
        positionUsage.add(-old.positions.count, to: old.owner)
        for position in old.positions { unsettledCount &-= position.attempts.messageCount }
    }

    /// Forgets a deleted topic. Returns the ids of its subscriptions, newest first, which the caller must remove.
    mutating func forget(topic: UInt32) -> [UInt64] {
        redrivenIDs[topic] = nil
        return idsOfTopic.removeValue(forKey: topic)?.sorted(by: >) ?? []
    }

    mutating func activate(_ id: UInt64, as kind: Subscription.Kind) {
        guard let slot = slot(of: id), all[slot].status != .ending else { return }
        all[slot].kind = kind
        all[slot].status = .active
    }

    /// Ends a subscription whose positions have become committed offsets. One with redriven messages stays until the
    /// leader has made them dead letters again.
    mutating func end(_ id: UInt64) {
        guard let slot = slot(of: id), all[slot].hasRedriven else { return remove(id) }
        all[slot].status = .ending
        for index in all[slot].positions.indices {
            all[slot].positions[index].isCommitNewer = true
            // The committed offsets have taken over this count.
            all[slot].positions[index].missed = 0
        }
    }

    /// Settles the messages that a committed offset passes. Returns false, and changes nothing, if the offset is below
    /// `Position.committed`. `index` is the commit's log index.
    mutating func follow(commit offset: Int64, in partition: UInt32, of id: UInt64, index: UInt64) -> Bool {
        guard let slot = slot(of: id) else { return true }
        let old = all[slot][partition].committed
        guard offset > old else { return offset == old }
        let place = place(of: partition, at: slot)
        unsettledCount &+= all[slot].positions[place].pass(old..<offset)
        if all[slot].isActive { all[slot].status = .inactive }
        all[slot].lastCommit = index
        return true
    }

    mutating func addMissed(_ count: Int64, in partition: UInt32, of id: UInt64) {
        guard count > 0, let slot = slot(of: id) else { return }
        let place = place(of: partition, at: slot)
        all[slot].positions[place].missed = all[slot].positions[place].missed.saturatingAdding(count)
    }

    /// Index of a partition in the positions of a subscription. The position is added if it is missing.
    private mutating func place(of partition: UInt32, at slot: ChunkedArray<Subscription>.Index) -> Int {
        let before = all[slot].positions.count
        let index = all[slot].slot(of: partition)
        if all[slot].positions.count > before { positionUsage.add(1, to: all[slot].owner) }
        return index
    }

    /// Applies a step, unless its subscription was deleted or reset. `moved` has the offsets of stored dead letters.
    mutating func apply(_ step: SubscriptionStep, moved: [OffsetRanges]) {
        guard let slot = slot(of: step.subscription) else { return }
        let index = place(of: step.partition, at: slot)
        if !step.attempts.isEmpty, all[slot].status == .inactive { all[slot].status = .active }
        unsettledCount &+= all[slot].positions[index].apply(step, moved: moved)
        if all[slot].positions[index].redrivenEnd > 0 { redrivenIDs[all[slot].topic, default: []].insert(all[slot].id) }
        guard all[slot].status == .ending else { return }
        all[slot].positions[index].isCommitNewer = true
        if !all[slot].positions[index].hasRedriven, !all[slot].hasRedriven { remove(step.subscription) }
    }

    // MARK: Snapshots

    func encode(into snapshot: inout SnapshotWriter) {
        snapshot.list(Array(all))
        snapshot.writer.write(UInt32(usersOfGroup.count))
        for group in usersOfGroup.keys.sorted() {
            snapshot.writer.write(group, users(ofGroup: group))
            snapshot.endChunkIfFull()
        }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        for new in try reader.read() as [Subscription] {
            guard new.id > all.last?.id ?? 0, id(group: new.group, topic: new.topic) == nil else {
                throw .badValue("id of a subscription", Int64(truncatingIfNeeded: new.id))
            }
            append(new)
        }
        for _ in 0..<(try reader.uint32()) {
            let group: ByteString = try reader.read()
            guard has(group: group), usersOfGroup[group] == nil else { throw .badValue("users of a group", 0) }
            usersOfGroup[group] = try reader.read() as [GroupUser]
        }
    }
}

extension Subscription.Position {
    /// Settles the offsets that a commit has passed. Returns the change in the number of unsettled messages.
    /// Redriven messages stay, because the commit's consumer may have passed their offsets before the redrive.
    fileprivate mutating func pass(_ offsets: Range<Int64>) -> Int {
        let before = attempts.messageCount
        if redrivenEnd < offsets.upperBound { attempts.remove(offsets.clamped(to: redrivenEnd..<Int64.max)) }
        next = max(next, offsets.upperBound)
        committed = offsets.upperBound
        isCommitNewer = true
        return attempts.messageCount - before
    }

    /// Applies a step. Returns the change in the number of unsettled messages.
    fileprivate mutating func apply(_ step: SubscriptionStep, moved: [OffsetRanges]) -> Int {
        let before = attempts.messageCount
        // A gap means that an earlier step is missing, for example because an operator dropped a damaged entry. The
        // messages in the gap must not count as settled.
        if next < step.passed.lowerBound { attempts.set(Attempt(next..<step.passed.lowerBound, count: 0)) }
        next = max(next, step.passed.upperBound)
        isCommitNewer = false
        for attempt in step.attempts.ranges {
            attempts.set(attempt.clamped(to: 0..<next))
            if attempt.count == 0 { redrivenEnd = max(redrivenEnd, attempt.offsets.upperBound) }
        }
        for range in step.settled.ranges { attempts.remove(range) }
        for offsets in moved {
            for range in offsets.ranges { attempts.remove(range) }
        }
        return attempts.messageCount - before
    }
}

extension Broker {
    package var subscriptions: SubscriptionTable { _read { yield state.subscriptions } }
}

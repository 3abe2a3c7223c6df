import HoldfastBytes

package enum SubscriptionCommand: Equatable, Sendable {
    /// Makes a subscription that begins at `offsets`, one for each partition. If the subscription exists and `resets`
    /// is true, it gets a new id and these offsets. A partition whose offset is nil or missing keeps its position. If
    /// it exists and `resets` is false, it only becomes active, with this kind. The author becomes a `GroupUser`.
    case start(group: ByteString, topic: UInt32, Subscription.Kind, offsets: [Int64?], resets: Bool)
    /// Deletes the group's positions in these topics: its subscriptions and its committed offsets.
    case delete(group: ByteString, topics: [UInt32])
}

extension SubscriptionCommand {
    enum Kind: UInt8 {
        case start = 120
        case delete = 121
    }

    func encode(into writer: inout ByteWriter) {
        switch self {
        case .start(let group, let topic, let kind, let offsets, let resets):
            writer.command(Kind.start, group, topic, kind, offsets, resets)
        case .delete(let group, let topics): writer.command(Kind.delete, group, topics)
        }
    }

    init(_ kind: Kind, from reader: inout ByteReader) throws(DecodeError) {
        let group: ByteString = try reader.read()
        switch kind {
        case .start:
            self = .start(
                group: group, topic: try reader.read(), try reader.read(), offsets: try reader.read(),
                resets: try reader.read())
        case .delete: self = .delete(group: group, topics: try reader.read())
        }
    }
}

/// Changes of a subscription in one partition, as part of a `QueueUpdate`. They apply in the order of the fields.
package struct SubscriptionStep: Equatable, Sendable {
    package let subscription: UInt64
    package let partition: UInt32
    /// Old and new value of `Subscription.Position.next`.
    package var passed: Range<Int64>
    package var attempts = AttemptTable()
    package var settled = OffsetRanges()
    /// Messages whose dead letters are in the same entry.
    package var moves: [QueueUpdate.Move] = []

    package init(subscription: UInt64, partition: UInt32, next: Int64) {
        self.subscription = subscription
        self.partition = partition
        passed = next..<next
    }
}

extension SubscriptionStep: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(subscription, partition, passed.lowerBound, passed.upperBound)
        attempts.encode(into: &writer, hasTokens: true)
        writer.write(settled, moves)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        subscription = try reader.read()
        partition = try reader.read()
        let old = try reader.int64()
        let new = try reader.int64()
        guard old >= 0, new >= old else { throw .badValue("next offset", new) }
        passed = old..<new
        attempts = try AttemptTable(from: &reader, hasTokens: true)
        settled = try reader.read()
        moves = try reader.read()
    }
}

extension BrokerState {
    mutating func apply(_ command: SubscriptionCommand, by author: Principal) -> ApplyResult {
        switch command {
        case .start(let group, let topic, let kind, let offsets, let resets):
            guard let slot = directory.visibleSlot(topic) else { return .refused(.unknownTopic) }
            guard directory.topics[slot].queue == nil else { return .refused(.topicIsQueue) }
            let old = subscriptions.find(group: group, topic: topic)
            let user = GroupUser(principal: author, since: appliedIndex)
            if !directory.isOfGroup(topic) { subscriptions.note(user, ofGroup: group) }
            if let old, !resets {
                subscriptions.activate(old.id, as: kind)
                break
            }
            // A commit may have come between the proposal and this entry.
            let commits = resets ? nil : self.offsets[group]?.offsets
            let partitions = directory.topics[slot].partitions
            // Partitions that were added after the proposal get no position here, because nobody has reserved them.
            let count = min(offsets.count, partitions.count)
            let later = old?.positions.filter { $0.partition >= count } ?? []
            let positions = (0..<count).map { index -> Subscription.Position in
                let number = UInt32(index)
                let offset =
                    commits?.offset(of: PartitionKey(topic: topic, partition: number))?.finishedEnd ?? offsets[index]
                if offset == nil, let old { return old[number] }
                let next = min(max(offset ?? 0, partitions[index].logStartOffset), partitions[index].endOffset)
                let missed = old?[number].missed ?? 0
                var position = Subscription.Position(partition: number, next: next, committed: next, missed: missed)
                if let old { position.keepRedriven(of: old[number]) }
                return position
            }
            if let old { subscriptions.remove(old.id, keepsUsers: true) }
            subscriptions.append(
                Subscription(
                    id: appliedIndex, group: group, topic: topic, kind: kind, owner: old?.owner ?? author,
                    positions: positions + later, status: old?.isActive == false ? .inactive : .active))
        case .delete(let group, let topicNumbers):
            for topic in topicNumbers {
                if let id = subscriptions.id(group: group, topic: topic) { deleteSubscription(id) }
                forgetReading(of: topic, by: group)
                guard let slot = offsets.slot(group), let stored = offsets[group]?.offsets else { continue }
                let first = stored.lowerBound { $0.key.topic < topic }
                removeOffsets(stored[first...].prefix { $0.key.topic == topic }.map(\.key), at: slot)
            }
        }
        return .done
    }
}

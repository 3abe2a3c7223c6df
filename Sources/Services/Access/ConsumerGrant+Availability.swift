import HoldfastBroker

extension ConsumerGrant {
    /// Number of a partition's unsettled ranges that `mayHaveMessages` examines.
    private static let examinedRanges = 64

    /// The group's retry topic; nil if there is none, or if the client may not read it.
    package var readableRetries: (topic: UInt32, partitions: Range<UInt32>)? {
        guard let number = permissions.broker.retryTopic(ofGroup: group.name),
            permissions.grant(.read, onTopic: number) != nil
        else { return nil }
        return (number, 0..<UInt32(permissions.broker.partitionCount(ofTopic: number) ?? 0))
    }

    /// Whether the group's retry topic may have copies from another topic than this one.
    package var hasForeignRetries: Bool {
        let sources = Broker.retryTopicName(ofGroup: group.name).map(permissions.broker.sources(ofTopic:)) ?? []
        return sources.contains { $0 != topic.name }
    }

    /// Whether a take would probably get a message of these partitions. It judges by the replicated state, and
    /// ignores filters. It is true if a partition has too many unsettled ranges to tell.
    ///
    /// - `token`: that of a take which may repeat an earlier one; nil for a new take.
    /// - `time`: the cluster's time, in milliseconds since 1970.
    /// - `steps` grows with the work.
    package func mayHaveMessages(
        in partitions: Range<UInt32>, of topic: UInt32, isOrdered: Bool, token: UInt64?, at time: Int64,
        steps: inout Int
    ) -> Bool {
        let broker = permissions.broker
        let settings = group.rocketMQSettings(topics: [topic])
        let subscription = broker.subscriptions.id(group: group.name, topic: topic).flatMap { broker.subscriptions[$0] }
        for number in partitions {
            let key = PartitionKey(topic: topic, partition: number)
            guard let state = broker.partition(key) else { continue }
            let position = subscription?[number]
            let next = position?.next ?? group.groupOffsets.offset(of: key)?.offset ?? 0
            var hasSome = state.lastStableOffset > max(next, state.logStartOffset)
            var isHeld = false
            steps += 4
            for (index, attempt) in (position?.attempts ?? AttemptTable()).ranges.enumerated() {
                if index == Self.examinedRanges || attempt.token == token && attempt.mark == .none { return true }
                let isDue = attempt.due <= time && attempt.mark != .rejected && attempt.count < settings.deliveryLimit
                if isDue { hasSome = true } else { isHeld = true }
                steps += 1
            }
            if hasSome, !isHeld || !(isOrdered || settings.isOrdered) { return true }
        }
        return false
    }
}

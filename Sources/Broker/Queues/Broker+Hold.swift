/// Holds back expiry after a restore. The messages of a backup are as old as the backup, and would expire at once.
///
/// The hold is a setting of the brokers, so it needs no new format. Its value has two numbers: the first topic number
/// after those of the backup, and the last leader epoch of the backup.
extension Broker {
    package static let holdSetting = "holdfast.expiry.hold"
    /// Ends the hold.
    package static let releaseOfHold = setHold(nil)

    private static func setHold(_ value: String?) -> Command {
        .configuration(.set(.brokers, changes: [ConfigChange(name: holdSetting, value: value)], replacesAll: false))
    }

    /// Value of the setting; nil without a hold.
    package var hold: String? { configs.brokers.first { $0.name == Self.holdSetting }?.value }

    /// Begins the hold if a queue could expire, or lose messages by their age. Returns these queues.
    /// Call it only on the state from which a new cluster starts.
    package mutating func holdExpiry() -> [QueueName] {
        let names = topicNumbers.compactMap { number -> QueueName? in
            guard let queue = queue(ofTopic: number), let partition = partition(PartitionKey(queue: number)) else {
                return nil
            }
            let settings = QueueSettings(queue.declaration.arguments)
            let losesMessages =
                settings.messageLifetime != nil || queue.marks.contains(.hasExpiry) || queue.declaration.isAutoDelete
            let hasMessages = partition.logStartOffset < partition.endOffset
            return settings.unusedLifetime != nil || losesMessages && hasMessages ? queue.declaration.name : nil
        }
        if names.isEmpty { return [] }
        _ = applyUnlogged(Self.setHold("\(directory.nextNumber) \(LeaderEpochs.epoch(of: appliedTerm))"))
        return names
    }

    /// Whether neither the queue nor its messages may expire now. That is so for a queue of the backup, until the hold
    /// ends or the oldest message is a new one.
    package func holdsExpiry(of key: PartitionKey) -> Bool {
        guard let numbers = hold?.split(separator: " ").compactMap({ Int64($0) }), numbers.count == 2,
            key.topic < numbers[0], let partition = partition(key)
        else { return false }
        let firstNew = partition.leaderEpochs.starts.first { $0.epoch > numbers[1] }?.offset ?? .max
        return partition.logStartOffset < firstNew
    }
}

import HoldfastBytes
import HoldfastRecords

/// The expiry hold suspends expiry after a restore. Without it, the old messages of a backup would expire at once.
///
/// The hold is stored as a broker setting, so it needs no new format. Its value has two numbers: the first topic number
/// that the backup has not used, and the backup's last leader epoch.
extension Broker {
    package static let holdSetting = "holdfast.expiry.hold"
    /// Command that ends the expiry hold.
    package static let releaseOfHold = setHold(nil)

    private static func setHold(_ value: String?) -> Command {
        .configuration(.set(.brokers, changes: [ConfigChange(name: holdSetting, value: value)], replacesAll: false))
    }

    /// Value of the setting `holdSetting`; nil if expiry is not suspended.
    package var hold: String? { configs.brokers.first { $0.name == Self.holdSetting }?.value }

    /// Suspends expiry if any queue could expire or lose messages by their age. Returns the names of those queues. Call
    /// this only on the restored state from which a new cluster starts.
    package mutating func holdExpiry() -> [QueueName] {
        // Only a leader knows which policy applies. So a policy with a time counts for its whole virtual host.
        let timedHosts = Set(
            virtualHosts.all.filter { host in
                host.policies.lazy.map(\.definition).contains {
                    $0["message-ttl"] ?? $0["expires"] ?? $0["max-age"] != nil
                }
            }.map(\.name))
        let names = topicNumbers.compactMap { number -> QueueName? in
            guard let queue = queue(ofTopic: number), let partition = partition(PartitionKey(queue: number)) else {
                return nil
            }
            if timedHosts.contains(queue.declaration.name.host) { return queue.declaration.name }
            let settings = QueueSettings(queue.declaration.arguments)
            let losesMessages =
                settings.messageLifetime != nil || queue.marks.contains(.hasExpiry) || queue.declaration.isAutoDelete
                || settings.retentionMilliseconds != nil
            let hasMessages = partition.logStartOffset < partition.endOffset
            return settings.unusedLifetime != nil || losesMessages && hasMessages ? queue.declaration.name : nil
        }
        if names.isEmpty { return [] }
        _ = applyUnlogged(Self.setHold("\(directory.nextNumber) \(LeaderEpochs.epoch(of: appliedTerm))"))
        return names
    }

    /// Whether expiry is suspended for the queue and its messages. This is true for a queue from the backup, until the
    /// hold ends or all its restored messages are gone.
    package func holdsExpiry(of key: PartitionKey) -> Bool {
        guard let numbers = hold?.split(separator: " ").compactMap({ Int64($0) }), numbers.count == 2,
            key.topic < numbers[0], let partition = partition(key)
        else { return false }
        let firstNew = partition.leaderEpochs.starts.first { $0.epoch > numbers[1] }?.offset ?? .max
        return partition.logStartOffset < firstNew
    }
}

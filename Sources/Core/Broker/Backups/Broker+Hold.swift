import HoldfastBytes
import HoldfastRecords

extension Broker {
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
        let hasPending = (internalQueues + directory.pendingLists.numbers).contains { size(ofTopic: $0).records > 0 }
        let names = topicNumbers.compactMap { number -> QueueName? in
            guard let queue = queue(ofTopic: number), let partition = partition(PartitionKey(queue: number)) else {
                return nil
            }
            if timedHosts.contains(queue.declaration.name.host) { return queue.declaration.name }
            let settings = QueueSettings(queue.declaration.arguments)
            let losesMessages =
                settings.messageLifetime != nil || queue.marks.contains(.hasExpiry) || queue.declaration.isAutoDelete
                || settings.retentionMilliseconds != nil
            let hasMessages = hasPending || partition.logStartOffset < partition.endOffset
            return settings.unusedLifetime != nil || losesMessages && hasMessages ? queue.declaration.name : nil
        }
        if names.isEmpty, !hasPending { return [] }
        let epoch = LeaderEpochs.epoch(of: appliedTerm)
        state.backups.expiryHold = ExpiryHold(
            firstNewTopic: directory.nextNumber, lastEpoch: epoch, hasPendingMessages: hasPending)
        return names
    }

    /// Whether expiry is suspended for the queue and its messages. This is true for a queue from the backup, until the
    /// hold ends or all its restored messages are gone. With pending messages in the backup, only the former counts.
    package func holdsExpiry(of key: PartitionKey) -> Bool {
        guard let hold = state.backups.expiryHold, key.topic < hold.firstNewTopic, let partition = partition(key)
        else { return false }
        let firstNew = partition.leaderEpochs.starts.first { $0.epoch > hold.lastEpoch }?.offset ?? .max
        return hold.hasPendingMessages || partition.logStartOffset < firstNew
    }
}

import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastQueues
import HoldfastRecords

/// The way by which a dead letter returns to its group, and to no other.
enum RedriveTarget: Equatable {
    /// A copy goes to the retry topic of a group that pulls.
    case retryTopic
    /// The group's subscription delivers the original again.
    case original(PartitionKey, offset: Int64)

    /// Finds the target; nil if the dead letter must stay. Forged headers can only repeat a message for this group.
    init?(of record: Record, group: ByteString, _ view: BrokerView, now: Int64) {
        func text(_ name: ByteString) -> ByteString? {
            record.headers.last { $0.name == name }?.value.map { ByteString($0) }
        }
        func number(_ name: ByteString) -> Int64? { text(name).flatMap { Int64($0) } }
        guard let topic = text(DeadLetterHeader.topicNumber) else {
            let isPulled = !view.isSubscribed(group: group) || text("RETRY_TOPIC") != nil
            guard GroupName.isValid(group), isPulled else { return nil }
            self = .retryTopic
            return
        }
        guard let topic = UInt32(topic), view.isSubscribed(group: group, to: topic),
            text(DeadLetterHeader.group) == group, let partition = UInt32(text(DeadLetterHeader.partition) ?? ""),
            let offset = number(DeadLetterHeader.offset), let timestamp = number(DeadLetterHeader.timestamp)
        else { return nil }
        let key = PartitionKey(topic: topic, partition: partition)
        guard let state = view.partition(key), let settings = view.settings(ofTopic: topic),
            state.logStartOffset..<state.endOffset ~= offset,
            !settings.compacts, offset >= state.cleaning.begun
        else { return nil }
        // An original in the last tenth of its retention might be deleted before a consumer gets it.
        let (age, bytes) = (settings.retentionMilliseconds, settings.retentionBytes)
        let isOld = age >= 0 && timestamp <= now - age / 10 * 9
        let isCrowdedOut =
            bytes >= 0 && state.byteCount >= bytes / 10 * 9
            && offset - state.logStartOffset <= (state.endOffset - state.logStartOffset) / 10
        if settings.deletesOldRecords, isOld || isCrowdedOut { return nil }
        self = .original(key, offset: offset)
    }
}

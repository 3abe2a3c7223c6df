import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

/// The way by which a dead letter returns to its group, and to no other.
enum RedriveTarget: Equatable {
    /// A copy goes to the group's retry topic, which all RocketMQ consumers read. `origin` names the original's topic,
    /// unless the dead letter comes from a send-back, which has recorded that already.
    case retryTopic(origin: ByteString?)
    /// The group's subscription delivers the record at this offset again. Kafka's share consumers get only records of
    /// their topics. The offset is a hint: the record there must first pass `isCopy`.
    case original(PartitionKey, offset: Int64)

    /// Finds the target; nil if the dead letter must stay. `kind` is that of the whole group. Forged headers can only
    /// repeat a message for this group.
    init?(of record: Record, group: GroupRecord, kind: GroupRecord.Kind?, _ broker: Broker, now: Int64) {
        func text(_ name: ByteString) -> ByteString? {
            record.headers.last { $0.name == name }?.value.map { ByteString($0) }
        }
        func number(_ name: ByteString) -> Int64? { text(name).flatMap { Int64($0) } }
        let isSentBack = text(DeadLetterHeader.topicNumber) == nil
        let name = isSentBack ? text("RETRY_TOPIC")?.replacing("%", with: ".") : text(DeadLetterHeader.topic)
        let topic = name.flatMap(broker.topicNumber(named:))
        // Kafka's ordinary consumers read no retry topic, and do not go back to an original.
        if kind == .consumer { return nil }
        let kind = topic.flatMap(group.kind(inTopic:)) ?? kind
        if kind == .consumer { return nil }
        guard kind == .share else {
            guard isSentBack || name != nil && (kind == .pull || kind == .pop) else { return nil }
            self = .retryTopic(origin: isSentBack ? nil : name)
            return
        }
        guard !isSentBack, let topic, let subscription = group.subscription(to: topic),
            text(DeadLetterHeader.group) == group.name,
            let partition = UInt32(text(DeadLetterHeader.partition) ?? ""),
            let offset = number(DeadLetterHeader.offset), let timestamp = number(DeadLetterHeader.timestamp)
        else { return nil }
        // Nothing protects an original that the group has not reached yet, as after a reset.
        guard offset < subscription[partition].next else { return nil }
        let key = PartitionKey(topic: topic, partition: partition)
        let settings = broker.settings(ofTopic: topic)
        guard let state = broker.partition(key), state.logStartOffset..<state.endOffset ~= offset,
            !settings.compacts, offset >= state.cleaning.begun
        else { return nil }
        // An original in the last tenth of its retention might be deleted before a consumer gets it.
        let age = settings.retentionMilliseconds
        let bytes = settings.retentionBytes
        let isOld = age >= 0 && timestamp <= now - age / 10 * 9
        let isCrowdedOut =
            bytes >= 0 && state.byteCount + state.remoteByteCount >= bytes / 10 * 9
            && offset - state.logStartOffset <= (state.endOffset - state.logStartOffset) / 10
        if settings.deletesOldRecords, isOld || isCrowdedOut { return nil }
        self = .original(key, offset: offset)
    }

    /// Whether a dead letter has the contents of `record`. In a topic that was restored or created anew, another record
    /// may have the original's offset.
    static func isCopy(_ letter: Record, of record: Record) -> Bool {
        let isOwn = { (header: RecordHeader) in
            !header.name.hasPrefix(DeadLetterHeader.prefix) && header.name != DeadLetterHeader.topicNumber
        }
        return letter.key == record.key && letter.value == record.value
            && letter.headers.filter(isOwn) == record.headers.filter(isOwn)
    }
}

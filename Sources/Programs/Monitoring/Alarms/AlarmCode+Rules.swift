import HoldfastBytes

extension AlarmCode {
    private static let notices: Set<AlarmCode> = [
        .hungConsumer,
        .retentionNearsGroup,
        .queueGrows,
        .groupFallsBehind,
        .retriesUnread,
        .compactedEarly,
        .producersForgotten,
    ]

    /// Whether the alarm is a notice: a condition that may be harmless, depending on the application. A notice does
    /// not change the cluster's colour, and an operator can mute it for a queue.
    var isNotice: Bool { Self.notices.contains(self) }

    /// Whether the alarm's text may name a topic, queue, exchange or group that is not its subject.
    var namesOtherResources: Bool {
        switch self {
        case .retentionNearsGroup, .groupHoldsRecords, .transactionBlocksReaders: true
        case .groupAtLimit, .groupDeadLettersBlocked, .deadLettersWait: true
        case .pendingMessageRefused, .delayedMessageWaits, .tooFewCopies: true
        default: false
        }
    }

    /// Time that a new leader may need to find the condition itself. It shows its predecessor's alarm meanwhile.
    /// The time is zero for a condition that every node knows, such as a loss or an open transaction.
    func detectionTime(hungConsumerTime: Duration) -> Duration {
        switch self {
        case .hungConsumer: hungConsumerTime + .seconds(10)
        case .queueGrows, .retriesUnread: .seconds(45)
        case .messageKeepsFailing, .deadLettersWait, .messagesWaitForRoom, .moreQueues: .seconds(25)
        case .groupAtLimit, .groupDeadLettersBlocked, .groupFallsBehind: .seconds(25)
        case .pendingMessageRefused, .delayedMessageWaits, .unroutable: .seconds(25)
        case .tooFewCopies: .seconds(5)
        default: .zero
        }
    }
}

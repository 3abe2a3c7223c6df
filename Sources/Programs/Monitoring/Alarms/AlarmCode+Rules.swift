import HoldfastBytes

extension AlarmCode {
    private static let notices: Set<AlarmCode> = [
        .hungConsumer,
        .retentionNearsGroup,
        .queueGrows,
        .messagesKept,
        .groupFallsBehind,
        .retriesUnread,
        .compactedEarly,
        .producersForgotten,
        .bucketKeepsVersions,
        .importUnfinished,
        .upgradeUnfinished,
    ]

    /// Whether the alarm is a notice: a condition that may be harmless, depending on the application. A notice does
    /// not change the cluster's colour, and an operator can mute it for a queue.
    var isNotice: Bool { Self.notices.contains(self) }

    /// Effect of a condition on clients.
    enum Effect {
        /// Clients are served.
        case none
        /// The other nodes serve them, as long as only one node is affected.
        case impairsNode
        /// Some requests may be refused, or may wait.
        case refusesClients
        /// Acknowledged messages do not reach their consumers until somebody acts. `Doctor` lists these, too.
        case holdsMessages
    }

    var effect: Effect {
        switch self {
        case .nodeDown, .nodeEmpty, .nodeCutOff, .otherCluster, .notReady, .rejoining, .leftOut, .behind, .diskLow,
            .diskStalled, .damaged, .filesDeleted, .jobFails:
            .impairsNode
        case .noLeader, .possibleLoss, .tooFewCopies, .intakeStopped, .commitsStalled, .quotaUsedUp, .queueRefuses,
            .certificateInvalid, .shardUnreachable, .shardMisconfigured, .spreadTopicConflict, .spoolFull, .spoolWaits,
            .halfMessagesFull, .messagesDiscarded, .statesDiffer, .oauthKeysMissing, .clientsRefused, .dedupMemoryFull:
            .refusesClients
        case .remoteSegmentReadsFail, .remoteSegmentMissing, .spoolRefused, .halfMessagesParked, .pendingMessageRefused,
            .delayedMessageWaits, .deadLettersWait, .messagesWaitForRoom, .moreQueues, .groupAtLimit,
            .groupDeadLettersBlocked, .retriesUnread, .transactionBlocksReaders:
            .holdsMessages
        case .linkBroken, .duplicateNode, .clock, .clocksDisagree, .eventLoopBusy, .volatileData,
            .producersForgotten, .certificateExpires, .reloadFailed, .backupOverdue, .backupBehind, .backupBroken,
            .bucketFails, .restoreUnfinished, .expiryHeld, .remoteSegmentWritesFail, .messageKeepsFailing,
            .hungConsumer, .unroutable, .queueGrows, .groupFallsBehind, .queueDrops, .groupMessagesDeleted,
            .groupSkipped, .compactedEarly, .groupConflict, .mostMessagesFail, .retentionNearsGroup, .groupHoldsRecords,
            .transactionTimedOut, .bucketKeepsVersions, .importUnfinished, .oauthKeysStale, .upgradeUnfinished,
            .messagesKept:
            .none
        }
    }

    /// Whether the alarm's text may name a topic, queue, exchange or group that is not its subject.
    var namesOtherResources: Bool {
        switch self {
        case .retentionNearsGroup, .groupHoldsRecords, .transactionBlocksReaders: true
        case .groupAtLimit, .groupDeadLettersBlocked, .deadLettersWait: true
        case .pendingMessageRefused, .delayedMessageWaits, .tooFewCopies: true
        case .unroutable, .groupConflict, .transactionTimedOut: true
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
        case .pendingMessageRefused, .delayedMessageWaits, .unroutable, .messagesKept: .seconds(25)
        case .tooFewCopies, .groupConflict: .seconds(5)
        default: .zero
        }
    }
}

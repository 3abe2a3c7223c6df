/// Kind of an alarm. Each has a section with this name in the handbook's page "Troubleshooting".
package enum AlarmCode: String, CaseIterable {
    // Nodes and links
    case noLeader = "no-leader"
    case nodeDown = "node-down"
    case nodeEmpty = "node-empty"
    case linkBroken = "link-broken"
    case nodeCutOff = "node-cut-off"
    case otherCluster = "other-cluster"
    case notReady = "not-ready"
    case rejoining
    case possibleLoss = "possible-loss"
    case leftOut = "left-out"
    case duplicateNode = "duplicate-node"
    case behind
    case tooFewCopies = "too-few-copies"
    case clock
    case clocksDisagree = "clocks-disagree"
    case eventLoopBusy = "event-loop-busy"
    case upgradeUnfinished = "upgrade-unfinished"

    // Disks and limits
    case diskLow = "disk-low"
    case intakeStopped = "intake-stopped"
    case damaged
    case diskStalled = "disk-stalled"
    case commitsStalled = "commits-stalled"
    case filesDeleted = "files-deleted"
    case jobFails = "job-fails"
    case volatileData = "volatile-data"
    case quotaUsedUp = "quota-used-up"
    case clientsRefused = "clients-refused"
    case dedupMemoryFull = "dedup-memory-full"
    case producersForgotten = "producers-forgotten"

    // Certificates and keys
    case certificateExpires = "certificate-expires"
    case certificateInvalid = "certificate-invalid"
    case reloadFailed = "reload-failed"
    case oauthKeysStale = "oauth-keys-stale"
    case oauthKeysMissing = "oauth-keys-missing"

    // Backups
    case backupOverdue = "backup-overdue"
    case backupBehind = "backup-behind"
    case backupBroken = "backup-broken"
    case bucketFails = "bucket-fails"
    case bucketKeepsVersions = "bucket-keeps-versions"
    case importUnfinished = "import-unfinished"
    case restoreUnfinished = "restore-unfinished"
    case expiryHeld = "expiry-held"

    // Tiered storage
    case remoteSegmentWritesFail = "remote-segment-writes-fail"
    case remoteSegmentReadsFail = "remote-segment-reads-fail"
    case remoteSegmentMissing = "remote-segment-missing"

    // Shards
    case shardUnreachable = "shard-unreachable"
    case shardMisconfigured = "shard-misconfigured"
    case spreadTopicConflict = "spread-topic-conflict"

    // Spools
    case spoolFull = "spool-full"
    case spoolWaits = "spool-waits"
    case spoolRefused = "spool-refused"

    // Delayed and half messages
    case halfMessagesParked = "half-messages-parked"
    case halfMessagesFull = "half-messages-full"
    case pendingMessageRefused = "pending-message-refused"
    case delayedMessageWaits = "delayed-message-waits"

    // Consumers and publishers
    case messageKeepsFailing = "message-keeps-failing"
    case deadLettersWait = "dead-letters-wait"
    case messagesWaitForRoom = "messages-wait-for-room"
    case moreQueues = "more-queues"
    case groupAtLimit = "group-at-limit"
    case groupDeadLettersBlocked = "group-dead-letters-blocked"
    case hungConsumer = "hung-consumer"
    case unroutable
    case messagesDiscarded = "messages-discarded"
    case queueGrows = "queue-grows"
    case messagesKept = "messages-kept"
    case groupFallsBehind = "group-falls-behind"
    case retriesUnread = "retries-unread"

    // Copies of the state
    case statesDiffer = "states-differ"

    // Queues and groups
    case queueRefuses = "queue-refuses"
    case queueDrops = "queue-drops"
    case groupMessagesDeleted = "group-messages-deleted"
    case groupSkipped = "group-skipped"
    case compactedEarly = "compacted-early"
    case groupConflict = "group-conflict"
    case mostMessagesFail = "most-messages-fail"

    // Retention and transactions
    case retentionNearsGroup = "retention-nears-group"
    case groupHoldsRecords = "group-holds-records"
    case transactionBlocksReaders = "transaction-blocks-readers"
    case transactionTimedOut = "transaction-timed-out"
}

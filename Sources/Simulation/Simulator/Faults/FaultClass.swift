/// Faults that a simulation injects, and notable events that show what a run has tested. `Coverage` counts both.
package enum FaultClass: String, CaseIterable, Sendable {
    // Links between nodes, and between clients and nodes.
    case isolateLeader = "isolate-leader"
    case isolateFollower = "isolate-follower"
    case isolateLeaderAndClients = "isolate-leader-and-clients"
    case clientsCutOff = "clients-cut-off"
    case cutLink = "cut-link"
    case cutOneWay = "cut-one-way"
    case flapping
    case loss
    case duplication
    case reordering
    case delay
    case clog
    case longCut = "long-cut"
    case largePacketsDropped = "large-packets-dropped"
    // Processes.
    case killOne = "kill-one"
    case killSeveral = "kill-several"
    case killAll = "kill-all"
    case pause
    case pauseAndKill = "pause-and-kill"
    // A machine is gone for seconds, and closes no connection. After `newAddress`, clients need other ports.
    case unreachableHost = "unreachable-host"
    case newAddress = "new-address"
    // Power failures, and their effects on writes and file names that were not synced.
    case powerOne = "power-one"
    case powerAll = "power-all"
    case lostWrite = "lost-write"
    case tornWrite = "torn-write"
    case reorderedWrites = "reordered-writes"
    case lostName = "lost-name"
    // Power failures at certain points of a node's work.
    case crashInRecovery = "crash-in-recovery"
    case crashInSnapshot = "crash-in-snapshot"
    case crashInTruncation = "crash-in-truncation"
    case crashInElection = "crash-in-election"
    case crashInSegmentRoll = "crash-in-segment-roll"
    case crashInSync = "crash-in-sync"
    // Disks.
    case syncError = "sync-error"
    case writeError = "write-error"
    case readError = "read-error"
    case noSpace = "no-space"
    case stall
    case endlessStall = "endless-stall"
    case slowDisk = "slow-disk"
    // Damage to the files of stopped nodes, on a minority of the machines.
    case damagedLog = "damaged-log"
    case damagedTail = "damaged-tail"
    case damagedSegmentIndex = "damaged-segment-index"
    case damagedSnapshot = "damaged-snapshot"
    case damagedVoteSlot = "damaged-vote-slot"
    case staleSector = "stale-sector"
    case misdirectedWrite = "misdirected-write"
    // Clocks.
    case clockJump = "clock-jump"
    case clockDrift = "clock-drift"
    // Changes of the members by an operator, and lost disks.
    case memberAdded = "member-added"
    case memberRemoved = "member-removed"
    case leaderRemoved = "leader-removed"
    case memberReturned = "member-returned"
    case lostDisk = "lost-disk"
    case lostDiskAsInitialVoter = "lost-disk-as-initial-voter"
    case twoChanges = "two-changes"
    case transferToMember = "transfer-to-member"
    // Transfers of the leadership, and faults of producers.
    case transfer
    case clientKilled = "client-killed"
    case clientStalled = "client-stalled"
    case overload
    // More disk damage on a minority of the machines. `stateFetched`: a node has replaced its unreadable snapshot with
    // another node's.
    case bitRot = "bit-rot"
    case lostBlock = "lost-block"
    case stateFetched = "state-fetched"
    case truncatedFile = "truncated-file"
    case deletedFiles = "deleted-files"
    // Each machine's log is damaged, in different entries.
    case helix
    // Each new leader is cut off soon after its election.
    case leaderRelay = "leader-relay"
    // Disks that are nearly full.
    case lowSpace = "low-space"
    // Consumer groups: what happens to the members, and the effects.
    case groupMemberCrashed = "group-member-crashed"
    case groupMemberPaused = "group-member-paused"
    case groupMemberLeft = "group-member-left"
    case staticMemberReplaced = "static-member-replaced"
    case groupProtocolChanged = "group-protocol-changed"
    case sharedWithClassic = "shared-with-classic"
    case classicRebalance = "classic-rebalance"
    case consumerRebalance = "consumer-rebalance"
    case staleCommitRefused = "stale-commit-refused"
    case groupTransactionCommitted = "group-transaction-committed"
    case groupTransactionAborted = "group-transaction-aborted"
    // Background work that faults should interrupt: compaction, and rewriting of old segments.
    case partitionCleaned = "partition-cleaned"
    case segmentsRewritten = "segments-rewritten"
    case replacementRefused = "replacement-refused"
    // More events of consumer groups.
    case slowRevocation = "slow-revocation"
    case unstableOffsets = "unstable-offsets"
    case formerCoordinatorAsked = "former-coordinator-asked"
    // With `holdfast.flush=async`: a power failure just after a commit, a commit before the flush, and a node that has
    // refetched its lost entries.
    case forgetfulMinority = "forgetful-minority"
    case committedUnflushed = "committed-unflushed"
    case rejoined
    // A follower with a low disk has used the leader's snapshot to delete segments.
    case deletedEarly = "deleted-early"
    // With `holdfast.acks.leader=allow`: a record is acknowledged by the leader alone, and such a record is lost.
    case acknowledgedByLeader = "acknowledged-by-leader"
    case leaderAckLost = "leader-ack-lost"
    // A node's data is replaced by an older copy of its files, or by an older image of its whole disk.
    case oldCopy = "old-copy"
    case oldImage = "old-image"
    // The cluster has begun with one voter. A restored copy has other voters than the cluster has now.
    case grownFromOne = "grown-from-one"
    case oldVoters = "old-voters"
    // Queues: the power fails just as a client gets a confirm or a delivery.
    case crashAtAnswer = "crash-at-answer"
    // Queues: a paused leader resumes after it was deposed, and gets a new client.
    case leaderFrozen = "leader-frozen"
    // Queues: events that clients observe.
    case redelivered
    case publishRefused = "publish-refused"
    case publishReturned = "publish-returned"
    case queueTransaction = "queue-transaction"
    case queueReadByKafka = "queue-read-by-kafka"
    case queueWrittenByKafka = "queue-written-by-kafka"
    case deadRejected = "dead-rejected"
    case deadExpired = "dead-expired"
    case deadMaxlen = "dead-maxlen"
    case deadDeliveryLimit = "dead-delivery-limit"
    // Queues: a hostile client has received a dead letter that was diverted to `dlq.<queue>`.
    case deadDiverted = "dead-diverted"
    // Queues: the work budget of a turn was used up, so work was left for the next turn.
    case budgetSpent = "budget-spent"
    // A leader has ended a turn while some user was above its disk quota.
    case diskQuotaExceeded = "disk-quota-exceeded"
    // Queues: messages that several queues share were moved, sent with a snapshot, or repaired from a peer.
    case sharedMoved = "shared-moved"
    case sharedInSnapshot = "shared-in-snapshot"
    case sharedRepaired = "shared-repaired"
    case policySet = "policy-set"
    case hostDeleted = "vhost-deleted"
    // Sessions: a client's node loses the leader just after the client has sent something.
    case cutAtRequest = "cut-at-request"
    // Sessions: an open connection has got a leader again, or is blocked or closed because it has none.
    case sessionResumed = "session-resumed"
    case sessionBlocked = "session-blocked"
    case sessionLost = "session-lost"
    // Sessions: a node without a leader has refused a connection of any protocol.
    case connectionRefused = "connection-refused"
    // Sessions: a node has kept the unconfirmed publishes of a lost session. It counts once in a run.
    case publishKept = "publish-kept"
    // Sessions: a node without a leader has nacked a publish, and a publish has closed its channel.
    case publishAbandoned = "publish-abandoned"
    case publishFailed = "publish-failed"
    case directReply = "direct-reply"
    // Sessions: a transaction has committed while another channel of its connection was waiting.
    case channelsOverlapped = "channels-overlapped"
    // A topic or queue with deduplication has not stored a duplicate.
    case duplicateDropped = "duplicate-dropped"
    // Events of subscriptions: Kafka's share groups, and RocketMQ's gRPC consumers.
    case shareRedelivered = "share-redelivered"
    case popRedelivered = "pop-redelivered"
    case takeRepeated = "take-repeated"
    case poppedInOrder = "popped-in-order"
    case batchAcknowledged = "batch-acknowledged"
    case turnTaken = "turn-taken"
    case receiptRefused = "receipt-refused"
    case receiptOutlivedLeader = "receipt-outlived-leader"
    case subscriberRejected = "subscriber-rejected"
    case subscriberAtLimit = "subscriber-at-limit"
    case subscriptionReset = "subscription-reset"
    case groupChangedKind = "group-changed-kind"
    case deadLettersDeleted = "dead-letters-deleted"
    case recordsDeleted = "records-deleted"
    // Events of the `MixedWorkload`. A forbidden send is a half or delayed message for a queue.
    case imported
    case queueRedriven = "queue-redriven"
    case queueMoved = "queue-moved"
    case spareKept = "spare-kept"
    case groupRedriven = "group-redriven"
    case forbiddenRefused = "forbidden-refused"
    case foreignIDRefused = "foreign-id-refused"
    case transactionEvicted = "transaction-evicted"
    case quotaFilled = "quota-filled"
    // Events of RocketMQ clients.
    case sendRetried = "send-retried"
    // A send has got SEND_OK although a new leader was elected while it waited.
    case sendOutlivedLeader = "send-outlived-leader"
    case failedSendStored = "failed-send-stored"
    case partitionHandedOver = "partition-handed-over"
    // A node has got a pull for an offset that it does not have yet.
    case pulledAhead = "pulled-ahead"
    // A group's offset has gone back, because two consumers have committed at the same time.
    case offsetRewound = "offset-rewound"
    case levelRaised = "level-raised"
    case halfChecked = "half-checked"
    case halfParked = "half-parked"
    case halfEndedTwice = "half-ended-twice"
    case messageRetried = "message-retried"
    case deadLettered = "dead-lettered"
    // A consumer has stopped waiting for a send-back, and goes on without it.
    case sendBackAbandoned = "send-back-abandoned"
    case sendBackOutlivedLeader = "send-back-outlived-leader"
    case lockRefused = "lock-refused"
    case lockHandedOver = "lock-handed-over"
    case partitionAdded = "partition-added"
    case intruderRefused = "intruder-refused"
    // Faults of the bucket. A late request takes effect seconds after its timeout.
    case bucketDown = "bucket-down"
    case bucketRefuses = "bucket-refuses"
    case bucketSilent = "bucket-silent"
    case bucketSlow = "bucket-slow"
    case bucketError = "bucket-error"
    case bucketAnswerLost = "bucket-answer-lost"
    case bucketLate = "bucket-late"
    // Events of the continuous backup.
    case baseBackupStored = "base-backup-stored"
    case objectSwept = "object-swept"
    case partsMerged = "parts-merged"
    case backupGap = "backup-gap"
    case backupRestored = "backup-restored"
    // Faults of single requests for remote segments. A stalled request succeeds after seconds.
    case remoteSegmentNotFound = "remote-segment-not-found"
    case remoteSegmentDamaged = "remote-segment-damaged"
    case remoteSegmentStalled = "remote-segment-stalled"
    // A remote segment is in the log, or deleted from the bucket. An orphan was stored, but no partition has ever had
    // it.
    case remoteSegmentLogged = "remote-segment-logged"
    case remoteSegmentSwept = "remote-segment-swept"
    case orphanSwept = "orphan-swept"
    // A record in a remote segment has reached a Kafka consumer, a search by time, a RocketMQ pull, or a subscription.
    case remoteSegmentFetched = "remote-segment-fetched"
    case remoteSegmentSearched = "remote-segment-searched"
    case remoteSegmentPulled = "remote-segment-pulled"
    case remoteSegmentShared = "remote-segment-shared"
    case remoteSegmentPopped = "remote-segment-popped"
}

/// Number of times that each fault has taken effect.
package struct Coverage: Equatable, Sendable {
    private var counts = [Int](repeating: 0, count: FaultClass.allCases.count)

    package init() {}

    private static let positions: [FaultClass: Int] = Dictionary(
        uniqueKeysWithValues: FaultClass.allCases.enumerated().map { ($1, $0) })

    package subscript(fault: FaultClass) -> Int {
        get { counts[Self.position(of: fault)] }
        set { counts[Self.position(of: fault)] = newValue }
    }

    private static func position(of fault: FaultClass) -> Int {
        guard let position = positions[fault] else { fatalError("\(fault) is not among all faults") }
        return position
    }

    package mutating func add(_ other: Coverage) {
        for position in counts.indices { counts[position] += other.counts[position] }
    }

    /// Faults that never took effect, in declaration order.
    package var missing: [FaultClass] { FaultClass.allCases.filter { self[$0] == 0 } }
}

import HoldfastBytes

/// The leader's view of one queue: the messages that are ready, their order, and which of them were delivered before.
///
/// Each unsettled message is in exactly one state: ready, unacked at a client, or being settled by a log entry. So no
/// message is both acknowledged and dead-lettered. Ready messages take no memory of their own, unless they were
/// requeued.
package struct ReadyMessages: Sendable {
    /// Offset, size and priority of one message. Size and priority are known only after its record is read.
    package struct Summary: Equatable, Sendable {
        package let offset: Int64
        /// Size of the body, in bytes.
        package let size: Int32
        /// Effective priority; always 0 in a queue without priorities.
        package let priority: UInt8

        package init(offset: Int64, size: Int32, priority: UInt8) {
            self.offset = offset
            self.size = size
            self.priority = priority
        }
    }

    /// Number of times that clients have requeued a message. Of the requeues at earlier leaders, only the failures
    /// are known.
    package struct Attempts: Equatable, Sendable {
        package var requeues: Int32 = 0
        /// Requeues that count towards the delivery limit.
        package var failures: Int32 = 0

        package init() {}
    }

    /// Minimum number of messages by which `QueueState.deliveredLimit` is raised.
    private static let minimumRaise: Int64 = 16
    /// Deliveries within this time since the last raise of `deliveredLimit` determine the size of the next raise.
    private static let paceWindow = Duration.seconds(1)

    package private(set) var ready = OffsetRanges()
    /// Offset of the oldest unsettled message.
    package private(set) var start: Int64 = 0
    /// Offset up to which messages were added to `ready`.
    package private(set) var end: Int64 = 0
    /// Earlier leaders may have delivered the messages below this offset.
    private var redeliveredBelow: Int64 = 0
    /// Ready messages that clients have requeued, by offset.
    private var requeued: [Int64: Attempts] = [:]
    /// Failed deliveries that earlier leaders have logged.
    private var logged = AttemptTable()

    /// Committed value of `QueueState.deliveredLimit`.
    private var deliveredLimit = Int64.max
    /// Value of `QueueState.deliveredLimit` that this leader has proposed last.
    private var proposed = Int64.max
    private var deliveredBelow: Int64 = 0
    private var deliveredSinceRaise: Int64 = 0
    private var raisedAt = Instant.zero
    /// Minimum distance between the next message and a new `deliveredLimit`, in messages.
    private var minimumLead = Self.minimumRaise
    /// Number of first deliveries since the next message last had to wait for a higher `deliveredLimit`.
    private var deliveredSinceWait: Int64 = 0

    /// Offset below which the sizes of ready messages are counted in `measured`. Used only with a byte limit.
    package private(set) var measuredBelow: Int64 = 0
    /// Number of ready messages below `measuredBelow`, and the total size of their bodies in bytes.
    package private(set) var measured: (count: Int64, bytes: Int64) = (0, 0)

    /// Index of the messages' priorities; nil in a queue without priorities.
    private var priorities: PriorityIndex?
    /// Offsets that are neither ready nor settled, such as unacked messages. Used only in queues with priorities.
    private var taken = OffsetRanges()
    /// Maximum `ready.spanCount` up to which priorities apply. Above it, the oldest message goes first. Delivery by
    /// priority leaves gaps in `ready` and in `QueueState.settled`, and this limit bounds their memory.
    var maximumSpans = 1 << 18
    /// Whether the memory limit `Resource.queueGaps` allows this queue no more gaps. The oldest message then goes
    /// first, too.
    package var mustCloseGaps = false

    private var obeysPriorities: Bool { !mustCloseGaps && ready.spanCount <= maximumSpans }

    /// Makes the view of an empty queue without a `deliveredLimit`.
    package init() {}

    /// Turns on delivery by priority. `saved` is `QueueState.priorities`. Call this before any message is taken.
    package mutating func usePriorities(saved: PriorityIndex?) {
        priorities = saved ?? PriorityIndex()
        priorities?.extend(to: end)
    }

    /// Makes the view of a queue in the log. The leader of `term` must not have settled or delivered its messages yet.
    package init(_ queue: QueueState, _ partition: PartitionState, term: UInt64) {
        let epoch = partition.leaderEpochs.starts.last
        let inherited = epoch.flatMap { $0.epoch == LeaderEpochs.epoch(of: term) ? $0.offset : nil }
        redeliveredBelow = min(queue.deliveredLimit, inherited ?? partition.endOffset)
        proposed = queue.deliveredLimit
        end = partition.logStartOffset
        if let last = queue.settled.last {
            let stable = end..<min(last + 1, partition.lastStableOffset)
            ready = queue.settled.complement(in: stable)
            end = stable.upperBound
        }
        logged = queue.attempts
        update(queue, partition)
    }

    /// Brings the view up to date with the applied entries. Returns the number of ready messages that Kafka's
    /// DeleteRecords has removed.
    @discardableResult package mutating func update(_ queue: QueueState, _ partition: PartitionState) -> Int64 {
        if !logged.isEmpty { logged.remove(0..<partition.logStartOffset) }
        deliveredLimit = queue.deliveredLimit
        start = partition.logStartOffset
        var next = end
        extend(to: partition.lastStableOffset)
        // The gaps that duplicates and transactions leave are settled from the start.
        while next < end, let gap = queue.settled.first(from: next) {
            next = queue.settled.firstAbsent(from: gap)
            ready.remove(gap..<next)
        }
        // Only Kafka's DeleteRecords moves the log start past ready messages.
        guard let first = ready.first, first < start else { return 0 }
        let before = ready.count
        ready.remove(first..<start)
        for offset in requeued.keys.sorted() where offset < start { requeued[offset] = nil }
        measuredBelow = 0
        measured = (0, 0)
        return before - ready.count
    }

    /// Makes all new messages below `offset` ready.
    package mutating func extend(to offset: Int64) {
        guard offset > end else { return }
        ready.insert(end..<offset)
        end = offset
        priorities?.extend(to: offset)
    }

    // MARK: Order

    /// Offset of the message that consumers probably get next: the oldest one with the highest priority. The caller
    /// must read the message, and pass it to `confirmNext`.
    package var next: Int64? {
        mutating get {
            guard priorities != nil, obeysPriorities else { return ready.first }
            let ready = ready
            return priorities?.candidate(of: ready) ?? ready.first
        }
    }

    /// Checks that the message at `next` really has the highest priority. If not, `next` moves to another candidate.
    package mutating func confirmNext(_ message: Summary) -> Bool {
        !obeysPriorities || priorities?.confirm(message) ?? true
    }

    /// The priority that `next` has looked for; 0 if the oldest message goes first.
    package var nextPriority: UInt8 { obeysPriorities ? priorities?.highest ?? 0 : 0 }

    /// Moves `next` to `offset` or further. `nextPriority` must be above 0, and no skipped message may have it.
    package mutating func skipOtherPriorities(to offset: Int64) { priorities?.skip(to: offset) }

    /// Offset of the first ready message whose priority must still be read and passed to `rank`; nil if there is none.
    package var nextToRank: Int64? {
        mutating get {
            let ready = ready
            return priorities?.firstUnread(of: ready)
        }
    }

    package mutating func rank(_ message: Summary) { rank(message.offset..<message.offset + 1, as: message.priority) }

    package mutating func rank(_ offsets: Range<Int64>, as priority: UInt8) {
        priorities?.read(offsets, priority: priority)
    }

    /// Value for `QueueState.priorities`. Unacked messages are marked as unread, because the next leader requeues them.
    package var savedPriorities: PriorityIndex? {
        var saved = priorities
        saved?.forget(taken)
        return saved
    }

    /// Offset of the first ready message whose size must still be passed to `measure`; nil if there is none.
    package var nextToMeasure: Int64? { ready.first(from: measuredBelow) }

    package mutating func measure(_ message: Summary) {
        measuredBelow = message.offset + 1
        count(message)
    }

    private mutating func count(_ message: Summary) {
        measured = (measured.count + 1, measured.bytes + Int64(message.size))
    }

    // MARK: Taking and requeuing

    /// Whether the committed `deliveredLimit` allows this delivery. The limit tells the next leader what to flag as
    /// redelivered.
    package func mayDeliver(_ offset: Int64) -> Bool { offset < deliveredLimit }

    /// Number of ready messages that an earlier leader may have delivered.
    package var inheritedCount: Int64 { ready.count(in: 0..<redeliveredBelow) }
    package var hasInherited: Bool { ready.first ?? .max < redeliveredBelow }

    /// Takes a ready message for a client.
    package mutating func deliver(_ message: Summary) -> (isRedelivered: Bool, attempts: Attempts) {
        guard mayDeliver(message.offset) else { fatalError("ReadyMessages: \(message) is not below \(deliveredLimit)") }
        let attempts = take(message)
        deliveredBelow = max(deliveredBelow, message.offset + 1)
        if attempts == nil {
            deliveredSinceRaise += 1
            deliveredSinceWait += 1
        }
        return (attempts != nil || message.offset < redeliveredBelow, attempts ?? Attempts())
    }

    /// Removes a message from the ready ones. Returns its earlier attempts; nil if it was never requeued.
    @discardableResult package mutating func take(_ message: Summary) -> Attempts? {
        ready.remove(message.offset)
        if priorities != nil { taken.insert(message.offset..<message.offset + 1) }
        if message.offset < measuredBelow { measured = (measured.count - 1, measured.bytes - Int64(message.size)) }
        if !requeued.isEmpty, let attempts = requeued.removeValue(forKey: message.offset) { return attempts }
        guard !logged.isEmpty, let count = logged[message.offset]?.count else { return nil }
        var attempts = Attempts()
        attempts.requeues = Int32(clamping: count)
        attempts.failures = Int32(clamping: count)
        return attempts
    }

    /// Removes offsets that have no message, such as those of transaction markers, from the ready offsets.
    package mutating func take(gap: Range<Int64>) { ready.remove(gap) }

    /// Removes all ready messages, and returns their offsets. The result may also include settled offsets, so that it
    /// has fewer ranges.
    package mutating func takeAll() -> OffsetRanges {
        defer {
            ready = OffsetRanges()
            requeued = [:]
            measured = (0, 0)
        }
        guard priorities != nil, let first = ready.first else { return ready }
        return taken.complement(in: first..<end)
    }

    /// Records that a log entry settles these messages, which are no longer ready. The entry need not be committed yet.
    package mutating func onSettled(_ offsets: Range<Int64>) { if !taken.isEmpty { taken.remove(offsets) } }

    /// Makes a message ready again, at its old position, unless it was deleted meanwhile.
    package mutating func requeue(_ message: Summary, _ attempts: Attempts = Attempts()) {
        if !taken.isEmpty { taken.remove(message.offset) }
        guard message.offset >= start else { return }
        priorities?.insert(message.offset..<message.offset + 1, priority: message.priority)
        ready.insert(message.offset..<message.offset + 1)
        requeued[message.offset] = attempts
        if message.offset < measuredBelow { count(message) }
    }

    /// New value for `QueueState.deliveredLimit`, which the caller must propose; nil if the limit is high enough.
    ///
    /// The limit stays ahead by twice the number of recent deliveries. That is too little if a commit takes longer
    /// than those deliveries, so the distance doubles each time that a ready message has reached the committed limit.
    package mutating func raiseDeliveredLimit(now: Instant) -> Int64? {
        let front = max(deliveredBelow, next ?? end)
        let isRecent = now - raisedAt < Self.paceWindow
        if let next, !mayDeliver(next) {
            // Delivery is blocked by the limit, so increase the lead, and more so with a backlog. The increase is at
            // most four times the deliveries since the last block, so it is 0 if there were none, as in a failover.
            if isRecent { minimumLead += min(minimumLead + min(ready.count, minimumLead), 4 * deliveredSinceWait) }
            deliveredSinceWait = 0
        }
        guard proposed - front <= max(deliveredSinceRaise, minimumLead / 2) else { return nil }
        if !isRecent { minimumLead = max(minimumLead / 2, Self.minimumRaise) }
        let pace = isRecent ? deliveredSinceRaise : 0
        deliveredSinceRaise = 0
        raisedAt = now
        proposed = max(proposed, front + max(2 * pace, minimumLead))
        return proposed
    }
}

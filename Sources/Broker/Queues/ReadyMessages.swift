import HoldfastBytes

/// The leader's view of one queue: the messages that are ready, their order, and which of them were delivered before.
///
/// Each unsettled message is in one place: ready here, held by a client, or on its way out in a log entry. So no
/// message is both acknowledged and dead-lettered. Ready messages take no memory of their own, unless they were
/// returned.
package struct ReadyMessages: Sendable {
    /// Offset, size and priority of one message. The last two are known only when its record is read.
    package struct Summary: Equatable, Sendable {
        package let offset: Int64
        /// Size of the body, in bytes.
        package let size: Int32
        /// Always 0 in a queue without priorities.
        package let priority: UInt8

        package init(offset: Int64, size: Int32, priority: UInt8) {
            self.offset = offset
            self.size = size
            self.priority = priority
        }
    }

    /// Number of times that clients have returned a message since this node began to lead.
    package struct Attempts: Equatable, Sendable {
        package var returns: Int32 = 0
        /// Returns that count for the delivery limit.
        package var failures: Int32 = 0

        package init() {}
    }

    /// Minimum number of messages by which `QueueState.deliveredLimit` is raised.
    private static let minimumRaise: Int64 = 16
    /// Time after which deliveries no longer count for the size of a raise.
    private static let paceWindow = Duration.seconds(1)

    package private(set) var ready = OffsetRanges()
    private var start: Int64 = 0
    /// Offset up to which messages were added to `ready`.
    package private(set) var end: Int64 = 0
    /// Earlier leaders may have delivered the messages below this offset.
    private var redeliveredBelow: Int64 = 0
    /// Ready messages that clients have returned, by offset.
    private var returned: [Int64: Attempts] = [:]

    /// Committed value of `QueueState.deliveredLimit`, and the value that was proposed last.
    private var deliveredLimit = Int64.max
    private var proposed = Int64.max
    private var deliveredBelow: Int64 = 0
    private var deliveredSinceRaise: Int64 = 0
    private var raisedAt = Instant.zero

    /// Ready messages below this offset were passed to `measure`. Only queues with a byte limit do that.
    package private(set) var measuredBelow: Int64 = 0
    /// Number and body size in bytes of those messages.
    package private(set) var measured: (count: Int64, bytes: Int64) = (0, 0)

    /// Nil in a queue without priorities.
    private var priorities: PriorityIndex?
    /// Offsets that are neither ready nor settled. Only queues with priorities keep them.
    private var taken = OffsetRanges()
    /// Size of `ready` above which the oldest message goes first, whatever its priority. Priorities make gaps between
    /// the ready messages, and this bounds their memory, also in `QueueState.settled`.
    package var maximumSpans = Int.max

    /// Makes the view of an empty queue that is not in the log. All its messages may be delivered at once.
    package init() {}

    /// Makes the order depend on priorities. `saved` is `QueueState.priorities`. Call it before a message is taken.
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
        if let last = queue.settled.last { (ready, end) = (queue.settled.complement(in: end..<last), last + 1) }
        update(queue, partition)
    }

    /// Brings the view up to date with the applied entries. Returns the number of ready messages that Kafka's
    /// DeleteRecords has removed.
    @discardableResult package mutating func update(_ queue: QueueState, _ partition: PartitionState) -> Int64 {
        deliveredLimit = queue.deliveredLimit
        start = partition.logStartOffset
        extend(to: partition.lastStableOffset)
        // Only Kafka's DeleteRecords moves the log start past ready messages.
        guard let first = ready.first, first < start else { return 0 }
        let before = ready.count
        ready.remove(first..<start)
        for offset in returned.keys.sorted() where offset < start { returned[offset] = nil }
        (measuredBelow, measured) = (0, (0, 0))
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

    /// Offset of the message that consumers probably get next: the oldest one with the highest priority. Read it, and
    /// ask `confirmNext`.
    package var next: Int64? {
        mutating get {
            guard priorities != nil, ready.spanCount <= maximumSpans else { return ready.first }
            let ready = ready
            return priorities?.candidate(of: ready) ?? ready.first
        }
    }

    /// Whether the message at `next` goes first. If not, `next` changes.
    package mutating func confirmNext(_ message: Summary) -> Bool {
        ready.spanCount > maximumSpans || priorities?.confirm(message) ?? true
    }

    /// Offset of the message that `rank` expects; nil if the priorities of all ready ones are known.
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

    /// Value for `QueueState.priorities`. The next leader finds the taken messages ready, and must read them again.
    package var savedPriorities: PriorityIndex? {
        var saved = priorities
        saved?.forget(taken)
        return saved
    }

    /// Offset of the message that `measure` expects; nil if all ready ones are measured.
    package var nextToMeasure: Int64? { ready.first(from: measuredBelow) }

    package mutating func measure(_ message: Summary) {
        measuredBelow = message.offset + 1
        count(message)
    }

    private mutating func count(_ message: Summary) {
        measured = (measured.count + 1, measured.bytes + Int64(message.size))
    }

    // MARK: Taking and returning

    /// Whether a message may be delivered. The next leader must know that it may have been.
    package func mayDeliver(_ offset: Int64) -> Bool { offset < deliveredLimit }

    /// Takes a ready message for a client.
    package mutating func deliver(_ message: Summary) -> (isRedelivered: Bool, attempts: Attempts) {
        guard mayDeliver(message.offset) else { fatalError("ReadyMessages: \(message) is not below \(deliveredLimit)") }
        let attempts = take(message)
        deliveredBelow = max(deliveredBelow, message.offset + 1)
        if attempts == nil { deliveredSinceRaise += 1 }
        return (attempts != nil || message.offset < redeliveredBelow, attempts ?? Attempts())
    }

    /// Takes a ready message. The result is nil if no client has returned it.
    @discardableResult package mutating func take(_ message: Summary) -> Attempts? {
        ready.remove(message.offset)
        if priorities != nil { taken.insert(message.offset..<message.offset + 1) }
        if message.offset < measuredBelow { measured = (measured.count - 1, measured.bytes - Int64(message.size)) }
        return returned.isEmpty ? nil : returned.removeValue(forKey: message.offset)
    }

    /// Takes offsets that have no message, such as those of transaction markers.
    package mutating func take(gap: Range<Int64>) { ready.remove(gap) }

    /// Takes all ready messages. With `isPadded`, the result may include settled offsets, so that it has few ranges.
    package mutating func takeAll(isPadded: Bool) -> OffsetRanges {
        defer { (ready, returned, measured) = (OffsetRanges(), [:], (0, 0)) }
        guard isPadded, priorities != nil, let first = ready.first else { return ready }
        return taken.complement(in: first..<end)
    }

    /// Records that taken messages are settled by an entry of the log, which need not be committed yet.
    package mutating func onSettled(_ offsets: Range<Int64>) { if !taken.isEmpty { taken.remove(offsets) } }

    /// Makes a message ready again, at its old position, unless it was deleted meanwhile.
    package mutating func requeue(_ message: Summary, _ attempts: Attempts = Attempts()) {
        if !taken.isEmpty { taken.remove(message.offset) }
        guard message.offset >= start else { return }
        priorities?.insert(message.offset..<message.offset + 1, priority: message.priority)
        ready.insert(message.offset..<message.offset + 1)
        returned[message.offset] = attempts
        if message.offset < measuredBelow { count(message) }
    }

    /// New value for `QueueState.deliveredLimit`, which the caller must propose; nil if it is high enough. The margin
    /// is twice what was delivered lately, so that deliveries do not wait for commits.
    package mutating func raiseDeliveredLimit(now: Instant) -> Int64? {
        let front = max(deliveredBelow, next ?? end)
        guard proposed - front <= max(deliveredSinceRaise, Self.minimumRaise / 2) else { return nil }
        let pace = now - raisedAt < Self.paceWindow ? deliveredSinceRaise : 0
        (deliveredSinceRaise, raisedAt) = (0, now)
        proposed = max(proposed, front + max(2 * pace, Self.minimumRaise))
        return proposed
    }
}

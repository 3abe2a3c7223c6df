import HoldfastBytes

/// Messages of one queue that are neither ready nor unacked, and wait to become dead letters, oldest first.
final class DeadLetterBacklog {
    /// A queue has a backlog for each kind, so that messages which must wait for long hold up no others.
    enum Kind {
        /// The messages have expired, or have exceeded a length limit.
        case limits
        /// The messages were rejected without a dead-letter exchange. They never wait for room.
        case spare
        case failures
    }

    let kind: Kind
    private var runs = Deque<(offsets: Range<Int64>, reason: DeadLetterReason, payer: ByteString?)>()
    /// Number of messages in the backlog.
    private(set) var count: Int64 = 0
    /// Total size of the messages' bodies, in bytes.
    private(set) var bytes: Int64 = 0
    /// Obstacle for which the first message waits.
    var hold: Hold?

    init(_ kind: Kind) { self.kind = kind }

    var first: (offset: Int64, reason: DeadLetterReason)? { runs.first.map { ($0.offsets.lowerBound, $0.reason) } }
    /// User who has rejected the first message; nil if nobody has, or if that user has no rate quota.
    var firstPayer: ByteString? { runs.first?.payer }
    var offsets: [Range<Int64>] { runs.map(\.offsets) }

    func append(_ offset: Int64, bytes size: Int, _ reason: DeadLetterReason, payer: ByteString? = nil) {
        count = count + 1
        bytes = bytes + Int64(size)
        guard let last = runs.last, last.reason == reason, last.payer == payer, last.offsets.upperBound == offset else {
            return runs.append((offset..<offset + 1, reason, payer))
        }
        runs[runs.count - 1].offsets = last.offsets.lowerBound..<offset + 1
    }

    func removeFirst(bytes size: Int) {
        count = count - 1
        bytes = bytes - Int64(size)
        hold = nil
        runs[0].offsets.removeFirst()
        if runs[0].offsets.isEmpty { runs.removeFirst() }
    }
}

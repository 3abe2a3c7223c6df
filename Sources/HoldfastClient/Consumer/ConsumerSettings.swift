/// Position in each partition at which a consumer's `for try await` loop starts to read.
public struct ReadStart: Hashable, Sendable {
    enum Kind: Hashable {
        /// A timestamp, or a value of `OffsetLookup`.
        case lookup(Int64)
        case offset(Int64)
        case last(Int64)
    }

    let kind: Kind
    var exceptions: [Int32: Int64] = [:]

    /// The oldest record that is still stored.
    public static let earliest = Self(kind: .lookup(OffsetLookup.earliest))
    /// The end of the partition, so that the loop gets only new records.
    public static let latest = Self(kind: .lookup(OffsetLookup.latest))
    /// The same offset in every partition. See `ConsumerSettings.outOfRange` for an offset that does not exist.
    public static func offset(_ offset: Int64) -> Self { Self(kind: .offset(offset)) }
    /// Offsets by partition number. The other partitions begin at their earliest record.
    public static func offsets(_ offsets: [Int32: Int64]) -> Self { Self(kind: earliest.kind, exceptions: offsets) }
    /// The first record that is not older than `milliseconds` since 1970.
    public static func time(_ milliseconds: Int64) -> Self { Self(kind: .lookup(max(milliseconds, 0))) }
    /// `count` offsets before the end. Compaction and transactions leave offsets without a record.
    public static func last(_ count: Int) -> Self { Self(kind: .last(Int64(max(count, 0)))) }

    subscript(partition: Int32) -> Kind { exceptions[partition].map(Kind.offset) ?? kind }
}

/// Place in each partition before which a loop ends.
public struct ReadEnd: Hashable, Sendable {
    let place: ReadStart

    /// The loop keeps waiting for new records.
    public static let never = offset(.max)
    /// The end that the partition has when the loop begins to read it.
    public static let end = Self(place: .latest)
    /// The loop waits until the partition reaches `offset`.
    public static func offset(_ offset: Int64) -> Self { Self(place: .offset(offset)) }
    /// Offsets by partition number. The other partitions end at `end`.
    public static func offsets(_ offsets: [Int32: Int64]) -> Self {
        Self(place: ReadStart(kind: end.place.kind, exceptions: offsets))
    }
    /// The first record that is not older than `milliseconds` since 1970, or `end` if there is none yet.
    public static func time(_ milliseconds: Int64) -> Self { Self(place: .time(milliseconds)) }
}

/// Way in which a group's offsets are committed.
public struct CommitMode: Hashable, Sendable {
    /// Time between commits; nil if the application commits.
    let interval: Duration?

    /// Commits the processed records every second, before a partition moves to another member, and when the loop ends.
    public static let automatic = every(.seconds(1))
    /// Like `automatic`, with another interval.
    public static func every(_ interval: Duration) -> Self { Self(interval: max(interval, .milliseconds(1))) }
    /// Commits only by `GroupRecords.commit` and `Transaction.commit`.
    public static let manual = Self(interval: nil)
}

/// Isolation, memory limits and timeouts of a loop over records.
public struct ConsumerSettings: Sendable {
    /// Whether the loop also gets the records of open and aborted transactions.
    public var readsUncommitted = false
    /// Number of records after which the loop ends. The last record counts as processed, and so can be committed. If
    /// you leave the loop with `break` instead, the current record does not count as processed.
    public var maximumRecords = Int.max
    /// Place at which the loop goes on if its next offset does not exist, for example because of retention. The
    /// observer then gets the event `offsetReset`. With nil, the loop throws `offsetOutOfRange`.
    public var outOfRange: ReadStart?
    /// Maximum number of records in a `ConsumedBatch`.
    public var batchRecords = 1000
    /// Size in bytes of the buffered records at which fetching stops. Each broker may add a response of a quarter of
    /// this size. Decompression stops at half of this size. One batch can exceed each limit.
    public var bufferBytes = 16 << 20
    /// Maximum size of one partition's records in a response, in bytes. A larger batch arrives alone.
    public var partitionBytes = 1 << 20
    /// Maximum size of a stored batch after decompression, in bytes. The loop throws at a larger one.
    public var maximumBatchBytes = 64 << 20
    /// A broker answers a fetch when it has `minimumBytes`, or after `maximumWait`.
    public var minimumBytes = 1, maximumWait = Duration.milliseconds(500)
    /// Time that the loop has to finish its record or batch when a partition must move to another member. If it takes
    /// longer, this member loses all its partitions.
    public var rebalanceTimeout = Duration.seconds(300)
    /// Maximum time for the last commit and for leaving the group.
    public var closeTimeout = Duration.seconds(10)

    /// Makes the default settings.
    public init() {}
}

extension HoldfastError.Code {
    /// A partition does not have the offset that a loop must read next. See `ConsumerSettings.outOfRange`.
    public static let offsetOutOfRange = Self("offsetOutOfRange")
}

extension ClientEvent.Kind {
    /// A loop has jumped to `ConsumerSettings.outOfRange`.
    public static let offsetReset = Self(description: "offsetReset")
}

import HoldfastBroker
import HoldfastBytes

/// The fields of a read request that determine whether it finds records, and what its empty response contains.
package struct PollQuery: Equatable {
    package struct Position: Equatable {
        /// Packed partition key: the topic's internal id in the high 32 bits, the partition index in the low 32 bits.
        let partition: UInt64
        let offset: Int64
        let leaderEpoch: Int32

        /// `leaderEpoch` is the leader epoch (Raft term) that the client expects; -1 if the client has sent none.
        package init(_ key: PartitionKey, offset: Int64, leaderEpoch: Int32 = -1) {
            partition = UInt64(key.topic) << 32 | UInt64(key.partition)
            self.offset = offset
            self.leaderEpoch = leaderEpoch
        }

        var key: PartitionKey {
            PartitionKey(topic: UInt32(partition >> 32), partition: UInt32(truncatingIfNeeded: partition))
        }
    }

    private let version: Int16
    private let isReadCommitted: Bool
    /// Positions sorted by partition, because some clients change the order with every request.
    let positions: [Position]

    /// `version` is the protocol version of the request, which determines the layout of the response.
    package init(_ positions: consuming [Position], isReadCommitted: Bool = false, version: Int16 = 0) {
        positions.sort { $0.partition < $1.partition }
        self.positions = positions
        self.isReadCommitted = isReadCommitted
        self.version = version
    }

    func hasPartitions(of other: PollQuery) -> Bool {
        positions.elementsEqual(other.positions) { $0.partition == $1.partition }
    }
}

/// Watches of one client connection. Pass it to `LongPolls.cancel` when the connection ends.
package final class WatchSet {
    /// All watches of the connection: one for each pending request, and `spare`.
    var watches: Set<PartitionWatch> = []
    /// Watch of the last request that waited, kept for reuse; nil once another request has taken it.
    package internal(set) var spare: PartitionWatch?

    package init() {}
}

/// Subscription of a consumer to changes of its partitions, in `LongPolls`. The watch outlives a request, because the
/// next request usually has the same partitions. If nothing has changed by then, that request reuses the last empty
/// response without a lookup.
package final class PartitionWatch: Hashable {
    /// Maximum size of `emptyResponse`, in bytes.
    package static let maximumResponseBytes = 128 << 10

    /// Query of the latest request. Its partitions never change.
    package internal(set) var query: PollQuery
    /// Whether a search for `query` has found neither records nor errors, and nothing has changed since.
    package var isQuiet = false { didSet { emptyResponse = nil } }
    /// Response for `query` while `isQuiet`; nil until the gateway has built one.
    package var emptyResponse: ByteSlice?

    let owner: WatchSet
    /// Internal ids of the watched topics.
    let topics: Set<UInt32>
    /// Time when the last wait ended.
    var endedAt = Instant.zero

    /// Request that waits; nil between two requests. The properties below describe its wait.
    var request: (any LongPollRequest)?
    var deadline = Instant.zero
    /// Order of arrival among the node's pending requests.
    var arrival: UInt64 = 0
    /// Position of the watch in the heap of `PollDeadlines`.
    var heapIndex = 0
    /// Whether the request is queued for a new search, because one of its partitions has changed.
    var isWoken = false

    init(_ owner: WatchSet, _ query: PollQuery) {
        self.owner = owner
        self.query = query
        topics = Set(query.positions.lazy.map(\.key.topic))
    }

    package static func == (left: PartitionWatch, right: PartitionWatch) -> Bool { left === right }
    package func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(self)) }
}

import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaWire

/// Everything in a fetch request that decides whether it finds records, and what an answer without records says.
struct FetchQuestion: Equatable {
    struct Position: Equatable {
        /// Topic number in the high half, partition in the low half.
        let partition: UInt64
        let offset: Int64
        let leaderEpoch: Int32

        var key: PartitionKey {
            PartitionKey(topic: UInt32(partition >> 32), partition: UInt32(truncatingIfNeeded: partition))
        }
    }

    private let version: Int16
    private let isReadCommitted: Bool
    /// Sorted by partition, because some clients change the order with every request.
    private(set) var positions: [Position] = []

    init(_ header: KafkaRequestHeader, _ request: FetchRequest, _ broker: Broker) {
        version = header.apiVersion
        isReadCommitted = request.isReadCommitted
        positions.reserveCapacity(request.partitions.count)
        for topic in request.topics {
            let high = UInt64(broker.topicNumber(of: topic) ?? .max) << 32
            for partition in request.partitions[topic.partitions] {
                positions.append(Position(
                    partition: high | UInt64(UInt32(bitPattern: partition.index)), offset: partition.fetchOffset,
                    leaderEpoch: partition.currentLeaderEpoch))
            }
        }
        positions.sort { $0.partition < $1.partition }
    }

    func hasPartitions(of other: FetchQuestion) -> Bool {
        positions.elementsEqual(other.positions) { $0.partition == $1.partition }
    }
}

/// A consumer's entry in the index of `WaitingFetches`. It outlives a fetch: the next one usually has the same
/// partitions. If nothing has changed by then, that fetch needs no search and gets the same answer.
final class FetchWatch: Hashable {
    /// Largest `emptyAnswer` that is kept.
    static let maximumAnswerBytes = 128 << 10

    unowned let session: KafkaSession
    /// Numbers of the watched topics.
    let topics: Set<UInt32>
    /// Question of the latest fetch. Its partitions never change.
    var question: FetchQuestion
    /// The fetch that waits; nil between two fetches.
    var fetch: FetchWait?
    /// Time when the last wait ended.
    var endedAt = Instant.zero
    /// Whether a search for `question` has found neither records nor errors, and nothing has changed since.
    var isQuiet = false { didSet { emptyAnswer = nil } }
    /// Response frame for `question` while `isQuiet`; nil until the first one is built.
    var emptyAnswer: ByteSlice?

    init(_ session: KafkaSession, _ question: FetchQuestion) {
        self.session = session
        self.question = question
        topics = Set(question.positions.lazy.map(\.key.topic))
    }

    static func == (left: FetchWatch, right: FetchWatch) -> Bool { left === right }
    func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(self)) }
}

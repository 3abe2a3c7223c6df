import HoldfastBytes
import HoldfastKafkaWire
import Synchronization

/// State of one uninterrupted read of a partition by *the loop*, the application's `for try await` loop. A partition
/// that is assigned again, or read again, gets a new claim, so that old records and responses cannot move its offsets.
/// Offsets are -1 while they are unknown.
package final class PartitionClaim: @unchecked Sendable {
    /// Failed attempts since the last good response.
    struct Failures {
        var count = 0, since = Instant.zero, retryAt = Instant.zero
        /// Number of lookups in a row that have not found the topic.
        var misses = 0
    }

    let key: TopicPartition
    let topicID: KafkaUUID
    /// Offset before which the loop has finished all records.
    let done = Atomic<Int64>(-1)
    /// Offsets of the records that the loop has passed to other tasks and that are not done, in order.
    private let held = Locked([Int64]())
    /// Whether the loop may get more records.
    let isReadable = Atomic(true)
    /// Offset after the last record that the loop has got. The loop's task owns it.
    var delivered: Int64 = -1

    // The fetcher owns the following variables.
    /// Where to start reading, which the fetcher resolves to `position`; nil while the group's offset is unknown.
    var start: ReadStart.Kind?
    /// Offset of the next fetch.
    var position: Int64?
    var firstPosition: Int64?
    /// Last position that was out of range.
    var reached: Int64 = -1
    /// Offset before which the loop ends.
    var end: Int64?
    /// Offset after the last record that the broker would return.
    var available: Int64 = -1
    var isFetching = false
    var lookup: RetryLoop?
    /// Number of the last response with records. The partition that has waited longest comes first in a request.
    var turn = 0
    var failures = Failures()

    // The group member owns the following variables.
    var committed: Int64 = -1
    /// Offset for the next commit.
    var wanted: Int64 = -1
    /// Offset in the open transaction.
    var staged: Int64 = -1
    /// Offset after the last batch whose transaction has failed. Unless another transaction or commit reaches this
    /// offset first, the partition is read again from the group's offset before the loop continues.
    var abortedEnd: Int64 = -1
    /// Place at which to begin if the group has no offset.
    var fallback = ReadStart.earliest.kind
    var isOwned = true
    /// Whether the coordinator has said that the topic is gone.
    var isDeleted = false
    /// Open transaction that has offsets of this claim, and the number of those that are not confirmed.
    var transaction: TransactionMachine?, unconfirmedOffsets = 0

    init(_ key: TopicPartition, _ topicID: KafkaUUID) {
        self.key = key
        self.topicID = topicID
    }

    var name: String { "\(key.topic)-\(key.partition)" }
    var isActive: Bool { isReadable.load(ordering: .relaxed) }
    /// A position after the end may be out of range, which only a fetch can tell.
    var isAtEnd: Bool { position ?? .min >= end ?? .max && (position == end || available >= 0) }
    var deletion: HoldfastError { HoldfastError(.notFound, "topic '\(key.topic)' was deleted while it was being read") }

    /// Offset before which all records are done. The lock ensures that `done` has passed no record that `held` lacks.
    var committable: Int64 { held.withLock { min($0.first ?? .max, done.load(ordering: .relaxed)) } }

    /// Keeps commits from passing a record until `finish`. The loop calls it before it asks for the next record.
    func hold(_ offset: Int64) { held.withLock { $0.append(offset) } }
    func finish(_ offset: Int64) { held.withLock { $0.removeAll { $0 == offset } } }

    /// Whether a topic in a response is this claim's topic. Responses have the id or the name, depending on the
    /// version.
    func isOf(_ id: KafkaUUID?, _ name: ByteString) -> Bool {
        name.isEmpty ? id == topicID : name == ByteString(key.topic)
    }
}

extension [PartitionClaim] {
    /// The claims by topic, in the order of their first appearance.
    var byTopic: [[PartitionClaim]] {
        var groups = Dictionary(grouping: self, by: \.key.topic)
        return compactMap { groups.removeValue(forKey: $0.key.topic) }
    }
}

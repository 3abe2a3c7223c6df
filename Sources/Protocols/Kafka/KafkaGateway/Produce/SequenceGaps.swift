import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaWire

/// Tracks the gaps that refused batches leave in the sequence numbers of idempotent producers on one connection. A gap
/// lasts until the producer's next batch is stored.
///
/// A batch is stored only if each earlier sequence number of its epoch is stored, or was refused permanently. So the
/// order of the records does not depend on how a client retries.
///
/// The gaps also decide the error code. A client sends up to five batches of a partition without waiting for responses:
/// 1. Batch A is refused with a retriable error. Batches B and C are on their way.
/// 2. The cause of the error goes away. B and C arrive, and A is missing before them.
/// 3. If B got the error "out of order", the client would begin a new epoch and send all unacknowledged batches again.
///    Batches that are stored would then be stored twice. So B and C get a retriable error as well.
///
/// After a failover, A may have been refused by the previous leader, on another connection. The broker reports this
/// possibility as `unknownProducerId`, and B gets a retriable error then, too.
struct SequenceGaps {
    struct Key: Hashable {
        let producer: Int64
        /// Topic name or id, as in the request. A node that has just started may not know the topic's internal id yet.
        let topic: ByteString
        let partition: Int32
    }

    /// Maximum number of entries in `gaps`. Further refused batches are not recorded.
    private static let maximumCount = 10_000

    private struct Gap {
        let epoch: Int16
        /// Sequence number of the first record in the earliest refused batch.
        var first: Int32 { didSet { refusedEnd = first } }
        /// Exclusive end of the sequence numbers, starting at `first`, that were refused permanently.
        var refusedEnd: Int32
        /// Whether the client was asked to send one of the refused batches again.
        var awaitsRetry = false
        /// Sequence number of the newest batch refused because earlier batches were missing; -1 if there is none.
        var newest: Int32 = -1

        /// Whether the batch that begins at `sequence` was refused because earlier batches were missing.
        func hasRefused(_ sequence: Int32) -> Bool { newest >= 0 && !isAhead(sequence, of: newest) }
    }

    private var gaps: [Key: Gap] = [:]

    var isEmpty: Bool { gaps.isEmpty }

    /// Gap for `key` in the epoch of `batch`; nil if there is none. If the recorded gap is from another epoch, the
    /// result starts at sequence number 0.
    private func gap(_ key: Key, _ batch: BatchOrigin) -> Gap? {
        gaps[key].map { $0.epoch == batch.epoch ? $0 : Gap(epoch: batch.epoch, first: 0, refusedEnd: 0) }
    }

    /// Tells whether the batches before `batch` are missing or refused, as far as this connection knows.
    ///
    /// After a permanent refusal, some clients continue with the next sequence number. Other clients renumber their
    /// pending batches, or split the refused batch. So the batch after the gap is accepted only at its second attempt:
    /// by then the client has seen the refusal and has kept its sequence numbers.
    func earlier(than batch: BatchOrigin, at key: Key) -> EarlierBatches {
        guard let gap = gap(key, batch), isAhead(batch.sequence, of: gap.first) else { return .unknown }
        let isNext = gap.refusedEnd == batch.sequence && gap.hasRefused(batch.sequence)
        return isNext ? .refused(from: gap.first) : .missing
    }

    /// Records the broker's result `code` for `batch`, and returns the error code for the client. If earlier batches
    /// are missing, the first attempt gets a retriable error, and the second one gets "out of order".
    mutating func record(_ code: KafkaErrorCode, to batch: BatchOrigin, at key: Key) -> KafkaErrorCode {
        var gap = gap(key, batch) ?? Gap(epoch: batch.epoch, first: batch.sequence, refusedEnd: batch.sequence)
        if isAhead(gap.first, of: batch.sequence) { gap.first = batch.sequence }
        var result = code
        switch code {
        case .unknownProducerId, .outOfOrderSequenceNumber:
            guard code == .unknownProducerId || gap.awaitsRetry, !gap.hasRefused(batch.sequence), hasCapacity(key)
            else {
                // For `unknownProducerId`, keep the gap: without it, the partition would accept the next attempt.
                if code == .outOfOrderSequenceNumber { gaps[key] = nil }
                return .outOfOrderSequenceNumber
            }
            gap.newest = batch.sequence
            result = .notLeaderOrFollower
        case _ where code.isRetriable:
            gap.awaitsRetry = true
            gap.newest = -1
            if isAhead(gap.refusedEnd, of: batch.sequence) { gap.refusedEnd = batch.sequence }
        case .none, .duplicateSequenceNumber:
            gaps[key] = nil
            return code
        default:
            gap.awaitsRetry = false
            gap.newest = -1
            if !isAhead(batch.sequence, of: gap.refusedEnd) {
                gap.refusedEnd = (batch.sequence &+ batch.recordCount) & Int32.max
            }
        }
        if hasCapacity(key) { gaps[key] = gap }
        return result
    }

    private func hasCapacity(_ key: Key) -> Bool { gaps.count < Self.maximumCount || gaps[key] != nil }
}

/// Whether `sequence` comes after `other`. The largest sequence is followed by 0.
private func isAhead(_ sequence: Int32, of other: Int32) -> Bool {
    (1...Int32.max / 2).contains((sequence &- other) & Int32.max)
}

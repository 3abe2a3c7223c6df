import HoldfastBroker
import HoldfastKafkaWire

/// Refused batches of idempotent producers on one connection, after which no batch of the producer was stored yet.
///
/// A batch is stored only if each earlier sequence number of its epoch is stored, or was refused permanently. So the
/// order of the records does not depend on how a client retries.
///
/// The gaps also decide the error code. A client sends up to five batches of a partition without waiting for answers:
/// 1. Batch A is refused with a retriable error. Batches B and C are on their way.
/// 2. The reason for the error has gone. B and C arrive, and A is missing before them.
/// 3. If B got the error "out of order", the client would begin a new epoch and send all unacknowledged batches again.
///    Batches that are stored would then be stored twice. So B and C get a retriable error as well.
struct SequenceGaps {
    struct Key: Hashable {
        let producer: Int64
        /// The topic as the request names it. A node that has just started may not know its internal number yet.
        let topic: String
        let partition: Int32
    }

    /// Maximum number of entries in `gaps`. Further refused batches are not recorded.
    private static let maximumCount = 10_000

    private struct Gap {
        let epoch: Int16
        /// Sequence number of the first record in the earliest refused batch.
        var first: Int32 { didSet { refusedEnd = first } }
        /// The records from `first` up to this sequence number were refused permanently, but not this one.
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

    /// The gap in the epoch of `batch`. If the gap is from another epoch, all earlier batches of this one are missing.
    private func gap(_ key: Key, _ batch: BatchOrigin) -> Gap? {
        gaps[key].map { $0.epoch == batch.epoch ? $0 : Gap(epoch: batch.epoch, first: 0, refusedEnd: 0) }
    }

    /// This connection's knowledge of the batches before `batch`.
    ///
    /// Some clients go on with the next sequence number after their first batch was refused permanently. Others give
    /// the waiting batches new numbers, or split the refused one. So such a batch is accepted only at its second
    /// attempt: the client has seen the refusal by then, and has kept the numbers.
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
        var answer = code
        switch code {
        case .unknownProducerId, .outOfOrderSequenceNumber:
            guard code == .unknownProducerId || gap.awaitsRetry, !gap.hasRefused(batch.sequence), hasCapacity(key)
            else {
                // A partition that may have forgotten the producer would accept the next attempt without this entry.
                if code == .outOfOrderSequenceNumber { gaps[key] = nil }
                return .outOfOrderSequenceNumber
            }
            gap.newest = batch.sequence
            answer = .notLeaderOrFollower
        case _ where code.isRetriable:
            (gap.awaitsRetry, gap.newest) = (true, -1)
            if isAhead(gap.refusedEnd, of: batch.sequence) { gap.refusedEnd = batch.sequence }
        case .none, .duplicateSequenceNumber:
            gaps[key] = nil
            return code
        default:
            (gap.awaitsRetry, gap.newest) = (false, -1)
            if !isAhead(batch.sequence, of: gap.refusedEnd) {
                gap.refusedEnd = (batch.sequence &+ batch.recordCount) & Int32.max
            }
        }
        if hasCapacity(key) { gaps[key] = gap }
        return answer
    }

    private func hasCapacity(_ key: Key) -> Bool { gaps.count < Self.maximumCount || gaps[key] != nil }
}

/// Whether `sequence` comes after `other`. The largest sequence is followed by 0.
private func isAhead(_ sequence: Int32, of other: Int32) -> Bool {
    (1...Int32.max / 2).contains((sequence &- other) & Int32.max)
}

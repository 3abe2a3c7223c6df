import HoldfastBroker
import HoldfastBytes

/// Estimated and real size of the last move out of old segments. It corrects the next estimates.
///
/// The estimate takes a queue's settled messages off the size of their batches. That is too little if a batch also has
/// unsettled messages, or if an earlier move has dropped them already. The same bytes would then move again and again.
struct MoveRecord {
    let estimatedBytes: Int64
    var writtenBytes: Int64 = 0
    /// Log index of the last entry that the move has written.
    var lastIndex: UInt64 = 0

    /// Scales an estimate up as the last one should have been, but adds at most the bytes that were missing then.
    func corrected(_ estimate: Int64) -> Int64 {
        let missing = Int128(max(writtenBytes - estimatedBytes, 0))
        let added = missing * Int128(min(estimate, estimatedBytes)) / Int128(max(estimatedBytes, 1))
        return estimate.saturatingAdding(Int64(added))
    }
}

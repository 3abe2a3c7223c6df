/// A gateway's knowledge of the batches that an idempotent producer has sent before the current one, in the same
/// epoch. This matters only if the partition does not know the producer.
package enum EarlierBatches: Equatable, Sendable {
    case unknown
    /// An earlier batch is not stored, and may still arrive.
    case missing
    /// This node has refused all batches from this sequence number on permanently.
    case refused(from: Int32)
}

/// The leader's decision on the batches that a produce request has for one partition.
package enum AdmissionOutcome: Equatable, Sendable {
    /// The batches are in the log entry being filled. They are acknowledged once this entry is applied, unless `apply`
    /// refuses them. `logAppendTime` is the leader's timestamp; -1 if the records keep their producer's timestamps.
    case accepted(baseOffset: Int64, logAppendTime: Int64, logStartOffset: Int64)
    /// The client has retried a batch that is already applied. It is acknowledged at once.
    case duplicate(baseOffset: Int64, logAppendTime: Int64, logStartOffset: Int64)
    /// The client has retried a batch that is not applied yet. It is acknowledged once log entry `index` is applied;
    /// nil stands for the entry that is still being filled. `baseOffset` is -1 if the leader does not know it any more:
    /// it remembers only the last five batches of a producer.
    case pendingDuplicate(baseOffset: Int64, logAppendTime: Int64, logStartOffset: Int64, index: UInt64?)
    case rejected(BrokerError)
}

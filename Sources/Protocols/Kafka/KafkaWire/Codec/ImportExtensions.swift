/// Holdfast's additions to Kafka's protocol. Only `holdfast import kafka` uses them, and only with its destination.
package enum ImportExtensions {
    /// Tag of all added fields. Kafka numbers its own tags from 0.
    static let tag: UInt64 = 18_502
    /// Timestamp with which ListOffsets returns a partition's `DeleteRecordsRequest.Checkpoint`.
    package static let checkpointTimestamp: Int64 = -18_502
    /// Leader epoch of a group's offset that the import has set, and that no client has changed since. Only a request
    /// with `showsCopies` gets it, because Kafka's clients reject it.
    package static let copiedEpoch: Int32 = -2
}

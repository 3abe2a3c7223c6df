import HoldfastBroker
import HoldfastBytes

/// Records below the local start are read in two steps: a download into the cache, and a read from it.
///
/// The bucket may take seconds. A caller that has a permit, or a place in a queue, waits here without it. Otherwise a
/// slow bucket would hold up the readers of local records (O5).
extension PartitionReader {
    /// Begins to download the batch at `offset` if it is in a remote segment and not cached. The result is `.ready` for
    /// all other offsets. `ReplicaCallbacks.onRemoteSegmentLoaded` tells when to ask again.
    package func load(_ key: PartitionKey, at offset: Int64) -> RemoteSegmentState {
        guard let segment = machine.broker.partition(key)?.remoteSegment(holding: offset) else { return .ready }
        return remoteSegments.load(segment, key, at: offset)
    }

    /// Like `load`, but waits. `respond` gets false if the download fails, or outlasts `RemoteReadSettings.waitTime`.
    /// It may be called before this function returns.
    package func whenLoaded(_ key: PartitionKey, at offset: Int64, _ respond: @escaping (Bool) -> Void) {
        guard let segment = machine.broker.partition(key)?.remoteSegment(holding: offset) else { return respond(true) }
        remoteSegments.whenLoaded(segment, key, at: offset, respond)
    }

    /// Waits until `read` can read `range` without the bucket.
    /// With `isOneRow`, only the range's row is downloaded: the caller does not read on.
    func whenLoaded(_ range: StoredRange, isOneRow: Bool = false, _ respond: @escaping (Bool) -> Void) {
        let offset = range.nextOffset - 1
        guard let key = range.remotePartition,
            let segment = machine.broker.partition(key)?.remoteSegment(holding: offset)
        else {
            return respond(true)
        }
        remoteSegments.whenLoaded(segment, key, at: offset, isOneRow: isOneRow, respond)
    }
}

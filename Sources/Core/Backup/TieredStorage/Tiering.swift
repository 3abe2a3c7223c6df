import HoldfastBroker
import HoldfastNode
import HoldfastPorts

/// Status of tiered storage, as each node with a bucket has it. Only a leader's `RemoteSegmentWriter`
/// and its sweeps change it. A change of role resets all but the counts since the start.
package final class Tiering {
    /// Number and size in bytes of the remote segments that this node has logged since its start.
    package internal(set) var writtenSegments: UInt64 = 0
    package internal(set) var writtenBytes: UInt64 = 0
    /// Number of partitions in which the last search has found records for a remote segment.
    package internal(set) var duePartitions = 0
    /// Number of remote segments with live records that the last sweep has missed in the bucket, or found with a wrong
    /// size.
    package internal(set) var missingCount = 0
    /// Name of the first of these remote segments; nil if none is missing.
    package internal(set) var missing: String?
    /// Last error of the `BucketCheck`, or of a remote segment that is not stored and read back yet; nil if there is
    /// none.
    package private(set) var failure: ObjectStoreError?

    let store: any ObjectStore
    /// Number of open requests. Those of an earlier term count until they end, because they hold their bytes.
    var openRequests = 0
    /// The last remote segment whose upload this node has begun. It outlasts a `RemoteSegmentWriter`, which is replaced
    /// after a gap.
    var lastSegment: RemoteSegmentID?
    /// Tick at which `failure` has ceased to be nil.
    private var failingSince = 0
    private let context: NodeContext

    init(_ store: any ObjectStore, _ context: NodeContext) {
        self.store = store
        self.context = context
    }

    /// An error that needs an operator: a refusal, or a failure that has lasted for `BackupSettings.alarmAge`.
    package var lastingFailure: ObjectStoreError? {
        let isOld =
            context.ticks - failingSince >= context.settings.replication.ticks(in: context.settings.backup.alarmAge)
        return failure?.kind == .refused || isOld ? failure : nil
    }

    func setFailure(_ error: ObjectStoreError?) {
        if let error, error.kind != failure?.kind { context.report(.backup(.failing(error))) }
        if failure == nil { failingSince = context.ticks }
        failure = error
    }

    func reset() {
        duePartitions = 0
        missingCount = 0
        missing = nil
        failure = nil
    }
}

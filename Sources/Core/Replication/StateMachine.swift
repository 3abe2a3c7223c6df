import HoldfastBytes
import HoldfastLogStore

/// The deterministic machine that a `RaftReplica` replicates. The same entries must give the same state on all nodes.
package protocol StateMachine: AnyObject {
    associatedtype State: ReplicatedState

    /// State after entry `appliedIndex`. The replica sets it when it loads or receives a snapshot.
    var state: State { get set }
    /// Index of the last applied entry, which the replica sets. After a snapshot was installed, it may exceed the log's
    /// last index until the leader has sent the entries that the snapshot covers.
    var appliedIndex: UInt64 { get set }
    /// Format version of commands and snapshots. The replica sets it from the configuration entries.
    var level: ClusterLevel { get set }
    /// Largest timestamp of all applied commands, in milliseconds since 1970.
    var clock: Int64 { get }

    /// Applies a committed entry. It is called once for each entry, in log order, even if the entry has no command.
    /// An error stops the replica.
    func apply(_ entry: LogEntry) throws(NodeError) -> ApplyEffect
    /// Term of an applied entry, which the log may have deleted; nil if it is unknown. A peer compares it with its own
    /// committed entry before it lets a snapshot replace its log, so that conflicting entries are not silently erased.
    func term(at index: UInt64) -> UInt64?
}

/// A state machine's state after one entry. A copy must be cheap: other threads encode it while entries are applied.
package protocol ReplicatedState: Sendable {
    init(snapshot: ByteSlice) throws(DecodeError)
    func encodeSnapshot() -> [ByteSlice]
    /// Index of the oldest entry whose payload the state refers to; nil for none. The log keeps all entries from there.
    var lowestLiveIndex: UInt64? { get }
    /// Version of the digest's encoding. Only digests of the same format are compared.
    var digestFormat: UInt32 { get }
    /// Digest that is equal on all nodes after the same entry, and the number of bytes that were hashed for it.
    func measuredDigest() -> (digest: UInt64, byteCount: Int)
}

/// Defaults for a machine that has one format and ignores time. `term(at:)` has no default, because it protects data.
extension StateMachine {
    package var level: ClusterLevel {
        get { .first }
        set {}
    }

    package var clock: Int64 { 0 }
}

/// Defaults for a state whose snapshot is equal on all nodes. `lowestLiveIndex` has no default, because it protects
/// data.
extension ReplicatedState {
    package var digestFormat: UInt32 { 1 }

    package func measuredDigest() -> (digest: UInt64, byteCount: Int) {
        let pieces = encodeSnapshot()
        return (UInt64(CRC32C.checksum(pieces)), pieces.reduce(0) { $0 + $1.count })
    }
}

/// Consequences of an applied entry for the replica.
package struct ApplyEffect {
    /// Cost of the entry, in the unit of `ReplicationSettings.stepsPerTurn`.
    let steps: Int
    /// Whether followers should learn of the commit at once, and not with the next append or heartbeat.
    let isUrgent: Bool

    package init(steps: Int, isUrgent: Bool = false) {
        self.steps = steps
        self.isUrgent = isUrgent
    }
}

extension StateMachine {
    func decode(snapshot: ByteSlice) throws(DecodeError) -> any ReplicatedState { try State(snapshot: snapshot) }

    func load(snapshot: ByteSlice) throws(DecodeError) { state = try State(snapshot: snapshot) }
}

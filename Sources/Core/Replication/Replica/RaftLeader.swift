import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// This node's leadership in one term: the only way to add an entry to the log.
///
/// The replica creates a `RaftLeader` when the first entry of the term is applied. Requests are refused once the term
/// has ended or the replica has stopped.
package final class RaftLeader {
    package let term: UInt64
    /// False once the term is over.
    package private(set) var isActive = true
    package private(set) var proposals = PendingProposals()
    /// Calls `ReplicaOwner.flushOpenEntry`.
    var flushOpenEntry: () -> Void = {}
    private var readBarriers = ReadBarriers()

    private let context: ReplicaContext
    private let consensus: Consensus
    private let appender: LogAppender
    private let diskSpace: DiskSpaceMonitor

    init(context: ReplicaContext, consensus: Consensus, appender: LogAppender, diskSpace: DiskSpaceMonitor) {
        self.context = context
        self.consensus = consensus
        self.appender = appender
        self.diskSpace = diskSpace
        term = consensus.raft.term
    }

    /// Appends one entry, whose contents `payload` builds for the given log index. Returns that index; nil if this node
    /// accepts no proposals. `ReplicaOwner.onApplied` reports the commit.
    package func append(_ kind: EntryKind = .command, payload: (_ index: UInt64) -> [ByteSlice]) -> UInt64? {
        guard isActive, case .accepted(let position, _) = consensus.raft.propose(count: 1) else { return nil }
        write(kind, payload(position.index), at: position)
        consensus.drain()
        return position.index
    }

    /// Appends an empty entry. The owner's open entry must be flushed first.
    package func appendNoop() { _ = append(.noop) { _ in [] } }

    /// Appends the configuration for a change of members that Raft has accepted at `position`.
    func append(_ configuration: GroupConfiguration, at position: Position) {
        write(.configuration, [configuration.encoded()], at: position)
        consensus.remember(configuration, at: position.index)
    }

    private func write(_ kind: EntryKind, _ payload: [ByteSlice], at position: Position) {
        let time = context.clock.now
        let bytes = appender.append(kind, payload: payload, at: position)
        proposals.add(position.index, bytes: bytes, at: time)
        diskSpace.onAppended(bytes: bytes)
    }

    /// Confirms with a majority that this node still leads (ReadIndex, thesis §6.4). `respond` gets true when
    /// everything committed before the call is applied. It gets false if leadership is lost or entries cannot be
    /// applied now.
    package func readBarrier(_ respond: @escaping (Bool) -> Void) {
        guard isActive else { return respond(false) }
        let id = readBarriers.add(respond)
        if case .notLeader = consensus.raft.requestRead(id: id) { readBarriers.take(id)?(false) }
        consensus.drain()
    }

    /// Removes and returns the callback of read barrier `id`, which Raft has confirmed or failed.
    func takeReadBarrier(_ id: UInt64) -> ((Bool) -> Void)? { readBarriers.take(id) }

    /// Returns the proposal of `entry`; nil if this leader has not appended it.
    func onApplied(_ entry: LogEntry) -> PendingProposals.Proposal? {
        if entry.term == term { proposals.onApplied(bytes: entry.payloadLength) }
        return proposals.take(through: entry.index)
    }

    func end() {
        isActive = false
        readBarriers = ReadBarriers()
    }
}

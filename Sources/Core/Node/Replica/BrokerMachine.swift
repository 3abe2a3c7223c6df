import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastRaft
import HoldfastReplication

/// The `Broker` as the state machine of a `RaftReplica`.
package final class BrokerMachine: StateMachine {
    package internal(set) var broker = Broker()
    package var appliedIndex: UInt64 = 0
    /// Changes by applied entries that `BrokerCallbacks.onApplied` has not reported yet.
    var changes = BrokerChanges()
    /// Result of the command that was just applied, until `Replica.onApplied` takes it.
    var result: ApplyResult?
    var tables: AppliedTables = AppliedTables()
    let callbacks = BrokerCallbacks()

    package init() {}

    package var state: Broker {
        get { broker }
        set { broker = newValue }
    }

    package var level: ClusterLevel {
        get { broker.level }
        set { broker.level = newValue }
    }

    package var clock: Int64 { broker.clock }

    package func term(at index: UInt64) -> UInt64? { broker.term(at: index) }

    package func apply(_ entry: LogEntry) throws(NodeError) -> ApplyEffect {
        broker.recordTerm(entry.term, at: entry.index)
        tables.add(entry)
        guard entry.kind.isCommand else { return ApplyEffect(steps: 0) }
        let observer = callbacks.onApplying
        observer?(entry.index, entry.term, entry.commandKind)
        defer { observer?(0, 0, 0) }
        do {
            result = try broker.apply(
                index: entry.index, term: entry.term, timestamp: entry.timestamp, payload: entry.payload[0],
                changes: &changes)
        } catch {
            throw NodeError(error, in: entry)
        }
        switch result {
        case .produced, .replaced: return ApplyEffect(steps: Steps.message + entry.payloadLength / 16)
        // Other commands change metadata, which clients also request from followers.
        default: return ApplyEffect(steps: Steps.command + entry.payloadLength, isUrgent: true)
        }
    }
}

extension Broker: ReplicatedState {
    package func measuredDigest() -> (digest: UInt64, byteCount: Int) {
        let checksum = checksum()
        return (checksum.digest, checksum.byteCount)
    }
}

extension NodeError {
    package init(_ error: ApplyError, in entry: LogEntry) {
        let position = Position(index: entry.index, term: entry.term)
        self = .machine(error.description, position, kind: Command.name(ofKind: entry.commandKind))
    }
}

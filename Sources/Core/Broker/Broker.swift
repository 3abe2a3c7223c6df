import HoldfastBytes

/// The replicated state machine. It uses no clock, I/O or random numbers, so the same commands give the same state and
/// results on every node. A copy costs only one reference, and may be read on another thread.
package struct Broker: Sendable {
    private var storage: CopyOnWrite<BrokerState>
    /// Log index after which no command has changed users, permissions, rate quotas, settings or virtual hosts. It is
    /// not replicated: after a snapshot, it begins at the snapshot's index. A declaration that creates its virtual host
    /// does not count.
    package internal(set) var accessIndex: UInt64

    package init() { self.init(BrokerState()) }

    init(_ state: BrokerState) {
        accessIndex = state.appliedIndex
        storage = CopyOnWrite(state)
    }

    var state: BrokerState {
        _read { yield storage.value }
        _modify { yield &storage.value }
    }
}

extension Broker {
    /// Level for applying the next entry and for writing snapshots. The node sets it from Raft's configuration entries.
    package var level: ClusterLevel {
        get { state.level }
        set { if newValue != state.level { state.upgrade(to: newValue) } }
    }
    package var rules: LevelRules { state.level.rules }
    /// Log index of the last entry applied; 0 before the first.
    package var appliedIndex: UInt64 { state.appliedIndex }
    package var appliedTerm: UInt64 { state.appliedTerm }
    /// The log's clock: the largest timestamp of all applied entries, in milliseconds since 1970.
    package var clock: Int64 { state.clock }
    /// Value of `clock` from which the log's timestamps are unconfirmed; nil if all are confirmed. A timestamp is
    /// unconfirmed until the leader is sure of the time (`ClockCommand.confirm`). Such a timestamp may be too early,
    /// so data with unconfirmed timestamps does not expire.
    package var unconfirmedSince: Int64? { state.unconfirmedSince }
    package var configs: ConfigTable { _read { yield state.configs } }
    package var rateQuotas: RateQuotaTable { _read { yield state.rateQuotas } }
    package var rateQuotasChangedAt: UInt64 { state.rateQuotas.changedAt }
    package var acls: AclTable { _read { yield state.access.acls } }
    package var users: ScramUsers { _read { yield state.access.users } }
    var directory: TopicDirectory { _read { yield state.directory } }
}

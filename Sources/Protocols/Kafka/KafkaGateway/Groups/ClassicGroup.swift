import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaWire
import HoldfastNode

/// State of one group of the classic protocol, at its coordinator: the node that leads the Raft group.
///
/// The log stores only complete generations (`GroupGeneration`). A node that takes over continues with the stored
/// generation, so a failover moves no partitions. This class does no I/O: time comes in as an
/// argument, responses go out through closures.
///
/// ```
///            join          all have joined, or timeout         assignment is stored
///   empty ─────────▶ joining ───────────────────▶ assigning ────────────────────────▶ stable
///                      ▲  └─ nobody joined: empty     │                                  │
///                      └──────────── join, leave, a session expires ─────────────────────┘
/// ```
final class ClassicGroup {
    /// Raw values are Kafka's names of the group states.
    enum Phase: String {
        case empty = "Empty"
        case joining = "PreparingRebalance"
        case assigning = "CompletingRebalance"
        case stable = "Stable"
    }

    let name: ByteString
    let settings: GroupSettings
    let quotas: QuotaTable
    var user = Principal.anonymous
    /// Writes a generation to the log. Calls back with true when it is committed, with false if that is not certain.
    let store: (GroupGeneration, @escaping (Bool) -> Void) -> Void
    /// Random suffix for a new member id.
    let makeSuffix: () -> ByteString

    var phase = Phase.empty
    var generation: Int32
    var protocolType: ByteString
    var protocolName: ByteString?
    /// Id of the leading member, which computes the assignment.
    var leader: ByteString?
    var members: [ClassicMember] = []
    /// Ids given to clients that have not joined with them yet, and the time at which each expires (KIP-394).
    var pending: [(id: ByteString, deadline: Instant, memory: Reservation?)] = []
    /// Time at which a rebalance stops waiting for members to join.
    var joinDeadline = Instant.zero
    /// State of a new group's wait for more members (KIP-134); nil if it does not wait.
    var initialDelay: InitialDelay?
    /// Time at which members that have not asked for their assignment are removed.
    var syncDeadline = Instant.zero
    /// Generation that is proposed to the log but not committed yet; nil if there is none.
    var storing: Int32?
    /// Whether the last member has left, but the log does not have this change yet.
    var isEmptyStatePending = false

    struct InitialDelay {
        /// Time by which the wait can still be extended if more members join.
        var remaining: Duration
        /// Whether a member has joined since the wait was last extended.
        var hasGrown = false
    }

    init(
        stored: GroupGeneration, now: Instant, settings: GroupSettings, _ quotas: QuotaTable,
        makeSuffix: @escaping () -> ByteString, store: @escaping (GroupGeneration, @escaping (Bool) -> Void) -> Void
    ) {
        name = stored.group
        self.settings = settings
        self.quotas = quotas
        self.makeSuffix = makeSuffix
        self.store = store
        generation = stored.number
        protocolType = stored.protocolType
        protocolName = stored.protocolName
        leader = stored.leader
        members = stored.members.map { ClassicMember(stored: $0, protocolName: stored.protocolName ?? "", now: now) }
        phase = members.isEmpty ? .empty : .stable
    }

    /// Memory charged for a member with these protocols, in bytes. `names` is the size of its ids.
    func memoryBytes(of protocols: [JoinGroupRequest.GroupProtocol], names: Int) -> Int {
        protocols.reduce(1_024 + name.count + names) { $0 + 64 + $1.name.count + $1.metadata.count }
    }

    /// Charges the members that come from the log to `user`. They exist already, so they cannot be refused.
    func chargeStoredMembers() {
        for member in members {
            let names = member.id.count + member.clientID.count + (member.instance?.count ?? 0)
            member.memory = quotas.charge(memoryBytes(of: member.protocols, names: names), of: .groupMembers, for: user)
        }
    }

    func member(_ id: ByteString) -> ClassicMember? { members.first { $0.id == id } }

    func member(instance: ByteString) -> ClassicMember? { members.first { $0.instance == instance } }

    /// Whether the group can be removed from memory: it has no members, and the log contains its last generation.
    var isIdle: Bool { phase == .empty && pending.isEmpty && !isEmptyStatePending }

    /// Finds the sender of a request: a static member by its instance id, any other by its member id.
    func identify(_ id: ByteString, instance: ByteString?) throws(GroupError) -> ClassicMember {
        let found = instance.map { member(instance: $0) } ?? member(id)
        guard let found else { throw GroupError(code: .unknownMemberId) }
        if found.id != id { throw GroupError(code: .fencedInstanceId) }
        return found
    }

    /// Size of the ids and subscriptions of all members, in bytes.
    var byteCount: Int { members.reduce(0) { $0 + $1.byteCount } }

    var maximumRebalanceTimeout: Duration { members.map(\.rebalanceTimeout).max() ?? .zero }

    /// Current generation in the form that the log stores. `assignment` returns the assignment of a member.
    func generationRecord(_ assignment: (ClassicMember) -> ByteSlice) -> GroupGeneration {
        GroupGeneration(
            group: name, number: generation, protocolType: protocolType, protocolName: protocolName, leader: leader,
            members: members.map { $0.stored(subscribedBy: protocolName, assignment: assignment($0)) })
    }

    func tick(now: Instant) {
        let hadPending = !pending.isEmpty
        pending.removeAll { $0.deadline <= now }
        removeMembers(now: now) { $0.isExpired(now) }
        switch phase {
        case .joining where joinDeadline <= now: onJoinTimeout(now: now)
        case .joining where hadPending && pending.isEmpty: completeJoinIfAllJoined(now: now)
        case .assigning where syncDeadline <= now && storing == nil: removeUnsynced(now: now)
        case .empty where isEmptyStatePending && storing == nil: storeEmptyGeneration()
        default: break
        }
    }

    /// Fails all pending requests with `code`. Called when the group moves to another coordinator or changes protocol.
    func abandon(_ code: KafkaErrorCode) {
        storing = nil
        for member in members { member.failRequests(code) }
    }
}

/// Error of a request from a group member.
struct GroupError: Error {
    let code: KafkaErrorCode
    var message: String?
}

/// Settings of the group coordinator, with Kafka's names and, unless noted, Kafka's defaults.
package struct GroupSettings: Sendable {
    /// Shortest session timeout that a member may request (`group.min.session.timeout.ms`).
    package var minimumSessionMilliseconds: Int32 = 6_000
    /// Longest session timeout that a member may request (`group.max.session.timeout.ms`).
    package var maximumSessionMilliseconds: Int32 = 1_800_000
    /// Session timeout in the consumer protocol (`group.consumer.session.timeout.ms`).
    package var consumerSessionMilliseconds = 45_000
    /// Heartbeat interval in the consumer protocol (`group.consumer.heartbeat.interval.ms`).
    package var consumerHeartbeatMilliseconds = 5_000
    /// Session timeout and heartbeat interval of a share group without settings of its own.
    package var shareSessionMilliseconds = 45_000
    package var shareHeartbeatMilliseconds = 5_000
    /// Time that a new group waits for more members (`group.initial.rebalance.delay.ms`).
    package var initialRebalanceDelayMilliseconds = 3_000
    /// Maximum number of members (`group.max.size`), including clients that have a member id but have not joined yet.
    /// Kafka's default is no limit.
    package var maximumMembers = 10_000
    /// Maximum number of subscribed topics of a group, summed over its members. The assignor's time grows with it.
    package var maximumSubscriptions = 250_000
    /// Maximum number of partitions that the coordinator assigns in a group of the consumer protocol.
    package var maximumPartitions = ListLimits.partitionsOfConsumer
    /// Maximum number of assignment protocols that a member may offer. Clients usually offer only a few.
    package var maximumProtocols = 32
    /// Maximum total size of a group's subscriptions, and also of its assignments, in bytes.
    package var maximumBytes = 8 << 20
    /// Maximum size of the metadata stored with an offset (`offset.metadata.max.bytes`).
    package var maximumMetadataBytes = 4_096

    package init() {}
}

/// Settings that a single group can override, by their names in `ConfigCatalog.ofGroups`.
extension GroupSettings {
    func applying(_ entries: [ConfigEntry]) -> GroupSettings {
        var settings = self
        for entry in entries {
            guard let value = Int(entry.value) else { continue }
            switch entry.name {
            case "consumer.heartbeat.interval.ms": settings.consumerHeartbeatMilliseconds = value
            case "consumer.session.timeout.ms": settings.consumerSessionMilliseconds = value
            case "share.heartbeat.interval.ms": settings.shareHeartbeatMilliseconds = value
            case "share.session.timeout.ms": settings.shareSessionMilliseconds = value
            default: break
            }
        }
        return settings
    }

    /// Value of a setting whose default is in the node's configuration; nil for other settings.
    func value(of name: ByteString) -> ByteString? {
        switch name {
        case "consumer.heartbeat.interval.ms": "\(consumerHeartbeatMilliseconds)"
        case "consumer.session.timeout.ms": "\(consumerSessionMilliseconds)"
        default: nil
        }
    }
}

import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastPorts

/// Call that takes, renews or releases locks of one client.
struct LockCall: ClientCall {
    /// The requested partitions that the client holds now.
    typealias Response = [PartitionKey]
    static let id: CallID = 125
    static let level = ClusterLevel.first

    let group: ByteString
    let client: ByteString
    let keys: [PartitionKey]
    let releases: Bool
}

extension LockCall {
    func encode(into writer: inout ByteWriter) { writer.write(group, client, keys, releases) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(
            group: try reader.read(), client: try reader.read(), keys: try reader.read(), releases: try reader.read())
    }
}

/// Runs on the leader, and decides which client of a group holds the lock on a partition. Orderly consumers take these
/// locks. The log stores the holders, but the expiry times are only in this leader's memory.
final class LockKeeper {
    private typealias Respond = (Result<[PartitionKey], OperationError>) -> Void

    private struct Key: Hashable {
        let group: ByteString
        let partition: PartitionKey
    }

    private struct Lease {
        /// The holder; nil after it has released the lock.
        let client: ByteString?
        let end: Instant
        /// The node that has passed on the last renewal; nil if there was none in this term.
        var node: NodeID?
        /// User of the last call. The lease counts in its quota.
        var owner = Principal.anonymous
    }

    /// A tick stops its search for expired locks after the group with which it reaches this many locks.
    private static let sweptPerTick = 2000

    private let replica: Replica
    private let clock: any Clock
    private let proposer: Proposer
    private let authorizer: Authorizer
    private let proxy: LeaderProxy
    private let settings: ConsumerSettings
    private let members: MemberDirectory
    /// Locks granted, renewed or released in this term, even if the change is not applied yet. They take precedence
    /// over the replicated state. Each counts in its owner's quota.
    private var leases: [Key: Lease] = [:]
    /// End of the locks that were not renewed in this term.
    private var inheritedEnd = Instant.zero
    private var nextSweep = Instant.zero
    /// Number of groups that the search for expired locks has still to look at.
    private var unswept = 0

    init(
        replica: Replica, clock: any Clock, proposer: Proposer, authorizer: Authorizer, proxy: LeaderProxy,
        _ settings: ConsumerSettings, _ members: MemberDirectory
    ) {
        self.replica = replica
        self.clock = clock
        self.proposer = proposer
        self.authorizer = authorizer
        self.proxy = proxy
        self.settings = settings
        self.members = members
        onRoleChange()
        proxy.serve(LockCall.self) { [unowned self] call, permissions, caller, respond in
            guard let grant = permissions.grant(.read, .group, call.group) else {
                return respond(.failure(.refused(.notAllowed(.group))))
            }
            if call.releases { return release(call, from: caller.node, grant, respond) }
            lock(call, at: caller.node, grant, respond)
        }
    }

    /// Permissions for the count of all locks, and for the end of expired ones.
    private var nodePermissions: Permissions { authorizer.nodePermissions }

    /// The lease that holds now; nil if the partition is free.
    private func lease(_ key: Key, _ logged: GroupLocks?) -> Lease? {
        let lease = leases[key] ?? Lease(client: logged?.holder(of: key.partition), end: inheritedEnd)
        return lease.client != nil && lease.end > clock.now ? lease : nil
    }

    private func lock(_ call: LockCall, at node: NodeID, _ grant: Grant, _ respond: @escaping Respond) {
        let logged = grant.groupLocks
        let owner = grant.permissions.client.principal
        let forbidden = Set(grant.permissions.unreadableTopics(of: call.keys))
        var granted: [PartitionKey] = []
        var taken: [PartitionKey] = []
        var refusal: BrokerError?
        for partition in call.keys where !forbidden.contains(partition.topic) {
            let key = Key(group: call.group, partition: partition)
            let holder = lease(key, logged)?.client
            guard holder == nil || holder == call.client else { continue }
            if holder == nil, leases[key] == nil {
                // Locks from earlier terms have no known owner, and count only in the total.
                var inherited = Tally<Principal>()
                inherited.add(max(nodePermissions.view.lockCount + taken.count - leases.count, 0), to: .cluster)
                if let error = replica.quotas.refusal(1, of: .locks, for: owner, besides: inherited) {
                    refusal = error
                    continue
                }
            }
            set(Lease(client: call.client, end: clock.now + settings.lockLifetime, node: node, owner: owner), key)
            granted.append(partition)
            if holder == nil || logged?.holder(of: partition) != call.client { taken.append(partition) }
        }
        if let refusal, granted.isEmpty { return respond(.failure(.refused(refusal))) }
        let confirm = {
            guard grant.isValid else { return respond(.failure(.refused(.notAllowed(.group)))) }
            let applied = grant.groupLocks
            respond(.success(granted.filter { applied?.holder(of: $0) == call.client }))
        }
        // A renewal writes nothing to the log, so confirm leadership. A new leader would not know of a renewal by a
        // deposed leader, and would let the lock expire while the client still relies on it.
        if taken.isEmpty { return replica.readBarrier { $0 ? confirm() : respond(.failure(.notLeader)) } }
        let command = GroupCommand.lock(group: call.group, client: call.client, taken: taken, released: [])
        proposer.submit([.groups(command)], for: grant.permissions) {
            if let error = OperationError($0[0]) { respond(.failure(error)) } else { confirm() }
        }
    }

    /// An unlock counts only if it comes by the node of the last renewal. Otherwise it may have waited at a node that
    /// was cut off, while the client has taken the lock again.
    private func release(_ call: LockCall, from node: NodeID, _ grant: Grant, _ respond: @escaping Respond) {
        let logged = grant.groupLocks
        let owner = grant.permissions.client.principal
        let released = call.keys.filter {
            let lease = lease(Key(group: call.group, partition: $0), logged)
            return lease?.client == call.client && lease?.node ?? node == node
        }
        if released.isEmpty { return respond(.success([])) }
        for partition in released {
            let key = Key(group: call.group, partition: partition)
            set(Lease(client: nil, end: clock.now + settings.lockLifetime, owner: owner), key)
        }
        free(released, group: call.group, client: call.client, for: grant.permissions) {
            respond($0.map { .failure($0) } ?? .success([]))
        }
    }

    private func set(_ lease: Lease?, _ key: Key) {
        if let old = leases[key] { replica.quotas.add(-1, of: .locks, for: old.owner) }
        if let lease { replica.quotas.add(1, of: .locks, for: lease.owner) }
        leases[key] = lease
    }

    private func free(
        _ keys: [PartitionKey], group: ByteString, client: ByteString, for permissions: Permissions,
        _ completion: @escaping (OperationError?) -> Void
    ) {
        let command = GroupCommand.lock(group: group, client: client, taken: [], released: keys)
        proposer.submit([.groups(command)], for: permissions) { [members] in
            // A Java consumer that was refused would try again only after 20 s.
            members.requestRebalance(of: group)
            completion(OperationError($0[0]))
        }
    }

    // MARK: Events

    /// A new leader counts all locks as just renewed.
    func onRoleChange() {
        leases = [:]
        inheritedEnd = clock.now + settings.lockLifetime
        unswept = 0
        replica.quotas.clear(.locks)
    }

    /// Removes expired locks from the log, so that clients which have died do not use up the limit.
    func tick(now: Instant) {
        guard replica.isLeader else { return }
        if unswept == 0, now >= nextSweep {
            nextSweep = now + settings.lockLifetime / 6
            unswept = nodePermissions.view.allLocks.count
            for (key, lease) in leases where lease.end <= now { set(nil, key) }
        }
        var count = 0
        while unswept > 0, count < Self.sweptPerTick {
            unswept -= 1
            guard let group = nodePermissions.view.allLocks.dropFirst(unswept).first else { continue }
            let expired = group.locks.filter { lease(Key(group: group.name, partition: $0.key), group) == nil }
            let byClient = Dictionary(grouping: expired, by: \.client)
            count += group.locks.count + 100 * byClient.count
            for (client, locks) in byClient.sorted(by: { $0.key < $1.key }) {
                // After a failure, the next search finds these locks again.
                free(locks.map(\.key), group: group.name, client: client, for: nodePermissions) { _ in }
            }
        }
    }
}

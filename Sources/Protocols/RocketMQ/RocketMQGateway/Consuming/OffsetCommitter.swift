import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastPorts

/// Passes the offsets of this node's consumers on to the leader. A group has at most one batch under way. Meanwhile it
/// keeps the newest offset of each partition.
///
/// Each user of a group counts as a group of its own here. So no user can hold back or lower the offsets of another.
final class OffsetCommitter {
    typealias Completion = (OperationError?) -> Void

    private struct Offset {
        var value: CommitOffsetsCall.Offset
        /// Permissions of the client that has committed the offset. Those of one user may differ by host and listener.
        let permissions: Permissions
        /// Time after which the offset is dropped, because another node may have committed a newer one.
        let deadline: Instant
    }

    private struct Key: Hashable, Comparable {
        let group: ByteString
        let user: Principal

        static func < (left: Key, right: Key) -> Bool { (left.group, left.user) < (right.group, right.user) }
    }

    private struct Waiter {
        /// Topic of the caller's own offset. Only a refusal for this topic is an error for the caller.
        let topic: UInt32?
        let completion: Completion
    }

    /// Offsets that go to the leader together, and the callers that wait for them.
    private final class Batch {
        var offsets: [PartitionKey: Offset] = [:]
        var waiters: [Waiter] = []
        /// Topics whose offsets the leader has refused for lack of a permission.
        var forbidden: Set<UInt32> = []
        /// Number of send-backs that must end before this batch and all later ones are sent. A send-back stores a
        /// failed message for a retry (`SendBacks`), and the group's offset must not pass that message earlier.
        var holds = 0
        /// If this batch is sealed and still has `holds` at this time, the group's waiting callers get a timeout.
        var patienceEnd = Instant.distantFuture

        var count: Int { offsets.count + waiters.count }
    }

    private final class Group {
        let key: Key
        var open = Batch()
        /// The batch whose call is under way, or that waits for its holds.
        var sealed: Batch?
        /// Whether `open` is sent as soon as possible. Otherwise it waits for the next interval.
        var isUrgent = false

        init(_ key: Key) { self.key = key }
    }

    /// Maximum number of calls that one turn of the event loop begins. All groups become due at the same time.
    private static let groupsPerTurn = 256

    private unowned let gateway: RocketMQGateway
    private let replica: Replica
    private let clock: any Clock
    private let turns: Turns
    private let proxy: LeaderProxy
    private let settings: ConsumerSettings
    private var groups: [Key: Group] = [:]
    /// Groups that have become urgent, and whose calls have not begun.
    private var due: [Group] = []
    private var nextInterval = Instant.zero

    init(_ gateway: RocketMQGateway) {
        self.gateway = gateway
        replica = gateway.hub.replica
        clock = gateway.hub.node.clock
        turns = gateway.hub.turns
        proxy = gateway.hub.proxy
        settings = gateway.settings.consumers
    }

    private var quotas: QuotaTable { replica.quotas }

    /// Takes an offset. One that a client commits by its own request goes at once, and may decrease the group's offset.
    /// `delay` is the request's `ClientLink.delay`. Returns false if too many offsets wait.
    @discardableResult
    func commit(
        _ offset: Int64, of key: PartitionKey, with grant: ConsumerGrant, isExplicit: Bool, delay: Duration = .zero
    ) -> Bool {
        let name = grant.group.name
        let user = grant.permissions.client.principal
        let earlier = groups[Key(group: name, user: user)]?.open.offsets[key]?.value
        if let earlier, earlier.offset > offset, !isExplicit { return true }
        if earlier == nil {
            guard quotas.refusal(1, of: .pendingOffsets, for: user) == nil else {
                gateway.metrics.droppedOffsets += 1
                return false
            }
            quotas.add(1, of: .pendingOffsets, for: user)
        }
        let group = group(named: name, of: user)
        group.open.offsets[key] = Offset(
            value: .init(key: key, offset: offset, mayDecrease: isExplicit || earlier?.mayDecrease == true),
            permissions: grant.permissions,
            deadline: clock.now + (settings.offsetLifetime - delay))
        if isExplicit || gateway.isStopping { hurry(group) }
        return true
    }

    /// Calls `completion` when the group's offsets that this node has taken so far are stored or dropped. A lost
    /// permission is an error only if it concerns `topic`.
    func whenStored(
        group name: ByteString, of user: Principal, topic: UInt32? = nil, _ completion: @escaping Completion
    ) {
        guard let group = groups[Key(group: name, user: user)], group.sealed != nil || !group.open.offsets.isEmpty
        else {
            return completion(nil)
        }
        if let error = quotas.refusal(1, of: .offsetWaiters, for: user) { return completion(.refused(error)) }
        quotas.add(1, of: .offsetWaiters, for: user)
        if group.open.offsets.isEmpty {
            group.sealed?.waiters.append(Waiter(topic: topic, completion: completion))
        } else {
            group.open.waiters.append(Waiter(topic: topic, completion: completion))
            hurry(group)
        }
    }

    /// Holds back the group's offsets, from all connections, until the returned closure is called. Only the open batch
    /// is held, not one that is already sealed. So offsets get through even if some send-back is always in flight.
    func hold(group name: ByteString, of user: Principal) -> () -> Void {
        let group = group(named: name, of: user)
        let batch = group.open
        batch.holds += 1
        return { [unowned self] in
            batch.holds -= 1
            if batch === group.sealed { sendSealed(of: group) } else { removeIfIdle(group) }
        }
    }

    /// Lowers the pending offsets of a partition that are beyond `ceiling`.
    func lower(_ key: PartitionKey, group name: ByteString, of user: Principal, to ceiling: Int64) {
        let group = groups[Key(group: name, user: user)]
        for case let batch? in [group?.open, group?.sealed] {
            guard let offset = batch.offsets[key]?.value.offset, offset > ceiling else { continue }
            batch.offsets[key]?.value = .init(key: key, offset: ceiling, mayDecrease: false)
        }
    }

    private func removeIfIdle(_ group: Group) {
        if group.sealed == nil, group.open.count == 0, group.open.holds == 0 { groups[group.key] = nil }
    }

    /// Sends the group's offsets now, unless a call is under way. A later call of this node then finds them.
    /// Returns false if offsets still wait for that call.
    func flush(group name: ByteString, of user: Principal) -> Bool {
        guard let group = groups[Key(group: name, user: user)] else { return true }
        send(group)
        return group.open.offsets.isEmpty
    }

    /// Sends the offsets of all groups without waiting for the interval.
    func flushAll() {
        for group in groups.values.sorted(by: { $0.key < $1.key }) {
            group.isUrgent = true
            send(group)
        }
    }

    private func group(named name: ByteString, of user: Principal) -> Group {
        let key = Key(group: name, user: user)
        if let group = groups[key] { return group }
        let group = Group(key)
        groups[key] = group
        return group
    }

    private func hurry(_ group: Group) {
        if !group.isUrgent { due.append(group) }
        group.isUrgent = true
    }

    private func send(_ group: Group) {
        guard group.sealed == nil else { return }
        group.isUrgent = false
        guard group.open.count > 0 else { return }
        group.open.patienceEnd = clock.now + settings.offsetLifetime
        group.sealed = group.open
        group.open = Batch()
        sendSealed(of: group)
    }

    private func sendSealed(of group: Group) {
        guard let batch = group.sealed, batch.holds == 0 else { return }
        let now = clock.now
        let fresh = batch.offsets.values.filter { $0.deadline > now }.sorted { $0.value.key < $1.value.key }
        guard let deadline = fresh.map(\.deadline).min() else { return finish(group, stored: 0, .timedOut) }
        var parts: [(permissions: Permissions, offsets: [CommitOffsetsCall.Offset])] = []
        var positions: [ClientIdentity: Int] = [:]
        for offset in fresh {
            let position = positions[offset.permissions.client] ?? parts.count
            if position == parts.count {
                positions[offset.permissions.client] = position
                parts.append((offset.permissions, []))
            }
            parts[position].offsets.append(offset.value)
        }
        var open = parts.count
        var stored = 0
        var failure = OperationError?.none
        for (permissions, offsets) in parts {
            let call = CommitOffsetsCall(group: group.key.group, offsets: offsets)
            proxy.call(call, for: permissions, isCharged: false, deadline: deadline) { [unowned self] result in
                switch result {
                case .success(let topics):
                    let forbidden = Set(topics)
                    batch.forbidden.formUnion(forbidden)
                    stored += offsets.count { !forbidden.contains($0.key.topic) }
                case .failure(let error) where error.isForbidden: batch.forbidden.formUnion(offsets.map(\.key.topic))
                case .failure(let error): failure = failure ?? error
                }
                open -= 1
                if open > 0 { return }
                // The calls had the deadline of the oldest offset. The younger offsets still have time.
                if failure == .timedOut, clock.now >= deadline { return sendSealed(of: group) }
                finish(group, stored: stored, failure ?? (fresh.count < batch.offsets.count ? .timedOut : nil))
            }
        }
    }

    private func finish(_ group: Group, stored: Int, _ error: OperationError?) {
        guard let batch = group.sealed.take() else { return }
        quotas.add(-batch.offsets.count, of: .pendingOffsets, for: group.key.user)
        quotas.add(-batch.waiters.count, of: .offsetWaiters, for: group.key.user)
        gateway.metrics.droppedOffsets += UInt64(batch.offsets.count - stored)
        removeIfIdle(group)
        for waiter in batch.waiters {
            let isForbidden = waiter.topic.map(batch.forbidden.contains) == true
            waiter.completion(isForbidden ? .refused(.notAllowed(.topic)) : error)
        }
        if group.isUrgent { send(group) }
    }

    func tick(now: Instant) {
        guard now >= nextInterval else { return }
        nextInterval = now + settings.offsetInterval
        for group in groups.values.sorted(by: { $0.key < $1.key }) {
            hurry(group)
            // A send-back may wait for hours. Time out the callers behind it, or they would use up the `offsetWaiters`
            // quota, which other groups need, too.
            guard let sealed = group.sealed, sealed.holds > 0, sealed.patienceEnd <= now else { continue }
            let waiters = sealed.waiters + group.open.waiters
            sealed.waiters = []
            group.open.waiters = []
            quotas.add(-waiters.count, of: .offsetWaiters, for: group.key.user)
            for waiter in waiters { waiter.completion(.timedOut) }
        }
    }

    func endTurn() {
        for _ in 0..<Self.groupsPerTurn {
            guard let group = due.popLast() else { return }
            send(group)
        }
        turns.request?()
    }

    func abandon() {
        groups = [:]
        due = []
    }
}

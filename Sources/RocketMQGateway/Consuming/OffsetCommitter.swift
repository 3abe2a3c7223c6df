import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode

/// Passes the offsets of this node's consumers on to the leader. A group has at most one call under way. Meanwhile it
/// keeps the newest offset of each partition.
final class OffsetCommitter {
    typealias Completion = (OperationError?) -> Void

    private struct Offset {
        var value: CommitOffsetsCall.Offset
        /// Time after which the offset is dropped, because another node may have committed a newer one.
        let deadline: Instant
        /// User in whose share the offset counts.
        let user: Principal
    }

    /// Offsets that go to the leader in one call, and the callers that wait for them.
    private final class Batch {
        var offsets: [PartitionKey: Offset] = [:]
        var waiters: [Completion] = []
        /// Number of send-backs that must end before this batch and all later ones are sent.
        var holds = 0
        /// Time from which callers no longer wait for the holds of this sealed batch.
        var patienceEnd = Instant.distantFuture

        var count: Int { offsets.count + waiters.count }
    }

    private final class Group {
        let name: ByteString
        var open = Batch()
        /// The batch whose call is under way, or that waits for its holds.
        var sealed: Batch?
        /// Whether `open` is sent as soon as possible. Otherwise it waits for the next interval.
        var isUrgent = false

        init(_ name: ByteString) { self.name = name }
    }

    /// Maximum number of calls that one turn of the event loop begins. All groups become due at the same time.
    private static let groupsPerTurn = 256

    private unowned let gateway: RocketMQGateway
    private unowned let hub: GatewayHub
    private let settings: ConsumerSettings
    private var groups: [ByteString: Group] = [:]
    /// Groups that have become urgent, and whose calls have not begun.
    private var due: [Group] = []
    /// Number of offsets and waiters in all batches.
    private var count = 0
    private var nextInterval = Instant.zero

    init(_ gateway: RocketMQGateway) {
        (self.gateway, hub, settings) = (gateway, gateway.hub, gateway.settings.consumers)
    }

    private var ledger: Ledger { hub.replica.ledger }

    /// Takes an offset. One that a client commits by its own request goes at once, and may decrease the group's offset.
    /// Returns false if too many offsets wait.
    @discardableResult
    func commit(_ offset: Int64, of key: PartitionKey, group name: ByteString, by user: Principal, isExplicit: Bool)
        -> Bool
    {
        let waiting = groups[name]?.open.offsets[key]
        let earlier = waiting?.value
        if let earlier, earlier.offset > offset, !isExplicit { return true }
        if earlier == nil {
            guard ledger.refusal(1, of: .waitingOffsets, for: user) == nil else {
                gateway.metrics.droppedOffsets += 1
                return false
            }
            ledger.add(1, of: .waitingOffsets, for: user)
            count += 1
        }
        let group = group(named: name)
        group.open.offsets[key] = Offset(
            value: .init(key: key, offset: offset, mayDecrease: isExplicit || earlier?.mayDecrease == true),
            deadline: hub.now + settings.offsetLifetime, user: waiting?.user ?? user)
        if isExplicit || gateway.isStopping { hurry(group) }
        return true
    }

    /// Calls `completion` when the group's offsets that this node has taken so far are stored or dropped.
    func whenStored(group name: ByteString, _ completion: @escaping Completion) {
        guard let group = groups[name], group.sealed != nil || !group.open.offsets.isEmpty else {
            return completion(nil)
        }
        guard count < 2 * ledger.limits[.waitingOffsets] else { return completion(.refused(.entryFull)) }
        count += 1
        if group.open.offsets.isEmpty {
            group.sealed?.waiters.append(completion)
        } else {
            group.open.waiters.append(completion)
            hurry(group)
        }
    }

    /// Holds back the group's offsets from now on, from all connections, until the result is called. Later holds do
    /// not delay a sealed batch, so offsets get through although send-backs never cease.
    func hold(group name: ByteString) -> () -> Void {
        let group = group(named: name)
        let batch = group.open
        batch.holds += 1
        return { [unowned self] in
            batch.holds -= 1
            if batch === group.sealed { sendSealed(of: group) } else { removeIfIdle(group) }
        }
    }

    /// Lowers the waiting offsets of a partition that are beyond `ceiling`.
    func lower(_ key: PartitionKey, group name: ByteString, to ceiling: Int64) {
        for case let batch? in [groups[name]?.open, groups[name]?.sealed] {
            guard let offset = batch.offsets[key]?.value.offset, offset > ceiling else { continue }
            batch.offsets[key]?.value = .init(key: key, offset: ceiling, mayDecrease: false)
        }
    }

    private func removeIfIdle(_ group: Group) {
        if group.sealed == nil, group.open.count == 0, group.open.holds == 0 { groups[group.name] = nil }
    }

    /// Sends the group's offsets now, unless a call is under way. A later call of this node then finds them.
    /// Returns false if offsets still wait for that call.
    func flush(group name: ByteString) -> Bool {
        guard let group = groups[name] else { return true }
        send(group)
        return group.open.offsets.isEmpty
    }

    /// Sends the offsets of all groups without waiting for the interval.
    func flushAll() {
        for group in groups.values.sorted(by: { $0.name < $1.name }) {
            group.isUrgent = true
            send(group)
        }
    }

    private func group(named name: ByteString) -> Group {
        if let group = groups[name] { return group }
        let group = Group(name)
        groups[name] = group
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
        group.open.patienceEnd = hub.now + settings.offsetLifetime
        (group.sealed, group.open) = (group.open, Batch())
        sendSealed(of: group)
    }

    private func sendSealed(of group: Group) {
        guard let batch = group.sealed, batch.holds == 0 else { return }
        let now = hub.now
        let fresh = batch.offsets.values.filter { $0.deadline > now }.sorted { $0.value.key < $1.value.key }
        guard let deadline = fresh.map(\.deadline).min() else { return finish(group, stored: 0, .timedOut) }
        let call = CommitOffsetsCall(group: group.name, user: fresh[0].user, offsets: fresh.map(\.value))
        hub.proxy.call(call, deadline: deadline) { [unowned self] result in
            switch result {
            case .success: finish(group, stored: fresh.count, fresh.count < batch.offsets.count ? .timedOut : nil)
            // The call had the deadline of its oldest offset. The younger offsets still have time.
            case .failure(.timedOut) where hub.now >= deadline: sendSealed(of: group)
            case .failure(let error): finish(group, stored: 0, error)
            }
        }
    }

    private func finish(_ group: Group, stored: Int, _ error: OperationError?) {
        guard let batch = group.sealed.take() else { return }
        count -= batch.count
        for offset in batch.offsets.values { ledger.add(-1, of: .waitingOffsets, for: offset.user) }
        gateway.metrics.droppedOffsets += UInt64(batch.offsets.count - stored)
        removeIfIdle(group)
        for waiter in batch.waiters { waiter(error) }
        if group.isUrgent { send(group) }
    }

    func tick(now: Instant) {
        guard now >= nextInterval else { return }
        nextInterval = now + settings.offsetInterval
        for group in groups.values.sorted(by: { $0.name < $1.name }) {
            hurry(group)
            // A send-back may wait for hours. The callers behind it would use up the room of all groups.
            guard let sealed = group.sealed, sealed.holds > 0, sealed.patienceEnd <= now else { continue }
            let waiters = sealed.waiters + group.open.waiters
            (sealed.waiters, group.open.waiters) = ([], [])
            count -= waiters.count
            for waiter in waiters { waiter(.timedOut) }
        }
    }

    func endTurn() {
        for _ in 0..<Self.groupsPerTurn {
            guard let group = due.popLast() else { return }
            send(group)
        }
        hub.requestTurn?()
    }

    func abandon() { (groups, due) = ([:], []) }
}

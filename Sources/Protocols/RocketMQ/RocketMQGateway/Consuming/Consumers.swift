import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastRocketMQWire

/// Owns the parts that serve consumers, and passes the gateway's events on to them.
final class Consumers {
    /// Minimum time between two warnings.
    private static let warningInterval = Duration.seconds(1)

    let clients: ClientRegistry
    let pulls: Pulls
    let pops: Pops
    let notifications: Notifications
    let offsets: OffsetRequests
    let reader: RecordReader
    let committer: OffsetCommitter
    let rewinds: Rewinds
    /// The members of all groups. It is empty unless this node leads.
    let members: MemberDirectory
    let locks: LockRequests
    let sendBacks: SendBacks
    private let keeper: OffsetKeeper
    private let lockKeeper: LockKeeper
    private unowned let gateway: RocketMQGateway
    private var nextWarning = Instant.zero

    init(_ gateway: RocketMQGateway) {
        let hub = gateway.hub
        let settings = gateway.settings.consumers
        clients = ClientRegistry(gateway)
        reader = RecordReader(
            replica: hub.replica, turns: hub.turns, partitions: hub.partitions, cacheBytes: settings.cursorCacheBytes)
        committer = OffsetCommitter(gateway)
        rewinds = Rewinds(gateway, committer)
        pulls = Pulls(gateway, reader, committer, rewinds)
        pops = Pops(gateway)
        notifications = Notifications(gateway)
        offsets = OffsetRequests(gateway, reader, committer)
        keeper = OffsetKeeper(
            replica: hub.replica, clock: hub.node.clock, proposer: hub.proposer, proxy: hub.proxy, offsets: hub.offsets,
            settings)
        members = MemberDirectory(
            replica: hub.replica, clock: hub.node.clock, turns: hub.turns, authorizer: hub.authorizer, proxy: hub.proxy,
            settings
        ) { [unowned gateway] conflict in
            if conflict.kind == .filters { gateway.metrics.filterConflicts += 1 }
            if conflict.kind == .protocols { gateway.metrics.protocolConflicts += 1 }
            gateway.consumers.warn("group \(conflict.group) \(conflict.detail); see 'holdfast doctor'")
        }
        locks = LockRequests(gateway, committer)
        lockKeeper = LockKeeper(
            replica: hub.replica, clock: hub.node.clock, proposer: hub.proposer, authorizer: hub.authorizer,
            proxy: hub.proxy, settings, members)
        sendBacks = SendBacks(gateway, reader, committer)
        self.gateway = gateway
    }

    /// Writes a log line, unless one was written just before. Clients could otherwise fill the log.
    func warn(_ text: String) {
        guard gateway.hub.now >= nextWarning else { return }
        nextWarning = gateway.hub.now + Self.warningInterval
        gateway.onWarning?(text, [])
    }

    /// Handles the request with which Java checks a filter at its start (46).
    func checkFilter(_ request: Request) throws(RocketMQError) {
        let check = try CheckClientRequest(body: request.command.body)
        try GroupName.parse(check.group)
        _ = try check.subscription.parseFilter().get()
        request.respond()
    }

    func onEnd(_ session: RocketMQSession) {
        clients.onEnd(session)
        pulls.onEnd(session)
        pops.onEnd(session)
        rewinds.forget(session)
    }

    func onRoleChange() {
        members.onRoleChange()
        lockKeeper.onRoleChange()
    }

    func tick(now: Instant) {
        locks.tick(now: now)
        lockKeeper.tick(now: now)
        sendBacks.tick()
        notifications.tick()
        rewinds.tick(now: now)
        clients.tick(now: now)
        members.tick(now: now)
        reader.tick(now: now)
        committer.tick(now: now)
    }

    func endTurn() {
        reader.endTurn()
        committer.endTurn()
        members.endTurn()
        clients.endTurn()
    }

    func abandon() {
        committer.abandon()
        members.abandon()
        locks.abandon()
        sendBacks.abandon()
        notifications.abandon()
        rewinds.abandon()
    }
}

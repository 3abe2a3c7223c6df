import HoldfastBytes
import HoldfastGatewayCore
import HoldfastRocketMQWire

/// Owns the parts that serve consumers, and passes the gateway's events on to them.
final class Consumers {
    /// Minimum time between two warnings of conflicts in groups.
    private static let warningInterval = Duration.seconds(1)

    let clients: ClientRegistry
    let pulls: Pulls
    let offsets: OffsetRequests
    let reader: RecordReader
    let committer: OffsetCommitter
    /// The members of all groups. It is empty unless this node leads.
    let members: MemberDirectory
    private let keeper: OffsetKeeper

    init(_ gateway: RocketMQGateway) {
        let (hub, settings) = (gateway.hub, gateway.settings.consumers)
        clients = ClientRegistry(gateway)
        reader = RecordReader(hub, cacheBytes: settings.cursorCacheBytes)
        committer = OffsetCommitter(gateway)
        pulls = Pulls(gateway, reader, committer)
        offsets = OffsetRequests(gateway, reader, committer)
        keeper = OffsetKeeper(hub, settings)
        var nextWarning = Instant.zero
        members = MemberDirectory(hub, settings) { [unowned gateway] conflict, text in
            switch conflict {
            case .filters: gateway.metrics.filterConflicts += 1
            case .protocols: gateway.metrics.protocolConflicts += 1
            }
            guard gateway.hub.now >= nextWarning else { return }
            nextWarning = gateway.hub.now + Self.warningInterval
            gateway.onWarning?(text, [])
        }
    }

    /// Handles the request with which Java checks a filter at its start (46).
    func checkFilter(_ request: Request) throws(RocketMQError) {
        guard try CheckClientRequest(body: request.command.body).subscription.filtersByTag else {
            throw .unsupportedFilter
        }
        request.respond()
    }

    func onEnd(_ session: RocketMQSession) {
        clients.onEnd(session)
        pulls.onEnd(session)
    }

    func tick(now: Instant) {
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
    }
}

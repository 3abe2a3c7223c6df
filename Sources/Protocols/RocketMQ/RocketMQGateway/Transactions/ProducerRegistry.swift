import HoldfastAccess
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastPorts
import HoldfastQueues

/// The connections of this node that can respond to checks, by producer group. A heartbeat or a half message makes a
/// producer known, so the first check need not wait for a heartbeat.
final class ProducerRegistry {
    /// Maximum number of groups of one connection.
    static let maximumGroupsPerSession = 1000
    /// Number of pairs of group and connection from which only a connection's first group is added.
    private static let maximumProducers = 100_000
    /// Number of groups from which a connection can add few new ones. The quota table allows twice as many.
    private static let crowdedGroups = 10_000
    /// Number of groups that a connection can still have then.
    private static let guaranteedGroups = 4

    private let clock: any Clock
    private let halfMessages: HalfMessages
    /// Time for which a silent producer stays known. Later checks would be used up by a dead connection.
    private let lifetime: Duration
    /// Sessions by group and by their number.
    private var sessions: [ProducerGroup: [UInt64: RocketMQSession]] = [:]
    /// Producers by the number of their session and by group. Each keeps the permissions of its own signer, because a
    /// later request on the connection may have another.
    private var producers: [UInt64: [ProducerGroup: (expiry: Instant, permissions: Permissions)]] = [:]
    private var count = 0
    private var nextSweep = Instant.zero

    init(clock: any Clock, halfMessages: HalfMessages, lifetime: Duration) {
        self.clock = clock
        self.halfMessages = halfMessages
        self.lifetime = lifetime
    }

    /// The producers of a group, oldest first.
    func sessions(of group: ProducerGroup) -> [RocketMQSession] {
        sessions[group]?.values.sorted { $0.number < $1.number } ?? []
    }

    func permissions(of session: RocketMQSession, in group: ProducerGroup) -> Permissions? {
        producers[session.number]?[group]?.permissions
    }

    /// Adds or renews a producer. A client that may write nowhere is ignored, because it would use up checks.
    func add(_ session: RocketMQSession, to name: ByteString) {
        let group = ProducerGroup(name, of: session.link.client.principal)
        if producers[session.number]?[group] == nil {
            let known = producers[session.number]?.count ?? 0
            guard known < (count < Self.maximumProducers ? Self.maximumGroupsPerSession : 1),
                known < Self.guaranteedGroups || sessions.count < Self.crowdedGroups || sessions[group] != nil,
                session.link.permissions.allowWritingSomewhere, halfMessages.addProducer(group: group)
            else { return }
            sessions[group, default: [:]][session.number] = session
            count += 1
        }
        producers[session.number, default: [:]][group] = (clock.now + lifetime, session.link.permissions)
    }

    func renew(_ number: UInt64) {
        let expiry = clock.now + lifetime
        producers[number] = producers[number]?.mapValues { (expiry, $0.permissions) }
    }

    func remove(_ session: RocketMQSession, from name: ByteString) {
        remove(session.number, from: ProducerGroup(name, of: session.link.client.principal))
    }

    private func remove(_ number: UInt64, from group: ProducerGroup) {
        guard producers[number]?.removeValue(forKey: group) != nil else { return }
        if producers[number]?.isEmpty == true { producers[number] = nil }
        sessions[group]?[number] = nil
        if sessions[group]?.isEmpty == true { sessions[group] = nil }
        count -= 1
        halfMessages.removeProducer(group: group)
    }

    func onEnd(_ session: RocketMQSession) {
        for group in producers[session.number]?.keys.sorted() ?? [] { remove(session.number, from: group) }
    }

    func tick(now: Instant) {
        guard now >= nextSweep else { return }
        nextSweep = now + lifetime / 20
        for (number, groups) in producers {
            for (group, producer) in groups where producer.expiry <= now { remove(number, from: group) }
        }
    }
}

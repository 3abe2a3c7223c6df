import HoldfastBytes
import HoldfastGatewayCore

/// The connections of this node that can respond to checks, by producer group. A heartbeat or a half message makes a
/// producer known, so the first check need not wait for a heartbeat.
final class ProducerRegistry {
    /// Maximum number of groups of one connection.
    static let maximumGroupsPerSession = 1000
    /// Number of pairs of group and connection from which only a connection's first group is added.
    private static let maximumProducers = 100_000
    /// Number of groups from which a connection can add few new ones. `HalfMessages` takes twice as many.
    private static let crowdedGroups = 10_000
    /// Number of groups that a connection can still have then.
    private static let guaranteedGroups = 4

    private unowned let hub: GatewayHub
    /// Time for which a silent producer stays known. Later checks would be used up by a dead connection.
    private let lifetime: Duration
    /// Sessions by group and by their number.
    private var sessions: [ByteString: [UInt64: RocketMQSession]] = [:]
    /// Time when each producer expires, by the number of its session and by group.
    private var expiries: [UInt64: [ByteString: Instant]] = [:]
    private var count = 0
    private var nextSweep = Instant.zero

    init(_ hub: GatewayHub, lifetime: Duration) { (self.hub, self.lifetime) = (hub, lifetime) }

    /// The producers of a group, oldest first.
    func sessions(of group: ByteString) -> [RocketMQSession] {
        sessions[group]?.values.sorted { $0.number < $1.number } ?? []
    }

    /// Adds or renews a producer. A client that may write nowhere is ignored, because it would use up checks.
    func add(_ session: RocketMQSession, to group: ByteString) {
        if expiries[session.number]?[group] == nil {
            let known = expiries[session.number]?.count ?? 0
            guard known < (count < Self.maximumProducers ? Self.maximumGroupsPerSession : 1),
                known < Self.guaranteedGroups || sessions.count < Self.crowdedGroups || sessions[group] != nil,
                session.link.rights.allowWritingSomewhere, hub.halfMessages.addProducer(group: group)
            else { return }
            sessions[group, default: [:]][session.number] = session
            count += 1
        }
        expiries[session.number, default: [:]][group] = hub.now + lifetime
    }

    func renew(_ number: UInt64) {
        let expiry = hub.now + lifetime
        expiries[number] = expiries[number]?.mapValues { _ in expiry }
    }

    func remove(_ number: UInt64, from group: ByteString) {
        guard expiries[number]?.removeValue(forKey: group) != nil else { return }
        if expiries[number]?.isEmpty == true { expiries[number] = nil }
        sessions[group]?[number] = nil
        if sessions[group]?.isEmpty == true { sessions[group] = nil }
        count -= 1
        hub.halfMessages.removeProducer(group: group)
    }

    func onEnd(_ session: RocketMQSession) {
        for group in expiries[session.number]?.keys.sorted() ?? [] { remove(session.number, from: group) }
    }

    func tick(now: Instant) {
        guard now >= nextSweep else { return }
        nextSweep = now + lifetime / 20
        for (number, groups) in expiries {
            for (group, expiry) in groups where expiry <= now { remove(number, from: group) }
        }
    }
}

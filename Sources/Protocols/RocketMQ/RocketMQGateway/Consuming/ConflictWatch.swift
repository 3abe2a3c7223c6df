import HoldfastBytes
import HoldfastGatewayCore
import HoldfastPorts
import HoldfastRocketMQWire

/// Compares the members of each group that has changed, on the leader.
struct ConflictWatch {
    private static let interval = Duration.milliseconds(250)
    /// Number of members and subscriptions after which a check leaves the remaining groups to the next one.
    private static let membersPerCheck = 2_000
    /// Maximum number of different subscription lists that are compared in one group.
    private static let maximumVariants = 8
    /// Size of the filters that are parsed for one group, in bytes. Beyond it, different texts count as different.
    private static let maximumParsedBytes = 32 << 10
    /// Maximum number of ended conflicts that are kept.
    private static let maximumEnded = 1_000

    private var current: [ByteString: [GroupConflict]] = [:]
    /// Ended conflicts of filters, oldest first. The messages that those have skipped stay skipped.
    private var ended = Deque<GroupConflict>()
    private var changed = Deque<ByteString>()
    private var isChanged: Set<ByteString> = []
    private var nextCheck = Instant.zero

    var all: [GroupConflict] {
        current.values.joined() + ended.filter { current[$0.group]?.contains { $0.kind == .filters } != true }
    }

    mutating func onChanged(_ group: ByteString) { if isChanged.insert(group).inserted { changed.append(group) } }

    /// Checks some of the changed groups if that is due. Returns the conflicts that have begun.
    mutating func check(
        now: Instant, members: (ByteString) -> [MemberDirectory.Member], hasKafkaMembers: (ByteString) -> Bool
    ) -> [GroupConflict] {
        guard now >= nextCheck else { return [] }
        nextCheck = now + Self.interval
        while let time = ended.first?.endedAt, now - time >= RecentRisks.lifetime || ended.count > Self.maximumEnded {
            ended.removeFirst()
        }
        var begun: [GroupConflict] = []
        var budget = Self.membersPerCheck
        while budget > 0, let group = changed.popFirst() {
            isChanged.remove(group)
            let all = members(group)
            budget -= all.reduce(1) { $0 + 1 + $1.consumer.subscriptions.count }
            let sharing = all.filter { $0.consumer.model == .clustering }
            let variants = Self.variants(of: sharing)
            let mixed = !sharing.isEmpty && hasKafkaMembers(group) ? "has both Kafka and RocketMQ members" : nil
            let details: [(GroupConflict.Kind, String?)] = [
                (.filters, Self.differentFilters(in: variants)), (.topics, Self.differentTopics(in: variants)),
                (.clientID, Self.sharedID(in: sharing, now: now)), (.protocols, mixed),
            ]
            begun += update(group, details, now: now)
        }
        return begun
    }

    private mutating func update(_ group: ByteString, _ details: [(GroupConflict.Kind, String?)], now: Instant)
        -> [GroupConflict]
    {
        let old = current.removeValue(forKey: group) ?? []
        var begun: [GroupConflict] = []
        for (kind, detail) in details {
            var known = old.first { $0.kind == kind }
            if let detail {
                let conflict = GroupConflict(group: group, kind: kind, detail: detail, since: known?.since ?? now)
                current[group, default: []].append(conflict)
                if known == nil { begun.append(conflict) }
            } else if kind == .filters {
                known?.endedAt = now
                if let known { ended.append(known) }
            }
        }
        return begun
    }

    /// The first member with each list of subscriptions.
    private static func variants(of members: [MemberDirectory.Member]) -> [MemberDirectory.Member] {
        var found: [MemberDirectory.Member] = []
        for member in members where found.count < maximumVariants {
            if !found.contains(where: { $0.consumer == member.consumer }) { found.append(member) }
        }
        return found
    }

    private static func quote(_ text: ByteString) -> String { "'\(text.clipped(to: 200).escaped)'" }

    private static func differentFilters(in members: [MemberDirectory.Member]) -> String? {
        guard members.count > 1 else { return nil }
        var parsedBytes = 0
        var first: [ByteString: (subscription: Subscription, id: ByteString)] = [:]
        for member in members {
            for own in member.consumer.subscriptions where !isRetryTopic(own.topic) {
                guard let (known, id) = first[own.topic] else {
                    first[own.topic] = (own, member.id)
                    continue
                }
                guard known.expression != own.expression else { continue }
                parsedBytes += known.expression.count + own.expression.count
                if parsedBytes <= maximumParsedBytes, known.parseFilter() == own.parseFilter() { continue }
                return "has members with different filters for topic \(quote(own.topic)): \(quote(known.expression)) "
                    + "(client \(quote(id))) and \(quote(own.expression)) (client \(quote(member.id)))"
            }
        }
        return nil
    }

    /// Members that pull divide each topic among all members. POP consumers do not divide anything.
    private static func differentTopics(in members: [MemberDirectory.Member]) -> String? {
        let pulling = members.filter { $0.consumer.kind != .pop }
        guard pulling.count > 1 else { return nil }
        let topics = pulling.map { Set($0.consumer.subscriptions.map(\.topic).filter { !isRetryTopic($0) }) }
        let all = topics.reduce(Set<ByteString>()) { $0.union($1) }
        guard let position = topics.firstIndex(where: { $0.count < all.count }),
            let missing = all.subtracting(topics[position]).min()
        else { return nil }
        return "subscribes to topic \(quote(missing)), but its member \(quote(pulling[position].id)) does not"
    }

    private static func isRetryTopic(_ name: ByteString) -> Bool { name.hasPrefix("%RETRY%") }

    private static func sharedID(in members: [MemberDirectory.Member], now: Instant) -> String? {
        members.first { $0.activity.isShared(now: now) }.map { "has several clients with the id \(quote($0.id))" }
    }
}

/// Tells two clients with one id from one client with two connections. A client can move to another connection, and
/// can send heartbeats on two, but it pulls on only one. Two clients keep pulling in turns.
struct ConnectionActivity {
    struct Connection: Equatable {
        let node: NodeID
        let number: UInt64
    }

    /// A client that moves away and back again makes two switches.
    private static let minimumSwitches = 3
    /// Time after which switches no longer count: three intervals of heartbeats.
    private static let lifetime = Duration.seconds(90)

    private var last: Connection?
    private var switches = 0
    private var switchedAt = Instant.zero

    func isShared(now: Instant) -> Bool { switches >= Self.minimumSwitches && now - switchedAt < Self.lifetime }

    /// Records that `connection` has pulled between its last two heartbeats.
    mutating func onActive(_ connection: Connection, now: Instant) {
        defer { last = connection }
        guard let last, last != connection else { return }
        switches = now - switchedAt < Self.lifetime ? switches + 1 : 1
        switchedAt = now
    }
}

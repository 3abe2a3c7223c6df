import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastRecords
import HoldfastRocketMQWire

/// Contents of the last heartbeat of a connection.
struct Registration {
    struct Group {
        let consumer: Heartbeat.Consumer
        /// Filter of each topic, by the name that clients use.
        let filters: [ByteString: (parsed: Result<MessageFilter, RocketMQError>, version: Int64)]
    }

    let client: ClientDescription
    let groups: [ByteString: Group]
    /// Permissions of the heartbeat's signer.
    let permissions: Permissions
    /// Size of the heartbeat, in bytes.
    let bytes: Int
    fileprivate var expiry: Instant
    /// Charge for `bytes`.
    fileprivate let memory: Reservation

    fileprivate var heartbeat: Heartbeat {
        var heartbeat = client.heartbeat
        heartbeat.consumers = heartbeat.consumers.compactMap { groups[$0.group]?.consumer }
        return heartbeat
    }
}

/// The producers and consumers of this node's connections. It reports them to the leader, gets the member lists from
/// there, and tells consumers when their group has changed.
final class ClientRegistry {
    /// Size of a heartbeat that a user without a quota may have even if the node has reached its limit, in bytes.
    private static let guaranteedBytes = 16 << 10
    /// A report to the leader takes no more connections once their heartbeats total this many bytes.
    private static let reportBytes = 256 << 10
    private static let maximumClientIDBytes = NameKind.rocketMQClient.maximumBytes

    private unowned let gateway: RocketMQGateway
    private let replica: Replica
    private let clock: any Clock
    private let turns: Turns
    private let proxy: LeaderProxy
    private let settings: ConsumerSettings
    /// Registered sessions by their numbers.
    private var sessions: [UInt64: RocketMQSession] = [:]
    /// Numbers of the sessions in each consumer group.
    private var consumers: [ByteString: Set<UInt64>] = [:]
    private var nextExpiry = Instant.zero
    /// Numbers of the sessions whose changes the leader does not know yet.
    private var unreported: Set<UInt64> = []
    /// Highest session number reported so far. The leader has never heard of a session with a higher number, so the end
    /// of such a session is not reported.
    private var highestReported: UInt64 = 0
    /// Numbers of the sessions for the next `ReportClientsCall.active`.
    private var active: Set<UInt64> = []
    private var beginsFullReport = false
    private var isReporting = false
    /// Groups whose consumers are told to rebalance at the end of this turn.
    private var changedGroups: Set<ByteString> = []
    /// Sessions that are told to rebalance all their groups at the end of this turn.
    private var reportedSessions: [UInt64] = []

    init(_ gateway: RocketMQGateway) {
        self.gateway = gateway
        replica = gateway.hub.replica
        clock = gateway.hub.node.clock
        turns = gateway.hub.turns
        proxy = gateway.hub.proxy
        settings = gateway.settings.consumers
        proxy.observe(MembersChangedNotification.self) { [unowned self] in
            guard consumers[$0.group] != nil else { return }
            changedGroups.insert($0.group)
            turns.request?()
        }
    }

    /// Sessions whose heartbeats name the consumer group, oldest first.
    func sessions(ofConsumerGroup group: ByteString) -> [RocketMQSession] { sessions(consumers[group]) }

    private func sessions(_ numbers: Set<UInt64>?) -> [RocketMQSession] {
        numbers?.sorted().compactMap { sessions[$0] } ?? []
    }

    static func check(clientID: ByteString) throws(RocketMQError) {
        guard (1...maximumClientIDBytes).contains(clientID.count) else {
            throw .malformed("the client id must be 1 to \(maximumClientIDBytes) bytes")
        }
    }

    // MARK: Requests

    /// Handles a heartbeat (34). A group that is refused does not keep the client out of its other groups.
    func heartbeat(_ request: Request) throws(RocketMQError) {
        var heartbeat = try Heartbeat(body: request.command.body)
        try Self.check(clientID: heartbeat.clientID)
        request.session.link.summary.setName(heartbeat.clientID)
        var refusal: RocketMQError?
        heartbeat.consumers.removeAll { consumer in
            do throws(RocketMQError) {
                try request.require(.read, group: try GroupName.parse(consumer.group))
                // A consumer with a class filter never pulls from a broker, so it must not get any partitions.
                if consumer.subscriptions.contains(where: {
                    $0.expressionType == HoldfastRocketMQWire.Subscription.classFilterType
                }) {
                    throw .unsupportedFilter
                }
                return false
            } catch {
                refusal = refusal ?? error
                return true
            }
        }
        try register(heartbeat, request)
        if exchange(&request.session.pulling.hasPulledRecently, with: false) { active.insert(request.session.number) }
        for group in heartbeat.producerGroups.prefix(ProducerRegistry.maximumGroupsPerSession) {
            gateway.transactions.producers.add(request.session, to: group)
        }
        if let refusal { throw refusal }
        request.respond()
    }

    /// Handles the request with which a client leaves a group (35).
    func unregister(_ request: Request) throws(RocketMQError) {
        let header = try UnregisterRequest(request.command.fields)
        gateway.transactions.producers.remove(request.session, from: header.producerGroup)
        if var heartbeat = request.session.registration?.heartbeat, heartbeat.clientID == header.clientID {
            heartbeat.producerGroups.removeAll { $0 == header.producerGroup }
            heartbeat.consumers.removeAll { $0.group == header.consumerGroup }
            try register(heartbeat, request)
        }
        request.respond()
    }

    /// Handles the request for a group's members (38).
    func listMembers(_ request: Request) throws(RocketMQError) {
        let group = try GroupName.parse(try GroupRequest(request.command.fields).group)
        try request.require(.describe, group: group)
        let responder = request.responder
        let language = request.command.language
        let registration = request.session.registration
        let asker = registration?.groups[group] == nil ? nil : registration?.client.heartbeat.clientID
        report()
        let deadline = clock.now + settings.queryTimeout
        proxy.call(ListMembersCall(group: group), for: request.permissions, deadline: deadline) { result in
            if let error = result.error, error.isForbidden { return responder.fail(RocketMQError(error)) }
            if case .success(let ids) = result, !ids.isEmpty, asker.map(ids.contains) != false {
                let session = responder.session
                // A client that does not read could otherwise fill the memory with lists.
                if session.responseRoom > 0 { return responder.respond(body: ConsumerList(clientIDs: ids).body) }
            }
            // Consumers keep their partitions after an error. Go would take it for an empty list, and drop them.
            if language == .go { return responder.finish() }
            responder.fail(RocketMQError(.systemError, "the members of group \(group) are not known yet"))
        }
    }

    // MARK: Registrations

    func renew(_ session: RocketMQSession) { session.registration?.expiry = clock.now + settings.memberLifetime }

    func register(_ heartbeat: Heartbeat, _ request: Request) throws(RocketMQError) {
        let session = request.session
        var groups: [ByteString: Registration.Group] = [:]
        for var consumer in heartbeat.consumers {
            // Only the last subscription of a topic counts. The leader would compare each one with another member's.
            var topics: Set<ByteString> = []
            consumer.subscriptions = consumer.subscriptions.reversed().filter { topics.insert($0.topic).inserted }
            let filters = consumer.subscriptions.map { ($0.topic, (parsed: $0.parseFilter(), version: $0.version)) }
            groups[consumer.group] = .init(consumer: consumer, filters: Dictionary(filters) { _, last in last })
        }
        // Clients list groups and subscriptions in any order. A report is due only if their content changes.
        let reported = groups.values.map(\.consumer).sorted { $0.group < $1.group }.map { consumer in
            var consumer = consumer
            consumer.subscriptions.sort { $0.topic < $1.topic }
            for position in consumer.subscriptions.indices { consumer.subscriptions[position].version = 0 }
            return consumer
        }
        let client = ClientDescription(
            host: session.link.client.host, language: request.command.language, version: request.command.version,
            heartbeat: Heartbeat(
                clientID: heartbeat.clientID, producerGroups: Set(heartbeat.producerGroups).sorted(),
                consumers: reported))
        let old = session.registration
        // A parsed SQL filter takes about five times the memory of a list of tags with the same length.
        let sql = reported.flatMap(\.subscriptions).filter { $0.expressionType == "SQL92" }
        let size =
            old.flatMap { $0.client == client ? $0.bytes : nil }
            ?? sql.reduce(client.heartbeat.body.count) { $0 + 4 * $1.expression.count }
        guard size <= JSONValue.maximumBodyBytes else {
            throw .unavailable("the node has no room for a heartbeat of \(size) bytes")
        }
        let memory = try reserve(size, for: request.permissions.client.principal, replacing: old?.memory)
        let expiry = clock.now + settings.memberLifetime
        let new = Registration(
            client: client, groups: groups, permissions: request.permissions, bytes: size, expiry: expiry,
            memory: memory)
        set(new, of: session)
        for consumer in reported where consumer.model == .clustering {
            gateway.routes.addShardToRoute(ofGroup: consumer.group, for: request.permissions)
        }
    }

    private func reserve(_ size: Int, for user: Principal, replacing old: Reservation?) throws(RocketMQError)
        -> Reservation
    {
        let quotas = replica.quotas
        if size <= Self.guaranteedBytes, !quotas.limits.hasQuota(user) {
            return quotas.charge(size, of: .heartbeats, for: user)
        }
        do { return try quotas.reserve(size, of: .heartbeats, for: user, replacing: old) } catch {
            throw RocketMQError(.refused(error))
        }
    }

    private func set(_ new: Registration?, of session: RocketMQSession) {
        let old = session.registration
        let number = session.number
        session.registration = new
        guard old?.client != new?.client else { return }
        sessions[number] = new == nil ? nil : session
        if new == nil { active.remove(number) }
        let before = old?.client.heartbeat
        let after = new?.client.heartbeat
        Self.move(number, in: &consumers, from: before?.consumers.map(\.group), to: after?.consumers.map(\.group))
        if new == nil, number > highestReported { unreported.remove(number) } else { unreported.insert(number) }
    }

    private static func move(
        _ number: UInt64, in index: inout [ByteString: Set<UInt64>], from old: [ByteString]?, to new: [ByteString]?
    ) {
        for group in old ?? [] {
            index[group]?.remove(number)
            if index[group]?.isEmpty == true { index[group] = nil }
        }
        for group in new ?? [] { index[group, default: []].insert(number) }
    }

    /// Sends the next report, unless one is under way. Reports are never given up, so the leader misses no change.
    private func report() {
        guard !isReporting, beginsFullReport || !unreported.isEmpty || !active.isEmpty else { return }
        var call = ReportClientsCall(isFirst: beginsFullReport)
        var size = 0
        for number in unreported.sorted() where size < Self.reportBytes {
            let registration = sessions[number]?.registration
            call.changes.append((number, registration?.client))
            size += 64 + (registration?.bytes ?? 0)
            unreported.remove(number)
            highestReported = max(highestReported, number)
        }
        call.isLast = unreported.isEmpty
        call.active = exchange(&active, with: []).sorted()
        isReporting = true
        beginsFullReport = false
        let numbers = call.changes.map(\.number)
        proxy.call(call, deadline: .distantFuture) { [unowned self] _ in
            isReporting = false
            // These consumers may have requested their lists before the leader knew them, or while there was no leader.
            reportedSessions += numbers
            report()
            turns.request?()
        }
    }

    // MARK: Events

    func onEnd(_ session: RocketMQSession) { set(nil, of: session) }

    func onProxyConnected() {
        unreported = Set(sessions.keys)
        beginsFullReport = true
        report()
    }

    func tick(now: Instant) {
        guard now >= nextExpiry else { return }
        nextExpiry = now + settings.memberLifetime / 100
        for session in sessions.values where session.registration?.expiry ?? now <= now { set(nil, of: session) }
    }

    func endTurn() {
        report()
        guard !changedGroups.isEmpty || !reportedSessions.isEmpty else { return }
        let groups = changedGroups
        let reported = Set(reportedSessions)
        changedGroups = []
        reportedSessions = []
        for group in groups.sorted() {
            for session in sessions(ofConsumerGroup: group) where !reported.contains(session.number) {
                notify(session, group: group)
            }
        }
        for session in sessions(reported) {
            for consumer in session.registration?.client.heartbeat.consumers ?? [] {
                notify(session, group: consumer.group)
            }
        }
    }

    /// Tells a consumer to request the member list again (40). Broadcasting consumers do not use the list.
    private func notify(_ session: RocketMQSession, group: ByteString) {
        guard session.registration?.groups[group]?.consumer.model == .clustering else { return }
        session.send(oneway: .notifyConsumerIDsChanged, fields: GroupRequest(group: group).fields)
    }
}

extension RocketMQSession {
    /// Size of the messages that the client may still get, in bytes; negative if it has too many unread.
    var responseRoom: Int {
        (link.responseBudget > 0 ? link.hub.settings.maximumQueuedBytes : 64 << 10) - unsentBytes
    }
}

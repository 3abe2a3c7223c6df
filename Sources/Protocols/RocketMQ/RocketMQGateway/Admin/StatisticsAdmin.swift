import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastLeaderProxy
import HoldfastOperations
import HoldfastRocketMQWire

/// Tells RocketMQ's dashboard and exporter the rates and the producers of the whole cluster.
final class StatisticsAdmin {
    /// One of RocketMQ's statistics. Its key is a topic, "topic@group", or the cluster's name.
    private struct Statistic {
        let kind: FlowKey.Kind
        var isTotal = false
        var countsBytes = false
    }

    private static let statistics: [ByteString: Statistic] = [
        "TOPIC_PUT_NUMS": Statistic(kind: .sent), "TOPIC_PUT_SIZE": Statistic(kind: .sent, countsBytes: true),
        "GROUP_GET_NUMS": Statistic(kind: .delivered), "GROUP_GET_SIZE": Statistic(kind: .delivered, countsBytes: true),
        "SNDBCK_PUT_NUMS": Statistic(kind: .sentBack), "BROKER_PUT_NUMS": Statistic(kind: .sent, isTotal: true),
        "BROKER_GET_NUMS": Statistic(kind: .delivered, isTotal: true),
    ]

    private let proxy: LeaderProxy
    private let queue: AdminQueue

    init(proxy: LeaderProxy, members: MemberDirectory, queue: AdminQueue) {
        self.proxy = proxy
        self.queue = queue
        proxy.serve(ListProducersCall.self) { [unowned members] _, permissions, _, respond in
            members.whenComplete { [unowned members] isLeader in
                guard isLeader else { return respond(.failure(.notLeader)) }
                if permissions.mustRefuse(.describe, .cluster, AclResource.clusterName) {
                    return respond(.failure(.refused(.notAllowed(.cluster))))
                }
                respond(.success(Self.producers(members.clients { !$0.heartbeat.producerGroups.isEmpty })?.body))
            }
        }
    }

    // MARK: Rates

    /// Handles the request for one statistic in the last minute, hour and day (315).
    func view(_ request: Request) throws(RocketMQError) {
        let name: ByteString = try request.command.fields.required("statsName")
        guard let statistic = Self.statistics[name] else {
            throw .unsupported("the statistic \(name.clipped(to: 40))", "the handbook lists those that are counted")
        }
        let subject: ByteString = try request.command.fields.required("statsKey")
        _ = try Self.topicAndGroup(in: subject, of: statistic, for: request.responder)
        try queue.run(request) { [unowned self] job throws(RocketMQError) in
            var key = FlowKey(kind: statistic.kind)
            if let (topic, group) = try Self.topicAndGroup(in: subject, of: statistic, for: job.responder) {
                guard let number = job.permissions.view.topicNumber(named: topic.storedName) else {
                    throw .unknown(topic)
                }
                key.topic = number
                key.group = group
            }
            sum([key], job) { sums in
                guard sums.isKnown else {
                    return job.fail(RocketMQError(.systemError, "too many topics and groups have traffic to count all"))
                }
                job.respond(Self.json(sums, countsBytes: statistic.countsBytes))
            }
        }
    }

    /// Responds with a group's progress, and with the rate at which the group has got messages of these topics.
    func respond(progress: OffsetTable, of group: ByteString, topics: [UInt32], _ job: AdminJob) {
        let visible = Set(topics).sorted().filter { job.permissions.view.name(ofTopic: $0) != nil }
        sum(visible.map { FlowKey(kind: .delivered, topic: $0, group: group) }, job) { sums in
            let rate = sums.rate(of: sums.counts.first?.messages ?? 0, in: .minute)
            job.respond(body: progress.body(rate: rate > 0 ? .double(rate) : nil))
        }
    }

    /// Reads a statistic's key, and checks the client's permissions on it. Returns nil for the whole cluster.
    private static func topicAndGroup(in subject: ByteString, of statistic: Statistic, for responder: Responder)
        throws(RocketMQError) -> (topic: RocketMQTopic, group: ByteString)?
    {
        if statistic.isTotal {
            try responder.requireDescribingCluster()
            return nil
        }
        let names = subject.clipped(to: 512).split(separator: "@")
        guard names.count == (statistic.kind == .sent ? 1 : 2) else {
            throw .malformed("statsKey must be TOPIC for sends, and TOPIC@GROUP for a group")
        }
        let topic = try RocketMQTopic(names[0])
        try responder.require(.describe, topic)
        if names.count == 1 { return (topic, "") }
        try responder.require(.describe, group: try GroupName.parse(names[1]))
        return (topic, names[1])
    }

    private func sum(_ keys: [FlowKey], _ job: AdminJob, then use: @escaping (FlowSums) -> Void) {
        proxy.call(SumFlowsCall(keys: keys), deadline: job.deadline) { result in
            switch result {
            case .success(let sums): use(sums)
            case .failure(let error): job.fail(RocketMQError(error))
            }
        }
    }

    private static func json(_ sums: FlowSums, countsBytes: Bool) -> JSONValue {
        let items = zip(TrafficHistory.Window.all, sums.counts).map { window, count -> JSONValue in
            let amount = countsBytes ? count.bytes : count.messages
            return .object([
                ("avgpt", .double(Double(amount) / Double(max(count.requests, 1)))), ("sum", .integer(amount)),
                ("tps", .double(sums.rate(of: amount, in: window))),
            ])
        }
        let names: [ByteString] = ["statsMinute", "statsHour", "statsDay"]
        return .object(Array(zip(names, items)))
    }

    // MARK: Producers

    /// Handles the request for the producers of all groups, on all nodes (328).
    func listProducers(_ request: Request) throws(RocketMQError) {
        try request.responder.requireDescribingCluster()
        try queue.run(request) { [unowned self] job in
            proxy.call(ListProducersCall(), for: job.permissions, deadline: job.deadline) { result in
                switch result {
                case .success(let body?): job.respond(body: body)
                case .success(nil): job.fail(AdminJob.tooManyRows)
                case .failure(let error): job.fail(RocketMQError(error))
                }
            }
        }
    }

    /// The producers by group; nil if they are too many. A client with several connections counts once.
    private static func producers(_ clients: [ClientDescription]) -> JSONValue? {
        guard clients.reduce(0, { $0 + $1.heartbeat.producerGroups.count }) <= AdminJob.maximumRows else { return nil }
        var groups: [ByteString: [ByteString: JSONValue]] = [:]
        for client in clients {
            let row = JSONValue.object([
                ("clientId", .name(client.heartbeat.clientID)), ("language", .string(client.language.name)),
                ("lastUpdateTimestamp", .integer(0)), ("remoteIP", .name(client.host)),
                ("version", .integer(Int64(max(client.version, 0)))),
            ])
            for group in client.heartbeat.producerGroups {
                groups[group, default: [:]][client.heartbeat.clientID] = row
            }
        }
        let lists = groups.sorted { $0.key < $1.key }.map { group, rows in
            (group, JSONValue.array(rows.sorted { $0.key < $1.key }.map(\.value)))
        }
        return .object([("data", .object(lists))])
    }
}

/// Call that lists the producers of all groups.
struct ListProducersCall: ClientCall {
    /// The body of the response to the tool; nil if there are too many producers.
    typealias Response = ByteSlice?
    static let id: CallID = 155
    static let level = ClusterLevel.first

    init() {}
    init(from reader: inout ByteReader) {}
    func encode(into writer: inout ByteWriter) {}
}

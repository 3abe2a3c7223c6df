import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastRocketMQWire

/// Creates, deletes and describes groups. A group exists as soon as a consumer names it.
final class GroupAdmin {
    /// The settings of RocketMQ's groups, each with the value that holds for every group.
    private static let fixedSettings: [(ByteString, JSONValue)] = [
        ("attributes", .object([])), ("brokerId", .integer(0)), ("consumeEnable", .bool(true)),
        ("groupRetryPolicy", .object([("type", .string("CUSTOMIZED"))])),
        ("groupSysFlag", .integer(0)), ("notifyConsumerIdsChangedEnable", .bool(true)),
        ("retryMaxTimes", .integer(16)), ("retryQueueNums", .integer(1)),
        ("whichBrokerWhenConsumeSlowly", .integer(1)),
    ]

    private unowned let gateway: RocketMQGateway
    private let proxy: LeaderProxy
    private let queue: AdminQueue

    init(_ gateway: RocketMQGateway, _ queue: AdminQueue) {
        proxy = gateway.hub.proxy
        self.gateway = gateway
        self.queue = queue
        gateway.hub.proxy.serve(ListConnectionsCall.self) { [unowned self] call, permissions, _, respond in
            self.gateway.consumers.members.whenComplete { [unowned self] isLeader in
                guard isLeader else { return respond(.failure(.notLeader)) }
                let (type, name) =
                    call.isProducerGroup ? (AclResourceType.cluster, AclResource.clusterName) : (.group, call.group)
                if permissions.mustRefuse(.describe, type, name) {
                    return respond(.failure(.refused(.notAllowed(type))))
                }
                respond(.success((call.isProducerGroup ? producers(of: call.group) : consumers(of: call.group))?.body))
            }
        }
    }

    // MARK: Changes

    /// Handles the request that creates a group (200). It makes the retry topic, by which tools find groups.
    func update(_ request: Request) throws(RocketMQError) {
        let json = try JSONValue(body: request.command.body)
        let group = try GroupName.parse(try json.requiredText("groupName"))
        try request.require(.read, group: group)
        for (name, fixed) in Self.fixedSettings where json.member(named: name) ?? fixed != fixed {
            throw .unsupported("changing \(name)", "every group has \(fixed.encoded)")
        }
        guard let isOrdered = (json["consumeMessageOrderly"] ?? .bool(false)).flag else {
            throw .malformed("consumeMessageOrderly must be true or false")
        }
        try queue.run(request) { [unowned gateway] job throws(RocketMQError) in
            try job.responder.require(.read, group: group)
            job.permissions.auditChange("create group", AclResourceType.group.label(group))
            let topic = RocketMQTopic(retriesOf: group)
            let create = {
                gateway.topics.create(topic, by: job.permissions, deadline: job.deadline) { job.end($0.error) }
            }
            if isOrdered == Self.isOrdered(group, job) { return create() }
            SetOrderCall(name: group, topic: nil, isOrdered: isOrdered).run(in: job, then: create)
        }
    }

    /// Handles the request that deletes a group (207). As in RocketMQ, the offsets are deleted only on request. A
    /// group with members is refused, because the tool deletes the group's retries next.
    func delete(_ request: Request) throws(RocketMQError) {
        let fields = request.command.fields
        let group = try GroupName.parse(try fields.required("groupName"))
        try request.require(.delete, group: group)
        // RocketMQ 5 has renamed the field.
        let name: StaticString = fields["cleanOffset"] == nil ? "removeOffset" : "cleanOffset"
        let deletesOffsets: Bool = try fields.optional(name) ?? false
        let call = AdminChangeCall(kind: deletesOffsets ? .deleteGroup : .checkGroupIsEmpty, name: group)
        try queue.run(request) { job throws(RocketMQError) in
            try job.responder.require(.delete, group: group)
            job.change(call)
        }
    }

    // MARK: Descriptions

    /// Handles the request for the settings of all groups (201). It lists the groups that have a retry topic.
    func listConfigs(_ request: Request) throws(RocketMQError) {
        let list = PagedList(
            table: "subscriptionGroupTable", positionField: "groupSeq", sizeField: "maxGroupNum",
            totalField: "totalGroupNum")
        try list.serve(request, in: queue) { number, job in
            // Describing a retry topic needs permission to describe its group.
            guard let name = job.permissions.view.describe(topic: number)?.name,
                let topic = RocketMQTopic(storedName: name),
                topic.holdsRetries, let group = topic.group
            else { return nil }
            return (group, Self.config(of: group, job))
        }
    }

    /// Handles the request for the settings of one group (352).
    func config(_ request: Request) throws(RocketMQError) {
        let group = try GroupName.parse(try request.command.fields.required("group"))
        try request.require(.describe, group: group)
        try queue.run(request) { job throws(RocketMQError) in
            try job.responder.require(.describe, group: group)
            job.respond(Self.config(of: group, job))
        }
    }

    private static func config(of group: ByteString, _ job: AdminJob) -> JSONValue {
        .object([("groupName", .name(group)), ("consumeMessageOrderly", .bool(isOrdered(group, job)))] + fixedSettings)
    }

    private static func isOrdered(_ group: ByteString, _ job: AdminJob) -> Bool {
        job.permissions.view.configs(ofGroup: group).contains(SubscriptionSettings.orderedGroup)
    }

    /// Handles the request for a group's offsets and lag (208). Without named topics, it covers all with a position.
    func progress(_ request: Request) throws(RocketMQError) {
        let fields = request.command.fields
        let group = try GroupName.parse(try GroupRequest(fields).group)
        try request.require(.describe, group: group)
        let list: ByteString = try fields.optional("topicList") ?? ""
        let names = try (list.isEmpty ? fields.optional("topic") ?? "" : list).split(separator: ";")
        try AdminJob.checkRows(names.count)
        let wanted = try names.map { name throws(RocketMQError) in try RocketMQTopic(name) }
        for topic in wanted { try request.require(.describe, topic) }
        try queue.run(request) { [unowned self] job throws(RocketMQError) in
            try job.responder.require(.describe, group: group)
            let view = job.permissions.view
            let record = view.record(ofGroup: group)
            let numbers =
                wanted.isEmpty
                ? record?.topics ?? [] : wanted.compactMap { gateway.topics.find($0, for: job.permissions)?.number }
            var table = OffsetTable()
            for number in Set(numbers).sorted() {
                guard let name = view.describe(topic: number)?.name, let topic = RocketMQTopic(storedName: name),
                    let stored = view.topic(number: number)
                else { continue }
                try AdminJob.checkRows(table.count + stored.partitions.count)
                for (position, partition) in stored.partitions.enumerated() {
                    let own = record?.position(in: PartitionKey(topic: number, partition: UInt32(position)))
                    table.add(
                        MessageQueue(topic, partition: position, brokerName: job.brokerName),
                        Self.progress(in: partition, own))
                }
            }
            gateway.admin.statistics.respond(progress: table, of: group, topics: numbers, job)
        }
    }

    private static func progress(in partition: PartitionState, _ position: GroupPosition?) -> JSONValue {
        let start = partition.logStartOffset
        let end = partition.lastStableOffset
        // Deleted records do not count as lag.
        let offset = max(position?.offset ?? start, start)
        // The time of the last consumed batch is known only while its part of the index is in memory.
        var time: Int64 = 0
        if offset > start, offset <= end, case .found(let range) = partition.search(reaching: 0, from: offset - 1) {
            time = range.maxTimestamp
        }
        return .object([
            ("brokerOffset", .integer(end)), ("consumerOffset", .integer(offset)), ("lastTimestamp", .integer(time)),
            ("pullOffset", .integer(max(position?.next ?? offset, offset))),
        ])
    }

    // MARK: Connections

    /// Handles the request for the consumers of a group, on all nodes (203).
    func listConsumers(_ request: Request) throws(RocketMQError) {
        let group = try GroupName.parse(try GroupRequest(request.command.fields).group)
        try request.require(.describe, group: group)
        try list(ListConnectionsCall(group: group, isProducerGroup: false), request)
    }

    /// Handles the request for the producers of a group, on all nodes (204). No access rule names a producer group.
    func listProducers(_ request: Request) throws(RocketMQError) {
        try request.responder.requireDescribingCluster()
        let group: ByteString = try request.command.fields.required("producerGroup")
        try list(ListConnectionsCall(group: group, isProducerGroup: true), request)
    }

    private func list(_ call: ListConnectionsCall, _ request: Request) throws(RocketMQError) {
        try queue.run(request) { [unowned self] job in
            proxy.call(call, for: job.permissions, deadline: job.deadline) { result in
                switch result {
                case .success(let body?): job.respond(body: body)
                case .success(nil): job.fail(RocketMQError(.consumerNotOnline, "group \(call.group) has no clients"))
                case .failure(let error): job.fail(RocketMQError(error))
                }
            }
        }
    }

    private func consumers(of group: ByteString) -> JSONValue? {
        let members = gateway.consumers.members.members(of: group)
        guard let consumer = members.first?.consumer else { return nil }
        return .object([
            ("connectionSet", Self.connections(members.map(\.client))),
            ("consumeFromWhere", .string(consumer.start.rawValue)), ("consumeType", .string(consumer.kind.rawValue)),
            ("messageModel", .string(consumer.model.rawValue)),
            ("subscriptionTable", .object(consumer.subscriptions.map { ($0.topic, $0.json(withTags: $0.tags)) })),
        ])
    }

    private func producers(of group: ByteString) -> JSONValue? {
        // A client has a connection for each broker name.
        var seen: Set<ByteString> = []
        let clients = gateway.consumers.members.clients { $0.heartbeat.producerGroups.contains(group) }
            .filter { seen.insert($0.heartbeat.clientID).inserted }
        return clients.isEmpty ? nil : .object([("connectionSet", Self.connections(clients))])
    }

    private static func connections(_ clients: [ClientDescription]) -> JSONValue {
        .array(
            clients.map { client in
                .object([
                    ("clientAddr", .name(client.host)), ("clientId", .name(client.heartbeat.clientID)),
                    ("language", .string(client.language.name)), ("version", .integer(Int64(max(client.version, 0)))),
                ])
            })
    }
}

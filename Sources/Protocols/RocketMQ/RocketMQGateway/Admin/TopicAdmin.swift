import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastQueues
import HoldfastRocketMQWire

/// Creates, deletes, lists and describes topics. The topics of queues are left to AMQP and the admin API.
final class TopicAdmin {
    /// Attributes that make a topic an ordinary one. It takes all types of messages but FIFO messages.
    private static let ordinaryTypes: Set<ByteString> = Set(
        ["NORMAL", "DELAY", "TRANSACTION", "MIXED", "UNSPECIFIED"].map { ByteString("+message.type=" + $0) }
            + ["-message.type"])

    private unowned let gateway: RocketMQGateway
    private let queue: AdminQueue

    init(_ gateway: RocketMQGateway, _ queue: AdminQueue) {
        self.gateway = gateway
        self.queue = queue
        SetOrderCall.serve(on: gateway.hub.proxy, proposer: gateway.hub.proposer)
        gateway.hub.proxy.serve(AdminChangeCall.self) { [unowned gateway] call, permissions, _, respond in
            call.run(gateway, for: permissions) { respond($0.map { .failure($0) } ?? .success(EmptyResponse())) }
        }
    }

    // MARK: Changes

    /// Handles the request that creates a topic, or gives it more partitions or another type (17).
    func update(_ request: Request) throws(RocketMQError) {
        let topic = try RocketMQTopic(try request.command.fields.required("topic"))
        let count = try Self.partitionCount(in: request.command.fields, of: topic)
        let isFIFO = try Self.wantsFIFO(request.command.fields)
        if !request.permissions.allowCreating(topic: topic.storedName) { try request.require(.alter, topic) }
        try queue.run(request) { [unowned self] job throws(RocketMQError) in
            if job.permissions.view.topicNumber(named: topic.storedName) == nil {
                if !job.permissions.allowCreating(topic: topic.storedName) { try job.responder.require(.create, topic) }
                job.permissions.auditCreation(of: topic)
                return gateway.topics.create(
                    topic, partitions: count, adding: isFIFO == true ? SubscriptionSettings.fifoTopic : nil,
                    by: job.permissions, deadline: job.deadline
                ) { result in
                    switch result {
                    // Another client may have created the topic first.
                    case .success(let shape): Self.setType(of: topic, shape, isFIFO, job) { job.respond() }
                    case .failure(let error): job.fail(error)
                    }
                }
            }
            if !job.permissions.allowCreating(topic: topic.storedName) { try job.responder.require(.alter, topic) }
            let found = try topic.readable(gateway.topics.find(topic, for: job.permissions))
            if found.partitionCount == count { return Self.setType(of: topic, found, isFIFO, job) { job.respond() } }
            try job.responder.require(.alter, topic)
            guard found.partitionCount < count else {
                throw .unsupported("removing queues", "topic \(topic.name) has \(found.partitionCount)")
            }
            let growth = AdminChangeCall(
                kind: .addPartitions, name: topic.storedName, topic: found.number, partitionCount: UInt32(count))
            // Add the partitions while the topic is not FIFO: after turning FIFO off, or before turning it on.
            guard isFIFO == true else { return Self.setType(of: topic, found, isFIFO, job) { job.change(growth) } }
            job.change(growth) { Self.setType(of: topic, found, isFIFO, job) { job.respond() } }
        }
    }

    /// Calls `proceed` when the topic has the wanted type. A failure ends the job.
    private static func setType(
        of topic: RocketMQTopic, _ shape: TopicShape, _ isFIFO: Bool?, _ job: AdminJob,
        then proceed: @escaping () -> Void
    ) {
        guard let isFIFO, isFIFO != job.permissions.view.isFIFO(topic: topic.storedName) else { return proceed() }
        SetOrderCall(name: topic.storedName, topic: shape.number, isOrdered: isFIFO).run(in: job, then: proceed)
    }

    /// Reads the wanted number of partitions. Throws for each setting that would have no effect.
    private static func partitionCount(in fields: HeaderFields, of topic: RocketMQTopic) throws(RocketMQError) -> Int {
        let count: Int32 = try fields.required("writeQueueNums")
        guard count > 0, try fields.required("readQueueNums") == count else {
            throw RocketMQError(.systemError, "the numbers of read and write queues must be equal, and at least 1")
        }
        if topic == .template { throw .unsupported("changing \(topic.name)", "see the setting auto-create-topics") }
        if topic.group != nil, count > 1 { throw .unsupported("a second queue", "\(topic.name) belongs to a group") }
        if try fields.optional("perm") ?? 6 != 6 { throw .unsupported("a perm other than 6", "use access rules") }
        if try fields.optional("topicSysFlag") ?? 0 != 0 { throw .unsupported("a unit flag", "there are no units") }
        if try fields.optional("order") ?? false {
            throw .unsupported("the flag 'order'", "each queue keeps its order without it")
        }
        return Int(count)
    }

    /// Reads whether the topic is to be a FIFO topic; nil if it keeps its type. Throws for each attribute that would
    /// have no effect.
    private static func wantsFIFO(_ fields: HeaderFields) throws(RocketMQError) -> Bool? {
        let attributes: ByteString = try fields.optional("attributes") ?? ""
        var isFIFO: Bool?
        for attribute in attributes.split(separator: ",") where attribute != "+queue.type=SimpleCQ" {
            // A tool may return the attribute as it has read it, without a sign.
            isFIFO = attribute == "+message.type=FIFO" || attribute == "message.type=FIFO"
            guard isFIFO == true || ordinaryTypes.contains(attribute) else {
                throw .unsupported("the attribute \(attribute)", "change the topic's settings with `holdfast topic`")
            }
        }
        return isFIFO
    }

    /// Handles the request that deletes a topic (215). Tools repeat it at each node, so a missing topic is no error.
    func delete(_ request: Request) throws(RocketMQError) {
        try run(request, needing: .delete) { topic, job throws(RocketMQError) in
            if job.permissions.view.topicNumber(named: topic.storedName) == nil { return job.respond() }
            let found = try topic.readableState(in: job.permissions.view)
            job.change(.init(kind: .deleteTopic, name: found.name, topic: found.number))
        }
    }

    /// Handles the request that removes a topic's route (216). As in RocketMQ, it deletes no message.
    func deleteRoute(_ request: Request) throws(RocketMQError) {
        try run(request, needing: .delete) { [unowned self] topic, job throws(RocketMQError) in
            if gateway.topics.find(topic, for: job.permissions) == nil { return job.respond() }
            throw RocketMQError(.systemError, "topic \(topic.name) still exists, or a client has created it again")
        }
    }

    // MARK: Descriptions

    /// Handles the request for the names of all topics (206). Tools ask one name server for those of all shards.
    func list(_ request: Request) throws(RocketMQError) {
        try queue.run(request) { [unowned self] job in
            let own = job.permissions.view.topicNumbers
            let others = (gateway.hub.shards?.others ?? []).flatMap(\.topics.all)
            job.respond("topicList", isTable: false, from: Array(0..<own.count + others.count)) { position in
                if position < own.count { return Self.visibleTopic(own[position], job).map { ($0.topic.name, .null) } }
                let name = others[position - own.count].name
                guard job.permissions.allow(.describe, .topic, name) else { return nil }
                return RocketMQTopic(storedName: name).map { ($0.name, .null) }
            }
        }
    }

    /// Handles the request for the names of the system topics (304). It lists those that exist.
    func listSystemTopics(_ request: Request) throws(RocketMQError) {
        try queue.run(request) { [unowned self] job in
            let topics = [RocketMQTopic.traces, .parked].filter { gateway.topics.find($0, for: job.permissions) != nil }
            job.respond(.object([("topicList", .array(topics.map { .name($0.name) }))]))
        }
    }

    /// Handles the request for the settings of all topics (21).
    func listConfigs(_ request: Request) throws(RocketMQError) {
        let list = PagedList(
            table: "topicConfigTable", positionField: "topicSeq", sizeField: "maxTopicNum", totalField: "totalTopicNum")
        try list.serve(request, in: queue) { number, job in
            Self.visibleTopic(number, job).map { ($0.name, Self.config(of: $0, partitions: $1, job)) }
        }
    }

    /// Handles the request for the settings of one topic (351).
    func config(_ request: Request) throws(RocketMQError) {
        try run(request, needing: .describe) { [unowned self] topic, job throws(RocketMQError) in
            guard let found = gateway.topics.find(topic, for: job.permissions) else { throw .unknown(topic) }
            job.respond(Self.config(of: topic, partitions: found.partitionCount, job))
        }
    }

    /// Handles the request for the offsets of a topic's partitions (202).
    func status(_ request: Request) throws(RocketMQError) {
        try run(request, needing: .describe) { topic, job throws(RocketMQError) in
            var table = OffsetTable()
            for (number, partition) in try topic.readableState(in: job.permissions.view).partitions.enumerated() {
                table.add(
                    MessageQueue(topic, partition: number, brokerName: job.brokerName),
                    .object([
                        ("lastUpdateTimestamp", .integer(max(partition.maxTimestamp() ?? 0, 0))),
                        ("maxOffset", .integer(partition.lastStableOffset)),
                        ("minOffset", .integer(partition.logStartOffset)),
                    ]))
            }
            job.respond(body: table.body)
        }
    }

    /// Handles the request for the RocketMQ groups that have positions in a topic (300).
    func listGroups(_ request: Request) throws(RocketMQError) {
        try run(request, needing: .describe) { topic, job throws(RocketMQError) in
            let number = try topic.readableState(in: job.permissions.view).number
            job.respond("groupList", isTable: false, from: job.permissions.view.listedGroups) { listed in
                guard let group = job.permissions.view.name(of: listed) else { return nil }
                let kind = job.permissions.view.record(ofGroup: group)?.kind(inTopic: number)
                guard kind == .pull || kind == .pop, GroupName.isValid(group) else { return nil }
                return (group, .null)
            }
        }
    }

    private func run(
        _ request: Request, needing permission: AclOperation,
        _ body: @escaping (RocketMQTopic, AdminJob) throws(RocketMQError) -> Void
    ) throws(RocketMQError) {
        let topic = try RocketMQTopic(try TopicRequest(request.command.fields).topic)
        try request.require(permission, topic)
        try queue.run(request) { job throws(RocketMQError) in
            try job.responder.require(permission, topic)
            try body(topic, job)
        }
    }

    private static func visibleTopic(_ number: UInt32, _ job: AdminJob) -> (topic: RocketMQTopic, partitions: Int)? {
        guard let (name, shape) = job.permissions.view.describe(topic: number), !shape.isQueue else { return nil }
        return RocketMQTopic(storedName: name).map { ($0, shape.partitionCount) }
    }

    private static func config(of topic: RocketMQTopic, partitions: Int, _ job: AdminJob) -> JSONValue {
        let count = JSONValue.integer(Int64(partitions))
        var members: [(ByteString, JSONValue)] = [
            ("perm", .integer(6)), ("readQueueNums", count), ("topicName", .name(topic.name)),
            ("writeQueueNums", count),
        ]
        // Clients take a topic without the attribute for a normal one.
        if job.permissions.view.isFIFO(topic: topic.storedName) {
            members.append(("attributes", .object([("message.type", .string("FIFO"))])))
        }
        return .object(members)
    }
}

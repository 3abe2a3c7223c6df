import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastRocketMQWire

/// Moves a group's positions in a topic. The leader resets them, and the nodes then notify the running push consumers,
/// which would otherwise commit their old offsets again. (A push consumer sends pull requests internally.) The reset
/// is refused while the group has pull consumers or Kafka consumers. This type also finds offsets by time.
final class OffsetResets {
    /// `mqadmin` sends a reset to each broker name of the topic, so with a second broker name it arrives twice. Within
    /// this time, the same reset from another node counts as that duplicate.
    private static let repeatTime = Duration.seconds(5)

    private unowned let gateway: RocketMQGateway
    private let clock: any Clock
    private let protocols: ProtocolRegistry
    private let proxy: LeaderProxy
    private let partitionOperations: PartitionOperations
    private let offsetOperations: OffsetOperations
    private let queue: AdminQueue
    /// The last reset that this leader has announced to the consumers.
    private var announced: (reset: OffsetReset, node: NodeID, time: Instant)?

    init(_ gateway: RocketMQGateway, _ queue: AdminQueue) {
        clock = gateway.hub.node.clock
        protocols = gateway.hub.protocols
        proxy = gateway.hub.proxy
        partitionOperations = gateway.hub.partitions
        offsetOperations = gateway.hub.offsets
        self.gateway = gateway
        self.queue = queue
        gateway.hub.proxy.observe(OffsetReset.self) { [unowned self] in tellConsumers($0) }
        gateway.hub.proxy.serve(OffsetReset.self) { [unowned self] reset, permissions, caller, respond in
            commit(reset, from: caller.node, permissions) {
                respond($0.map { .failure($0) } ?? .success(EmptyResponse()))
            }
        }
    }

    /// Handles the request that resets offsets (222). The time -1 stands for the end. Without `isForce`, offsets only
    /// go back. RocketMQ 5 can name one partition and its new offset instead.
    func reset(_ request: Request) throws(RocketMQError) {
        let fields = request.command.fields
        let topic = try RocketMQTopic(try fields.required("topic"))
        let group = try GroupName.parse(try fields.required("group"))
        try request.require(.read, group: group)
        try request.require(.read, topic)
        let timestamp: Int64 = try fields.required("timestamp")
        let partition: Int32 = try fields.optional("queueId") ?? -1
        let given: Int64 = try fields.optional("offset") ?? -1
        let mayAdvance: Bool = try fields.optional("isForce") ?? false
        let number = request.permissions.view.topicNumber(named: topic.storedName)
        try queue.run(request, reading: number) { [unowned self] job throws(RocketMQError) in
            let grant = try job.responder.grantConsuming(topic, group: group)
            let stored = try topic.readableState(in: job.permissions.view)
            var reset = OffsetReset(group: group, timestamp: timestamp, topic: stored.name)
            var keys = stored.partitions.indices.map { PartitionKey(topic: stored.number, partition: UInt32($0)) }
            if partition >= 0 { keys = [try topic.readableKey(partition, in: grant.topic.shape)] }
            let add = { (key: PartitionKey, offset: Int64) in
                reset.offsets.append(.init(key: key, offset: offset, metadata: CommittedOffset.permanentMetadata))
            }
            if partition >= 0, given >= 0 {
                let state = stored.partitions[Int(partition)]
                guard given >= state.logStartOffset, given <= state.lastStableOffset else {
                    let range = "\(state.logStartOffset) and \(state.lastStableOffset)"
                    throw RocketMQError(.systemError, "offset \(given) is not between \(range)")
                }
                add(keys[0], given)
                return send(reset, job)
            }
            forEachInTurn(keys[...]) { [unowned self] key, next in
                let end = stored.partitions[Int(key.partition)].lastStableOffset
                findOffset(in: key, at: timestamp, grant.topic, job) { found in
                    add(key, min(found, end, mayAdvance ? .max : grant.group.position(in: key)?.offset ?? .max))
                    next()
                }
            } then: { [unowned self] in
                send(reset, job)
            }
        }
    }

    /// Handles the request for the offset at a time (29). After the last message, that is the end of the partition. A
    /// search may decompress a large batch, so it waits for its turn like an admin request.
    func search(_ request: Request) throws(RocketMQError) {
        let header = try SearchOffsetRequest(request.command.fields)
        let topic = try RocketMQTopic(header.topic)
        try request.require(.describe, topic)
        let partition = header.partition
        let isUpper = header.isUpperBoundary
        let timestamp = min(max(header.timestamp, 0), .max - 1) + (isUpper ? 1 : 0)
        let number = request.permissions.view.topicNumber(named: topic.storedName)
        try queue.run(request, reading: number) { [unowned self] job throws(RocketMQError) in
            let grant = try job.responder.grant(.describe, topic)
            let key = try topic.readableKey(partition, in: grant.shape)
            // Read the end offset before the search, so that a message that arrives meanwhile is not skipped.
            let end = grant.partition(key.partition)?.lastStableOffset ?? 0
            findOffset(in: key, at: timestamp, grant, job) { found in
                let offset = min(found, end)
                job.respond(fields: OffsetResponse(offset: isUpper ? max(offset - 1, 0) : offset).fields)
            }
        }
    }

    /// Finds the first offset at or after `timestamp`; `Int64.max` if there is none. After an error, it fails `job`.
    private func findOffset(
        in key: PartitionKey, at timestamp: Int64, _ grant: Grant, _ job: AdminJob, _ found: @escaping (Int64) -> Void
    ) {
        if timestamp == -1 { return found(.max) }
        guard clock.now < job.deadline else { return job.fail(.unavailable("the search for the time took too long")) }
        partitionOperations.searchOffset(in: key, at: max(timestamp, 0), with: grant) { result in
            switch result {
            case .success(let offset): found(offset ?? .max)
            case .failure(let error): job.fail(RocketMQError(error))
            }
        }
    }

    private func send(_ reset: OffsetReset, _ job: AdminJob) {
        job.permissions.auditChange("reset offsets", AclResourceType.group.label(reset.group), "topics=\(reset.topic)")
        proxy.call(reset, for: job.permissions, deadline: job.deadline) { result in
            switch result {
            case .success: job.respond(body: Self.table(of: reset, at: job.brokerName).body)
            case .failure(.refused(.groupNotEmpty)):
                let reason = "group \(reset.group) has pull consumers or Kafka consumers, which would undo the reset"
                job.fail(RocketMQError(.systemError, reason + "; stop them first"))
            case .failure(let error): job.fail(RocketMQError(error))
            }
        }
    }

    /// Resets the group on the leader. POP and gRPC consumers follow the reset without a notification.
    private func commit(
        _ reset: OffsetReset, from node: NodeID, _ permissions: Permissions,
        _ completion: @escaping (OperationError?) -> Void
    ) {
        gateway.consumers.members.whenComplete { [unowned self] isLeader in
            guard isLeader else { return completion(.notLeader) }
            let members = gateway.consumers.members.members(of: reset.group)
            guard members.allSatisfy({ $0.consumer.kind != .pull }),
                !protocols.hasMembers(inGroup: reset.group, besides: gateway)
            else { return completion(.refused(.groupNotEmpty)) }
            offsetOperations.resetRunning(reset.offsets, group: reset.group, for: permissions) { [unowned self] error in
                if let error { return completion(error == .refused(.unknownPartition) ? .unknownTopic : error) }
                announce(reset, from: node)
                completion(nil)
            }
        }
    }

    /// Tells all nodes of a reset. A second notification would make the consumers go back twice.
    private func announce(_ reset: OffsetReset, from node: NodeID) {
        if let last = announced.take(), last.node != node, clock.now - last.time < Self.repeatTime,
            last.reset.group == reset.group, last.reset.timestamp == reset.timestamp,
            last.reset.offsets.map(\.key) == reset.offsets.map(\.key)
        {
            return
        }
        announced = (reset, node, clock.now)
        for caller in proxy.callers { caller.notify(reset) }
    }

    /// Sends the offsets to this node's consumers (220). Only the connection that pulls gets them.
    private func tellConsumers(_ reset: OffsetReset) {
        let sessions = gateway.consumers.clients.sessions(ofConsumerGroup: reset.group).filter(\.pulling.hasPulled)
        guard !sessions.isEmpty, let topic = RocketMQTopic(storedName: reset.topic) else { return }
        let table = Self.table(of: reset, at: gateway.routes.brokerName)
        let bodies = (common: table.body, cpp: table.bodyForCPP)
        let fields: HeaderFields = [
            "topic": topic.name, "group": reset.group, "timestamp": reset.timestamp, "isForce": true,
        ]
        for session in sessions {
            let body = session.registration?.client.language == .cpp ? bodies.cpp : bodies.common
            if session.send(oneway: .resetConsumerClientOffset, fields: fields, body: body) { continue }
            gateway.onWarning?(
                "a RocketMQ consumer is not reading, and was not told that its offsets were reset",
                [("host", session.link.client.host.description), ("group", reset.group.description)])
        }
    }

    private static func table(of reset: OffsetReset, at brokerName: ByteString) -> OffsetTable {
        var table = OffsetTable()
        guard let topic = RocketMQTopic(storedName: reset.topic) else { return table }
        for each in reset.offsets {
            table.add(
                MessageQueue(topic, partition: Int(each.key.partition), brokerName: brokerName), .integer(each.offset))
        }
        return table
    }
}

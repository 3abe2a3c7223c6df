import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastQueues
import HoldfastRocketMQWire

/// One connection of a RocketMQ client. The session stays on the node with the socket, also when the leader changes.
final class RocketMQSession: ClientSession {
    /// Size from which a body is sent without a copy, in bytes.
    private static let largeBodyBytes = 4 << 10

    let gateway: RocketMQGateway
    let link: ClientLink
    private let proxy: LeaderProxy
    /// Number that no other session of this process has. Later sessions have higher numbers.
    let number: UInt64
    /// This node's address in messages and their ids. C++ clients connect to it for a send-back.
    let storeHost: MessageHost
    /// The session that translates for a gRPC client; nil for a remoting client, and after the end.
    var grpc: GRPCSession?
    /// Whether the client is admitted on a listener without authentication.
    var needsNoSignature = false
    /// Whether a remoting client uses this node as its broker, and not only as its name server.
    private var followsRoutes = false { didSet { gateway.drain.sessions[number] = followsRoutes ? self : nil } }
    var pace = Drain.Pace()
    var sending: SendState
    var pulling = PullState()
    var allowance = BodyBudget.Allowance()
    /// The client's groups; nil if it has sent no heartbeat lately.
    var registration: Registration?
    /// Number of requests that have not ended yet.
    var openRequests = 0
    /// Number of those that may wait for messages.
    var openLongPolls = 0
    /// Formats of a Java client's open long polls that expect a response, by `opaque`.
    var longPollFormats: [Int32: RemotingCommand.Format] = [:]
    /// Memory that `Responder.holding` has counted for this session, in bytes.
    var heldBytes = 0
    var listings = PagedList.Cursors()
    /// Output of this turn that comes before the bytes in `output`.
    private var pieces: [StoredBytes] = []
    /// Size of `pieces`, in bytes.
    private var pieceBytes = 0
    private var output = ByteWriter(capacity: 0)
    private var lastOpaque: Int32 = 0
    /// Whether a send without a namespace has come. A client names its namespace in all requests or in none.
    private var hasSentWithoutNamespace = false

    init(_ gateway: RocketMQGateway, _ link: ClientLink, number: UInt64) {
        self.gateway = gateway
        self.link = link
        proxy = link.hub.proxy
        self.number = number
        storeHost = gateway.routes.storeHost(of: link.client.listener)
        sending = SendState(clientHost: link.client.host)
        link.pausesWhenCongested = false
    }

    // MARK: Requests

    func receive(_ frame: ByteSlice) {
        let command: RemotingCommand
        do { command = try RemotingCommand(frame: frame) } catch {
            gateway.metrics.malformedFrames += 1
            return link.close(reason: "malformed RocketMQ frame: \(error.remark)")
        }
        if command.isResponse { return gateway.admin.relay.onResponse(command, from: self) }
        gateway.metrics.requests += 1
        if isForOtherShard(command) { return link.close(reason: "the request may be for another shard") }
        let responder = Responder(self, command)
        let request = Request(command: consume command, frame: frame, responder: responder)
        guard needsNoSignature || gateway.authenticator.admit(request) else { return }
        if !followsRoutes, request.command.requestCode != .getRouteInfoByTopic { followsRoutes = true }
        if gateway.drain.isMoving, gateway.drain.redirects(request) { return }
        link.permissions.beginRequest()
        link.beginRateQuotas(clientID: nil)
        do { try handle(request) } catch { request.fail(error) }
        link.endRateQuotas()
    }

    func onDropped(_ frame: ByteSlice) {
        guard !link.mustLogIn else { return }
        do {
            let command = try RemotingCommand(frame: frame)
            if command.isOneway, command.requestCode?.isSend == true { link.hub.metrics.discardedOneway += 1 }
        } catch {
            gateway.metrics.malformedFrames += 1
        }
    }

    /// Whether a consumer has reached this node in place of another shard, for example by an outdated address. Its
    /// offsets and locators would mean other messages here. It gets no response, because clients take an error for a
    /// missing offset. Older clients name no broker, so they must use the broker's port, which no other shard has.
    private func isForOtherShard(_ command: RemotingCommand) -> Bool {
        guard link.hub.shards != nil, command.requestCode?.usesPositions == true else { return false }
        guard let name = command.fields["bname"].map({ ByteString($0) }), name.hasPrefix(BrokerGroup.namePrefix) else {
            return link.client.listener.mayHavePortOfOtherShard
        }
        let own = gateway.routes.groups.own(partitions: 1)
        return name != own.name && name != own.writerName
    }

    private func handle(_ request: Request) throws(RocketMQError) {
        guard !request.holdForRateQuota(request.command.requestCode?.rateQuota), try gateway.bodies.admit(request)
        else {
            return
        }
        try refuseNamespace(of: request.command)
        if request.command.requestCode?.undoesLaterRequests == true { try request.refuseIfLate() }
        if let spool = gateway.spool, try spool.handle(request) { return }
        switch request.command.requestCode {
        case .sendMessage, .sendMessageV2, .sendBatchMessage: try gateway.sends.send(request)
        case .endTransaction: try gateway.transactions.end(request)
        case .pullMessage, .litePullMessage: try gateway.consumers.pulls.pull(request)
        case .popMessage: try gateway.consumers.pops.pop(request)
        case .ackMessage: try PopAcknowledgements(request: request).settle(.accept)
        case .batchAckMessage: try PopAcknowledgements(request: request).acceptBatch()
        case .changeInvisibleTime: try PopAcknowledgements(request: request).settle(.release)
        case .notification: try gateway.consumers.notifications.wait(request)
        case .queryAssignment: try gateway.consumers.pops.assign(request)
        case .setMessageRequestMode: try gateway.consumers.pops.setMode(request)
        case .heartbeat: try gateway.consumers.clients.heartbeat(request)
        case .unregisterClient: try gateway.consumers.clients.unregister(request)
        case .getConsumerListByGroup: try gateway.consumers.clients.listMembers(request)
        case .consumerSendMessageBack: try gateway.consumers.sendBacks.sendBack(request)
        case .lockBatch: try gateway.consumers.locks.lock(request)
        case .unlockBatch: try gateway.consumers.locks.unlock(request)
        case .checkClientConfig: try gateway.consumers.checkFilter(request)
        case .queryConsumerOffset: try gateway.consumers.offsets.query(request)
        case .updateConsumerOffset: try gateway.consumers.offsets.update(request)
        case .searchOffsetByTimestamp: try gateway.admin.resets.search(request)
        case .getMaxOffset: try gateway.consumers.offsets.bound(.stableEnd, request)
        case .getMinOffset: try gateway.consumers.offsets.bound(.logStart, request)
        case .getEarliestMessageStoreTime: try gateway.consumers.offsets.earliestTime(request)
        case .getRouteInfoByTopic: try gateway.routes.route(request)
        case .getBrokerClusterInfo: gateway.admin.cluster.describeCluster(request)
        case .getBrokerRuntimeInfo: try gateway.admin.cluster.describeNode(request)
        case .getBrokerConfig: try gateway.admin.cluster.describeSettings(request)
        case .viewBrokerStatsData: try gateway.admin.statistics.view(request)
        case .getAllProducerInfo: try gateway.admin.statistics.listProducers(request)
        case .getConsumerRunningInfo: try gateway.admin.consumers.describe(request)
        case .consumeMessageDirectly: try gateway.admin.consumers.resend(request)
        case .getSystemTopicList: try gateway.admin.topics.listSystemTopics(request)
        case .updateAndCreateTopic: try gateway.admin.topics.update(request)
        case .deleteTopicInBroker: try gateway.admin.topics.delete(request)
        case .deleteTopicInNameServer: try gateway.admin.topics.deleteRoute(request)
        // Tools delete a topic's entry in the name server's table of settings. That table is always empty here.
        case .deleteKeyValueConfig: request.respond()
        case .getAllTopicList: try gateway.admin.topics.list(request)
        case .getAllTopicConfig: try gateway.admin.topics.listConfigs(request)
        case .getTopicConfig: try gateway.admin.topics.config(request)
        case .getTopicStatsInfo: try gateway.admin.topics.status(request)
        case .queryTopicConsumeByWho: try gateway.admin.topics.listGroups(request)
        case .updateAndCreateSubscriptionGroup: try gateway.admin.groups.update(request)
        case .deleteSubscriptionGroup: try gateway.admin.groups.delete(request)
        case .getAllSubscriptionGroupConfig: try gateway.admin.groups.listConfigs(request)
        case .getSubscriptionGroupConfig: try gateway.admin.groups.config(request)
        case .getConsumeStats: try gateway.admin.groups.progress(request)
        case .getConsumerConnectionList: try gateway.admin.groups.listConsumers(request)
        case .getProducerConnectionList: try gateway.admin.groups.listProducers(request)
        case .invokeBrokerToResetOffset: try gateway.admin.resets.reset(request)
        case .viewMessageByID: try gateway.admin.messages.view(request)
        case .queryMessage: try gateway.admin.messages.search(request)
        default: throw .unsupported(code: request.command.code)
        }
    }

    private func refuseNamespace(of command: RemotingCommand) throws(RocketMQError) {
        let isSend = command.requestCode == .sendMessageV2 || command.requestCode == .sendMessage
        if isSend, hasSentWithoutNamespace { return }
        if command.fields["ns"]?.isEmpty == false { throw .unsupportedNamespace }
        if isSend { hasSentWithoutNamespace = true }
    }

    /// Logs a refusal. Many clients hide the reason: producers report "No route info of this topic", and consumers
    /// retry in the background. `holdfast doctor` also names a client that must change.
    func reportRefusal(_ reason: String, isPermanent: Bool, isOneway: Bool = false) {
        if isPermanent { link.note(.refused, reason: reason) }
        gateway.onWarning?(
            isOneway ? "a oneway request from a RocketMQ client failed" : "a RocketMQ request was refused",
            [("host", link.client.host.description), ("reason", reason)])
    }

    /// Whether a POP for `topic` may get the group's retries. Java's push consumers pull their retries. They would take
    /// a popped one for a message of this topic.
    func popsRetries(with topic: RocketMQTopic, of group: ByteString) -> Bool {
        topic.group != group && registration?.groups[group]?.filters[RocketMQTopic(retriesOf: group).name] == nil
    }

    /// Whether a POP that may get retries may also get those of the group's other topics. That needs a heartbeat,
    /// because until then the client may be a Java push consumer (see `popsRetries`).
    func popsForeignRetries(of group: ByteString) -> Bool { registration?.groups[group] != nil }

    // MARK: Output

    /// Bytes that wait for the socket.
    var unsentBytes: Int { pieceBytes + output.count + link.queuedBytes }

    /// Whether the client has so little unread output that the node may send it a request.
    var takesRequests: Bool {
        link.isOpen && unsentBytes <= (link.responseBudget > 0 ? link.hub.settings.maximumQueuedBytes : 0)
    }

    /// Sends a oneway request to the client. Returns false and sends nothing if the client has too much unread output.
    @discardableResult func send(oneway code: RequestCode, fields: HeaderFields, body: ByteSlice = .empty) -> Bool {
        guard grpc == nil, takesRequests else { return false }
        lastOpaque &+= 1
        write(RemotingCommand(code, opaque: lastOpaque, isOneway: true, fields: fields, body: body))
        return true
    }

    /// Sends a request that the client must answer. Returns its `opaque`; nil if the client has too much unread output.
    func ask(_ code: RequestCode, fields: HeaderFields, body: ByteSlice) -> Int32? {
        guard takesRequests else { return nil }
        lastOpaque &+= 1
        write(RemotingCommand(code, opaque: lastOpaque, fields: fields, body: body))
        return lastOpaque
    }

    func write(_ command: RemotingCommand) {
        guard link.isOpen else { return }
        if let grpc { return grpc.translate(command) }
        if output.count == 0 { output.reserve(512) }
        command.encodeHead(into: &output)
        if command.body.count < Self.largeBodyBytes {
            output.bytes(command.body)
        } else {
            pieceBytes += output.count + command.body.count
            pieces += [.memory(output.finish()), .memory(command.body)]
        }
        link.markDirty()
    }

    func write(_ output: CallOutput) {
        guard link.isOpen else { return }
        let frame = output.prefixedFrame
        pieceBytes += frame.count
        pieces.append(.memory(frame))
        link.markDirty()
    }

    /// Writes the JSON response to the send of one plain message.
    func write(sent locator: Locator, partition: Int32, offset: Int64, opaque: Int32) {
        guard link.isOpen else { return }
        if output.count == 0 { output.reserve(512) }
        let id = OffsetMessageID(host: storeHost, locator: locator.rawValue)
        RemotingCommand.encodeSendResponse(opaque: opaque, id: id, partition: partition, offset: offset, into: &output)
        link.markDirty()
    }

    func sendReady() {
        if output.count > 0 { pieces.append(.memory(output.finish())) }
        guard !pieces.isEmpty else { return }
        var ready: [StoredBytes] = []
        swap(&ready, &pieces)
        pieceBytes = 0
        link.send(ready)
        // Most turns have one piece. The next turn uses the same array, and so allocates none.
        guard ready.count == 1, pieces.isEmpty else { return }
        ready.removeLast()
        swap(&ready, &pieces)
    }

    func onSent() { if gateway.drain.isMoving { gateway.drain.onResponded(self) } }

    var backlog: SessionBacklog {
        let usage = link.quotaUsage
        let holdsTooMuch = heldBytes > 0 && usage[.pendingRequests] > usage.quota(of: .pendingRequests) / 5
        return SessionBacklog(
            isEmpty: openRequests == 0, isFull: holdsTooMuch || proxy.isFull(for: usage),
            bytes: pieceBytes + output.count)
    }

    func onEnd() {
        if followsRoutes { followsRoutes = false }
        gateway.authenticator.onEnd(self)
        gateway.transactions.producers.onEnd(self)
        gateway.consumers.onEnd(self)
        pieces = []
        pieceBytes = 0
        output = ByteWriter(capacity: 0)
    }
}

extension RequestCode {
    /// Whether an old request could undo what its client has done since, at another node. Sends and offsets have rules
    /// of their own.
    fileprivate var undoesLaterRequests: Bool {
        switch self {
        case .lockBatch, .unlockBatch, .setMessageRequestMode, .invokeBrokerToResetOffset, .updateAndCreateTopic,
            .deleteTopicInBroker, .deleteTopicInNameServer, .updateAndCreateSubscriptionGroup, .deleteSubscriptionGroup:
            true
        default: false
        }
    }

    /// Whether a consumer's request or its response has an offset or a locator that would also be valid in another
    /// shard. Receipts and the ends of transactions have ids that no other shard accepts.
    fileprivate var usesPositions: Bool {
        switch self {
        case .pullMessage, .litePullMessage, .queryConsumerOffset, .updateConsumerOffset, .getMaxOffset,
            .searchOffsetByTimestamp, .consumerSendMessageBack:
            true
        default: false
        }
    }

    var isSend: Bool { self == .sendMessage || self == .sendMessageV2 || self == .sendBatchMessage }

    var isLongPoll: Bool {
        self == .pullMessage || self == .litePullMessage || self == .popMessage || self == .notification
    }

    /// Quota for the messages that the request stores or reads; nil if it has none.
    fileprivate var rateQuota: RateQuotaKind? {
        switch self {
        case .sendMessage, .sendMessageV2, .sendBatchMessage, .consumerSendMessageBack: .producerByteRate
        case .pullMessage, .litePullMessage, .popMessage, .viewMessageByID, .queryMessage, .consumeMessageDirectly:
            .consumerByteRate
        default: nil
        }
    }
}

import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastOperations
import HoldfastRocketMQWire

/// One request of a client. Its handler either throws, or ends it exactly once through `responder`.
struct Request {
    let command: RemotingCommand
    /// The bytes of `command`, for a handler that lets the link hold the request.
    let frame: ByteSlice
    let responder: Responder

    var session: RocketMQSession { responder.session }
    var permissions: Permissions { session.link.permissions }

    func respond(_ code: ResponseCode = .success, fields: HeaderFields = [:], body: ByteSlice = .empty) {
        responder.respond(code, fields: fields, body: body)
    }

    func fail(_ error: RocketMQError) { responder.fail(error) }

    /// Whether the request has waited at this node for so long that its client may have gone on at another node.
    /// A client with a short timeout, or behind a load balancer, shows that earlier: it hangs up.
    var isLate: Bool {
        let delay = session.link.delay
        return delay > .zero && (delay >= session.gateway.settings.sendTimeout || session.link.hasClientClosed)
    }

    func refuseIfLate() throws(RocketMQError) {
        guard isLate else { return }
        session.link.hub.countLateRequest()
        throw .unavailable("the request waited too long on this node, and was not carried out")
    }

    /// Returns true if the request has ended for now. The session receives its frame again when the rate quota allows.
    func holdForRateQuota(_ kind: RateQuotaKind?) -> Bool {
        guard let kind, session.link.holdForRateQuota(kind, frame) else { return false }
        responder.finish()
        return true
    }

    func require(_ operation: AclOperation, _ topic: RocketMQTopic) throws(RocketMQError) {
        try responder.require(operation, topic)
    }

    func require(_ operation: AclOperation, group: ByteString) throws(RocketMQError) {
        try responder.require(operation, group: group)
    }
}

extension Permissions {
    /// Error for a call on the leader that tells about a topic or a group. Consumers make such calls, too, so the
    /// permission to read is enough even if a rule denies describing.
    func refusal(ofQueryAbout type: AclResourceType, _ name: ByteString) -> OperationError? {
        allow(.read, type, name) || !mustRefuse(.describe, type, name) ? nil : .refused(.notAllowed(type))
    }

    /// The topics of `keys` that exist, and that the client may not read. `keys` should be sorted.
    func unreadableTopics(of keys: some Swift.Sequence<PartitionKey>) -> [UInt32] {
        if areUnlimited { return [] }
        var topics: [UInt32] = []
        var last: UInt32? = nil
        for key in keys where key.topic != last {
            last = key.topic
            if grant(.read, onTopic: key.topic) == nil, view.hasNamedTopic(key.topic) { topics.append(key.topic) }
        }
        return topics
    }

    func auditCreation(of topic: RocketMQTopic) {
        auditChange("create topic", AclResourceType.topic.label(topic.storedName))
    }
}

extension Responder {
    var permissions: Permissions { heldPermissions ?? session.link.permissions }
    var quotaUsage: QuotaUsage { heldUsage ?? session.link.quotaUsage }

    /// Throws unless the client has this permission. The topics of a group follow the group's rules.
    func require(_ operation: AclOperation, _ topic: RocketMQTopic) throws(RocketMQError) {
        if permissions.mustRefuse(operation, .topic, topic.storedName) {
            throw refusal(operation, "topic \(topic.name)")
        }
    }

    func require(_ operation: AclOperation, group: ByteString) throws(RocketMQError) {
        if permissions.mustRefuse(operation, .group, group) { throw refusal(operation, "group \(group)") }
    }

    /// Like `require`, for a request that goes on to an operation.
    func grant(_ operation: AclOperation, _ topic: RocketMQTopic) throws(RocketMQError) -> Grant {
        guard let grant = permissions.grant(operation, .topic, topic.storedName) else {
            throw refusal(operation, "topic \(topic.name)")
        }
        return grant
    }

    func grantReading(group: ByteString) throws(RocketMQError) -> Grant {
        guard let grant = permissions.grant(.read, .group, group) else { throw refusal(.read, "group \(group)") }
        return grant
    }

    func grantConsuming(_ topic: RocketMQTopic, group: ByteString) throws(RocketMQError) -> ConsumerGrant {
        ConsumerGrant(group: try grantReading(group: group), topic: try grant(.read, topic))
    }

    private func refusal(_ operation: AclOperation, _ resource: String) -> RocketMQError {
        RocketMQError(.noPermission, permissions.lack(of: "\(operation)", on: resource))
    }
}

/// Handle that ends a request. It does not refer to the frame, so a pending request keeps no receive buffer in memory.
/// Responses may leave in any order. A oneway request and a closed connection get none.
struct Responder {
    /// A session whose pending requests hold at most this many bytes may use the user's whole quota; see `holding`.
    private static let littleBytes = 16 << 10
    /// Memory that a request counts while it waits in `verify`, in bytes.
    private static let verificationBytes = 1 << 10

    let session: RocketMQSession
    let isOneway: Bool
    private let isOnewaySend: Bool
    let isLongPoll: Bool
    /// Whether an error gets no response. Go takes any response to a send-back for success, but keeps the message after
    /// a timeout.
    private let hidesErrors: Bool
    let opaque: Int32
    let format: RemotingCommand.Format
    private var heldBytes = 0
    /// Permissions of a request that waits. A later request on the connection may have another signer.
    private var heldPermissions: Permissions?
    /// Quota usage that is charged for `heldBytes`.
    private var heldUsage: QuotaUsage?

    init(_ session: RocketMQSession, _ command: borrowing RemotingCommand) {
        self.session = session
        isOneway = command.isOneway
        opaque = command.opaque
        format = command.format
        let code = command.requestCode
        isOnewaySend = command.isOneway && code?.isSend == true
        let language = command.language
        hidesErrors = language == .go && code == .consumerSendMessageBack
        isLongPoll = code?.isLongPoll == true
        session.openRequests += 1
        if isLongPoll { session.openLongPolls += 1 }
        if isLongPoll, !isOneway, language == .java { session.longPollFormats[opaque] = format }
    }

    /// Returns a responder to use instead of this one. `bytes` count against the user's memory quota for pending
    /// requests until it ends the request. Above 20% of that quota, the user's sessions that hold memory stop reading.
    /// From 40% on, this method throws, unless the session stays within `littleBytes`. So the large requests of some
    /// clients do not fail the small requests of others.
    func holding(_ bytes: Int) throws(RocketMQError) -> Responder {
        // Small requests have a limit, too, because they may outlive their connections.
        let fifths = session.heldBytes + bytes <= Self.littleBytes ? 5 : 2
        let quotaUsage = quotaUsage
        guard quotaUsage[.pendingRequests] < fifths * quotaUsage.quota(of: .pendingRequests) / 5 else {
            throw RocketMQError(.refused(.entryFull))
        }
        var responder = self
        responder.heldBytes += bytes
        responder.heldPermissions = permissions
        responder.heldUsage = quotaUsage
        session.heldBytes += bytes
        quotaUsage.add(bytes, of: .pendingRequests)
        return responder
    }

    func respond(_ code: ResponseCode = .success, fields: HeaderFields = [:], body: ByteSlice = .empty) {
        end(with: RemotingCommand(response: code, opaque: opaque, format: format, fields: fields, body: body))
    }

    func fail(_ error: RocketMQError) {
        if let topic = error.unverifiedTopic, !isOneway { return verify(error, about: topic) }
        let gateway = session.gateway
        gateway.metrics.failedRequests += 1
        if isOneway { gateway.metrics.failedOnewayRequests += 1 }
        if isOnewaySend { gateway.hub.metrics.discardedOneway += 1 }
        if isOneway || error.code == .noPermission || error.isPermanent {
            session.reportRefusal(error.description, isPermanent: error.isPermanent, isOneway: isOneway)
        }
        if hidesErrors, error != .missingOriginal { return finish() }
        end(with: RemotingCommand(response: error.code, opaque: opaque, format: format, remark: error.remark))
    }

    /// Reports a missing topic only if it is still missing when this node has caught up with the leader.
    private func verify(_ error: RocketMQError, about topic: ByteString) {
        let responder: Responder
        do { responder = try holding(Self.verificationBytes) } catch { return fail(error) }
        let gateway = session.gateway
        gateway.topics.catchUp(deadline: gateway.hub.now + gateway.settings.sendTimeout) { failure in
            let exists = responder.permissions.view.shape(ofTopic: topic) != nil
            let verdict =
                exists ? .unavailable("this node was behind the leader") : RocketMQError(error.code, error.remark)
            responder.fail(failure ?? verdict)
        }
    }

    /// Ends the request without a response.
    func finish() {
        session.openRequests -= 1
        if isLongPoll { session.openLongPolls -= 1 }
        if isLongPoll, !isOneway { session.longPollFormats[opaque] = nil }
        if heldBytes > 0 {
            session.heldBytes -= heldBytes
            quotaUsage.add(-heldBytes, of: .pendingRequests)
        }
        if session.link.isPaused { session.link.markDirty() }
    }

    private func end(with response: RemotingCommand) {
        if !isOneway { session.write(response) }
        finish()
    }
}

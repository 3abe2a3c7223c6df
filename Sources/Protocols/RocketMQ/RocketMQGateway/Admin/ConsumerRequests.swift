import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastLeaderProxy
import HoldfastRocketMQWire

/// Handles the requests of tools that a consumer must answer. `ConsumerRelay` carries them to the consumer.
final class ConsumerRequests {
    /// Maximum number of requests of one user that wait for a consumer. Silent consumers thus leave turns for others.
    private static let maximumPerUser = 12
    /// Maximum size of an encoded message, in bytes. Each message of a RocketMQ producer fits.
    private static let maximumMessageBytes = 5 << 20

    private let proxy: LeaderProxy
    private let messages: MessageFinder
    /// These requests have a queue of their own, because each may take seconds.
    private let queue: AdminQueue
    /// Number of requests that wait for a consumer, by user.
    private var pending: [Principal: Int] = [:]

    init(proxy: LeaderProxy, messages: MessageFinder, queue: AdminQueue) {
        self.proxy = proxy
        self.messages = messages
        self.queue = queue
    }

    /// Handles the request for the state of a consumer (307).
    func describe(_ request: Request) throws(RocketMQError) {
        let wantsStacks: Bool = try request.command.fields.optional("jstackEnable") ?? false
        let call = try Self.call(wantsStacks ? .stateWithStacks : .state, for: request)
        try queue.run(request) { [unowned self] job in forward(call, job) }
    }

    /// Handles the request that gives a stored message to one consumer (309). The group's offsets stay as they are.
    func resend(_ request: Request) throws(RocketMQError) {
        let call = try Self.call(.consume, for: request)
        let id: OffsetMessageID = try request.command.fields.required("msgId")
        try queue.run(request) { [unowned self] job throws(RocketMQError) in
            try messages.read(Locator(rawValue: id.locator), job) { [unowned self] message, grant in
                guard message.count <= Self.maximumMessageBytes else {
                    let reason = "a message of more than \(Self.maximumMessageBytes) bytes cannot be resent"
                    return job.fail(RocketMQError(.systemError, reason))
                }
                grant.charge(bytes: message.count)
                job.permissions.auditChange(
                    "resend message", AclResourceType.group.label(call.group), "topic=\(grant.name) id=\(id)")
                var call = call
                call.topic = grant.name
                call.message = message
                forward(call, job)
            }
        }
    }

    private static func call(_ kind: AskConsumerCall.Kind, for request: Request) throws(RocketMQError)
        -> AskConsumerCall
    {
        let group = try GroupName.parse(try GroupRequest(request.command.fields).group)
        try request.require(kind.permission, group: group)
        let clientID: ByteString = try request.command.fields.required("clientId")
        try ClientRegistry.check(clientID: clientID)
        return AskConsumerCall(kind: kind, group: group, clientID: clientID)
    }

    private func forward(_ call: AskConsumerCall, _ job: AdminJob) {
        let user = job.permissions.client.principal
        guard pending[user, default: 0] < Self.maximumPerUser else {
            return job.fail(
                .unavailable("\(Self.maximumPerUser) requests of this user are already waiting for consumers"))
        }
        pending[user, default: 0] += 1
        proxy.call(call, for: job.permissions, deadline: job.deadline) { [unowned self] result in
            pending[user] = pending[user].flatMap { $0 > 1 ? $0 - 1 : nil }
            // All of these requests may have begun before the first large answer has come.
            guard job.responder.session.responseRoom > 0 else { return job.fail(AdminJob.unreadResponses) }
            switch result {
            case .success(let answer) where answer.code == .success: job.respond(body: answer.content)
            case .success(let answer): job.fail(RocketMQError(answer.code, answer.content.text))
            case .failure(let error): job.fail(RocketMQError(error))
            }
        }
    }
}

import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastRocketMQWire

/// Carries a tool's request from the leader to a consumer on any node, and the consumer's answer back.
///
/// 1. Node 2 has the tool, and makes an `AskConsumerCall`.
/// 2. Node 1 leads. It checks the tool's permissions, and sends an `AskConsumerNotification` to node 3, which has the
/// consumer.
/// 3. Node 3 asks the consumer, and makes a `ConsumerAnswerCall`. Node 1 then responds to node 2.
final class ConsumerRelay {
    private typealias Respond = (Result<ConsumerAnswer, OperationError>) -> Void

    /// A request on a consumer's connection.
    private struct Question: Hashable {
        let session: UInt64
        let opaque: Int32
    }

    /// Time that a consumer has for its answer.
    static let timeout = Duration.seconds(8)
    private static let maximumOpenCalls = 1024
    private static let maximumAnswerBytes = 4 << 20

    private let node: Node
    private let turns: Turns
    private let proxy: LeaderProxy
    private let clients: ClientRegistry
    private let members: MemberDirectory
    /// On the leader, the calls that wait for an answer.
    private var calls: [RelayTicket: (respond: Respond, expiry: Instant)] = [:]
    private var lastNumber: UInt64 = 0
    /// Requests that this node's consumers have not answered yet.
    private var questions: [Question: (ticket: RelayTicket, link: ClientLink, expiry: Instant)] = [:]

    init(node: Node, turns: Turns, proxy: LeaderProxy, clients: ClientRegistry, members: MemberDirectory) {
        self.node = node
        self.turns = turns
        self.proxy = proxy
        self.clients = clients
        self.members = members
        proxy.serve(AskConsumerCall.self) { [unowned self] call, permissions, _, respond in
            self.members.whenComplete { [unowned self] isLeader in
                if isLeader { route(call, for: permissions, respond: respond) } else { respond(.failure(.notLeader)) }
            }
        }
        proxy.observe(AskConsumerNotification.self) { [unowned self] in ask($0.call, ticket: $0.ticket) }
        proxy.serve(ConsumerAnswerCall.self) { [unowned self] call, _, respond in
            calls.removeValue(forKey: call.ticket)?.respond(.success(call.answer))
            respond(.success(EmptyResponse()))
        }
    }

    private static func absence(_ call: AskConsumerCall) -> ConsumerAnswer {
        ConsumerAnswer(.consumerNotOnline, remark: "group \(call.group) has no consumer \(call.clientID)")
    }

    // MARK: On the leader

    private func route(_ call: AskConsumerCall, for permissions: Permissions, respond: @escaping Respond) {
        if permissions.mustRefuse(call.kind.permission, .group, call.group) {
            return respond(.failure(.refused(.notAllowed(.group))))
        }
        if call.kind == .consume, permissions.mustRefuse(.read, .topic, call.topic) {
            return respond(.failure(.refused(.notAllowed(.topic))))
        }
        let nodes = members.members(of: call.group).first { $0.id == call.clientID }?.nodes ?? []
        let callers = proxy.callers
        guard let caller = nodes.compactMap({ node in callers.first { $0.node == node } }).last else {
            return respond(.success(Self.absence(call)))
        }
        // A full connection would drop this notification, and large ones would make it drop those of other clients.
        guard caller.hasRoom, calls.count < Self.maximumOpenCalls else {
            return respond(.failure(.refused(.entryFull)))
        }
        lastNumber += 1
        let ticket = RelayTicket(term: node.status.term, number: lastNumber)
        calls[ticket] = (respond, node.clock.now + Self.timeout)
        caller.notify(AskConsumerNotification(ticket: ticket, call: call))
    }

    // MARK: On the consumer's node

    private func ask(_ call: AskConsumerCall, ticket: RelayTicket) {
        let session = clients.sessions(ofConsumerGroup: call.group).last {
            $0.registration?.client.heartbeat.clientID == call.clientID
        }
        guard let session, let registration = session.registration else { return send(Self.absence(call), for: ticket) }
        guard session.grpc == nil else {
            return send(
                ConsumerAnswer(.systemError, remark: "gRPC consumers do not accept requests from tools"), for: ticket)
        }
        if call.kind == .consume, let refusal = Self.refusal(ofMessageIn: call, to: registration) {
            return send(refusal, for: ticket)
        }
        // The fields are made anew, so that the tool's signature does not reach the consumer.
        let fields: HeaderFields = [
            "consumerGroup": call.group, "clientId": call.clientID, "brokerName": session.gateway.routes.brokerName,
            "jstackEnable": call.kind == .stateWithStacks,
        ]
        let code: RequestCode = call.kind == .consume ? .consumeMessageDirectly : .getConsumerRunningInfo
        guard let opaque = session.ask(code, fields: fields, body: call.message) else {
            return send(
                ConsumerAnswer(.serviceNotAvailable, remark: "the consumer is not reading from its connection"),
                for: ticket)
        }
        questions[Question(session: session.number, opaque: opaque)] = (
            ticket, session.link, node.clock.now + Self.timeout
        )
        turns.request?()
    }

    /// A consumer gets only messages that it could have pulled. Its listener may trust them for that reason.
    private static func refusal(ofMessageIn call: AskConsumerCall, to consumer: Registration) -> ConsumerAnswer? {
        guard let topic = RocketMQTopic(storedName: call.topic),
            topic.group == call.group || consumer.groups[call.group]?.filters[topic.name] != nil
        else { return ConsumerAnswer(.systemError, remark: "the consumer does not subscribe to the message's topic") }
        if consumer.permissions.allow(.read, .group, call.group), consumer.permissions.allow(.read, .topic, call.topic)
        {
            return nil
        }
        return ConsumerAnswer(.noPermission, remark: "the consumer's user may not read the group or the topic")
    }

    /// Takes a client's response. It counts only on the connection that was asked.
    func onResponse(_ response: RemotingCommand, from session: RocketMQSession) {
        let question = Question(session: session.number, opaque: response.opaque)
        guard let ticket = questions.removeValue(forKey: question)?.ticket else { return }
        guard response.responseCode == .success else {
            let remark =
                "the consumer responded with code \(response.code): \(ByteString(response.remark).clipped(to: 1024))"
            return send(ConsumerAnswer(.systemError, remark: remark), for: ticket)
        }
        guard response.body.count <= Self.maximumAnswerBytes else {
            let remark = "the consumer's response exceeds \(Self.maximumAnswerBytes) bytes"
            return send(ConsumerAnswer(.systemError, remark: remark), for: ticket)
        }
        send(ConsumerAnswer(code: .success, content: response.body), for: ticket, charging: session.link.quotaUsage)
    }

    private func send(_ answer: ConsumerAnswer, for ticket: RelayTicket, charging usage: QuotaUsage? = nil) {
        let call = ConsumerAnswerCall(ticket: ticket, answer: answer)
        proxy.call(call, for: usage, deadline: node.clock.now + Self.timeout) { _ in }
    }

    // MARK: Events

    func tick(now: Instant) {
        if calls.isEmpty, questions.isEmpty { return }
        for ticket in calls.filter({ $0.value.expiry <= now }).keys.sorted() {
            let remark = "the consumer did not respond within \(Self.timeout.wholeSeconds) s; it may still do the work"
            calls.removeValue(forKey: ticket)?.respond(.success(ConsumerAnswer(.systemError, remark: remark)))
        }
        for ticket in questions.values.filter({ !$0.link.isOpen }).map(\.ticket).sorted() {
            send(
                ConsumerAnswer(.consumerNotOnline, remark: "the consumer disconnected without responding"), for: ticket)
        }
        questions = questions.filter { $0.value.link.isOpen && $0.value.expiry > now }
    }

    func abandon() {
        calls = [:]
        questions = [:]
    }
}

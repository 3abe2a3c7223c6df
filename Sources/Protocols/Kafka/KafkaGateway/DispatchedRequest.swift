import HoldfastAccess
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode

/// Request that only the leader can execute. It exists while the request waits for a leader or for the leader's
/// response.
final class DispatchedRequest: LeaderRequest {
    let session: KafkaSession
    let header: KafkaRequestHeader
    /// Request frame as received, for forwarding.
    let frame: ByteSlice
    let ticket: ResponseQueue.Ticket
    /// Time by which the client expects a response.
    let deadline: Instant
    /// Time at which the wait for a leader ends.
    let leaderDeadline: Instant
    /// Error for the client if the request is refused: either no leader has executed it, or its result is unknown.
    private(set) var reason = ApiError.notController
    private let execute: (DispatchedRequest) -> Void
    private let refusal: (DispatchedRequest) -> Void

    /// `execute` runs on the leader, and responds at once or later. `refusal` responds with a retriable error if no
    /// leader is available.
    init(
        session: KafkaSession, header: KafkaRequestHeader, frame: ByteSlice, ticket: ResponseQueue.Ticket,
        deadline: Instant, leaderDeadline: Instant, execute: @escaping (DispatchedRequest) -> Void,
        refusal: @escaping (DispatchedRequest) -> Void
    ) {
        self.session = session
        self.header = header
        self.frame = frame
        self.ticket = ticket
        self.deadline = deadline
        self.leaderDeadline = leaderDeadline
        self.execute = execute
        self.refusal = refusal
    }

    var link: ClientLink { session.link }

    func run() {
        session.permissions.beginRequest()
        execute(self)
    }

    func refuse(_ reason: LeaderUnavailableReason) {
        self.reason = reason == .unanswered ? .unanswered : .notController
        refusal(self)
    }

    /// Refuses a request whose response has no error after which clients ask another node.
    func closeConnection() { link.close(reason: "no leader has responded to \(header.apiKey)") }

    func respond(_ body: some KafkaResponseBody) { session.fill(ticket, header, body) }

    /// Passes on the leader's response frame. An empty frame means that the leader would have closed the connection.
    func respond(relayed reply: ByteSlice) {
        // A response frame begins with 4 bytes of length and 4 bytes of correlation id.
        guard reply.count >= 8 else { return link.close(reason: "the leader refused a forwarded \(header.apiKey)") }
        session.fill(ticket, [.memory(reply)])
    }
}

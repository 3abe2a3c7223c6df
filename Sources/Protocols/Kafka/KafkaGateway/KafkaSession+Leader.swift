import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastOperations

extension KafkaSession {
    /// Maximum timeout that a request may set. A longer one is shortened to this.
    private static let maximumTimeoutMilliseconds = 120_000

    /// Time for which any request may have waited at this node. A client that sets no timeout still waits a while.
    private static let minimumPatience = Duration.seconds(2)

    /// Assumed size of a response that is built only after a wait, in bytes. It counts towards the connection's memory
    /// limit, so that a client cannot have thousands of large responses pending.
    static let expectedBytes = 1 << 20

    /// Runs a request on the leader, and forwards it if another node leads.
    /// - `timeoutMs`: timeout in the request; nil if the request has none.
    /// - `bytes`: approximate size of the response.
    /// - `isRead`: whether the request changes nothing, so that it does no harm after its timeout.
    /// - `execute` runs if this node leads. `refusal` runs if no leader responds in time.
    func runOnLeader(
        _ header: KafkaRequestHeader, frame: ByteSlice, timeoutMs: Int32?, expecting bytes: Int = 0,
        isRead: Bool = false,
        execute: @escaping (DispatchedRequest) -> Void, refusal: @escaping (DispatchedRequest) -> Void
    ) {
        let settings = gateway.hub.settings
        let requested = timeoutMs.map { min(max(Int($0), 1), Self.maximumTimeoutMilliseconds) }
        let timeout = requested ?? settings.commandTimeoutMilliseconds
        let now = gateway.hub.now
        let call = DispatchedRequest(
            session: self, header: header, frame: frame, ticket: reserve(holding: frame.count + bytes),
            deadline: now + .milliseconds(timeout),
            leaderDeadline: now + .milliseconds(min(settings.leaderWaitMilliseconds, timeout)),
            execute: execute, refusal: refusal)
        // The client of an old request may have retried it at another node, and may have made further changes.
        if isRead || link.delay < max(.milliseconds(timeout), Self.minimumPatience) {
            return gateway.hub.forwarder.dispatch(call)
        }
        gateway.hub.countLateRequest()
        call.refuse(.noLeader)
    }

    /// Runs a read request on the leader, so that a client also sees changes that it has made through other nodes. If
    /// there is no leader in time, the connection closes.
    func respondFromLeader(
        _ header: KafkaRequestHeader, frame: ByteSlice,
        _ makeResponse: @escaping (KafkaSession) -> some KafkaResponseBody
    ) {
        runOnLeader(
            header, frame: frame, timeoutMs: nil, expecting: Self.expectedBytes, isRead: true,
            execute: { call in call.session.scans.whenFree(call.link) { call.respond(makeResponse(call.session)) } },
            refusal: { $0.closeConnection() })
    }

    /// Logs and proposes `commands`. `completion` gets their outcomes at about the deadline of `call`, or earlier.
    func submit(
        _ commands: [Command], for call: DispatchedRequest, completion: @escaping ([CommandBatch.Outcome]) -> Void
    ) {
        gateway.hub.proposer.submitInParts(
            commands, for: permissions, deadline: call.deadline, willPropose: audit, completion: completion)
    }
}

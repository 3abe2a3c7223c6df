import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaWire
import HoldfastNode

/// Member of a `ClassicGroup`, with its session and its pending requests.
final class ClassicMember {
    private(set) var id: ByteString
    let instance: ByteString?
    private(set) var clientID: ByteString
    private(set) var clientHost: ByteString
    private(set) var rebalanceMilliseconds: Int32
    private(set) var sessionMilliseconds: Int32
    /// Protocols that the member supports; it prefers the first.
    private(set) var protocols: [JoinGroupRequest.GroupProtocol]
    var assignment: ByteSlice
    var memory: Reservation?
    /// Time when the member's session expires.
    private(set) var deadline = Instant.zero
    /// Callback for the member's pending JoinGroup request, called when the next generation begins; nil if none waits.
    private(set) var join: ((JoinGroupResponse) -> Void)?
    /// Callback for the member's pending SyncGroup request, called when the assignment is stored; nil if none waits.
    private(set) var sync: ((SyncGroupResponse) -> Void)?
    /// Whether the member has asked for the assignment of this generation.
    private(set) var hasSynced = false
    /// False for a member from the log, until it sends a request.
    private(set) var hasMadeContact = true

    init(_ request: JoinGroupRequest, id: ByteString, client: GroupClient, now: Instant) {
        self.id = id
        instance = request.groupInstanceId
        clientID = client.id
        clientHost = client.host
        rebalanceMilliseconds = 0
        sessionMilliseconds = 0
        protocols = []
        assignment = .empty
        memory = client.memory
        update(request, now: now)
    }

    convenience init(stored: GroupMember, protocolName: ByteString, now: Instant) {
        self.init(stored: stored, protocols: [.init(name: protocolName, metadata: stored.subscription)], now: now)
    }

    init(stored: GroupMember, protocols: [JoinGroupRequest.GroupProtocol], now: Instant) {
        id = stored.id
        instance = stored.instance
        clientID = stored.clientID
        clientHost = stored.clientHost
        rebalanceMilliseconds = stored.rebalanceTimeoutMilliseconds
        sessionMilliseconds = stored.sessionTimeoutMilliseconds
        self.protocols = protocols
        assignment = stored.assignment
        hasSynced = true
        touch(now)
        hasMadeContact = false
    }

    var rebalanceTimeout: Duration { .milliseconds(max(rebalanceMilliseconds, 0)) }

    /// Restarts the session timeout.
    func touch(_ now: Instant) {
        deadline = now + .milliseconds(max(sessionMilliseconds, 0))
        hasMadeContact = true
    }

    /// Whether the session has expired. It does not expire while a request of the member waits for its response.
    func isExpired(_ now: Instant) -> Bool { deadline <= now && join == nil && sync == nil }

    func update(_ request: JoinGroupRequest, now: Instant) {
        sessionMilliseconds = request.sessionTimeoutMs
        rebalanceMilliseconds = request.rebalanceTimeoutMs < 0 ? request.sessionTimeoutMs : request.rebalanceTimeoutMs
        byteCount = Self.byteCount(of: request, GroupClient(id: clientID, host: clientHost))
        // Copy the metadata: a slice would keep the whole request in memory for as long as the member exists.
        protocols = request.protocols.map { .init(name: $0.name, metadata: $0.metadata.detached()) }
        touch(now)
    }

    /// Gives this static member a new id after its client has restarted. Requests that wait under the old id are
    /// fenced.
    func replace(id: ByteString, client: GroupClient) {
        failRequests(.fencedInstanceId)
        memory = client.memory
        self.id = id
        clientID = client.id
        clientHost = client.host
    }

    func matches(_ others: [JoinGroupRequest.GroupProtocol]) -> Bool { protocols == others }

    func metadata(of protocolName: ByteString?) -> ByteSlice {
        protocols.first { $0.name == protocolName }?.metadata ?? .empty
    }

    func supports(_ protocolName: ByteString) -> Bool { protocols.contains { $0.name == protocolName } }

    /// Stores the callback of a JoinGroup request until the next generation begins. Fails any earlier pending request.
    func awaitJoin(_ reply: @escaping (JoinGroupResponse) -> Void) {
        respondToJoin(JoinGroupResponse.failed(.rebalanceInProgress, memberId: id))
        join = reply
    }

    func awaitSync(_ reply: @escaping (SyncGroupResponse) -> Void) {
        respondToSync(.failed(.rebalanceInProgress))
        sync = reply
        hasSynced = true
    }

    func respondToJoin(_ response: JoinGroupResponse) { takeJoin()?(response) }

    /// Removes `join` and returns it. The caller must respond to the pending request with this closure.
    func takeJoin() -> ((JoinGroupResponse) -> Void)? {
        defer { join = nil }
        return join
    }

    func respondToSync(_ response: SyncGroupResponse) {
        let reply = sync
        sync = nil
        reply?(response)
    }

    func failRequests(_ code: KafkaErrorCode) {
        respondToJoin(.failed(code, memberId: id))
        respondToSync(.failed(code))
    }

    /// Resets the member for a new generation. The session timeout restarts only if the member has rejoined, so that an
    /// absent static member still expires.
    func beginGeneration(now: Instant) {
        hasSynced = false
        assignment = .empty
        if join != nil { touch(now) }
    }

    /// Size of the member's ids and protocols, in bytes; 0 for a member loaded from the log, until it joins again.
    private(set) var byteCount = 0

    /// Size of a joining member, in bytes. The client id and the instance id count twice: the member id repeats them.
    static func byteCount(of request: JoinGroupRequest, _ client: GroupClient) -> Int {
        let names = 2 * client.id.count + 2 * (request.groupInstanceId?.count ?? 0)
        return request.protocols.reduce(names) { $0 + $1.name.count + $1.metadata.count }
    }

    func stored(subscribedBy protocolName: ByteString?, assignment: ByteSlice) -> GroupMember {
        GroupMember(
            id: id, instance: instance, clientID: clientID, clientHost: clientHost,
            rebalanceTimeoutMilliseconds: rebalanceMilliseconds, sessionTimeoutMilliseconds: sessionMilliseconds,
            subscription: metadata(of: protocolName), assignment: assignment)
    }
}

struct GroupClient {
    let id: ByteString
    let host: ByteString
    /// Memory that is reserved for the client as a member of a classic group.
    var memory: Reservation?
}

extension JoinGroupResponse {
    static func failed(_ code: KafkaErrorCode, memberId: ByteString) -> JoinGroupResponse {
        JoinGroupResponse.with {
            $0.errorCode = code
            $0.memberId = memberId
        }
    }
}

extension SyncGroupResponse {
    static func failed(_ code: KafkaErrorCode) -> SyncGroupResponse {
        SyncGroupResponse.with { $0.errorCode = code }
    }
}

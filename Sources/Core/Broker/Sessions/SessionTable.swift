import HoldfastBytes

/// Identifies one client connection that uses queues. Its node chooses a random number. 0 is the operator, who may use
/// all exclusive queues.
package typealias QueueClient = UInt64

/// Replicated state of one client connection. With it, the next leader can tell which operations have taken effect.
/// The client's node numbers the operations, and a leader carries them out in that order.
package struct SessionState: Equatable, Sendable {
    /// Id of the node that has the client's socket.
    package let node: UInt32
    /// Whether the client may have unacked messages, consumers or exclusive queues, so that a new leader waits for it.
    package fileprivate(set) var hasClaims = false
    /// Number of the last publish, transaction, purge or deletion that has taken effect.
    package fileprivate(set) var lastOperation: UInt64 = 0
    /// Outcomes that the node may not have received yet.
    package fileprivate(set) var outcomes: [OperationOutcome] = []

    fileprivate mutating func advance(to number: UInt64, _ new: [OperationOutcome]) {
        lastOperation = max(lastOperation, number)
        for outcome in new { outcomes.add(outcome) }
    }
}

/// Change of a `SessionState`. It is part of the `QueueUpdate` that has the operation's effect.
package struct SessionChange: Equatable, Sendable {
    package enum Kind: Equatable, Sendable {
        /// Adds the session, unless it exists.
        case open(node: UInt32)
        /// Sets `SessionState.hasClaims`.
        case claim
        /// Raises `SessionState.lastOperation`, and adds outcomes.
        case progress(UInt64, [OperationOutcome])
        /// Removes the outcomes of the operations up to this number.
        case forget(through: UInt64)
        /// Removes the session, or its final state.
        case end
        /// Ends the session of an unreachable node, and keeps its final state for that node.
        case expire
    }

    package let client: QueueClient
    package let kind: Kind

    package init(_ client: QueueClient, _ kind: Kind) {
        self.client = client
        self.kind = kind
    }
}

/// Sessions of all nodes.
package struct SessionTable: Sendable {
    /// When `expired` reaches this size, it is emptied. It keeps growing only because of nodes that never return.
    private static var maximumExpired: Int { 50_000 }

    private var states: [QueueClient: SessionState] = [:]
    /// Final states of expired sessions. They tell a returning node which of its publishes are stored.
    private var expired: [QueueClient: SessionState] = [:]
    /// Number of sessions and final states of each node.
    private var countByNode: [UInt32: Int] = [:]

    package var count: Int { states.count }
    /// Ids of all sessions, ascending.
    package var clients: [QueueClient] { states.keys.sorted() }
    package subscript(client: QueueClient) -> SessionState? { states[client] }

    package func hasAny(on node: UInt32) -> Bool { countByNode[node] ?? 0 > 0 }

    package func finalState(of client: QueueClient) -> SessionState? { expired[client] }

    /// Ids of a node's expired sessions, ascending.
    package func expiredClients(on node: UInt32) -> [QueueClient] {
        expired.keys.sorted().filter { expired[$0]?.node == node }
    }

    private mutating func remove(_ client: QueueClient) {
        guard let state = states.removeValue(forKey: client) ?? expired.removeValue(forKey: client) else { return }
        countByNode[state.node]? -= 1
    }

    private mutating func expire(_ client: QueueClient) {
        guard var state = states.removeValue(forKey: client) else { return }
        if expired.count >= Self.maximumExpired { for old in expired.keys.sorted() { remove(old) } }
        state.hasClaims = false
        expired[client] = state
    }

    private mutating func insert(_ state: SessionState, for client: QueueClient) {
        guard states[client] == nil else { return }
        remove(client)
        states[client] = state
        countByNode[state.node, default: 0] += 1
    }

    mutating func apply(_ change: SessionChange) {
        let client = change.client
        switch change.kind {
        case .open(let node): insert(SessionState(node: node), for: client)
        case .claim: states[client]?.hasClaims = true
        case .progress(let number, let outcomes):
            // Mutating through an index works in place. `states[client]?` would move the value out and back.
            if let index = states.index(forKey: client) { states.values[index].advance(to: number, outcomes) }
        case .forget(let number): states[client]?.outcomes.removeAll { $0.numbers.upperBound <= number }
        case .end: remove(client)
        case .expire: expire(client)
        }
    }
}

extension Broker {
    package var sessions: SessionTable { _read { yield state.sessions } }
}

extension SessionTable {
    private enum Status: UInt8, BinaryCodable {
        case withoutClaims, withClaims, expired
    }

    func encode(into snapshot: inout SnapshotWriter) {
        snapshot.writer.write(UInt32(count + expired.count))
        for client in clients + expired.keys.sorted() {
            guard let state = states[client] ?? expired[client] else { continue }
            let status: Status = states[client] == nil ? .expired : state.hasClaims ? .withClaims : .withoutClaims
            snapshot.writer.write(client, state.node, status, state.lastOperation)
            snapshot.list(state.outcomes)
        }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        for _ in 0..<(try reader.uint32()) {
            let client: QueueClient = try reader.read()
            let node = try reader.uint32()
            let status = try Status(from: &reader)
            let state = SessionState(
                node: node, hasClaims: status == .withClaims, lastOperation: try reader.read(),
                outcomes: try reader.read())
            insert(state, for: client)
            if status == .expired { expire(client) }
        }
    }
}

extension SessionChange: BinaryCodable {
    private enum Tag: UInt8, BinaryCodable {
        case open = 1
        case claim, progress, forget, end, expire
    }

    package func encode(into writer: inout ByteWriter) {
        writer.uint64(client)
        switch kind {
        case .open(let node): writer.write(Tag.open, node)
        case .claim: writer.write(Tag.claim)
        case .progress(let number, let outcomes):
            writer.uint8(Tag.progress.rawValue)
            writer.uint64(number)
            outcomes.encode(into: &writer)
        case .forget(let number): writer.write(Tag.forget, number)
        case .end: writer.write(Tag.end)
        case .expire: writer.write(Tag.expire)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        client = try reader.read()
        switch try Tag(from: &reader) {
        case .open: kind = .open(node: try reader.read())
        case .claim: kind = .claim
        case .progress: kind = .progress(try reader.read(), try reader.read())
        case .forget: kind = .forget(through: try reader.read())
        case .end: kind = .end
        case .expire: kind = .expire
        }
    }
}

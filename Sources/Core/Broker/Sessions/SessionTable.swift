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
        case end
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
    private var states: [QueueClient: SessionState] = [:]
    private var countByNode: [UInt32: Int] = [:]

    package var count: Int { states.count }
    /// Ids of all sessions, ascending.
    package var clients: [QueueClient] { states.keys.sorted() }
    package subscript(client: QueueClient) -> SessionState? { states[client] }

    package func hasAny(on node: UInt32) -> Bool { countByNode[node] ?? 0 > 0 }

    private mutating func insert(_ state: SessionState, for client: QueueClient) {
        guard states[client] == nil else { return }
        states[client] = state
        countByNode[state.node, default: 0] += 1
    }

    mutating func apply(_ change: SessionChange) {
        let client = change.client
        switch change.kind {
        case .open(let node): insert(SessionState(node: node), for: client)
        case .claim: states[client]?.hasClaims = true
        case .progress(let number, let outcomes):
            // An index changes the state in its place. An optional chain would move it out and back.
            if let index = states.index(forKey: client) { states.values[index].advance(to: number, outcomes) }
        case .forget(let number): states[client]?.outcomes.removeAll { $0.numbers.upperBound <= number }
        case .end: if let state = states.removeValue(forKey: client) { countByNode[state.node]? -= 1 }
        }
    }
}

extension Broker {
    package var sessions: SessionTable { _read { yield state.sessions } }
}

extension SessionTable {
    func encode(into snapshot: inout SnapshotWriter) {
        snapshot.writer.write(UInt32(count))
        for client in clients {
            guard let state = states[client] else { continue }
            snapshot.writer.write(client, state.node, state.hasClaims, state.lastOperation)
            snapshot.list(state.outcomes)
        }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        for _ in 0..<(try reader.uint32()) {
            let client: QueueClient = try reader.read()
            let state = SessionState(
                node: try reader.read(), hasClaims: try reader.read(), lastOperation: try reader.read(),
                outcomes: try reader.read())
            insert(state, for: client)
        }
    }
}

extension SessionChange: BinaryCodable {
    private enum Tag: UInt8, BinaryCodable {
        case open = 1
        case claim, progress, forget, end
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
        }
    }
}

import HoldfastBytes
import HoldfastNode

/// Client of this node whose session runs on the leader. If another node leads, a `RelayStream` carries the bytes.
final class ProxiedClient: ClientInput, RelayEndpoint {
    private enum State {
        case waiting
        /// A stream to the leader is being opened. No bytes are sent yet, so another leader can still serve the client.
        case opening(RelayStream)
        case relayed(RelayStream)
        case local(ClientLink)
        case ended
    }

    /// Maximum wait for a leader.
    private static let leaderTimeout = Duration.seconds(5)
    /// Time that a deposed leader has to close the stream itself, with an error message in the client's protocol.
    private static let gracePeriod = Duration.milliseconds(200)

    private unowned let relay: Relay
    private unowned let gateway: any Gateway
    private let listener: ClientListener
    private let user: String?
    private let host: String
    /// Client's connection; nil when the client is gone, or when a local session has taken it over.
    private var connection: (any ClientConnection)?
    private var state = State.waiting
    /// Bytes that the client has sent before a leader served it.
    private var pendingInput: [ByteSlice] = []
    private var isReading = true
    /// Time when the wait for a leader ends.
    let deadline: Instant
    /// Time since which the stream's peer is no longer the leader; nil while the peer leads.
    private var replacedSince: Instant?

    init(
        _ connection: any ClientConnection, by listener: ClientListener, of gateway: any Gateway, user: String?,
        relay: Relay
    ) {
        self.connection = connection
        self.listener = listener
        self.gateway = gateway
        self.user = user
        self.relay = relay
        host = connection.clientHost
        deadline = relay.hub.now + Self.leaderTimeout
    }

    var isWaiting: Bool { if case .waiting = state { true } else { false } }

    // MARK: Finding the leader

    func openLocally() {
        guard let connection else { return end() }
        setReading(true)
        let link = relay.hub.open(connection, by: listener, of: gateway, user: user)
        (state, self.connection) = (.local(link), nil)
        for bytes in takePendingInput() { link.receive(bytes) }
    }

    func openStream(over link: RelayLink, number: UInt64) {
        let term = relay.hub.replica.term
        state = .opening(RelayStream(number: number, term: term, credit: 0, on: link, end: self))
        replacedSince = nil
        let identity = RelayedIdentity(
            protocolID: gateway.protocolID, host: host, listener: listener.name, usesTLS: listener.usesTLS,
            needsLogin: listener.needsLogin, user: user)
        link.send(.open(stream: number, term: term, identity))
    }

    func timeOut() {
        connection?.close(reason: "no leader for \(Self.leaderTimeout.wholeSeconds) s")
        end()
    }

    private func takePendingInput() -> [ByteSlice] {
        defer { pendingInput = [] }
        return pendingInput
    }

    private func setReading(_ enabled: Bool) {
        guard enabled != isReading else { return }
        isReading = enabled
        connection?.setReading(enabled)
    }

    private func end() { (state, connection, pendingInput) = (.ended, nil, []) }

    // MARK: ClientInput

    func receive(_ bytes: ByteSlice) {
        switch state {
        case .waiting, .opening:
            pendingInput.append(bytes)
            setReading(false)
        case .relayed(let stream): send([bytes], over: stream)
        case .local(let link): link.receive(bytes)
        case .ended: break
        }
    }

    private func send(_ pieces: [ByteSlice], over stream: RelayStream) {
        stream.send(pieces)
        setReading(stream.queuedBytes == 0)
    }

    func drained() {
        switch state {
        case .relayed(let stream): stream.release(keeping: connection?.queuedBytes ?? 0)
        case .local(let link): link.drained()
        case .waiting, .opening, .ended: break
        }
    }

    func connectionEnded() {
        connection = nil
        let reason = "the client has closed"
        switch state {
        case .relayed(let stream):
            // Discard the leader's bytes from now on, but grant credit: the leader may not read until it has sent all.
            stream.release(keeping: 0)
            return stream.close(reason: reason, deadline: relay.hub.now + Relay.lingerTime)
        case .opening(let stream): stream.abort(reason: reason)
        case .local(let link): link.connectionEnded()
        case .waiting, .ended: break
        }
        end()
    }

    // MARK: RelayEndpoint

    func onBytes(_ bytes: ByteSlice) {
        // Copy the bytes: a slice would keep the link's whole receive buffer in memory while the client does not read.
        connection?.send([.memory(bytes.detached())])
        drained()
    }

    func onCredit() {
        guard case .opening(let stream) = state else { return }
        state = .relayed(stream)
        send(takePendingInput(), over: stream)
    }

    func onSent() { setReading(true) }

    func onClosed(isAbort: Bool, reason: String) {
        if case .opening = state {
            state = .waiting
            return relay.keepWaiting(self)
        }
        if isAbort { connection?.abort(reason: reason) } else { connection?.close(reason: reason) }
        end()
    }

    func onFinished() { end() }

    var needsTick: Bool {
        guard case .relayed(let stream) = state else { return true }
        return replacedSince != nil || !relay.isConnectedToLeader(stream)
    }

    func tick(now: Instant) {
        switch state {
        case .opening(let stream):
            if deadline <= now || !relay.isConnectedToLeader(stream) { stream.fail("the leader has not answered") }
        case .relayed(let stream):
            replacedSince = relay.isConnectedToLeader(stream) ? nil : replacedSince ?? now
            if let replacedSince, now - replacedSince >= Self.gracePeriod { stream.fail(Relay.leaderChanged) }
        case .waiting, .local, .ended: break
        }
    }
}

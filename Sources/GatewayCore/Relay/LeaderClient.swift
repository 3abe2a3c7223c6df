import HoldfastBytes
import HoldfastNode

/// Client of this node whose session runs on the leader: on this node, or behind a `RelayStream`.
final class LeaderClient: ClientInput, RelayEnd {
    private enum State {
        case waiting
        /// The leader is asked. No bytes are sent yet, so another leader can still serve the client.
        case asking(RelayStream)
        case relayed(RelayStream)
        case local(ClientLink)
        case ended
    }

    /// Longest wait for a leader.
    private static let patience = Duration.seconds(5)
    /// Time that a replaced leader has to close the stream itself, with a last word in the client's protocol.
    private static let farewellTime = Duration.milliseconds(200)

    private unowned let relay: Relay
    private unowned let gateway: any Gateway
    private let listener: ClientListener
    private let user: String?
    private let host: String
    /// Nil when the client is gone, or when a link on this node has taken the connection over.
    private var connection: (any ClientConnection)?
    private var state = State.waiting
    /// Bytes that the client has sent before a leader served it.
    private var early: [ByteSlice] = []
    private var isReading = true
    /// Time when the wait for a leader ends.
    let deadline: Instant
    /// Time since which the other side of the stream is not the leader; nil while it is.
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
        deadline = relay.hub.now + Self.patience
    }

    var isWaiting: Bool { if case .waiting = state { true } else { false } }

    // MARK: Finding the leader

    func openHere() {
        guard let connection else { return end() }
        setReading(true)
        let link = relay.hub.open(connection, by: listener, of: gateway, user: user)
        (state, self.connection) = (.local(link), nil)
        for bytes in takeEarly() { link.receive(bytes) }
    }

    func ask(over link: RelayLink, number: UInt64) {
        let term = relay.hub.replica.term
        state = .asking(RelayStream(number: number, term: term, credit: 0, on: link, end: self))
        replacedSince = nil
        let identity = RelayedIdentity(
            channel: gateway.channel, host: host, listener: listener.name, usesTLS: listener.usesTLS,
            needsLogin: listener.needsLogin, user: user)
        link.send(.open(stream: number, term: term, identity))
    }

    func giveUp() {
        connection?.close(reason: "no leader for \(Self.patience.wholeSeconds) s")
        end()
    }

    private func takeEarly() -> [ByteSlice] {
        defer { early = [] }
        return early
    }

    private func setReading(_ enabled: Bool) {
        guard enabled != isReading else { return }
        isReading = enabled
        connection?.setReading(enabled)
    }

    private func end() { (state, connection, early) = (.ended, nil, []) }

    // MARK: ClientInput

    func receive(_ bytes: ByteSlice) {
        switch state {
        case .waiting, .asking:
            early.append(bytes)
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
        case .waiting, .asking, .ended: break
        }
    }

    func connectionEnded() {
        connection = nil
        let reason = "the client has closed"
        switch state {
        case .relayed(let stream):
            // The leader may read on only after it has sent more, so its bytes are dropped from now on.
            stream.release(keeping: 0)
            return stream.close(reason: reason, deadline: relay.hub.now + Relay.lingerTime)
        case .asking(let stream): stream.abort(reason: reason)
        case .local(let link): link.connectionEnded()
        case .waiting, .ended: break
        }
        end()
    }

    // MARK: RelayEnd

    func onBytes(_ bytes: ByteSlice) {
        // A slice would keep the link's whole receive buffer in memory while the client does not read.
        connection?.send([.memory(bytes.detached())])
        drained()
    }

    func onCredit() {
        guard case .asking(let stream) = state else { return }
        state = .relayed(stream)
        send(takeEarly(), over: stream)
    }

    func onSent() { setReading(true) }

    func onClosed(isAbort: Bool, reason: String) {
        if case .asking = state {
            state = .waiting
            return relay.keepWaiting(self)
        }
        if isAbort { connection?.abort(reason: reason) } else { connection?.close(reason: reason) }
        end()
    }

    func onFinished() { end() }

    var needsTick: Bool {
        guard case .relayed(let stream) = state else { return true }
        return replacedSince != nil || !relay.leadsToLeader(stream)
    }

    func tick(now: Instant) {
        switch state {
        case .asking(let stream):
            if deadline <= now || !relay.leadsToLeader(stream) { stream.fail("the leader has not answered") }
        case .relayed(let stream):
            replacedSince = relay.leadsToLeader(stream) ? nil : replacedSince ?? now
            if let replacedSince, now - replacedSince >= Self.farewellTime { stream.fail(Relay.leaderChanged) }
        case .waiting, .local, .ended: break
        }
    }
}

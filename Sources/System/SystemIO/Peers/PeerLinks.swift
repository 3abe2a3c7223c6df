import Glibc
import HoldfastBytes
import HoldfastCSystem
import HoldfastPorts

/// TCP connections (links) to the other nodes of a cluster, on a separate port. For the event-loop thread only.
///
/// In each pair of nodes, the node with the lower id connects. The node with the higher id connects only after a long
/// time without a link, and once after the loss of a link, to learn whether the peer's process has exited. A new link
/// replaces an older link, unless that leads to another process which still answers. A connection becomes a link only
/// after both sides have proved that they know the cluster key; until then it delivers and replaces nothing.
///
/// A non-member is a node that was removed from the cluster or has not joined yet. It may connect to this node to learn
/// that it is not a member. This node never connects to a non-member.
package final class PeerLinks: Transport {
    package var deliver: ((TransportEvent) -> Void)?
    /// Called for each problem with a link. The problem is also logged.
    package var report: ((PeerReport) -> Void)?
    /// Returns the response to a frame from an authenticated node that has an empty data directory, and is looking for
    /// a cluster; nil to send none.
    package var onInquiry: ((ByteSlice, NodeID) -> ByteSlice?)?

    let loop: EventLoop
    let settings: PeerLinksSettings
    let processID = SystemEntropy().bytes(PeerHandshake.processIDSize)
    private let logger: LineLogger?
    private let resolver: NameResolver
    private let entropy = SystemEntropy()
    private let tls: PeerTLS?
    private let acceptor: Acceptor
    /// Accepted connections that have not authenticated yet, each as a closure that closes it.
    private var unauthenticated: FairConnectionLimiter<(_ reason: String) -> Void>
    private(set) var links: [NodeID: PeerLink] = [:]
    private var refusals = RefusalLogFilter()
    private var isShutDown = false
    /// End of the *probation*: the first seconds, in which this process may turn out to be a clone of a running node (a
    /// second process with the same node id). Probation ends early once all peers have accepted this process. If a peer
    /// refuses it as a second process meanwhile, probation lasts until all peers have accepted it.
    private var probationEnd: Instant
    /// Peers whose frames this node drops, as a broken network would. Only `setCuts` changes it.
    package private(set) var cuts: Set<NodeID> = []

    /// Starts listening. Call `setPeers` to connect to other nodes.
    package init(
        loop: EventLoop, settings: PeerLinksSettings, tls: PeerTLS? = nil, logger: LineLogger? = nil
    ) throws(SystemError) {
        self.loop = loop
        self.settings = settings
        self.logger = logger
        resolver = NameResolver(loop: loop)
        self.tls = tls
        probationEnd = loop.now + Self.probation
        unauthenticated = FairConnectionLimiter(limit: settings.maximumUnauthenticated)
        acceptor = try Acceptor(loop: loop, host: settings.listenHost, port: settings.listenPort)
        acceptor.onAccept = { [weak self] descriptor, address in
            guard let self else {
                _ = holdfast_close(descriptor)
                return
            }
            accept(descriptor, from: address.description)
        }
        acceptor.onFailure = { [weak self] error in
            self?.logger?.warning("cannot accept peers", ["reason": error])
        }
        scheduleActivityCheck()
    }

    package var port: UInt16 { acceptor.port }

    /// Number of incoming connections that were refused.
    package var refusedConnections: UInt64 { refusals.count }

    /// Peers whose link is up, in ascending order.
    package var connectedPeers: [NodeID] { links.values.filter { $0.session != nil }.map(\.id).sorted() }

    /// Sets the nodes to connect to; this node itself is ignored. Open links stay open, even to nodes that are no
    /// longer in `addresses`. A changed address is used for the next attempt to connect.
    package func setPeers(_ addresses: [PeerAddress]) {
        let wanted = addresses.filter { $0.id != settings.localID }
        for link in links.values where !wanted.contains(where: { $0.id == link.id }) { exclude(link) }
        for address in wanted {
            let link = links[address.id] ?? PeerLink(address.id, nil)
            let isNew = link.address == nil
            links[address.id] = link
            link.address = address
            guard isNew, link.session == nil else { continue }
            if dials(link) { dial(link) } else { retryLater(link) }
        }
    }

    /// Connects at once to the peers that would normally connect to this node, so that a new process learns early which
    /// of them are running.
    package func probePeers() {
        for link in links.values where !dials(link) { dial(link) }
    }

    package func shutDown() {
        isShutDown = true
        for link in links.values { drop(link) }
        acceptor.close()
        for close in unauthenticated.items() { close("shutting down") }
    }

    // MARK: Transport

    @discardableResult
    package func send(_ pieces: [ByteSlice], to peer: NodeID, in lane: PeerLane = .control) -> Bool {
        guard let link = links[peer], let session = link.session, session.connection.isOpen else { return false }
        var total = 0
        for piece in pieces { total += piece.count }
        guard total > 0 && total <= settings.maximumFrame else { fatalError("peer frame of \(total) bytes") }
        if session.queuedBytes > settings.queueLimit - total {
            session.connection.close(.closedLocally("peer too slow: more than \(settings.queueLimit) bytes queued"))
            return false
        }
        session.send(pieces, size: total, in: lane)
        return true
    }

    package func hasCapacity(for bytes: Int, to peer: NodeID) -> Bool {
        guard let session = links[peer]?.session else { return false }
        // A frame has other fields besides the forwarded request or reply. Leave 1024 bytes for them.
        return bytes < settings.maximumFrame - 1024 && session.queuedBytes + bytes <= settings.queueLimit / 2
    }

    package func queuedBytes(to peer: NodeID, in lane: PeerLane) -> Int {
        links[peer]?.session?.scheduler.queuedBytes(in: lane) ?? 0
    }

    /// Length prefix of a frame.
    static func prefix(_ count: Int) -> ByteSlice {
        var writer = ByteWriter(capacity: 4)
        writer.int32(Int32(count))
        return writer.finish()
    }
}

// MARK: - Silent and cut links

extension PeerLinks {
    /// Whether this node has received something from `peer` in the last two seconds, over a link that is not cut.
    package func canReach(_ peer: NodeID) -> Bool { links[peer]?.session?.isReachable == true && !cuts.contains(peer) }

    /// Drops all frames of `peers` from now on, and of no others. The senders notice nothing.
    package func setCuts(_ peers: Set<NodeID>) {
        let added = peers.subtracting(cuts)
        let healed = cuts.subtracting(peers)
        cuts = peers
        for peer in added.sorted() { logger?.warning("link cut: the frames of this peer are dropped", ["peer": peer]) }
        for peer in healed.sorted() {
            logger?.info("link healed", ["peer": peer])
            // A connection must not continue after a gap in its frames.
            links[peer]?.session?.connection.close(.closedLocally("frames were dropped while the link was cut"))
        }
    }

    private func scheduleActivityCheck() {
        loop.schedule(after: LinkActivity.checkInterval) { [weak self] in
            guard let self, !isShutDown else { return }
            for link in links.values {
                link.session?.checkActivity()
                link.detectClone()
            }
            scheduleActivityCheck()
        }
    }
}

// MARK: - Change of the cluster key

extension PeerLinks {
    package var keys: KeyRing? { settings.keys }

    /// Peers that have proved only a key that this node no longer accepts. Each needs a call of `confirmRotation`.
    package var peersWithRemovedKey: [NodeID] {
        links.values.filter { $0.session?.authentication.isKeyRemoved == true }.map(\.id)
    }

    /// Proof of the current key, for the call of `confirmRotation` on `peer`; nil without a link.
    package func proof(for peer: NodeID) -> String? { links[peer]?.session?.authentication.rotationProof }

    /// Closes a link that was opened with a removed key, unless `proof` shows that the peer has an accepted one.
    package func confirmRotation(_ peer: NodeID, proof: String) {
        guard let session = links[peer]?.session else { return }
        session.authentication.confirmRotation(peer, proof: proof)
        guard session.authentication.isKeyRemoved else { return }
        session.connection.close(.closedLocally("node \(peer) has not proved that it has the new cluster key"))
    }
}

// MARK: - New connections

extension PeerLinks {
    private struct SessionError: Error, CustomStringConvertible {
        let description: String
    }

    private var connectionSettings: ConnectionSettings {
        var connection = ConnectionSettings(receive: .frames(maximum: PeerHandshake.maximumFrame))
        connection.isPeer = true
        connection.receiveBuffer = 256 * 1024
        connection.readBudget = 4 << 20
        return connection
    }

    private func accept(_ descriptor: Int32, from address: String) {
        let id = loop.newConnectionID()
        if let tls { addUnauthenticated(id, from: address) { tls.cancel(id, $0) } }
        openSession(id, descriptor, address, to: nil) { [self] result in
            unauthenticated.remove(id)
            switch result {
            case .failure(let reason): reportIncoming(address, "\(reason)")
            case .success(let session):
                addUnauthenticated(id, from: address) { session.connection.close(.closedLocally($0)) }
            }
        }
    }

    private func addUnauthenticated(_ id: UInt64, from address: String, close: @escaping (_ reason: String) -> Void) {
        let closeEvicted = unauthenticated.add(close, id: id, host: withoutPort(address))
        closeEvicted?("more than \(settings.maximumUnauthenticated) connections have not completed the handshake")
    }

    /// Takes over a connected socket and calls `done` once: immediately, or after the TLS handshake.
    private func openSession(
        _ id: UInt64, _ descriptor: Int32, _ address: String, to peer: NodeID?,
        _ done: @escaping (Result<PeerSession, SessionError>) -> Void
    ) {
        func open(_ stream: TLSStream?) {
            do throws(SystemError) {
                let connection = try Connection(
                    loop: loop, descriptor: descriptor, tls: stream, id: id, peer: address,
                    settings: connectionSettings, files: nil)
                done(.success(PeerSession(connection, to: peer, certifiedName: stream?.peerCommonName, self)))
            } catch {
                done(.failure(SessionError(description: error.description)))
            }
        }
        enableDeadPeerDetection(descriptor)
        enableFastRetransmission(descriptor)
        selectCongestionControl(descriptor)
        guard let tls else { return open(nil) }
        let deadline = loop.schedule(after: settings.handshakeTimeout) {
            tls.cancel(id, "handshake timed out")
        }
        tls.begin(id, descriptor, isDialled: peer != nil) { [loop] outcome in
            loop.cancel(deadline)
            switch outcome {
            case .open(let stream): open(stream)
            case .failed(let reason): done(.failure(SessionError(description: reason)))
            }
        }
    }
}

// MARK: - Dialling

extension PeerLinks {
    private func dials(_ link: PeerLink) -> Bool {
        settings.localID < link.id || settings.clusterID == PeerLinksSettings.noCluster
    }

    private func dial(_ link: PeerLink) {
        guard let address = link.address, link.session == nil else { return }
        if yieldsLink(to: link.id) { return retryLater(link) }
        link.attempt += 1
        let attempt = link.attempt
        resolver.resolve(host: address.host, port: address.port) { [weak self] result in
            guard let self, link.attempt == attempt, !isShutDown else { return }
            do throws(SystemError) {
                try connect(link, to: try result.get())
            } catch {
                dialFailed(link, error)
            }
        }
    }

    private func connect(_ link: PeerLink, to address: SocketAddress) throws(SystemError) {
        guard settings.keys != nil || address.isLoopback else {
            return dialFailed(link, "this node has no cluster key, so it does not connect to \(address)")
        }
        link.dialer = try Dialer(loop: loop, to: address, within: settings.handshakeTimeout) { [weak self] result in
            guard let self else {
                if case .success(let descriptor) = result { holdfast_close(descriptor) }
                return
            }
            link.dialer = nil
            do throws(SystemError) {
                startHandshake(link, try result.get(), address)
            } catch {
                dialFailed(link, error)
            }
        }
    }

    private func startHandshake(_ link: PeerLink, _ descriptor: Int32, _ address: SocketAddress) {
        let attempt = link.attempt
        openSession(loop.newConnectionID(), descriptor, address.description, to: link.id) { [self] result in
            switch result {
            case .failure(let reason): if link.attempt == attempt { dialFailed(link, "\(reason)") }
            case .success(let session):
                guard link.attempt == attempt else { return session.connection.close() }
                link.handshake = session
                session.call(link.id)
            }
        }
    }

    /// Enables TCP keepalive and a send timeout, to detect a dead peer in seconds instead of a quarter of an hour.
    private func enableDeadPeerDetection(_ descriptor: Int32) {
        let result = holdfast_set_dead_peer_detection(
            descriptor, settings.keepaliveSeconds, settings.unacknowledgedMilliseconds)
        if result < 0 {
            logger?.debug("no dead-peer detection", ["reason": systemErrorText(-result)])
        }
    }

    /// Shortens the pause after a lost packet. A full link loses packets, and with Linux's default, two losses in a row
    /// stop a link for longer than an election timeout.
    private func enableFastRetransmission(_ descriptor: Int32) {
        let result = holdfast_set_fast_retransmission(descriptor, Int32(settings.retransmissionTime.wholeMicroseconds))
        if result < 0 { logMissingOption("fast retransmission", errno: -result) }
    }

    /// Keeps a leader's links from starving each other. BBR does not slow down when the machine's own queue drops
    /// packets, so one of several links can be without any packet for seconds.
    private func selectCongestionControl(_ descriptor: Int32) {
        let result = holdfast_set_loss_based_congestion_control(descriptor)
        if result < 0 { logMissingOption("congestion control", errno: -result) }
    }

    func logMissingOption(_ name: String, errno: Int32) {
        logger?.debug(
            "the kernel does not support a socket option", ["option": name, "reason": systemErrorText(errno)])
    }

    private func dialFailed(_ link: PeerLink, _ error: SystemError) {
        if error.errno == ECONNREFUSED, link.session == nil { received(.stopped(link.id), from: link.id) }
        dialFailed(link, error.description)
    }

    private func dialFailed(_ link: PeerLink, _ reason: String) {
        reportOnce(.dialFailed(link.id, reason: reason), about: link)
        link.failures += 1
        link.prefersOtherProcess = false
        retryLater(link)
    }

    private func retryLater(_ link: PeerLink, afterLoss: Bool = false) {
        if afterLoss, !dials(link), let timer = link.retryTimer.take() { loop.cancel(timer) }
        guard !isShutDown, links[link.id] === link, link.address != nil, link.retryTimer == nil else { return }
        var delay = settings.minimumBackoff
        for _ in 0..<min(link.failures, 32) where delay < settings.maximumBackoff { delay = delay * 2 }
        delay = max(min(delay, settings.maximumBackoff), .nanoseconds(2))
        if !dials(link), !link.prefersOtherProcess { delay = settings.reverseDialDelay }
        if !dials(link), afterLoss { delay = min(delay, settings.probeDelay) }
        // Add jitter, so that nodes that lost their links together do not all reconnect at the same time.
        let jittered = delay / 2 + .nanoseconds(entropy.next() % UInt64((delay / 2).wholeNanoseconds))
        link.retryTimer = loop.schedule(after: jittered) { [weak self] in
            link.retryTimer = nil
            self?.dial(link)
        }
    }

    /// Stops connecting to a node that is no longer a peer. An open link stays open, so that the removed node can be
    /// told of its removal.
    private func exclude(_ link: PeerLink) {
        link.address = nil
        link.attempt += 1
        if let timer = link.retryTimer { loop.cancel(timer) }
        link.retryTimer = nil
        link.dialer?.cancel()
        link.dialer = nil
        if link.session == nil { drop(link) }
    }

    private func drop(_ link: PeerLink) {
        links[link.id] = nil
        link.attempt += 1
        if let timer = link.retryTimer { loop.cancel(timer) }
        link.retryTimer = nil
        link.dialer?.cancel()
        link.dialer = nil
        link.handshake?.connection.close(.closedLocally("no longer a peer"))
        link.handshake = nil
        guard let session = link.session else { return }
        link.session = nil
        session.connection.close(.closedLocally("no longer a peer"))
        deliver?(.disconnected(link.id))
    }
}

// MARK: - Sessions

extension PeerLinks {
    /// Time for which `secondProcesses` lists a refused process. If it still runs, it dials several times in this time.
    private static let secondProcessMemory = Duration.seconds(15)
    private static let probation = Duration.seconds(5)
    private static let secondProcessPrefix = "another process is running as node"
    private static let yieldReason = "this process may be a clone: a third node has a link to another one with its id"

    /// Whether this process, which is still on probation, must not have a link to `peer`. Example: node 2 has refused
    /// this process because it has a link to another process with id 1. This one then stays away from node 3, too.
    /// Otherwise each of the two processes could form a majority, one with node 2 and one with node 3.
    private func yieldsLink(to peer: NodeID) -> Bool {
        loop.now < probationEnd && links[peer]?.prefersOtherProcess != true
            && links.values.contains(where: \.prefersOtherProcess)
    }

    /// Peers whose identity a second process has recently claimed, each with the host of that process; ascending.
    package var secondProcesses: [(node: NodeID, host: String)] {
        links.values.sorted { $0.id < $1.id }.compactMap { link in
            guard let second = link.secondProcess, link.session?.isReachable == true else { return nil }
            return loop.now - second.refusedAt < Self.secondProcessMemory ? (link.id, second.host) : nil
        }
    }

    /// Reason to refuse `session`, if another process answers as `peer`. A peer that has rebooted or moved is accepted
    /// as soon as its old link has been silent for two seconds.
    func refuseSecondProcess(_ session: PeerSession, as peer: NodeID) -> String? {
        if yieldsLink(to: peer) { return Self.yieldReason }
        guard let link = links[peer], let first = link.session, first.isReachable, !link.leadsToClone,
            first.authentication.processID != session.authentication.processID
        else { return nil }
        link.detectClone()
        link.secondProcess = PeerLink.SecondProcess(
            id: session.authentication.processID, host: withoutPort(session.connection.peer), refusedAt: loop.now,
            receivedBytes: first.connection.bytesReceived)
        return "\(Self.secondProcessPrefix) \(peer), at \(withoutPort(first.connection.peer)); stop one of them"
    }

    /// Reason to refuse a node that has connected and authenticated; nil if it is accepted.
    func reasonToRefuse(_ peer: NodeID) -> String? {
        guard let link = links[peer], link.address != nil else {
            let nonMembers = links.values.count { $0.address == nil }
            return nonMembers < settings.maximumNonMembers ? nil : "too many nodes that are not peers of this one"
        }
        // Accept a peer that this node cannot reach: the peer may have a new address, and announce it over this link.
        guard dials(link), link.failures == 0, !link.leadsToClone else { return nil }
        return PeerHandshake.duplicate(openedBy: settings.localID)
    }

    func received(_ event: TransportEvent, from peer: NodeID) {
        if cuts.isEmpty || !cuts.contains(peer) { deliver?(event) }
    }

    func sessionUp(_ session: PeerSession, _ peer: NodeID) {
        guard !isShutDown else { return session.connection.close(.closedLocally("shutting down")) }
        unauthenticated.remove(session.connection.id)
        let link = links[peer] ?? PeerLink(peer, nil)
        links[peer] = link
        let replaced = link.session
        link.session = session
        link.handshake = nil
        link.failures = 0
        link.lastReport = nil
        link.secondProcess = nil
        link.prefersOtherProcess = false
        if links.values.allSatisfy({ $0.session != nil }) { probationEnd = .zero }
        if let replaced {
            replaced.connection.close(.closedLocally("replaced by a newer link"))
            deliver?(.disconnected(peer))
        }
        logger?.info("peer connected", ["peer": peer, "address": session.connection.peer])
        deliver?(.connected(peer))
    }

    func sessionClosed(_ session: PeerSession, _ reason: CloseReason) {
        unauthenticated.remove(session.connection.id)
        switch session.phase {
        case .over, .answering: break
        case .accepted:
            // Report the error without the remote port. Otherwise each refusal would look new and be logged again.
            if case .failed(let error) = reason { return reportIncoming(session.connection.peer, error.reason) }
            let mismatch = reason.unexpectedProtocol.map { "\($0.name(of: "client")) connected to the peer port" }
            reportIncoming(session.connection.peer, mismatch ?? "\(reason)")
        case .dialled(let peer):
            if let link = links[peer], link.handshake === session {
                link.handshake = nil
                let mismatch = reason.unexpectedProtocol.map {
                    "\($0.name(of: "server")) responded at the peer address"
                }
                dialFailed(link, mismatch ?? "\(reason)")
            }
        case .up(let peer):
            guard let link = links[peer], link.session === session else { return }
            link.session = nil
            if link.address == nil { links[peer] = nil }
            if link.address != nil { reportOnce(.linkLost(peer, reason: "\(reason)"), about: link) }
            deliver?(.disconnected(peer))
            retryLater(link, afterLoss: true)
        }
    }

    /// Reports a handshake that has failed on this side. Call this before closing the connection.
    func handshakeFailed(_ session: PeerSession, _ reason: String) {
        switch session.phase {
        case .up, .over, .answering: break
        case .accepted: reportIncoming(session.connection.peer, reason)
        case .dialled(let peer):
            guard let link = links[peer], link.handshake === session else { return }
            link.handshake = nil
            dialFailed(link, reason)
        }
    }

    /// Handles a refusal by the peer. Retries after a long pause, because a cause such as a wrong address may be fixed.
    func refused(_ session: PeerSession, _ reason: String) {
        guard case .dialled(let peer) = session.phase, let link = links[peer], link.handshake === session
        else { return }
        link.handshake = nil
        if reason == PeerHandshake.notFormatted { return dialFailed(link, reason) }
        link.failures = 32
        link.prefersOtherProcess = reason.hasPrefix(Self.secondProcessPrefix) && link.session == nil
        if link.prefersOtherProcess, loop.now < probationEnd {
            probationEnd = .distantFuture
            for other in links.values { other.session?.connection.close(.closedLocally(Self.yieldReason)) }
        }
        if reason == PeerHandshake.duplicate(openedBy: peer) {
            logger?.debug(reason, ["peer": peer])
        } else {
            reportOnce(.refused(by: peer, reason: reason), about: link)
        }
        retryLater(link)
    }

    // MARK: Reports

    private func reportOnce(_ report: PeerReport, about link: PeerLink) {
        guard link.lastReport != report else { return }
        link.lastReport = report
        publish(report)
    }

    /// Reports a refused connection. The same host and reason are reported only once: a node retries often.
    private func reportIncoming(_ address: String, _ reason: String) {
        if reason == PeerHandshake.duplicate(openedBy: settings.localID) || reason == PeerHandshake.notFormatted {
            logger?.debug(reason, ["address": address])
            return
        }
        guard !isShutDown, refusals.shouldLog("\(withoutPort(address)) \(reason)", now: loop.now)
        else { return }
        publish(.refusedIncoming(address: address, reason: reason))
    }

    private func publish(_ report: PeerReport) {
        switch report {
        case .refused(let peer, let reason): logger?.error("refused by peer", ["peer": peer, "reason": reason])
        case .refusedIncoming(let address, let reason):
            logger?.warning("refused a peer connection", ["address": address, "reason": reason])
        case .dialFailed(let peer, let reason):
            logger?.warning("cannot reach peer", ["peer": peer, "reason": reason])
        case .linkLost(let peer, let reason): logger?.warning("peer link lost", ["peer": peer, "reason": reason])
        }
        self.report?(report)
    }
}

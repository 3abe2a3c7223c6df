import HoldfastCSystem
import HoldfastPorts

/// Mutual TLS for the links between nodes. A separate thread does the handshakes and the encryption, and gives the node
/// a plaintext local socket for each link. Call the methods on the event-loop thread only.
package final class PeerTLS {
    enum Outcome: Sendable {
        /// The handshake is complete. The receiver takes over the local socket `descriptor`.
        case open(descriptor: Int32, certifiedName: String)
        case failed(String)
    }

    fileprivate enum Command: Sendable {
        case begin(id: UInt64, descriptor: Int32, isDialled: Bool)
        case cancel(id: UInt64, reason: String)
    }

    /// Maximum number of accepted sockets that wait for the TLS thread. Without a limit the queue could grow forever,
    /// because accepting is faster than a handshake.
    private static let backlog = 512

    private var commands: Mailbox<Command>?
    private var waiting: [UInt64: (Outcome) -> Void] = [:]

    /// Common name that the certificate of `node` must have.
    static func name(of node: NodeID) -> String { "node-\(node)" }

    /// Reads the files and starts a thread, which runs until the process ends.
    package init(loop: EventLoop, files: TLSFiles, node: NodeID) throws(TLSSetupError) {
        let context = try TLSContext(peer: files, name: Self.name(of: node))
        let outcomes = loop.makeMailbox { [self] (outcomes: [(UInt64, Outcome)]) in
            for (id, outcome) in outcomes { waiting.removeValue(forKey: id)?(outcome) }
        }
        do throws(SystemError) {
            // After its start, only the new thread uses this loop.
            nonisolated(unsafe) let thread = try EventLoop()
            let pipes = PeerPipes(loop: thread, context: context, outcomes: outcomes)
            commands = thread.makeMailbox { (commands: [Command]) in commands.forEach(pipes.execute) }
            _ = try WorkerThread("peer-tls") { thread.run() }
        } catch {
            throw TLSSetupError(error)
        }
    }

    /// Takes over a connected socket and begins its handshake. Calls `done` exactly once, even after `cancel`.
    func begin(_ id: UInt64, _ descriptor: Int32, isDialled: Bool, _ done: @escaping (Outcome) -> Void) {
        guard isDialled || waiting.count < Self.backlog else {
            holdfast_close(descriptor)
            return done(.failed("\(Self.backlog) TLS handshakes are waiting"))
        }
        waiting[id] = done
        commands?.post(.begin(id: id, descriptor: descriptor, isDialled: isDialled))
    }

    /// Makes a handshake fail, unless it is complete.
    func cancel(_ id: UInt64, _ reason: String) { commands?.post(.cancel(id: id, reason: reason)) }
}

/// Connections of a `PeerTLS`. For the TLS thread only.
private final class PeerPipes {
    private let loop: EventLoop
    private let context: TLSContext
    private let outcomes: Mailbox<(UInt64, PeerTLS.Outcome)>
    /// Pipes whose handshake is in progress, by id. Afterwards the loop keeps a pipe alive while its sockets are open.
    private var handshakes: [UInt64: TLSPipe] = [:]

    init(loop: EventLoop, context: TLSContext, outcomes: Mailbox<(UInt64, PeerTLS.Outcome)>) {
        self.loop = loop
        self.context = context
        self.outcomes = outcomes
    }

    func execute(_ command: PeerTLS.Command) {
        switch command {
        case .cancel(let id, let reason): handshakes[id]?.close(reason)
        case .begin(let id, let descriptor, let isDialled):
            do throws(SystemError) {
                let pipe = try TLSPipe(
                    loop: loop, client: descriptor, context: context,
                    onOpen: { [self] local, _ in opened(id, local) }, onClose: { [self] in closed(id, $0) })
                if isDialled { pipe.session.becomeClient() }
                handshakes[id] = pipe
            } catch {
                outcomes.post((id, .failed(error.description)))
            }
        }
    }

    private func opened(_ id: UInt64, _ local: Int32) {
        let name = handshakes.removeValue(forKey: id)?.session.peerCommonName ?? ""
        outcomes.post((id, .open(descriptor: local, certifiedName: name)))
    }

    private func closed(_ id: UInt64, _ reason: String?) {
        guard let pipe = handshakes.removeValue(forKey: id) else { return }
        let verificationError = pipe.session.verificationError.map {
            "the certificate is not trusted (\($0)); check peer-tls-ca"
        }
        let text =
            pipe.session.isWithoutTLS
            ? "the other side does not use it; set peer-tls-certificate on all nodes or on none"
            : verificationError ?? reason ?? "closed during the handshake"
        outcomes.post((id, .failed("TLS: " + text)))
    }
}

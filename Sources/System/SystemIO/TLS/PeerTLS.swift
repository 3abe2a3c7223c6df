import HoldfastCSystem
import HoldfastPorts

/// Mutual TLS for the links between nodes. A separate thread does the handshakes. Call the methods on the event-loop
/// thread only.
package final class PeerTLS {
    typealias Outcome = TLSHandshake.Outcome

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

    /// Reads the files and starts a thread, which runs until the process exits.
    package init(loop: EventLoop, files: TLSFiles, node: NodeID) throws(TLSSetupError) {
        let context = try TLSContext(peer: files, name: Self.name(of: node))
        let outcomes = loop.makeMailbox { [self] (outcomes: [(UInt64, Outcome)]) in
            for (id, outcome) in outcomes { waiting.removeValue(forKey: id)?(outcome) }
        }
        do throws(SystemError) {
            // After its start, only the new thread uses this loop.
            nonisolated(unsafe) let thread = try EventLoop()
            let handshakes = PeerHandshakes(loop: thread, context: context, outcomes: outcomes)
            commands = thread.makeMailbox { (commands: [Command]) in commands.forEach(handshakes.execute) }
            _ = try WorkerThread("peer-tls") { thread.run() }
        } catch {
            throw TLSSetupError(error)
        }
    }

    /// Takes over a connected socket and begins its handshake. Calls `done` exactly once, even after `cancel`.
    func begin(_ id: UInt64, _ descriptor: Int32, isDialled: Bool, _ done: @escaping (Outcome) -> Void) {
        guard isDialled || waiting.count < Self.backlog else {
            holdfast_close(descriptor)
            return done(.failed(reason: "\(Self.backlog) TLS handshakes are waiting"))
        }
        waiting[id] = done
        commands?.post(.begin(id: id, descriptor: descriptor, isDialled: isDialled))
    }

    /// Makes a handshake fail, unless it is complete.
    func cancel(_ id: UInt64, _ reason: String) { commands?.post(.cancel(id: id, reason: reason)) }
}

/// Unfinished handshakes of a `PeerTLS`. For the TLS thread only.
private final class PeerHandshakes {
    private let loop: EventLoop
    private let context: TLSContext
    private let outcomes: Mailbox<(UInt64, PeerTLS.Outcome)>
    private var handshakes: [UInt64: TLSHandshake] = [:]

    init(loop: EventLoop, context: TLSContext, outcomes: Mailbox<(UInt64, PeerTLS.Outcome)>) {
        self.loop = loop
        self.context = context
        self.outcomes = outcomes
    }

    func execute(_ command: PeerTLS.Command) {
        switch command {
        case .cancel(let id, let reason): handshakes[id]?.fail(reason)
        case .begin(let id, let descriptor, let isDialled):
            do throws(SystemError) {
                let handshake = try TLSHandshake(loop: loop, descriptor: descriptor, context: context) { [self] in
                    finish(id, $0)
                }
                if isDialled { handshake.session.becomeClient() }
                handshakes[id] = handshake
            } catch {
                outcomes.post((id, .failed(reason: error.description)))
            }
        }
    }

    private func finish(_ id: UInt64, _ outcome: PeerTLS.Outcome) {
        guard let session = handshakes.removeValue(forKey: id)?.session, case .failed(let reason) = outcome else {
            return outcomes.post((id, outcome))
        }
        let verificationError = session.verificationError.map {
            "the certificate is not trusted (\($0)); check peer-tls-ca"
        }
        let text =
            session.isWithoutTLS
            ? "the other side does not use it; set peer-tls-certificate on all nodes or on none"
            : verificationError ?? reason
        outcomes.post((id, .failed(reason: "TLS: " + text)))
    }
}

import HoldfastBroker
import HoldfastBytes
import HoldfastOperations
import HoldfastPorts

/// The leader's side of one node's calls. It ends with the leader's term, or when its pipe breaks. The leader has
/// one for itself, too.
package final class CallingNode {
    /// Runs a call. The last argument takes the encoded response.
    typealias Handler = (ProxyPayload, CallingNode, @escaping (Result<ProxyPayload, OperationError>) -> Void) -> Void

    /// Maximum number of calls that wait for their response. Further calls wait in the pipe.
    private static let maximumRunningCalls = 10_000
    /// Size of unsent responses and notifications above which calls wait and notifications are dropped, in bytes.
    private static let maximumBacklogBytes = 8 << 20

    let pipe: ProxyPipe
    /// Numbers of the calls that wait for their response.
    private var running: Set<UInt64> = []
    /// Number of running calls that wait for messages. They have their own limit, and must not hold up other calls.
    var pendingTakes = 0

    init(_ pipe: ProxyPipe) { self.pipe = pipe }

    package var node: NodeID { pipe.peer }
    package var isOpen: Bool { pipe.isOpen }
    /// Whether the connection keeps up, so that a notification will probably not be dropped.
    package var hasRoom: Bool { isOpen && pipe.backlogBytes < Self.maximumBacklogBytes / 2 }

    /// Sends a notification to the node. Notifications and responses arrive in the order in which they were sent.
    package func notify<Notification: LeaderNotification>(_ notification: Notification) {
        let payload = notification.proxyPayload(at: pipe.level)
        guard !isBacklogged, payload.count <= ProxyMessage.maximumPayloadBytes,
            pipe.supports(Notification.level)
        else { return }
        pipe.send(.notification(Notification.id, payload: payload))
    }

    private var isBacklogged: Bool { pipe.backlogBytes > Self.maximumBacklogBytes }

    /// Runs the calls that have arrived, in order.
    func serve(by server: ProxyServer) {
        while isOpen, server.isReady, running.count - pendingTakes < Self.maximumRunningCalls, !isBacklogged,
            let message = pipe.next()
        {
            guard case .call(let number, let id, let deadline, let payload) = message else { return pipe.close() }
            // A late call needs no response, because its node fails it at the same deadline.
            guard server.isInTime(for: deadline) else { continue }
            running.insert(number)
            if let handler = server.handlers[id] {
                handler(payload, self) { self.respond(to: number, $0) }
            } else {
                respond(to: number, .failure(.unreadable))
            }
        }
    }

    private func respond(to number: UInt64, _ result: Result<ProxyPayload, OperationError>) {
        guard running.remove(number) != nil else { return }
        let limit = ProxyMessage.maximumPayloadBytes
        switch result {
        case .success(let payload) where payload.count > limit:
            pipe.send(.failure(number: number, .refused(.messageTooLarge(size: payload.count, limit: limit))))
        case .success(let payload): pipe.send(.response(number: number, payload: payload))
        // The node retries this call and all later ones on its next connection, so they keep their order.
        case .failure(.notLeader): pipe.close()
        case .failure(let error): pipe.send(.failure(number: number, error))
        }
    }
}

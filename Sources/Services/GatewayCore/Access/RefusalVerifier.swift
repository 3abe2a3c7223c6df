import HoldfastBytes
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastPorts

/// Asks the leader whether this node knew the current users and access rules when it refused a login or an operation.
///
/// Clients take such a refusal as final. But any node may be behind, or cut off without knowing it yet. So a refusal
/// reaches its client only after a read barrier (Raft thesis §6.4). One barrier serves all refusals that wait.
package final class RefusalVerifier {
    package enum Verdict {
        case confirmed
        /// The node has caught up, and the users or the rules have changed since the refusal.
        case outdated
        /// No leader has responded in time.
        case unknown
    }

    /// Reason for clients and the log if the verdict is not `confirmed`.
    package static let reason = "this node may not know the current users and permissions"

    /// Number of times that this node has applied changes of users or rules.
    package internal(set) var version = 0
    private let node: Node
    private let proxy: LeaderProxy
    private let timeout: Duration
    /// Refusals that the next barrier covers.
    private var waiting: [(version: Int, completion: (Verdict) -> Void)] = []
    private var isAsking = false

    init(node: Node, proxy: LeaderProxy, timeout: Duration) {
        self.node = node
        self.proxy = proxy
        self.timeout = timeout
    }

    /// Verifies a refusal that is based on the users and rules of an earlier or the current `version`.
    package func verify(basedOn version: Int, _ completion: @escaping (Verdict) -> Void) {
        waiting.append((version, completion))
        askIfDue()
    }

    private func askIfDue() {
        guard !isAsking, !waiting.isEmpty else { return }
        isAsking = true
        let refusals = exchange(&waiting, with: [])
        proxy.catchUp(deadline: node.clock.now + timeout) { [unowned self] error in
            for (basis, completion) in refusals {
                completion(error != nil ? .unknown : basis == version ? .confirmed : .outdated)
            }
            isAsking = false
            askIfDue()
        }
    }

    func abandon() { waiting = [] }
}

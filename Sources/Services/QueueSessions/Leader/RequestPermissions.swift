import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastQueues

/// Checks one `QueueRequest` on the leader, and adds its change to the audit trail.
final class RequestPermissions {
    private let request: QueueRequest
    private let client: QueueClient
    private let permissions: Permissions
    private unowned let replica: Replica
    /// Applied index at which the request was last allowed. The decision depends only on the replicated state.
    private var allowedAt: UInt64?
    private var isAudited = false

    init(_ request: QueueRequest, of session: LeaderSession) {
        self.request = request
        client = session.id
        permissions = session.publisher.permissions
        replica = session.publisher.replica
    }

    private var broker: Broker { replica.broker }

    /// Throws unless the client may make the request now. A missing permission is counted and logged.
    func check() throws(QueueError) {
        guard allowedAt != replica.appliedIndex else { return }
        try requirePermissions()
        allowedAt = replica.appliedIndex
    }

    /// Like `check`, for a request that is about to act. The first success logs the change.
    func permit() throws(QueueError) {
        try check()
        if !isAudited { auditChange() }
        isAudited = true
    }

    private func requirePermissions() throws(QueueError) {
        switch request {
        case .cancel, .sync, .close: return
        default: try permissions.requireLogin()
        }
        switch request {
        // The name of a reply queue is the hash of a secret key. A gateway makes these two requests only from a key.
        case .declareQueue(let queue, isExclusive: true) where queue.name.isForReplies: break
        case .inspectQueue(let name) where name.isForReplies: break
        default: try QueuePermissions(permissions, replica, client: client).require(for: request)
        }
    }

    // MARK: The audit trail

    /// Applications declare their queues and exchanges at each start, so only new ones are logged. An exclusive queue
    /// is a part of its connection. The leader that has begun a deletion has logged it.
    private func auditChange() {
        func add(_ action: String, _ binding: BindingRequest) {
            let target = binding.source.sibling(binding.destination).label(isExchange: binding.target == .exchange)
            permissions.auditChange(
                action, target, "exchange=\(binding.source.name.escaped) key=\(binding.key.escaped)")
        }
        switch request {
        case .declareQueue(let queue, isExclusive: false) where broker.number(ofQueue: queue.name) == nil:
            permissions.auditChange("declare queue", queue.name.label())
        case .declareExchange(let exchange) where broker.routing[exchange.name] == nil:
            permissions.auditChange("declare exchange", exchange.name.label(isExchange: true))
        case .purge(let name): permissions.auditChange("purge queue", name.label())
        case .deleteQueue(let name, _, _): permissions.auditChange("delete queue", name.label())
        case .deleteExchange(let name, _): permissions.auditChange("delete exchange", name.label(isExchange: true))
        case .bind(let binding): add("bind", binding)
        case .unbind(let binding): add("unbind", binding)
        case .declareQueue, .declareExchange, .resumeDeletion, .inspectQueue, .inspectExchange, .consume, .cancel, .get,
            .sync, .close:
            break
        }
    }
}

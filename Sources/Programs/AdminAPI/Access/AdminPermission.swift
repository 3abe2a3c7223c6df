import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastMonitoring
import HoldfastQueueSessions
import HoldfastQueues

/// Permission that a user needs for a route of the admin API. It is the permission that the same operation needs over
/// Kafka or AMQP. `PermissionCheck` decides it.
enum AdminPermission: Sendable {
    /// Like `authenticated`, but `AnonymousReads.publicNames` also lets an unauthenticated caller ask.
    case anybody
    /// Every user may ask. The handler leaves out what the user may not see.
    case authenticated
    /// `describe` on the cluster, unless reads are open to everybody.
    case monitor
    case describeCluster
    /// `alter` on the cluster. While clients can create users, also the tag `administrator`.
    case administrator
    /// An operation on the topic that a parameter names.
    case topic(AclOperation, parameter: ByteString = "name")
    case group(AclOperation)
    /// The permissions that an AMQP client needs for the same request.
    case queues(QueueOperation)
    /// Any permission in the virtual host that the request names. Without one, the host seems not to exist.
    case virtualHost
    // The following permissions depend on several parameters.
    case readMessages, outcome, history, policy, moveTarget
}

/// Kind of the `QueueRequest` that a route stands for.
enum QueueOperation {
    case inspectQueue, declareQueue, purge, deleteQueue, inspectExchange, declareExchange, deleteExchange, bind, unbind
    case take

    /// Reads the parameters on which the request's permissions depend.
    func request(_ parameters: inout Parameters) throws(AdminError) -> QueueRequest {
        switch self {
        case .inspectQueue: .inspectQueue(try parameters.qualifiedName())
        case .declareQueue: .declareQueue(try parameters.queue(), isExclusive: false)
        case .take: .get(try parameters.qualifiedName(), ConsumerOptions())
        case .purge: .purge(try parameters.qualifiedName())
        case .deleteQueue: .deleteQueue(try parameters.qualifiedName(), ifUnused: false, ifEmpty: false)
        case .inspectExchange: .inspectExchange(try parameters.qualifiedName())
        case .declareExchange: .declareExchange(try parameters.exchange(type: .direct))
        case .deleteExchange: .deleteExchange(try parameters.qualifiedName(), ifUnused: false)
        case .bind: .bind(try parameters.binding())
        case .unbind: .unbind(try parameters.binding())
        }
    }
}

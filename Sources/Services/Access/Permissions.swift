import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Decides what one client may do, by the access rules that this node has applied, like Kafka's authorizer (KIP-11).
package final class Permissions {
    private struct Query: Hashable {
        let operation: AclOperation
        let type: AclResourceType
        let name: ByteString
        let isAboutDenial: Bool
    }

    /// Maximum number of decisions in `cache`.
    private static let maximumCached = 10_000

    unowned let authorizer: Authorizer
    /// The client's link; nil if there is none, or once it has ended.
    package var link: (any PermissionsDelegate)?
    package let client: ClientIdentity
    /// Whether no access rule applies to the client's user.
    private let isExempt: Bool
    /// Last result of `isLockedOut`, and `Broker.accessIndex` at that time.
    private var lockout: (accessIndex: UInt64, isLockedOut: Bool)?
    /// Whether these are `Authorizer.nodePermissions`, on this node or on the one that has sent a call.
    package let isNode: Bool
    /// Quota usage for the memory of the client's requests; nil for the node itself.
    package private(set) lazy var quotaUsage =
        isNode ? nil : authorizer.node.replica.quotas.quotaUsage(of: client.principal)
    private var cache: [Query: Bool] = [:]
    /// Log index of the last rule change when `cache` was filled. After a newer change, `cache` is emptied.
    private var changedAt: UInt64 = 0
    /// Whether the current request has logged a refusal; nil if each operation is a request of its own.
    package var hasLoggedRefusal: Bool?

    init(_ authorizer: Authorizer, of client: ClientIdentity, link: (any PermissionsDelegate)?) {
        self.authorizer = authorizer
        self.client = client
        self.link = link
        let settings = authorizer.settings
        isNode = client.principal == .cluster
        isExempt =
            !settings.isEnforced || client.principal == .cluster
            || settings.superUsers.contains(client.principal) && !client.isAnonymousOnSecuredPort
    }

    var broker: Broker { authorizer.broker }

    package var areUnlimited: Bool { isExempt && !isLockedOut }

    /// Whether the client's credential was revoked after its login. It then has no permission at all, even as a super
    /// user. Its connection is closed, too, but a node that was cut off may still have requests from it.
    package var isLockedOut: Bool {
        guard let credential = client.credential else { return false }
        let index = authorizer.node.replica.accessIndex
        if let lockout, lockout.accessIndex == index { return lockout.isLockedOut }
        let isLockedOut = !broker.isCurrent(credential, of: client.user)
        lockout = (index, isLockedOut)
        return isLockedOut
    }

    package func allow(_ operation: AclOperation, _ type: AclResourceType, _ name: ByteString) -> Bool {
        if isLockedOut { return false }
        if isExempt { return true }
        let isAllowed = decide(Query(operation: operation, type: type, name: name, isAboutDenial: false)) {
            authorizer.allows($0.authorize($1, by: client.subject, at: client.host))
        }
        if !isAllowed, type == .cluster, operation == .alter || operation == .describe {
            // Only an administrator can give this tag. Its holder can set anybody's password, and so get any
            // permission.
            return broker.accounts.hasTag("administrator", user: client.user) && !deny(operation, type, name)
        }
        guard isAllowed, type == .topic, operation == .read || operation == .write, TopicName.isOfGroup(name),
            authorizer.owner(ofTopic: name) != nil
        else { return isAllowed }
        // A group's retry and dead-letter topics hold copies of messages, with headers that name the source topic.
        // Consumers trust those headers, so no client but an administrator may write here. Any access also needs
        // permission to read every source topic.
        return (operation == .read || isAdministrator)
            && broker.sources(ofTopic: name).allSatisfy { allow(.read, .topic, $0) }
    }

    /// Whether the client may alter the cluster. It can then grant itself any permission.
    package var isAdministrator: Bool { allow(.alter, .cluster, AclResource.clusterName) }

    /// Whether the client may publish with the `user-id` of another user. The name that a guest claims does not count.
    package var allowImpersonating: Bool { !isLockedOut && broker.accounts.hasTag("impersonator", user: client.user) }

    /// Whether the client may use and end what belongs to `owner`.
    package func allowActing(for owner: Principal?) -> Bool {
        owner == client.principal && !isLockedOut || isAdministrator
    }

    /// Whether a rule explicitly denies the operation. The mere lack of an allowing rule does not count.
    package func deny(_ operation: AclOperation, _ type: AclResourceType, _ name: ByteString) -> Bool {
        if isLockedOut { return true }
        if isExempt { return false }
        return decide(Query(operation: operation, type: type, name: name, isAboutDenial: true)) {
            $0.denies($1, by: client.subject, at: client.host)
        }
    }

    private func decide(_ query: Query, _ evaluate: (AclTable.Rules, AclOperation) -> Bool) -> Bool {
        // Do not cache decisions about `dlq.<queue>`, which also depend on the queues that exist. Do not cache long
        // names either: they would fill the memory.
        if query.name.count > 256 || query.type == .topic && broker.mayBeDeadLetterQueue(query.name) {
            return evaluate(broker.rules(for: query.type, query.name), query.operation)
        }
        let table = broker.acls
        if table.changedAt != changedAt || cache.count >= Self.maximumCached {
            cache = [:]
            changedAt = table.changedAt
        }
        if let decision = cache[query] { return decision }
        let decision =
            if query.type == .topic, let owner = authorizer.owner(ofTopic: query.name) {
                evaluate(broker.rules(for: owner.type, owner.name), Self.operation(for: query.operation, on: owner))
            } else {
                evaluate(broker.rules(for: query.type, query.name), query.operation)
            }
        cache[query] = decision
        return decision
    }

    /// Whether the permissions on a topic stay the same until the access rules change.
    func dependOnlyOnRules(forTopic name: ByteString) -> Bool {
        !TopicName.isOfGroup(name) && !broker.mayBeDeadLetterQueue(name)
    }

    /// Charges the `bytes` of messages to the client's rate quota. The connection may have ended since the request.
    package func charge(_ kind: RateQuotaKind, bytes: @autoclosure () -> Int) {
        guard broker.rateQuotas.changedAt > 0, !isNode else { return }
        if let link { return link.charge(kind, bytes: bytes(), to: client.user) }
        authorizer.rateQuotas.charge(kind, bytes: bytes(), to: client.user)
    }

    /// The permission on `owner` that stands for `operation` on one of its topics. Such a topic has copies of other
    /// topics' records, so a rule for topic names must not open it. A client that may alter the cluster can grant
    /// itself any permission, so those copies show it nothing new.
    private static func operation(for operation: AclOperation, on owner: AclResource) -> AclOperation {
        switch operation {
        case .describe, .describeConfigs: .describe
        case _ where owner.type == .cluster: .alter
        case .read, .write: .read
        default: .delete
        }
    }

    /// Whether the client may create the topic. The permission for the whole cluster does not cover a topic with an
    /// owner.
    package func allowCreating(topic: ByteString) -> Bool {
        allow(.create, .cluster, AclResource.clusterName) && authorizer.owner(ofTopic: topic) == nil
            || allow(.create, .topic, topic)
    }

    /// Whether the access rules forbid the operation. If they do, this counts and logs a refusal.
    package func mustRefuse(_ operation: AclOperation, _ type: AclResourceType, _ name: ByteString) -> Bool {
        if allow(operation, type, name) { return false }
        auditRefusal("\(operation)", type.label(name))
        return true
    }

    /// Whether a rule explicitly denies the operation. If so, this counts and logs a refusal.
    package func mustRefuse(ifDenied operation: AclOperation, _ type: AclResourceType, _ name: ByteString) -> Bool {
        guard deny(operation, type, name) else { return false }
        auditRefusal("\(operation)", type.label(name))
        return true
    }

    /// Whether the access rules let the client write to at least one topic. The topic need not exist.
    package var allowWritingSomewhere: Bool {
        if isLockedOut { return false }
        if isExempt || authorizer.settings.allowsWithoutACL { return true }
        return broker.acls.allowsAnyResource(.write, on: .topic, by: client.subject, at: client.host)
    }
}

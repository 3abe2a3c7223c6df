import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

/// The subject of a request.
package enum QueueResource: Equatable, Sendable, CustomStringConvertible {
    case queue(QueueName)
    case exchange(QueueName)
    case policy(QueueName)
    case virtualHost(ByteString)

    package var description: String {
        switch self {
        case .queue(let queue): "queue '\(queue.name)' in vhost '\(queue.host)'"
        case .exchange(let exchange): "exchange '\(exchange.name)' in vhost '\(exchange.host)'"
        case .policy(let policy): "policy '\(policy.name)' in vhost '\(policy.host)'"
        case .virtualHost(let name): "vhost '\(name)'"
        }
    }
}

/// Reason why the `QueueManager` refuses a request. Each protocol maps it to its own error code and message.
package enum QueueError: Error, Equatable, Sendable {
    /// Memory budget of which each user gets a quota.
    package enum MemoryPool: String, Sendable {
        case queues
        case transactions = "open transactions"
        case routing = "exchanges and bindings"
    }

    /// Leadership has ended. The next leader may still carry the request out.
    case notLeading
    case notFound(QueueResource)
    /// The queue is exclusive to another connection, or was declared with a different `exclusive` flag.
    case locked(QueueName)
    /// The connection has ended, or has lost this leader, before its request was carried out.
    case disconnected
    /// The queue already has an exclusive consumer, or an exclusive consumer was requested while it has other
    /// consumers.
    case exclusiveConsumer(QueueName)
    /// The default exchange cannot be declared, deleted or bound.
    case defaultExchange
    /// A new exchange has a name that is reserved for the standard exchanges.
    case reservedName(QueueName)
    /// A standard exchange cannot be deleted.
    case standardExchange(QueueName)
    /// An internal exchange takes no messages from clients.
    case internalExchange(QueueName)
    /// The user lacks a permission on the queue or exchange.
    case accessRefused(QueueResource, user: ByteString, needs: AclOperation)
    /// The user's password was revoked after the login.
    case lockedOut(user: ByteString)
    /// A rule denies `delete` to the user, and the request would remove messages or keep them from arriving.
    case deletionDenied(QueueResource, user: ByteString)
    /// A new queue has an argument that only the broker may give.
    case reservedArgument(ByteString)
    case inUse(QueueResource)
    case notEmpty(QueueName)
    /// A stream lacks `feature`, which other queues have.
    case notForStreams(QueueName, feature: String)
    case notAStream(QueueName)
    case invalidArgument(QueueResource, InvalidArgumentError)
    case argumentsTooLarge(bytes: Int, limit: Int)
    /// A declaration differs from the existing queue or exchange in `field`. `received` and `current` are the two
    /// values; nil if a value is missing or has no text form.
    case inequivalent(QueueResource, field: String, received: String?, current: String?)
    case nameTakenByTopic(QueueName)
    case nameTakenInShard(QueueName, shard: Int)
    /// The user's quota of the memory pool is used up. An empty `user` stands for the operator.
    case outOfMemory(MemoryPool, user: ByteString)
    case tooManyConsumers(QueueName, limit: Int)
    case tooManyExclusiveQueues(limit: Int)
    case tooCostlyToRoute(maximumQueues: Int)
    case copiesTooLarge(bytes: Int, limit: Int)
    case excessiveDelay
    /// The sender's delay queue with this name is being created. The message must be routed again later.
    case missingDelayQueue(ByteString)
    /// An import has created the exchange, and has not ended. The message must be routed again.
    case exchangeInImport
    case tooCostlyToKeep(bytes: Int, limit: Int)
    case transactionTooLarge(bytes: Int, limit: Int)
    case tooManyMessagesInTransaction(limit: Int)
    case tooManyQueuesInTransaction(limit: Int)
    /// A transaction is refused because this queue is full.
    case full(QueueName)
    case lowDisk
    /// Fewer nodes answer than a queue of the transaction needs. Nothing was committed.
    case notEnoughReplicas
    /// A majority has the transaction, but fewer nodes than one of its queues needs.
    case notEnoughReplicasAfterCommit
    case invalidPolicy(QueueResource, String)
    /// The patterns of the policies need too many steps for this name.
    case costlyPolicies(QueueResource)
    /// See `NodeSettings.storesVirtualHosts`.
    case fixedVirtualHosts
    /// The state machine has refused the command, or would refuse it.
    case broker(BrokerError)

    package var kind: QueueRefusal.Kind {
        switch self {
        case .notLeading: .notLeading
        case .notFound, .broker(.unknownTopic), .broker(.unknownExchange): .notFound
        case .locked, .disconnected: .locked
        case .exclusiveConsumer, .defaultExchange, .reservedName, .standardExchange, .internalExchange: .forbidden
        case .accessRefused, .deletionDenied, .reservedArgument: .forbidden
        // A client that has the new password must connect again, and must not give its message up.
        case .notEnoughReplicas, .notEnoughReplicasAfterCommit, .lockedOut: .unavailable
        case .invalidArgument, .argumentsTooLarge, .nameTakenByTopic, .outOfMemory, .tooManyConsumers,
            .tooManyExclusiveQueues, .tooCostlyToRoute, .copiesTooLarge, .excessiveDelay, .tooCostlyToKeep,
            .transactionTooLarge, .tooManyMessagesInTransaction, .tooManyQueuesInTransaction, .costlyPolicies:
            .unsupported
        default: .conflict
        }
    }

    /// Error message for users. A protocol sends it unless its clients expect a different wording.
    package var text: String {
        switch self {
        case .notLeading: "the leader has changed; reconnect"
        case .notFound(let resource): "no \(resource)"
        case .locked(let name): "\(QueueResource.queue(name)) is locked: it is exclusive, or declared as not exclusive"
        case .disconnected: "the connection was closed"
        case .exclusiveConsumer(let name): "\(QueueResource.queue(name)) cannot have an exclusive consumer and others"
        case .defaultExchange: "the default exchange cannot be declared, deleted or bound"
        case .reservedName(let name): "the name of \(QueueResource.exchange(name)) has a reserved prefix"
        case .standardExchange(let name): "\(QueueResource.exchange(name)) is predeclared and cannot be deleted"
        case .internalExchange(let name): "\(QueueResource.exchange(name)) accepts messages only from other exchanges"
        case .accessRefused(let resource, let user, _): "access to \(resource) refused for user '\(user)'"
        case .lockedOut(let user): "the password of user '\(user)' was changed or deleted"
        case .deletionDenied(let resource, let user): "a rule denies delete on \(resource) to user '\(user)'"
        case .reservedArgument(let name): "only the broker creates queues with the argument '\(name)'"
        case .inUse(let resource): "\(resource) is in use"
        case .notEmpty(let name): "\(QueueResource.queue(name)) is not empty"
        case .notForStreams(let name, let feature): "\(feature) not supported by stream \(QueueResource.queue(name))"
        case .notAStream(let name): "invalid arg 'x-stream-offset': \(QueueResource.queue(name)) is not a stream"
        case .invalidArgument(let resource, let error):
            "invalid argument '\(error.argument)' for \(resource): expected \(error.expected)"
        case .argumentsTooLarge(let bytes, let limit): "the arguments take \(bytes) bytes, more than \(limit)"
        case .inequivalent(let resource, let field, let received, let current):
            "\(resource) exists with an inequivalent '\(field)': it has \(current ?? "none"), not \(received ?? "none")"
        case .nameTakenByTopic(let name):
            "a Kafka topic has the name of \(QueueResource.queue(name)); choose another name or virtual host"
        case .nameTakenInShard(let name, let shard): "shard \(shard) uses the name of \(QueueResource.queue(name))"
        case .outOfMemory(let pool, let user):
            (user.isEmpty ? "the operator" : "user '\(user)'")
                + " has no memory left for \(pool.rawValue); delete some first"
        case .tooManyConsumers(let name, let limit): "\(QueueResource.queue(name)) already has \(limit) consumers"
        case .tooManyExclusiveQueues(let limit): "a connection may have \(limit) exclusive queues"
        case .tooCostlyToRoute(let limit):
            "the message is too costly to route: it matches too many bindings, or over \(limit) queues"
        case .copiesTooLarge(let bytes, let limit): "the copies of this message take \(bytes) bytes, more than \(limit)"
        case .excessiveDelay:
            "a message may be delayed for at most one year, in \(DelayedCopies.maximumExchanges) delayed exchanges"
        case .exchangeInImport: "an import is still creating the exchange; send the message again"
        case .missingDelayQueue: "the delay queue for this message is being created; send it again"
        case .tooCostlyToKeep(let bytes, let limit):
            "the copies of this message with a TTL, a byte limit or a dead-letter exchange take \(bytes) bytes, "
                + "more than \(limit)"
        case .transactionTooLarge(let bytes, let limit):
            "the messages of this transaction take \(bytes) bytes, more than \(limit)"
        case .tooManyMessagesInTransaction(let limit): "a transaction may add at most \(limit) messages to queues"
        case .tooManyQueuesInTransaction(let limit): "a transaction may publish to at most \(limit) queues"
        case .full(let name): "\(QueueResource.queue(name)) is full; nothing was committed"
        case .lowDisk: Obstacle.lowDisk.text
        case .notEnoughReplicas: "fewer nodes are reachable than min.insync.replicas requires; nothing was committed"
        case .notEnoughReplicasAfterCommit:
            "the transaction is committed, but has fewer copies than min.insync.replicas requires"
        case .invalidPolicy(let resource, let reason): "\(resource) is invalid: \(reason)"
        case .costlyPolicies(let resource):
            "the policy patterns take too long to match \(resource); anchor them with ^, and use fewer repetitions"
        case .fixedVirtualHosts: "this node has no policies, and only the virtual hosts of --amqp-vhosts"
        case .broker(let error): "\(error)"
        }
    }
}

/// Compares a declaration with the existing queue or exchange of the same name.
struct EquivalenceCheck {
    let resource: QueueResource

    func require<Value: Equatable>(_ field: String, received: Value, current: Value) throws(QueueError) {
        if received == current { return }
        throw .inequivalent(resource, field: field, received: "\(received)", current: "\(current)")
    }

    func require(_ names: [ByteString], received: FieldTable, current: FieldTable) throws(QueueError) {
        for name in names {
            let new = received[name]
            let old = current[name]
            if (new ?? .void).isEquivalent(to: old ?? .void) { continue }
            throw .inequivalent(resource, field: name.description, received: Self.text(new), current: Self.text(old))
        }
    }

    private static func text(_ value: FieldValue?) -> String? {
        if case .bool(let flag) = value { return "\(flag)" }
        return value?.text?.description ?? value?.integer?.description
    }
}

extension QueueError {
    /// Whether the route of a message is not complete yet. The publisher's session waits, and routes it again.
    package var needsRoutingAgain: Bool {
        switch self {
        case .missingDelayQueue, .exchangeInImport: true
        default: false
        }
    }
}

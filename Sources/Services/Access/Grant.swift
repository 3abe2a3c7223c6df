import HoldfastBroker
import HoldfastBytes

/// Proof that a client may perform one operation on one resource. Only `Permissions` makes a grant. The operations that
/// append, read and settle messages require one, and check it again after each wait.
package struct Grant {
    package let permissions: Permissions
    package let operation: AclOperation
    package let type: AclResourceType
    package let name: ByteString
    /// Number that the topic had when the grant was made; nil if it did not exist, or if the resource is no topic.
    package let topic: UInt32?
    /// Log index of the last rule change when the grant was made; nil if the decision depends on more than the rules.
    fileprivate var rulesVersion: UInt64?
    /// Whether the grant comes from a `VirtualHostPermission`, and not from an access rule.
    package fileprivate(set) var isByVirtualHost = false

    fileprivate init(
        _ permissions: Permissions, _ operation: AclOperation, _ type: AclResourceType, _ name: ByteString,
        topic: UInt32?
    ) {
        self.permissions = permissions
        self.operation = operation
        self.type = type
        self.name = name
        self.topic = topic
        let isByRules = !permissions.areUnlimited && (type != .topic || permissions.dependOnlyOnRules(forTopic: name))
        rulesVersion = isByRules ? permissions.broker.acls.changedAt : nil
    }

    /// Whether the client still has the permission. If it has not, this counts and logs a refusal.
    package var isValid: Bool {
        if isByVirtualHost, permissions.allow(operation, onQueueOf: name) { return true }
        return isCurrent || !permissions.mustRefuse(operation, type, name)
    }

    /// Whether the grant holds without a look at the rules. A caller that keeps a grant replaces it when this is false.
    package var isCurrent: Bool {
        permissions.areUnlimited || !permissions.isLockedOut && rulesVersion == permissions.broker.acls.changedAt
    }

    /// Error unless this is a valid grant for `operation` on the topic with this number.
    package func refusal(_ operation: AclOperation, onTopic number: UInt32) -> BrokerError? {
        guard self.operation == operation, type == .topic else { return .notAllowed(.topic) }
        if number != topic {
            // The topic may have been created after the grant was made.
            guard let found = permissions.broker.name(ofTopic: number) else { return .unknownPartition }
            guard found == name else { return .notAllowed(.topic) }
        }
        return isValid ? nil : .notAllowed(.topic)
    }

    /// Error unless this is a valid grant for `operation` on the group.
    package func refusal(_ operation: AclOperation, onGroup group: ByteString) -> BrokerError? {
        self.operation == operation && type == .group && name == group && isValid ? nil : .notAllowed(.group)
    }

    /// State of a partition of `topic`; nil if there is no such partition. This needs no further check of the rules.
    package func partition(_ index: UInt32) -> PartitionState? {
        topic.flatMap { permissions.broker.partition(PartitionKey(topic: $0, partition: index)) }
    }

    /// Charges the `bytes` of messages to the client's rate quota: that of producers if this is a grant to write,
    /// otherwise that of consumers.
    package func charge(bytes: Int) {
        permissions.charge(operation == .write ? .producerByteRate : .consumerByteRate, bytes: bytes)
    }
}

extension Permissions {
    /// Returns nil if the access rules forbid the operation, and then counts and logs a refusal.
    package func grant(_ operation: AclOperation, _ type: AclResourceType, _ name: ByteString) -> Grant? {
        if mustRefuse(operation, type, name) { return nil }
        return Grant(self, operation, type, name, topic: type == .topic ? broker.topicNumber(named: name) : nil)
    }

    /// Like `grant(_:_:_:)`, for the topic with this number. Also nil if there is no such topic.
    package func grant(_ operation: AclOperation, onTopic number: UInt32) -> Grant? {
        guard let name = broker.name(ofTopic: number), !mustRefuse(operation, .topic, name) else { return nil }
        return Grant(self, operation, .topic, name, topic: number)
    }

    /// Like `grant(_:onTopic:)`, but a virtual host permission also covers the messages in a queue's topic.
    package func grant(_ operation: AclOperation, onTopicOrQueue number: UInt32) -> Grant? {
        guard let name = broker.name(ofTopic: number), !allow(operation, .topic, name),
            allow(operation, onQueueOf: name)
        else { return grant(operation, onTopic: number) }
        var permitted = Grant(self, operation, .topic, name, topic: number)
        permitted.isByVirtualHost = true
        permitted.rulesVersion = nil
        return permitted
    }
}

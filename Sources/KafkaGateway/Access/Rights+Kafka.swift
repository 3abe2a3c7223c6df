import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire

/// A client's rights in Kafka's terms: error codes (nil if allowed), and bit fields of allowed operations (KIP-430).
extension Rights {
    func refusal(_ operation: AclOperation, _ type: AclResourceType, _ name: ByteString) -> KafkaErrorCode? {
        if let error = type.lengthError(of: name) { return error.code }
        guard mustRefuse(operation, type, name) else { return nil }
        switch type {
        case .topic: return .topicAuthorizationFailed
        case .group: return .groupAuthorizationFailed
        case .transactionalID: return .transactionalIdAuthorizationFailed
        case .cluster, .delegationToken, .user: return .clusterAuthorizationFailed
        }
    }

    func refusal(_ operation: AclOperation) -> KafkaErrorCode? {
        refusal(operation, .cluster, AclResource.clusterName)
    }

    /// Like `refusal`, with a message that names the missing right.
    func error(_ operation: AclOperation, _ type: AclResourceType, _ name: ByteString) -> ApiError? {
        type.lengthError(of: name)
            ?? refusal(operation, type, name).map { ApiError($0, lack(of: "\(operation)", on: type.label(name))) }
    }

    func error(_ operation: AclOperation) -> ApiError? { error(operation, .cluster, AclResource.clusterName) }

    /// Like `error`, but without the topic's name. Use it if the client may know only the topic's id, or if the
    /// response repeats the message for each partition.
    func error(_ operation: AclOperation, unnamedTopic name: ByteString) -> ApiError? {
        refusal(operation, .topic, name).map { ApiError($0, lack(of: "\(operation)", on: "the topic")) }
    }

    /// Error code if a producer id belongs to another user. The code is `unknown` if this node knows no owner. That
    /// code must be retriable, because a deposed leader lacks the newest owners.
    func refusal(ofProducer id: Int64, in broker: Broker, foreign: KafkaErrorCode, unknown: KafkaErrorCode)
        -> KafkaErrorCode?
    {
        let owner = broker.owner(ofProducer: id)
        if id < 0 || allowActing(for: owner) { return nil }
        guard owner != nil else { return unknown }
        auditRefusal("write", "producer id \(id)")
        return foreign
    }

    /// Error if the client may not describe all topics of a group.
    func error(describingTopics names: [ByteString]) -> ApiError? {
        guard names.contains(where: { mustRefuse(.describe, .topic, $0) }) else { return nil }
        return ApiError(.topicAuthorizationFailed, lack(of: "describe", on: "a topic of the group"))
    }

    /// Error if the client may not perform `operation` on a resource's settings; otherwise nil. Topic and group
    /// settings need a right on the topic or group itself. Other settings need a right on the cluster.
    func error(_ operation: AclOperation, ofConfigs type: Int8, _ name: ByteString) -> ApiError? {
        switch type {
        case ConfigResource.topic: error(operation, .topic, name)
        case ConfigResource.group: error(operation, .group, name)
        default: error(operation)
        }
    }

    /// Error if the client may not create the topic. The right can be for this topic or for the whole cluster.
    func creationError(_ topic: ByteString) -> ApiError? {
        if allowCreating(topic: topic) { return nil }
        return error(.create, .topic, topic)
    }

    /// Allowed operations among: create, alter, describe, cluster action, describe/alter configs, idempotent write.
    var clusterOperations: Int32 { operations(of: 0x1fa0, .cluster, AclResource.clusterName) }

    /// Allowed operations among: read, write, create, delete, alter, describe, describe configs, alter configs.
    func topicOperations(_ name: ByteString) -> Int32 { operations(of: 0x0df8, .topic, name) }

    /// Allowed operations among: read, delete, describe.
    func groupOperations(_ name: ByteString) -> Int32 { operations(of: 0x148, .group, name) }

    /// Returns `mask` without the operations that are not allowed. Bit N stands for Kafka's operation N (KIP-430).
    private func operations(of mask: Int32, _ type: AclResourceType, _ name: ByteString) -> Int32 {
        if areUnlimited { return mask }
        return AclOperation.allCases.reduce(0) { bits, operation in
            let bit = Int32(1) << Int32(operation.rawValue)
            return mask & bit != 0 && allow(operation, type, name) ? bits | bit : bits
        }
    }
}

extension AclResourceType {
    /// Error if no group or transaction can have so long a name. Every request checks a right on each name that it
    /// uses, even without access rules, so that check refuses such a name, too.
    fileprivate func lengthError(of name: ByteString) -> ApiError? {
        switch self {
        case .group: NameKind.group.refusal(of: name).map { ApiError(.invalidGroupId, $0) }
        case .transactionalID: NameKind.transaction.refusal(of: name).map { ApiError(.invalidRequest, $0) }
        case .topic, .cluster, .delegationToken, .user: nil
        }
    }
}

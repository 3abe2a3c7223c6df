import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaWire

/// A client's permissions in Kafka's terms: error codes (nil if allowed), and bit fields of allowed operations
/// (KIP-430).
extension Permissions {
    func refusal(_ operation: AclOperation, _ type: AclResourceType, _ name: ByteString) -> KafkaErrorCode? {
        if let error = type.lengthError(of: name) { return error.code }
        return mustRefuse(operation, type, name) ? KafkaErrorCode(.notAllowed(type)) : nil
    }

    func refusal(_ operation: AclOperation) -> KafkaErrorCode? {
        refusal(operation, .cluster, AclResource.clusterName)
    }

    /// Like `refusal`, with a message that names the missing permission.
    func error(_ operation: AclOperation, _ type: AclResourceType, _ name: ByteString) -> ApiError? {
        type.lengthError(of: name) ?? (mustRefuse(operation, type, name) ? denial(operation, type, name) : nil)
    }

    /// Like `error`, but returns the grant if there is no error.
    func requireGrant(
        _ operation: AclOperation, _ type: AclResourceType, _ name: ByteString
    ) throws(ApiError) -> Grant {
        if let error = type.lengthError(of: name) { throw error }
        guard let grant = grant(operation, type, name) else { throw denial(operation, type, name) }
        return grant
    }

    /// Grants by topic name. A name is missing if the client lacks the permission.
    func grants(_ operation: AclOperation, onTopics names: [ByteString]) -> [ByteString: Grant] {
        names.reduce(into: [:]) { $0[$1] = grant(operation, .topic, $1) }
    }

    /// Error for an operation that was refused.
    func denial(_ operation: AclOperation, _ type: AclResourceType, _ name: ByteString) -> ApiError {
        ApiError(KafkaErrorCode(.notAllowed(type)), lack(of: "\(operation)", on: type.label(name)))
    }

    func error(_ operation: AclOperation) -> ApiError? { error(operation, .cluster, AclResource.clusterName) }

    /// Returns `table` if the client may perform `operation` on the cluster. The table comes from the client's view.
    func require<Table>(_ operation: AclOperation, for table: Table?) throws(ApiError) -> Table {
        guard !mustRefuse(operation, .cluster, AclResource.clusterName), let table else {
            throw denial(operation, .cluster, AclResource.clusterName)
        }
        return table
    }

    /// Like `denial`, but without the topic's name. Use it if the client may know only the topic's id, or if the
    /// response repeats the message for each partition.
    func denialOnTopic(_ operation: AclOperation) -> ApiError {
        ApiError(.topicAuthorizationFailed, lack(of: "\(operation)", on: "the topic"))
    }

    /// Nil if the client may use the producer id. Returns `foreign` if the id belongs to another user, and `unknown` if
    /// this node knows no owner. `unknown` must be retriable, because a deposed leader lacks the newest owners.
    func refusal(ofProducer id: Int64, foreign: KafkaErrorCode, unknown: KafkaErrorCode) -> KafkaErrorCode? {
        if id < 0 { return nil }
        return switch access(toProducer: id) {
        case .allowed: nil
        case .foreign: foreign
        case .unknown: unknown
        }
    }

    /// Error if the client may not describe all topics of a group.
    func error(describingTopics names: [ByteString]) -> ApiError? {
        guard names.contains(where: { mustRefuse(.describe, .topic, $0) }) else { return nil }
        return ApiError(.topicAuthorizationFailed, lack(of: "describe", on: "a topic of the group"))
    }

    /// Error if the client may not perform `operation` on a resource's settings; otherwise nil. Topic and group
    /// settings need a permission on the topic or group itself. Other settings need a permission on the cluster.
    func error(_ operation: AclOperation, ofConfigs type: Int8, _ name: ByteString) -> ApiError? {
        switch type {
        case ConfigResource.topic: error(operation, .topic, name)
        case ConfigResource.group: error(operation, .group, name)
        default: error(operation)
        }
    }

    /// Error if the client may not create the topic. The permission can be for this topic or for the whole cluster.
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

extension Grant {
    /// Key of a partition of the grant's topic; nil if the partition does not exist.
    func key(_ partition: Int32) -> PartitionKey? {
        guard let topic, 0..<partitionCount ~= Int(partition) else { return nil }
        return PartitionKey(topic: topic, partition: UInt32(partition))
    }
}

extension AclResourceType {
    /// Error if a group name or a transactional id is too long. The permission checks include this, because every
    /// request runs them on each name that it uses, even without access rules.
    fileprivate func lengthError(of name: ByteString) -> ApiError? {
        switch self {
        case .group: NameKind.group.refusal(of: name).map { ApiError(.invalidGroupId, $0) }
        case .transactionalID: NameKind.transaction.refusal(of: name).map { ApiError(.invalidRequest, $0) }
        case .topic, .cluster, .delegationToken, .user: nil
        }
    }
}

import HoldfastAccess
import HoldfastBroker
import HoldfastNode

/// Searches in the records that this node has applied. Each search checks its grant when it begins and when it ends.
/// Times are in milliseconds since 1970.
extension PartitionOperations {
    /// Finds the offset of the first record that is not older than `timestamp`; nil if there is no such record. The
    /// grant must allow describing or reading.
    package func searchOffset(
        in key: PartitionKey, at timestamp: Int64, with grant: Grant,
        completion: @escaping (Result<Int64?, OperationError>) -> Void
    ) {
        let operation: AclOperation = grant.operation == .read ? .read : .describe
        if let error = grant.refusal(operation, onTopic: key.topic) { return completion(.failure(.refused(error))) }
        TimestampLookup(replica, key, reaching: timestamp) { outcome in
            if let error = grant.refusal(operation, onTopic: key.topic) { return completion(.failure(.refused(error))) }
            switch outcome {
            case .found(let record): completion(.success(record.offset))
            case .none: completion(.success(nil))
            case .unreadable: completion(.failure(.unreadable))
            }
        }.run()
    }
}

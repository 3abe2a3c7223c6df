import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Commits, fetches, resets and deletes the positions of groups of all kinds, on the leader. For `permissions` and
/// `user`, see `Proposer.submit`.
package struct OffsetOperations {
    let replica: Replica
    private let proposer: Proposer
    private let protocols: ProtocolRegistry

    package init(replica: Replica, proposer: Proposer, protocols: ProtocolRegistry) {
        self.replica = replica
        self.proposer = proposer
        self.protocols = protocols
    }

    /// Commits offsets for a member of the group. The caller has checked that the member may do so.
    /// `completion` gets the partitions that do not exist; the offsets of all others are committed. An offset that
    /// never expires stays so, unless the new one has metadata of its own.
    package func commit(
        _ offsets: [CommittedOffset], group: ByteString, for permissions: Permissions, by user: Principal? = nil,
        completion: @escaping (Result<[PartitionKey], OperationError>) -> Void
    ) {
        if group.isEmpty { return completion(.failure(.emptyGroupName)) }
        if offsets.isEmpty { return completion(.success([])) }
        let stored = replica.broker.offsets(ofGroup: group)
        let permanent = CommittedOffset.permanentMetadata
        let offsets = offsets.map { new in
            guard new.metadata.isEmpty, stored.offset(of: new.key)?.metadata == permanent else { return new }
            return CommittedOffset(key: new.key, offset: new.offset, leaderEpoch: new.leaderEpoch, metadata: permanent)
        }
        proposer.submit([.offsets(.commit(group: group, offsets: offsets))], for: permissions, by: user) { outcomes in
            if case .applied(.offsetsCommitted(let unknown)) = outcomes[0] { return completion(.success(unknown)) }
            completion(OperationError(outcomes[0]).map { .failure($0) } ?? .success([]))
        }
    }

    package typealias GroupPositions = LazyMapSequence<[ByteString], ChunkedArray<CommittedOffset>>

    /// Fetches the positions of each group, sorted by partition. Leadership is confirmed first, because a deposed
    /// leader may lack the newest commits. A group is read when its element is accessed, so that a caller can spread
    /// many groups over several turns.
    package func fetch(
        groups: [ByteString], for permissions: Permissions,
        completion: @escaping (Result<GroupPositions, OperationError>) -> Void
    ) {
        replica.readBarrier { isCurrent in
            guard isCurrent else { return completion(.failure(.notLeader)) }
            completion(.success(groups.lazy.map { permissions.view.nextOffsets(ofGroup: $0) }))
        }
    }

    package func delete(
        _ partitions: [PartitionKey], group: ByteString, for permissions: Permissions, deadline: Instant? = nil,
        completion: @escaping (OperationError?) -> Void
    ) {
        proposer.submit([.offsets(.delete(group: group, keys: partitions))], for: permissions, deadline: deadline) {
            completion(OperationError($0[0]))
        }
    }

    /// Deletes a group without members, and all its offsets.
    package func deleteGroup(
        _ group: ByteString, for permissions: Permissions, completion: @escaping (OperationError?) -> Void
    ) {
        replica.readBarrier { isCurrent in
            guard isCurrent else { return completion(.notLeader) }
            if group.isEmpty { return completion(.emptyGroupName) }
            if hasMembers(group) { return completion(.refused(.groupNotEmpty)) }
            guard replica.broker.record(ofGroup: group).kind != nil else { return completion(.refused(.unknownGroup)) }
            deleteEmptyGroups([group], for: permissions) { completion($0[0]) }
        }
    }

    /// Deletes groups that the caller has found empty. `completion` gets one element for each: its error, or nil.
    package func deleteEmptyGroups(
        _ groups: [ByteString], for permissions: Permissions, deadline: Instant? = nil,
        completion: @escaping ([OperationError?]) -> Void
    ) {
        proposer.submitInParts(groups.map { .groups(.delete($0)) }, for: permissions, deadline: deadline) {
            [protocols] outcomes in
            let errors = outcomes.map { OperationError($0) }
            for (group, error) in zip(groups, errors) where error == nil {
                for rules in protocols.all { rules.onGroupDeleted(group) }
            }
            completion(errors)
        }
    }

    /// Whether the group has members in any protocol, including those that are still joining.
    package func hasMembers(_ group: ByteString) -> Bool { protocols.hasMembers(inGroup: group) }
}

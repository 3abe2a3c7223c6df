import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastQueues

/// The resets of all protocols and tools. A reset moves the group's position, whichever kind of consumer reads next.
extension OffsetOperations {
    /// Resets a group that has no members. They would overwrite the position, or go on with their old receipts.
    package func reset(
        _ offsets: [CommittedOffset], group: ByteString, as kind: Subscription.Kind? = nil,
        for permissions: Permissions,
        by user: Principal? = nil, completion: @escaping (OperationError?) -> Void
    ) {
        if hasMembers(group) { return completion(.refused(.groupNotEmpty)) }
        resetRunning(offsets, group: group, as: kind, for: permissions, by: user, completion: completion)
    }

    /// Like `reset`, but allows members, such as RocketMQ consumers that the caller notifies afterwards.
    ///
    /// In a topic where the group has no position yet, a share or POP group gets a subscription of its own kind. Any
    /// other group gets one of `kind`. With nil it gets committed offsets, unless it has `share.auto.offset.reset`.
    package func resetRunning(
        _ offsets: [CommittedOffset], group: ByteString, as kind: Subscription.Kind? = nil,
        for permissions: Permissions,
        by user: Principal? = nil, completion: @escaping (OperationError?) -> Void
    ) {
        if group.isEmpty { return completion(.emptyGroupName) }
        let restarts = restarts(for: offsets, group: group, as: kind)
        let unneeded = Set(restarts.filter { !$0.hasCommitted }.map(\.topic))
        run(restarts, group: group, for: permissions, by: user) { error in
            if let error { return completion(error) }
            commit(offsets.filter { !unneeded.contains($0.key.topic) }, group: group, for: permissions, by: user) {
                result in
                switch result {
                case .success(let unknown): completion(unknown.isEmpty ? nil : .refused(.unknownPartition))
                case .failure(let error): completion(error)
                }
            }
        }
    }

    /// Like `commit`, for a client that is no member. Tools reset a group in this way, so the offsets also replace the
    /// progress of a subscription that is further.
    package func commitAsReset(
        _ offsets: [CommittedOffset], group: ByteString, for permissions: Permissions,
        completion: @escaping (Result<[PartitionKey], OperationError>) -> Void
    ) {
        let restarts = restarts(for: offsets, group: group, as: nil).filter { !$0.followsCommit }
        run(restarts, group: group, for: permissions, by: nil) { error in
            if let error { return completion(.failure(error)) }
            commit(offsets, group: group, for: permissions, completion: completion)
        }
    }

    /// A subscription that a reset makes, or lets begin again.
    private struct Restart {
        let topic: UInt32
        let kind: Subscription.Kind
        let offsets: [UInt32: Int64]
        /// Whether the group has committed offsets in the topic, too.
        let hasCommitted: Bool
        /// Whether a commit of the offsets would move the subscription there.
        let followsCommit: Bool
    }

    private func restarts(
        for offsets: [CommittedOffset], group: ByteString, as wanted: Subscription.Kind?
    ) -> [Restart] {
        guard
            wanted != nil || replica.broker.subscriptions.has(group: group)
                || !replica.broker.configs[.group(group)].isEmpty
        else { return [] }
        let record = replica.broker.record(ofGroup: group)
        // Prefer a subscription in a new topic. After a plain commit for partition 0, a share consumer would read
        // partition 1 from its log start, even with `share.auto.offset.reset=latest`.
        lazy var newKind = record.kind?.subscriptionKind ?? wanted ?? record.configuredStart.map { _ in .kafka }
        var restarts: [Restart] = []
        for (topic, own) in Dictionary(grouping: offsets, by: \.key.topic).sorted(by: { $0.key < $1.key }) {
            let stored = record.subscription(to: topic)
            let hasCommitted = record.hasCommitted(inTopic: topic)
            guard replica.broker.isQueue(topic: topic) == false,
                let kind = stored?.kind ?? (hasCommitted ? nil : newKind)
            else { continue }
            let follows = stored.map { stored in own.allSatisfy { $0.offset >= stored[$0.key.partition].next } }
            restarts.append(
                Restart(
                    topic: topic, kind: kind, offsets: Dictionary(own.map { ($0.key.partition, $0.offset) }) { $1 },
                    hasCommitted: hasCommitted, followsCommit: follows ?? false))
        }
        return restarts
    }

    private func run(
        _ restarts: [Restart], group: ByteString, for permissions: Permissions, by user: Principal?,
        _ completion: @escaping (OperationError?) -> Void
    ) {
        if restarts.isEmpty { return completion(nil) }
        guard let manager = replica.leader?.queues?.subscriptions else { return completion(.notLeader) }
        do {
            for restart in restarts { _ = try permissions.grantConsuming(topic: restart.topic, group: group) }
        } catch {
            return completion(.refused(error))
        }
        var open = restarts.count
        var failure = OperationError?.none
        for restart in restarts {
            manager.reset(
                group: group, topic: restart.topic, restart.kind, to: .offsets(restart.offsets),
                by: user ?? permissions.client.principal
            ) { result in
                if case .failure(let error) = result { failure = failure ?? OperationError(error) }
                open -= 1
                if open == 0 { completion(failure) }
            }
        }
    }
}

import HoldfastBytes

extension Broker {
    /// Reason why the leader must not propose a command of a client; nil if the state has memory for it.
    ///
    /// Consumer groups, their offsets and their locks may take `limit` bytes. New groups are refused once half of that
    /// is used, so that existing groups can still grow. A command that takes no more memory is never refused.
    /// Transactional ids above 255 bytes get an extra quarter of `limit`. For shorter ids, only their count is limited.
    package func memoryLimitError(for command: Command, limit: Int) -> BrokerError? {
        switch command {
        case .offsets(.commit(let group, let offsets)), .transactions(.addOffsets(_, _, let group, let offsets)):
            return memoryLimitError(group: group, committing: offsets, limit: limit)
        case .transactions(.add(_, _, _, let group?)): return memoryLimitError(group: group, limit: limit)
        case .groups(.store(let generation)): return memoryLimitError(group: generation.group, limit: limit)
        case .groups(.change(let change)): return memoryLimitError(group: change.group, limit: limit)
        case .groups(.lock(let group, let client, let taken, _)):
            let locks = locks(ofGroup: group)
            guard taken.contains(where: { locks?.holder(of: $0)?.count ?? -1 < client.count }) else {
                return nil
            }
            if groupBytes >= limit { return .tooMany("bytes for locks of partitions", limit: limit) }
            return locks == nil ? memoryLimitError(group: group, limit: limit) : nil
        case .transactions(.initialize(let name, _, _)):
            guard name.count > 255, state.transactions.nameBytes >= limit / 4, transaction(named: name) == nil
            else { return nil }
            return .tooMany("bytes for long transactional ids", limit: limit / 4)
        default: return nil
        }
    }

    private var groupBytes: Int {
        state.offsets.memoryBytes + state.groups.memoryBytes + state.locks.groups.memoryBytes
    }

    private func memoryLimitError(group: ByteString, committing offsets: [CommittedOffset] = [], limit: Int)
        -> BrokerError?
    {
        let used = groupBytes
        if used < limit / 2 { return nil }
        guard state.hasGroup(group) else { return .tooMany("bytes for new consumer groups", limit: limit / 2) }
        guard used >= limit, state.offsets[group]?.wouldGrow(by: offsets) ?? !offsets.isEmpty else { return nil }
        return .tooMany("bytes for committed offsets", limit: limit)
    }
}

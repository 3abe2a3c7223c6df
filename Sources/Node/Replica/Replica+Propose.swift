import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Result of a proposal. `index` is the entry to wait for.
package enum ProposeOutcome {
    case accepted(index: UInt64)
    /// This node does not lead, has not applied the first entry of its term yet, or hands over leadership. Retriable.
    case notLeading(leader: NodeID?)
    /// The command does not fit into an entry, or the cluster's level does not have it.
    case refused(BrokerError)
}

extension Replica {
    /// Whether `maximumUncommittedBytes` or `maximumUnflushedBytes` is exceeded. Gateways then stop reading.
    package var isCongested: Bool {
        let open = (admission?.openBytes ?? 0) + (desk?.openBytes ?? 0)
        return proposals.bytes + open > settings.maximumUncommittedBytes || isBacklogFull
    }

    /// Proposes one command as an entry of its own, after the records accepted earlier in this turn of the event loop.
    package func propose(_ command: Command, waiter: any ProposalWaiter, ticket: UInt64) -> ProposeOutcome {
        let payload = command.encode()
        if payload.count > settings.maximumProposalBytes {
            return .refused(.messageTooLarge(size: payload.count, limit: settings.maximumProposalBytes))
        }
        if admission != nil, let refusal = command.refusal(at: broker.level) { return .refused(refusal) }
        if admission != nil, let refusal = broker.lackOfMemory(for: command, limit: settings.groupStateBytes) {
            return .refused(refusal)
        }
        desk?.willPropose(command)
        sealTurn()
        guard admission != nil, case .accepted(let position, _) = raft.propose(count: 1) else {
            return .notLeading(leader: leader)
        }
        admission?.onProposed(command, index: position.index)
        waiters.add(.init(index: position.index, ticket: ticket, target: waiter))
        appendOwn(kind: .command, payload: [payload], at: position)
        drain()
        return .accepted(index: position.index)
    }

    /// Proposes to commit or abort a transaction. The caller has checked that the producer may end it now.
    package func endTransaction(
        _ end: TransactionEnd, waiter: any ProposalWaiter, ticket: UInt64
    ) -> ProposeOutcome {
        sealTurn()
        guard admission != nil, case .accepted(let position, _) = raft.propose(count: 1) else {
            return .notLeading(leader: leader)
        }
        let payload = admission!.endTransaction(
            end, index: position.index, broker: broker, now: max(lastTimestamp, clock.wallMilliseconds))
        waiters.add(.init(index: position.index, ticket: ticket, target: waiter))
        appendOwn(kind: .command, payload: payload, at: position)
        drain()
        return .accepted(index: position.index)
    }

    /// Offers the records for one partition of a produce request to the leader's `admission`. After `.accepted`, `wait`
    /// for the entry at `openEntryIndex`, which will have them. If the result is nil, the client must send them again.
    package func admit(
        _ batches: ByteSlice, to key: PartitionKey, earlier: EarlierBatches = .unknown, mayJoin: Bool = false
    ) -> AdmissionOutcome? {
        guard admission != nil, raft.transferTarget == nil else { return nil }
        if batches.count > settings.maximumProposalBytes {
            return .rejected(.messageTooLarge(size: batches.count, limit: settings.maximumProposalBytes))
        }
        if admission!.openBytes > 0, admission!.openBytes + batches.count > settings.maximumEntryBytes { sealTurn() }
        var now = max(lastTimestamp, clock.wallMilliseconds)
        if broker.queueCount > 0, broker.queue(ofTopic: key.topic) != nil {
            guard let desk else { return nil }
            guard desk.takesRecords(at: key) else { return .rejected(.queueFull) }
            now = max(now, desk.arrivalTime)
        }
        let outcome = admission?.admit(batches, to: key, broker: broker, now: now, earlier: earlier, mayJoin: mayJoin)
        guard case .rejected(.timestampOutOfRange) = outcome else { return outcome }
        // The leader's clock alone must not refuse a record for its timestamp. If too few other clocks are known, the
        // client has to send the record again.
        guard let time = plausibleMilliseconds else { return nil }
        return admission?.admit(
            batches, to: key, broker: broker, now: now, time: time, earlier: earlier, mayJoin: mayJoin)
    }

    /// Log index of the last entry, including the one that is still being filled with records.
    package var tailIndex: UInt64 {
        (admission?.openBytes ?? 0) > 0 ? openEntryIndex : raft.lastPosition.index
    }

    /// Log index of the next entry: the one that is being filled with records.
    package var openEntryIndex: UInt64 { raft.lastPosition.index + 1 }

    /// Calls `waiter` once the entry at `index` is applied or leadership is lost.
    package func wait(for index: UInt64, waiter: any ProposalWaiter, ticket: UInt64) {
        waiters.add(.init(index: index, ticket: ticket, target: waiter))
    }

    private var isOpenRelaxed: Bool {
        return admission?.isOpenRelaxed ?? false
    }

    /// Proposes the entry with the records accepted in this turn of the event loop, if there are any.
    package func sealTurn() {
        guard admission != nil, admission!.openBytes > 0 else { return }
        let index = openEntryIndex
        let isRelaxed = isOpenRelaxed && !settings.isSpool
        guard let payload = admission!.seal(index: index) else { return }
        guard case .accepted(let position, _) = raft.propose(count: 1) else {
            fatalError("admission open in term \(raft.term) but Raft takes no proposal")
        }
        guard position.index == index else { fatalError("produce entry sealed for \(index), placed at \(position)") }
        appendOwn(kind: isRelaxed ? .relaxedCommand : .command, payload: payload, at: position)
        drain()
    }
}

import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

extension Replica {
    func perform(_ output: RaftOutput) {
        switch output {
        case .saveHardState(let term, let vote):
            submit(log.saveHardState(term: term, vote: vote)) { $0.raft.onHardStateSaved(term: term, vote: vote) }
        case .truncateSuffix(let after): truncateSuffix(after: after)
        case .acceptEntries(let first, let last): acceptEntries(first: first, last: last)
        case .appendNoop(let position): appendOwn(kind: .noop, payload: [], at: position)
        case .loadEntries(let peer, let first, let last, let maximumBytes):
            loadEntries(EntryRequest(first: first, last: last, maximumBytes: maximumBytes), for: peer)
        case .send(let message, let peer): send(message, to: peer)
        case .receiveSnapshot(let offer, let leader): receiveSnapshot(offer, from: leader)
        case .commit: applyCommitted()
        case .readReady(let id, let index): readBecameReady(id: id, index: index)
        case .readFailed(let id): readBarriers.take(id)?(false)
        case .rejoined:
            // This node may have lost entries again since Raft decided that it has caught up.
            if raft.isRejoining { return }
            onEvent?(.rejoined)
            submit(log.endRejoining())
        case .role(let change): roleChanged(change)
        }
    }

    private func roleChanged(_ change: RoleChange) {
        metrics.roleChanges += 1
        endAdmission()
        proposals = OwnProposals()
        backlog.pace = DiskPace()
        handOverProgressed()
        if change.role != .leader { endWaiters() }
        // A new leader opens its queue desk only when it knows the clocks of a majority.
        if level >= .queues { reportClock() }
        onRoleChange?(change)
    }

    /// Removes the entries after `index` from the log. This node must not have applied them. Raft's commit index cannot
    /// be used to check this: it may already count new entries from the same message.
    private func truncateSuffix(after index: UInt64) {
        guard index >= min(appliedIndex, raft.lastPosition.index) else {
            fatalError("truncation after \(index) below applied \(appliedIndex)")
        }
        cache.truncate(after: index)
        forgetConfigurations(after: max(index, appliedIndex))
        submit(log.truncate(after: index))
        noteLoss()
    }

    /// Tells Raft if the log was cut or replaced while entries were damaged: acknowledged ones may then be lost.
    func noteLoss() {
        if log.lossCount > raft.lossCount { raft.onLoss(lossCount: log.lossCount) }
    }

    /// Follower: stores entries of the append request that Raft is processing. Their bytes are not copied.
    private func acceptEntries(first: UInt64, last: UInt64) {
        let skipped = Int(first - incoming[0].index)
        let accepted = Array(incoming[skipped..<(skipped + Int(last - first) + 1)])
        var known = log.knownLastChain
        for entry in accepted {
            if let chain = known, !entry.continues(chain) {
                return stop(.divergence(index: entry.index, chainBefore: chain, chainSent: entry.chain))
            }
            if let snapshot = log.newestSnapshot, snapshot.index == entry.index, snapshot.chain != entry.chain {
                return stop(.divergence(index: entry.index, chainBefore: snapshot.chain, chainSent: entry.chain))
            }
            known = entry.chain
            lastTimestamp = max(lastTimestamp, entry.timestamp)
            cache.append(entry)
            if entry.kind == .configuration { guard remember(entry) else { return } }
        }
        write(accepted, through: Position(index: last, term: accepted[accepted.count - 1].term))
    }

    /// Writes entries to the log. If all of them may be acknowledged before a sync, the sync is left to the next tick.
    private func write(_ entries: [LogEntry], through position: Position) {
        let bytes = WriteBacklog.bytes(of: entries)
        backlog.bytes += bytes
        guard entries.allSatisfy({ $0.kind == .relaxedCommand }) else {
            needsSync = false
            return submitFlush(log.append(entries), through: position, bytes: bytes)
        }
        metrics.relaxedEntries += UInt64(entries.count)
        let (operations, isSynced) = log.write(entries)
        needsSync = !isSynced
        if isSynced { return submitFlush(operations, through: position, bytes: bytes) }
        let generation = raft.logGeneration
        submit(operations) { replica in
            // The sync of the next tick holds up all later writes, so written entries cannot pile up.
            replica.backlog.bytes -= bytes
            replica.raft.onWritten(position, generation: generation)
        }
    }

    /// Submits operations that make everything through `position` durable. `generation` changes when the log is
    /// truncated, so that Raft ignores completions for entries that were replaced meanwhile.
    private func submitFlush(_ operations: [DiskOperation], through position: Position, bytes: Int = 0) {
        let generation = raft.logGeneration
        submit(operations) { replica in
            replica.backlog.bytes -= bytes
            replica.raft.onFlushed(position, generation: generation)
            replica.log.onFlushed(through: replica.raft.flushedIndex)
        }
    }

    /// Syncs entries that were written without a sync.
    package func tickSync() {
        guard needsSync else { return }
        needsSync = false
        submitFlush(log.sync(), through: Position(index: log.lastIndex, term: log.lastTerm))
    }

    /// Leader: appends an entry to the log.
    func appendOwn(kind: EntryKind, payload: [ByteSlice], at position: Position) {
        lastTimestamp = max(lastTimestamp, clock.wallMilliseconds)
        let entry = LogEntry.make(
            after: log.lastChain, index: position.index, term: position.term, kind: kind, timestamp: lastTimestamp,
            payload: payload)
        cache.append(entry)
        metrics.proposedEntries += 1
        metrics.proposedBytes += UInt64(entry.payloadLength)
        proposals.add(position.index, bytes: entry.payloadLength, at: clock.now)
        write([entry], through: position)
        checkBound(afterAppending: entry.payloadLength)
    }

    private func readBecameReady(id: UInt64, index: UInt64) {
        guard let answer = readBarriers.take(id) else { return }
        guard index <= raft.commitIndex else {
            fatalError("read barrier \(id) at \(index) above commit \(raft.commitIndex)")
        }
        applyCommitted()
        answer(appliedIndex >= index)
    }

    /// Confirms with a majority that this node still leads (ReadIndex, thesis §6.4). `answer` gets true when everything
    /// committed before the call is applied. It gets false if leadership is lost or entries cannot be applied now.
    package func readBarrier(_ answer: @escaping (Bool) -> Void) {
        let id = readBarriers.add(answer)
        if case .notLeader = raft.requestRead(id: id) { readBarriers.take(id)?(false) }
        drain()
    }
}

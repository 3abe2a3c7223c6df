import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Slots tell where log entries are in their files. Memory holds the newest ones; the others come from index files.
extension Replica {
    /// Continues work that has waited for slots. `isFound` is false if they cannot be read now.
    typealias SlotWaiter = (Replica, _ isFound: Bool) -> Void

    /// Lets the slots of old segments leave memory. An entry that is being examined may need its slot for a repair.
    func releaseSlots() {
        guard repair.examinations == 0, let snapshot = log.newestSnapshot else { return }
        log.releaseSlots(before: min(snapshot.index, raft.commitIndex, appliedIndex))
    }

    /// Calls `body` when the log can locate the entries `indexes`; at once if it can do so now. The log may change
    /// meanwhile. See `LogStore.slotLookUp` for `followingBytes`.
    func withSlots(of indexes: [UInt64], followingBytes: Int = 0, _ body: @escaping SlotWaiter) {
        guard let job = log.slotLookUp(of: indexes, followingBytes: followingBytes) else { return body(self, true) }
        let retry: SlotWaiter = { replica, isFound in
            isFound ? replica.withSlots(of: indexes, followingBytes: followingBytes, body) : body(replica, false)
        }
        lookUp(job.read) { replica, result in
            if let failure = result.failure { replica.onEvent?(.jobFailed(failure)) }
            guard let found = result.value else { return body(replica, false) }
            if let segment = found.unindexed { return replica.restoreSlots(of: segment, then: retry) }
            replica.log.onSlotsRead(found)
            retry(replica, true)
        }
    }

    /// Takes all slots of `segment` back into memory. One job serves all callers.
    func restoreSlots(of segment: ReleasedSegment, then waiter: @escaping SlotWaiter) {
        slotWaiters[segment.file, default: []].append(waiter)
        guard slotWaiters[segment.file]?.count == 1 else { return }
        run(segment.readSlots, reportsFailure: false) { replica, result in
            let isFound = replica.slotsRead(result, of: segment)
            for waiter in replica.slotWaiters.removeValue(forKey: segment.file) ?? [] { waiter(replica, isFound) }
        }
    }

    private func slotsRead(_ result: Result<ReleasedSegment.Slots, DiskFailure>, of segment: ReleasedSegment) -> Bool {
        guard case .notNeeded = restart else { return false }
        // The segment may be deleted by now. A failure then means nothing.
        guard log.releasedSegment(of: segment.first)?.file == segment.file else { return true }
        switch result.map({ log.restore($0, of: segment) }) {
        case .success(.done): return true
        case .success(.sidecarDamaged):
            noteDamagedIndex(first: segment.first)
            return true
        case .success(.needsRecovery(let operations)):
            beginAgain(.damageWithoutIndex(first: segment.first), after: operations)
        case .failure(let failure): onEvent?(.jobFailed(failure))
        }
        return false
    }
}

import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastOperations
import HoldfastQueues

/// The leader's side of one node's appends: it admits the batches, and reports the outcome of each.
final class AppendReceiver: WriteTrackerDelegate {
    private struct Pending {
        let id: BatchID
        let records: AppendedRecords
        let condition: AcknowledgementCondition
    }

    let pipe: ProxyPipe
    private let replica: Replica
    private let acknowledgements: Acknowledgements
    private let protocols: ProtocolRegistry
    private let tracker: WriteTracker
    private let flow = WriteFlow()
    /// Batches that wait for their commit, oldest first.
    private var awaitingCommit = Deque<Pending>()
    /// Batches that need more copies than a majority, oldest first. They do not delay those of other topics.
    private var awaitingCopies = Deque<Pending>()

    init(_ pipe: ProxyPipe, replica: Replica, acknowledgements: Acknowledgements, protocols: ProtocolRegistry) {
        self.pipe = pipe
        self.replica = replica
        self.acknowledgements = acknowledgements
        self.protocols = protocols
        tracker = WriteTracker(acknowledgements)
        tracker.open(delegate: self)
    }

    func end() { tracker.close() }

    /// Handles the messages that have arrived, in order, while the log has room.
    func serve(by server: ProxyServer) {
        defer { sendReady() }
        while pipe.isOpen, server.isReady, !replica.isCongested, let message = pipe.first {
            switch message {
            case .append(let id, let deadline, _, _) where !server.isInTime(for: deadline):
                report(.notStored(.timedOut), id)
            // The sender may be behind, and may not know that a key was changed.
            case .append(let id, _, let logins, _)
            where logins.contains(where: { !replica.broker.isCurrent($0.credential, of: $0.user) }):
                report(.notStored(.refused(.notAllowed(.topic))), id)
            case .append(let id, _, _, let batch):
                if replica.leader?.mayWrite(batch.count, flow) == false { return }
                append(batch, id)
            case .find(let id):
                server.checkIsOnlyWay(pipe)
                guard find(id) else { return }
            default: pipe.close()
            }
            _ = pipe.next()
        }
    }

    private func append(_ batch: ByteSlice, _ id: BatchID) {
        let halfMessages = replica.leader?.queues?.halfMessages
        let owners = halfMessages?.owners(in: batch, for: id.key) ?? []
        if let owner = halfMessages?.firstWithoutRoom(of: owners) { return report(.exceedsQuota(owner: owner), id) }
        var write = Write(.quorum, acknowledgements)
        // The check is short, because a writer compresses no batch for a topic with such rules.
        let check = RecordRules(for: batch, topic: id.key.topic, replica).map {
            RecordCheck.job([.init(position: 0, rules: $0)], [batch], replica)()
        }
        let rejection = rejection(for: id.key) ?? check?.error(at: 0)
        // With `missing`, a batch is never stored without the batch before it.
        switch write.appendUnchecked(batch, to: id.key, rejection: rejection, ids: check?.ids(at: 0), earlier: .missing)
        {
        // A node sends a batch only once. So a duplicate means that another client has used this producer id.
        case .success(let records) where records.isDuplicate: report(.notStored(.refused(.duplicateSequence)), id)
        case .success(let records):
            halfMessages?.count(owners, from: records.baseOffset)
            wait(for: write, id, records)
        case .failure(let error): report(.notStored(error), id)
        }
    }

    /// Checks the rules that `Write` leaves to its caller, except those for single records.
    private func rejection(for key: PartitionKey) -> OperationError? {
        if let error = Write.error(on: replica) { return error }
        do throws(OperationError) {
            if let name = replica.broker.name(ofTopic: key.topic) { try protocols.checkNotReserved(name) }
        } catch {
            return error
        }
        return nil
    }

    /// Reports whether a batch from an earlier connection is in the log. If it is not, it never will be: this leader
    /// has committed an entry of its own term, and has closed the node's earlier pipes. Returns false, without
    /// a report, while the batch is accepted but not applied.
    private func find(_ id: BatchID) -> Bool {
        guard let leader = replica.leader else { return false }
        let record = RecordIdentity(key: id.key, producer: id.producer, sequence: id.sequence)
        switch leader.trace(record) {
        case .inFlight: return false
        case .stored(let offset):
            var write = Write(.quorum, acknowledgements)
            write.requireApplied(topic: id.key.topic)
            let start = replica.broker.partition(id.key)?.logStartOffset ?? 0
            let found = AppendedRecords(
                baseOffset: offset, logAppendTime: -1, logStartOffset: start, isDuplicate: false)
            wait(for: write, id, found)
        // The partition remembers all batches that a writer can request, unless it has forgotten the producer.
        case .absent, .forgotten, .storedBefore, nil: report(.notStored(nil), id)
        }
        return true
    }

    private func wait(for write: Write, _ id: BatchID, _ records: AppendedRecords) {
        guard let condition = write.condition(deadline: .distantFuture) else { return report(.stored(records), id) }
        let pending = Pending(id: id, records: records, condition: condition)
        if condition.awaitsFlush { awaitingCopies.append(pending) } else { awaitingCommit.append(pending) }
        tracker.wait(for: condition)
    }

    private func report(_ outcome: BatchOutcome, _ id: BatchID) { pipe.send(.outcome(id, outcome)) }

    /// Ends the wait of each batch for which `outcome` returns a value.
    private func end(_ outcome: (Pending) -> BatchOutcome?) {
        func isEnded(_ pending: Pending) -> Bool { outcome(pending).map { report($0, pending.id) } != nil }
        awaitingCommit.removeAll(where: isEnded)
        awaitingCopies.removeAll(where: isEnded)
    }

    // MARK: WriteTrackerDelegate

    var hasPendingWrites: Bool { !awaitingCommit.isEmpty || !awaitingCopies.isEmpty }
    var hasWritesAwaitingFlush: Bool { !awaitingCopies.isEmpty }
    /// Always nil, because the node that has sent a batch watches its deadline.
    var nextWriteDeadline: Instant? { nil }

    func sendReady() {
        reportStored(&awaitingCommit)
        reportStored(&awaitingCopies)
    }

    private func reportStored(_ waiting: inout Deque<Pending>) {
        while let first = waiting.first, tracker.state(of: first.condition) != .pending {
            waiting.removeFirst()
            report(.stored(first.records), first.id)
        }
    }

    func onWriteProgress() { pipe.markDue() }

    func failWrites(_ error: (AcknowledgementCondition) -> OperationError?) {
        end { pending in error(pending.condition).map(BatchOutcome.unconfirmed) }
    }

    func onRejected(_ items: [RejectedItem], at index: UInt64) {
        end { pending in
            guard pending.condition.lastIndex == index else { return nil }
            return items.first { $0.key == pending.id.key }.map { .notStored(.refused($0.error)) }
        }
    }
}

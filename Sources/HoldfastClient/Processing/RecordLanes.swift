import HoldfastBytes

/// Spreads the records of one loop over tasks. A lane has the records that must keep their order, and one task.
final class RecordLanes: Sendable {
    private struct Lane: Hashable {
        let claim: ObjectIdentifier
        let partition: TopicPartition
        let key: Payload?
        /// Offset of a record without a key, which has a lane of its own; otherwise nil.
        let offset: Int64?

        init(_ record: ConsumedRecord) {
            claim = ObjectIdentifier(record.claim)
            partition = record.claim.key
            key = record.key
            offset = key == nil ? record.offset : nil
        }
    }

    private struct State {
        /// Running lanes, each with the records that wait behind its present one.
        var lanes: [Lane: Deque<ConsumedRecord>] = [:]
        var pendingCount = 0, pendingBytes = 0
    }

    private enum Admission { case started, pending, full }

    /// Maximum number of records that wait in all lanes together.
    private static let maximumPending = 1_000

    private let processor: Processor<ConsumedRecord>
    private let maximumBytes: Int
    private let state = Locked(State())
    /// Signals the end of each attempt to the loop's task.
    private let changes = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))

    /// - Parameter maximumBytes: size of the pending records at which no further one is added.
    init(_ processor: Processor<ConsumedRecord>, maximumBytes: Int) {
        self.processor = processor
        self.maximumBytes = maximumBytes
    }

    // MARK: The loop's task

    /// Processes all records, and waits for the end of the lanes.
    nonisolated(nonsending) func run(_ records: GroupRecords) async throws {
        try await withThrowingDiscardingTaskGroup { tasks in
            for try await record in records {
                // The cursor counts the record as done at the next turn of this loop.
                record.claim.hold(record.offset)
                if try await admit(record, records.loop) == .started { tasks.addTask { await self.work(from: record) } }
            }
        }
        if Task.isCancelled { throw HoldfastError.cancelled }
    }

    /// Waits for space. The result is `full` if the loop has stopped reading the record's partition before that.
    nonisolated(nonsending) private func admit(_ record: ConsumedRecord, _ loop: ConsumerLoop) async throws -> Admission
    {
        while record.claim.isActive {
            let admission = add(record)
            guard admission == .full else { return admission }
            // Records that keep failing must not hold up a rebalance. The cursor has a record, so no step waits.
            if loop.machine.needsAttention, try await loop.step() { continue }
            try await waitForChange()
        }
        return .full
    }

    private func add(_ record: ConsumedRecord) -> Admission {
        let lane = Lane(record)
        return state.withLock { state in
            guard state.lanes[lane] != nil else {
                guard state.lanes.count < processor.concurrency else { return .full }
                state.lanes[lane] = []
                return .started
            }
            guard state.pendingCount < Self.maximumPending, state.pendingBytes < maximumBytes else { return .full }
            state.lanes[lane]?.append(record)
            state.pendingCount += 1
            state.pendingBytes += record.size
            return .pending
        }
    }

    func isRunning(anyOf partitions: [TopicPartition]) -> Bool {
        let wanted = Set(partitions)
        return state.withLock { $0.lanes.keys.contains { wanted.contains($0.partition) } }
    }

    func waitForChange() async throws(HoldfastError) {
        for await _ in changes.stream { return }
        throw .cancelled
    }

    // MARK: The lanes' tasks

    /// A record that is not done stays held, so its partition's next reader gets it again.
    private func work(from first: ConsumedRecord) async {
        let lane = Lane(first)
        var current = Optional(first)
        var failures = 0
        while let record = current {
            let outcome =
                record.claim.isActive
                ? await processor.attempt(record, failures: failures, fields: record.fields) : .interrupted
            if outcome == .done { record.claim.finish(record.offset) }
            (current, failures) = outcome == .failed ? (record, failures + 1) : (next(in: lane), 0)
            changes.continuation.yield()
        }
    }

    /// Takes the next record of a lane, or ends the lane.
    private func next(in lane: Lane) -> ConsumedRecord? {
        state.withLock { state in
            guard let record = state.lanes[lane]?.popFirst() else {
                state.lanes[lane] = nil
                return nil
            }
            state.pendingCount -= 1
            state.pendingBytes -= record.size
            return record
        }
    }
}

extension ConsumedRecord {
    fileprivate var size: Int { (key?.count ?? 0) + (value?.count ?? 0) }
    fileprivate var fields: [String: String] { ["topic": topic, "partition": "\(partition)", "offset": "\(offset)"] }
}

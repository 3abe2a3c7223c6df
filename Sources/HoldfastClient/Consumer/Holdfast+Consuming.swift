/// Receives partitions that a member gets or gives up. It runs in the loop's task, between two records or batches.
public typealias PartitionHook = nonisolated(nonsending) ([TopicPartition]) async throws -> Void

extension Holdfast {
    /// Joins a consumer group (KIP-848), and runs `body` with the records of this member's partitions.
    ///
    /// Each record arrives at least once. It is done when the loop asks for the next one, and only done records are
    /// committed. So the record at a `break`, an error or a cancellation arrives again. When `body` ends in any way,
    /// the member commits and leaves the group. The call throws if that commit fails.
    ///
    /// A commit on a connection that the client has given up can arrive late, and move the group's offset back. Kafka's
    /// protocol cannot prevent that. Records may then arrive again, but none is lost.
    /// - Parameters:
    ///   - from: start in partitions for which the group has no offset. Partitions and topics that are created while
    ///     the loop runs are read from their beginning.
    ///   - until: with `never`, a member that has joined waits for the end of any outage. Otherwise the loop throws
    ///     after `ClientSettings.operationTimeout`.
    ///   - onAssigned: runs before the first record of the partitions.
    ///   - onRevoked: runs after their last record and before their last commit, also when `body` ends. If the group
    ///     has removed this member, others may have the partitions already. After a cancellation, it runs in a new
    ///     task on the same actor, and the call waits for it.
    /// - Throws: the error of `body` or of a hook, or a `HoldfastError` such as `notAuthorized` or `shutDown`.
    nonisolated(nonsending) public func consume<Value>(
        _ topics: [String], group: String, from: ReadStart = .earliest, until: ReadEnd = .never,
        commit: CommitMode = .automatic, settings: ConsumerSettings = ConsumerSettings(),
        onAssigned: PartitionHook? = nil, onRevoked: PartitionHook? = nil,
        _ body: nonisolated(nonsending) (GroupRecords) async throws -> Value
    ) async throws -> Value {
        if runtime.isShuttingDown { throw HoldfastError.shutDown }
        let source = ConsumerMachine.Source.group(group, topics: topics, commit)
        let loop = ConsumerLoop(runtime, ConsumerMachine(runtime.engine, source, from: from, until: until, settings))
        loop.onAssigned = onAssigned
        loop.onRevoked = onRevoked
        var value: Value
        do { value = try await body(GroupRecords(loop: loop)) } catch {
            guard loop.cursor.hasCurrent, let end: Value = runtime.normalEnd(after: error) else {
                // The caller needs the first error. After a failed commit, the records arrive again.
                _ = await loop.close()
                throw error
            }
            value = end
        }
        if let error = await loop.close() { throw error }
        return value
    }

    /// Returns the records of a topic, without a group. Each loop over them reads anew. It throws `notFound` if the
    /// topic is deleted.
    /// - Parameters:
    ///   - partitions: nil reads all.
    ///   - until: with `never`, a loop that has found the topic waits for the end of any outage. Otherwise it throws
    ///     after `ClientSettings.operationTimeout`.
    public func read(
        _ topic: String, partitions: [Int32]? = nil, from: ReadStart = .earliest, until: ReadEnd = .never,
        settings: ConsumerSettings = ConsumerSettings()
    ) -> TopicRecords {
        TopicRecords { [runtime] in
            let source = ConsumerMachine.Source.topic(topic, partitions: partitions)
            return ConsumerLoop(runtime, ConsumerMachine(runtime.engine, source, from: from, until: until, settings))
        }
    }
}

/// Records of a topic. Those of one partition are in order.
public struct TopicRecords: AsyncSequence, Sendable {
    /// One loop over records. Only one task may use it.
    public struct AsyncIterator: AsyncIteratorProtocol {
        let loop: ConsumerLoop

        /// Waits for the next record; nil at the end. The previous record then counts as done.
        /// - Throws: a `HoldfastError` such as `notFound` or `offsetOutOfRange`, or the error of a `PartitionHook`.
        public func next(isolation actor: isolated (any Actor)? = #isolation) async throws -> ConsumedRecord? {
            repeat { if let record = try loop.record() { return record } } while try await loop.step()
            return nil
        }
    }

    let start: @Sendable () -> ConsumerLoop

    /// The same records in batches, which cost less for each record.
    public var batches: ConsumedBatches { ConsumedBatches(start: start) }
    /// Begins a new loop at the place that `Holdfast.read` has named.
    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(loop: start()) }
}

/// Records in batches. A batch has the records that have arrived; it does not wait for more.
public struct ConsumedBatches: AsyncSequence {
    /// One loop over batches. Only one task may use it.
    public struct AsyncIterator: AsyncIteratorProtocol {
        let loop: ConsumerLoop

        /// Waits for the next batch; nil at the end. The previous batch then counts as done.
        /// - Throws: the errors of `TopicRecords.AsyncIterator.next`.
        public func next(isolation actor: isolated (any Actor)? = #isolation) async throws -> ConsumedBatch? {
            repeat { if let batch = try loop.batch() { return batch } } while try await loop.step()
            return nil
        }
    }

    let start: () -> ConsumerLoop

    /// Begins a loop, as the sequence of single records would.
    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(loop: start()) }
}

/// Records of a group's member. They are valid only inside `consume`, in its task. With automatic commits, a second
/// loop begins with the first record that is not done.
public struct GroupRecords: AsyncSequence {
    let loop: ConsumerLoop

    /// The same records in batches, which cost less for each record.
    public var batches: ConsumedBatches { ConsumedBatches(start: loop.resumed) }
    /// Partitions that the loop reads now.
    public var assignment: [TopicPartition] { loop.assignment.sorted() }

    /// Begins or resumes the member's loop.
    public func makeAsyncIterator() -> TopicRecords.AsyncIterator { .init(loop: loop.resumed()) }

    /// Commits a record and all earlier ones of its partition. Throws `fenced` if the member has lost the partition;
    /// the loop can go on after that.
    nonisolated(nonsending) public func commit(_ record: ConsumedRecord) async throws(HoldfastError) {
        try await loop.commit(record.claim, before: record.offset + 1)
    }

    /// Commits a batch, like its last record.
    /// - Throws: `fenced` if the member has lost the partition.
    nonisolated(nonsending) public func commit(_ batch: ConsumedBatch) async throws(HoldfastError) {
        try await loop.commit(batch.claim, before: batch.nextOffset)
    }
}

extension Transaction {
    /// Commits a batch if and only if this transaction commits (KIP-447). The consumer needs `commit: .manual`.
    ///
    /// If the transaction fails after this call, the loop gets the batch again, unless another transaction commits it
    /// first. The transaction also fails if the member loses the partition.
    ///
    /// A transaction that would pass an uncommitted batch fails, and the loop goes back to that batch. So a batch whose
    /// transaction has failed before this call is not lost. Commit every batch, also one without output.
    /// - Throws: `invalidArgument` unless the consumer belongs to the same client and commits manually. After any
    ///   error, the transaction aborts.
    nonisolated(nonsending) public func commit(
        _ batch: ConsumedBatch, of records: GroupRecords
    ) async throws(HoldfastError) {
        let consumer = records.loop.machine
        do throws(HoldfastError) {
            guard consumer.commitInterval == nil, consumer.engine === runtime.engine else {
                throw .init(.invalidArgument, "a transaction needs a consumer of the same client with commit: .manual")
            }
            try await runtime.call { (call: Call<Void>) in
                guard let machine else { return call.complete(.failure(TransactionMachine.ended)) }
                consumer.commit(batch, in: machine, call.complete)
            }
        } catch {
            fail(error)
            throw error
        }
    }
}

/// Sends records: a `Producer` or a `Transaction`. The records of one task keep their order in each partition.
public protocol RecordSender: Sendable {
    /// Buffers a record, and waits only for buffer space. If this throws, the record is not sent.
    @discardableResult
    nonisolated(nonsending) func enqueue(_ record: ProducerRecord) async throws(HoldfastError) -> Receipt
}

extension RecordSender {
    /// Sends a record, and waits until it is delivered. An error's `mayBeStored` says whether it may be stored anyway.
    /// - Throws: the errors of `enqueue` and of `Receipt.wait`.
    @discardableResult
    nonisolated(nonsending) public func send(_ record: ProducerRecord) async throws(HoldfastError) -> RecordPosition {
        try await enqueue(record).wait()
    }

    /// Sends a value to a topic, and waits until it is delivered. The key chooses the partition.
    /// - Throws: the errors of `enqueue` and of `Receipt.wait`.
    @discardableResult
    nonisolated(nonsending) public func send(
        _ value: some PayloadConvertible, key: (any PayloadConvertible)? = nil, headers: [Header] = [], to topic: String
    ) async throws(HoldfastError) -> RecordPosition {
        try await enqueue(value, key: key, headers: headers, to: topic).wait()
    }

    /// Buffers a value for a topic, and waits only for buffer space. The key chooses the partition.
    /// - Throws: the errors of `enqueue(_:)`. The record is not sent then.
    @discardableResult
    nonisolated(nonsending) public func enqueue(
        _ value: some PayloadConvertible, key: (any PayloadConvertible)? = nil, headers: [Header] = [], to topic: String
    ) async throws(HoldfastError) -> Receipt {
        try await enqueue(ProducerRecord(topic: topic, key: key?.payload, value: value.payload, headers: headers))
    }
}

/// Sends records in batches. Many tasks may share a producer. A released producer still delivers its records.
public final class Producer: RecordSender {
    private let runtime: ClientRuntime
    let buffer: SendBuffer

    init(_ runtime: ClientRuntime, _ settings: ProducerSettings) {
        self.runtime = runtime
        buffer = SendBuffer(runtime, ProducerMachine(runtime.engine, settings), failures: runtime.failures)
        runtime.post { [buffer, engine = runtime.engine] in
            buffer.attach()
            engine.add(buffer)
        }
    }

    deinit { runtime.post { [buffer] in buffer.beginShutdown() } }

    /// Buffers a record, and waits only for buffer space. The receipt or `flush` reports its outcome.
    /// - Throws: `timedOut` if the buffer stays full, `invalidArgument`, `cancelled` or `shutDown`. The record is not
    ///   sent then.
    @discardableResult
    nonisolated(nonsending) public func enqueue(_ record: ProducerRecord) async throws(HoldfastError) -> Receipt {
        if runtime.isShuttingDown { throw .shutDown }
        defer { extendLifetime(self) }
        return try await buffer.enqueue(record)
    }

    /// Waits for all records that were buffered before the call. Throws if a record has failed since the last flush.
    ///
    /// The last flush may be that of another task. So tasks that share a producer wait for their own receipts instead.
    public func flush() async throws(HoldfastError) {
        try await runtime.call(mayBeStored: true) { [buffer] in buffer.flush($0) }
    }
}

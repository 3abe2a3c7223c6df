import HoldfastBytes

/// Runs the transactions of one transactional id. After the error `fenced`, only a new transactor can use the id.
public final class Transactor: Sendable {
    private let runtime: ClientRuntime
    private let service: TransactionService

    init(_ runtime: ClientRuntime, id: String, timeout: Swift.Duration, _ settings: ProducerSettings) {
        self.runtime = runtime
        service = TransactionService(TransactionMachine(runtime.engine, id: id, timeout: Duration(timeout), settings))
        runtime.post { [service, engine = runtime.engine] in engine.add(service) }
    }

    deinit { runtime.post { [service] in service.beginShutdown() } }

    /// Runs `body` in a transaction. Commits when it returns, and aborts when it throws or the task is cancelled.
    ///
    /// If a record or an offset fails, the transaction aborts and this call throws, even if `body` catches the error.
    /// An error of the commit with `mayBeStored` means that the whole transaction may be committed. Concurrent calls
    /// take turns. Committing and aborting ignore cancellation, and have `ClientSettings.operationTimeout`.
    nonisolated(nonsending) public func withTransaction<Value>(
        _ body: nonisolated(nonsending) (Transaction) async throws -> Value
    ) async throws -> Value {
        defer { extendLifetime(self) }
        try checkName(service.machine.id, "the transactional id")
        let buffer = SendBuffer(runtime, service.machine.producer)
        try await runtime.call { [service] in service.begin(buffer, $0) }
        let value: Value
        do {
            value = try await body(Transaction(runtime: runtime, service: service, buffer: buffer))
            if Task.isCancelled { throw HoldfastError.cancelled }
        } catch {
            // The caller needs the first error. The next transaction, or else the cluster, retries a failed abort.
            _ = await end(commits: false)
            throw error
        }
        try await end(commits: true).get()
        return value
    }

    private func end(commits: Bool) async -> Result<Void, HoldfastError> {
        await runtime.calls.suspend(ignoringCancellation: true, mayBeStored: true) { call in
            runtime.post { [service] in service.end(commits: commits, call.complete) }
        }
    }
}

/// An open transaction. Consumers see all of its records or none. It is valid only inside `withTransaction`.
public struct Transaction: RecordSender {
    let runtime: ClientRuntime
    let service: TransactionService
    let buffer: SendBuffer

    /// Buffers a record of this transaction, and waits only for buffer space.
    /// - Throws: the errors of `Producer.enqueue`. The transaction then aborts, even if the error is caught.
    @discardableResult
    nonisolated(nonsending) public func enqueue(_ record: ProducerRecord) async throws(HoldfastError) -> Receipt {
        do {
            return try await buffer.enqueue(record)
        } catch {
            fail(error)
            throw error
        }
    }

    /// The machine, while this transaction is its open one. Only the client's thread may ask.
    var machine: TransactionMachine? { service.current === buffer && service.machine.isOpen ? service.machine : nil }

    /// Prevents the commit, because a part of the transaction is missing.
    func fail(_ error: HoldfastError) { runtime.post { machine?.fail(error) } }
}

/// Gives the callers of one transactor their turns. A shutdown lets the open transaction finish.
final class TransactionService: ClientService, @unchecked Sendable {
    let machine: TransactionMachine
    /// Buffer of the transaction whose turn it is.
    private(set) var current: SendBuffer?
    private var waiting = Deque<(buffer: SendBuffer, call: Call<Void>, timer: ClientTimer)>()
    private var isClosing = false

    init(_ machine: TransactionMachine) { self.machine = machine }

    private var engine: ClientEngine { machine.producer.engine }

    func begin(_ buffer: SendBuffer, _ call: Call<Void>) {
        if isClosing { return call.complete(.failure(.shutDown)) }
        let timer = engine.after(engine.operationTimeout) {
            call.finish(.failure(.timedOut("beginning a transaction", cause: .temporary("an earlier one is open"))))
        }
        while waiting.first?.call.isPending == false { waiting.removeFirst().timer.cancel() }
        waiting.append((buffer, call, timer))
        if current == nil { startNext() }
    }

    func end(commits: Bool, _ completion: @escaping Completion<Void>) {
        if let current, current.waitingCount > 0 {
            machine.fail(HoldfastError(.invalidArgument, "the transaction ended while a task was sending"))
        }
        current?.refuse(TransactionMachine.ended)
        machine.end(commits: commits) { [self] result in
            completion(result)
            engine.after(.zero, startNext)
        }
    }

    private func startNext() {
        current = nil
        if isClosing { return abort(.shutDown) }
        guard let (buffer, call, timer) = waiting.popFirst() else { return }
        timer.cancel()
        current = buffer
        buffer.attach()
        machine.begin { [self] result in
            // The transaction of a cancelled caller is empty, so its commit sends nothing.
            if !call.finish(result) || result.error != nil { end(commits: true) { _ in } }
        }
    }

    func beginShutdown() {
        isClosing = true
        for caller in waiting.takeAll() { caller.call.finish(.failure(.shutDown)) }
        if current == nil { abort(.shutDown) }
    }

    func abort(_ error: HoldfastError) {
        current?.refuse(error)
        machine.close(error)
        engine.remove(self)
    }

    func report(to statistics: inout Statistics) { statistics.bufferedBytes += current?.bytes ?? 0 }
}

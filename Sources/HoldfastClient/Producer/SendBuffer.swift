import HoldfastBytes

/// Bounds the records of a producer or a transaction, and passes them from the tasks to the client's thread in bulk.
final class SendBuffer: @unchecked Sendable {
    private typealias Entry = (record: ProducerRecord, token: SendToken)

    private struct State {
        /// Accepted records that the client's thread has not taken yet.
        var inbox: [Entry] = []
        var bytes = 0
        var acceptedCount = 0
        /// Callers that wait for space, in order.
        var waiting = Deque<(entry: Entry, call: Call<Void>, since: Instant)>()
        /// Error for all further records.
        var refusal: HoldfastError?

        func hasSpace(for token: SendToken, _ limit: Int) -> Bool { bytes == 0 || bytes + token.cost <= limit }

        mutating func accept(_ entry: Entry) {
            entry.token.number = acceptedCount
            acceptedCount += 1
            bytes += entry.token.cost
            inbox.append(entry)
        }
    }

    /// Memory in bytes that a record takes besides its own bytes.
    private static let overhead = 96

    private let state = Locked(State())
    private let machine: ProducerMachine
    private let calls: CallTable
    private let jobs: JobQueue
    private let limit: Int
    private let interceptor: (any Interceptor)?
    // The client's thread owns the following variables.
    /// Flushes that wait for `remaining` records with numbers below `end`.
    private var flushes: [(call: Call<Void>, end: Int, remaining: Int)] = []
    /// First error that no flush has reported.
    private var unreported: HoldfastError?
    private var takenCount = 0
    private var timer: ClientTimer?
    private var isClosing = false

    init(_ runtime: ClientRuntime, _ machine: ProducerMachine) {
        (self.machine, calls, jobs, limit) = (machine, runtime.calls, runtime.jobs, machine.settings.bufferBytes)
        interceptor = machine.settings.isIntercepted ? runtime.engine.settings.interceptor : nil
    }

    var bytes: Int { state.withLock { $0.bytes } }

    // MARK: Tasks

    nonisolated(nonsending) func enqueue(_ given: ProducerRecord) async throws(HoldfastError) -> Receipt {
        var record = given
        interceptor?.willSend(headers: &record.headers, to: given.topic)
        try checkName(record.topic, "the topic's name")
        let (token, size) = (SendToken(), record.size)
        if size > 1 << 30 { throw .init(.invalidArgument, "a record of \(size) bytes is over the limit of 1 GiB") }
        if Task.isCancelled { throw .cancelled }
        token.cost = size + Self.overhead
        let position = state.withLock { state in
            guard state.refusal == nil, state.waiting.isEmpty, state.hasSpace(for: token, limit) else { return 0 }
            state.accept((record, token))
            return state.inbox.count
        }
        if position == 1 { jobs.post(takeRecords) }
        if position == 0 { try await waitForSpace((record, token)) }
        return Receipt(buffer: self, token: token)
    }

    nonisolated(nonsending) private func waitForSpace(_ entry: Entry) async throws(HoldfastError) {
        let result = await calls.suspend { (call: Call<Void>) in
            let refusal = state.withLock { state in
                if state.refusal == nil { state.waiting.append((entry, call, machine.engine.now)) }
                return state.refusal
            }
            if let refusal { call.finish(.failure(refusal)) } else { jobs.post(takeRecords) }
        }
        guard let error = result.error else { return }
        if error.code == .cancelled {
            state.withLock { $0.waiting.removeAll { $0.entry.token === entry.token } }
            jobs.post(takeRecords)
        }
        throw error
    }

    func result(of token: SendToken) -> Result<RecordPosition, HoldfastError>? { state.withLock { _ in token.result } }

    nonisolated(nonsending) func wait(for token: SendToken) async throws(HoldfastError) -> RecordPosition {
        if let known = result(of: token) { return try known.get() }
        let awaited = await calls.suspend { (call: Call<RecordPosition>) in
            let known: Result<RecordPosition, HoldfastError>? = state.withLock { _ in
                if token.outcome == nil { token.waiters = token.waiters.filter(\.isPending) + [call] }
                return token.result
            }
            if let known { call.finish(known) }
        }
        return try (result(of: token) ?? awaited.mapError { $0.with(mayBeStored: true) }).get()
    }

    // MARK: The client's thread

    /// Makes this buffer the receiver of the machine's outcomes.
    func attach() { machine.onOutcome = onOutcome }

    /// Admits waiting callers, and passes all accepted records to the machine.
    @Sendable func takeRecords() {
        let (engine, timeout) = (machine.engine, machine.deliveryTimeout)
        let (records, oldest) = state.withLock { state in
            while let (entry, call, since) = state.waiting.first {
                if state.hasSpace(for: entry.token, limit) {
                    if call.finish(.success(())) { state.accept(entry) }
                } else {
                    guard engine.now >= since + timeout else { break }
                    call.finish(.failure(.timedOut("waiting for buffer space", cause: machine.lastError)))
                }
                state.waiting.removeFirst()
            }
            return (exchange(&state.inbox, with: []), state.waiting.first?.since)
        }
        timer?.cancel()
        timer = oldest.map { engine.after($0 + timeout - engine.now, takeRecords) }
        takenCount += records.count
        if !records.isEmpty { machine.append(records) }
    }

    /// Refuses further records. Those that are accepted go to the machine.
    func refuse(_ error: HoldfastError) {
        let waiting = state.withLock { state in
            state.refusal = error
            return state.waiting.takeAll()
        }
        for caller in waiting { caller.call.finish(.failure(error)) }
        takeRecords()
    }

    /// Number of callers that wait for space.
    var waitingCount: Int { state.withLock { $0.waiting.count } }

    func flush(_ call: Call<Void>) {
        takeRecords()
        machine.flush()
        flushes = flushes.filter(\.call.isPending) + [(call, takenCount, machine.pendingRecords)]
        finishFlushes()
    }

    private func onOutcome(_ tokens: [SendToken], _ outcome: BatchOutcome) {
        var resumed: [(call: Call<RecordPosition>, index: Int)] = []
        let hasWaiting = state.withLock { state in
            for (index, token) in tokens.enumerated() {
                token.outcome = (outcome, index)
                state.bytes -= token.cost
                while let call = token.waiters.popLast() { resumed.append((call, index)) }
            }
            return !state.waiting.isEmpty
        }
        for (call, index) in resumed { call.finish(outcome[index]) }
        if let error = outcome.first.error {
            unreported = (unreported ?? error).with(mayBeStored: error.mayBeStored || unreported?.mayBeStored == true)
        }
        for (index, flush) in flushes.enumerated() {
            flushes[index].remaining -= tokens.count { $0.number < flush.end }
        }
        finishFlushes()
        if hasWaiting { machine.engine.after(.zero, takeRecords) }
        closeIfDone()
    }

    private func finishFlushes() {
        var isReported = false
        for flush in flushes where flush.remaining == 0 {
            if flush.call.finish(unreported.map { .failure($0) } ?? .success(())) { isReported = true }
        }
        flushes.removeAll { $0.remaining == 0 }
        // The flushes that still wait report the error, too.
        if isReported, flushes.isEmpty { unreported = nil }
    }

    private func closeIfDone() {
        if isClosing, machine.pendingRecords == 0 { machine.engine.after(.zero) { self.abort(.shutDown) } }
    }
}

extension SendBuffer: ClientService {
    func beginShutdown() {
        refuse(.shutDown)
        isClosing = true
        machine.flush()
        closeIfDone()
    }

    func abort(_ error: HoldfastError) {
        refuse(error)
        machine.close(error)
        machine.engine.remove(self)
    }

    func report(to statistics: inout Statistics) { statistics.bufferedBytes += bytes }
}

/// The future outcome of a buffered record.
public struct Receipt: Sendable {
    fileprivate let buffer: SendBuffer
    fileprivate let token: SendToken

    /// Outcome of the record; nil while it is pending.
    public var result: Result<RecordPosition, HoldfastError>? { buffer.result(of: token) }

    /// Waits for the outcome. Cancellation ends the wait, but the record may still be stored.
    @discardableResult
    nonisolated(nonsending) public func wait() async throws(HoldfastError) -> RecordPosition {
        try await buffer.wait(for: token)
    }
}

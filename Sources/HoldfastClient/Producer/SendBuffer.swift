import HoldfastBytes

/// Limits the memory of the pending records of a producer or a transaction, and passes the records in bulk from the
/// application's tasks to the client's thread.
///
/// A failed record counts as *reported* once the application has got the error, from the record's `Receipt` or from a
/// flush. Until then it is counted in `failures`, and the client's shutdown reports it.
final class SendBuffer: @unchecked Sendable {
    private struct State {
        /// Accepted records that the client's thread has not taken yet.
        var inbox: [RecordList] = []
        var bytes = 0
        var acceptedCount = 0
        /// Page for the next record.
        var page = OutcomePage()
        /// Pages that still have pending records. The key is the record number divided by `OutcomePage.size`.
        var pages: [Int: OutcomePage] = [:]
        /// Callers that wait for space, in order.
        var waiting = Deque<(record: ProducerRecord, call: Call<Receipt>, since: Instant)>()
        /// Error for all further records.
        var refusal: HoldfastError?
        /// Number of flushes that have reported a failure.
        var reportCount = 0
        /// Number of this buffer's records in `failures`.
        var unreportedCount = 0

        func hasSpace(for record: ProducerRecord, _ limit: Int) -> Bool { bytes == 0 || bytes + record.cost <= limit }

        func nextReceipt(_ buffer: SendBuffer) -> Receipt {
            Receipt(buffer: buffer, page: page, slot: acceptedCount % OutcomePage.size)
        }

        mutating func accept(_ record: ProducerRecord) {
            let token = SendToken(number: acceptedCount, cost: record.cost)
            if inbox.isEmpty || inbox[inbox.count - 1].contents.count + token.cost > Self.listBytes {
                inbox.append(RecordList())
                if inbox.count > 1 { inbox[inbox.count - 1].contents.reserve(Self.listBytes) }
            }
            inbox[inbox.count - 1].append(record, token)
            if acceptedCount % OutcomePage.size == 0 { pages[acceptedCount / OutcomePage.size] = page }
            bytes = bytes + token.cost
            acceptedCount = acceptedCount + 1
            if acceptedCount % OutcomePage.size == 0 { page = OutcomePage() }
        }

        private static var listBytes: Int { 64 << 10 }
    }

    private let state = Locked(State())
    private let machine: ProducerMachine
    private let calls: CallTable
    private let jobs: JobQueue
    private let limit: Int
    private let interceptor: (any Interceptor)?
    /// Nil for a transaction, whose end reports its failed records.
    private let failures: UnreportedFailures?
    // The client's thread owns the following variables.
    /// Flushes that wait for `remaining` records with numbers below `end`.
    private var flushes: [(call: Call<Void>, end: Int, remaining: Int)] = []
    /// First error that no flush has reported.
    private var unreported: HoldfastError?
    private var takenCount = 0
    private var timer: ClientTimer?
    private var isClosing = false

    init(_ runtime: ClientRuntime, _ machine: ProducerMachine, failures: UnreportedFailures? = nil) {
        self.failures = failures
        self.machine = machine
        calls = runtime.calls
        jobs = runtime.jobs
        limit = machine.settings.bufferBytes
        interceptor = machine.settings.isIntercepted ? runtime.engine.settings.interceptor : nil
    }

    var bytes: Int { state.withLock { $0.bytes } }

    // MARK: Tasks

    nonisolated(nonsending) func enqueue(_ given: ProducerRecord) async throws(HoldfastError) -> Receipt {
        var record = given
        interceptor?.willSend(headers: &record.headers, to: given.topic)
        try checkName(record.topic, "the topic's name")
        let size = record.size
        if size > 1 << 30 { throw .init(.invalidArgument, "a record of \(size) bytes is over the limit of 1 GiB") }
        if Task.isCancelled { throw .cancelled }
        var isFirst = false
        let receipt: Receipt? = state.withLock { state in
            guard state.refusal == nil, state.waiting.isEmpty, state.hasSpace(for: record, limit) else { return nil }
            isFirst = state.inbox.isEmpty
            defer { state.accept(record) }
            return state.nextReceipt(self)
        }
        if isFirst { jobs.post(takeRecords) }
        if let receipt { return receipt }
        return try await waitForSpace(record)
    }

    nonisolated(nonsending) private func waitForSpace(_ record: ProducerRecord) async throws(HoldfastError) -> Receipt {
        var own: Call<Receipt>?
        let result = await calls.suspend { (call: Call<Receipt>) in
            own = call
            let refusal = state.withLock { state in
                if state.refusal == nil { state.waiting.append((record, call, machine.engine.now)) }
                return state.refusal
            }
            if let refusal { call.finish(.failure(refusal)) } else { jobs.post(takeRecords) }
        }
        if result.error?.code == .cancelled {
            state.withLock { $0.waiting.removeAll { $0.call === own } }
            jobs.post(takeRecords)
        }
        return try result.get()
    }

    /// Returns the record's outcome and marks it as reported; nil while the record is pending.
    /// - Parameter isAwaited: whether the caller will wait for a pending record, which is then marked already.
    func result(of receipt: Receipt, isAwaited: Bool = false) -> Result<RecordPosition, HoldfastError>? {
        let page = receipt.page
        let bit = UInt64(1) << UInt64(receipt.slot)
        return state.withLock { state in
            let result = page[receipt.slot]
            guard result != nil || isAwaited, page.reported & bit == 0 else { return result }
            page.reported |= bit
            if result?.error != nil, page.run(of: receipt.slot)?.reportCount == state.reportCount {
                state.unreportedCount -= 1
                failures?.remove(1)
            }
            return result
        }
    }

    nonisolated(nonsending) func wait(for receipt: Receipt) async throws(HoldfastError) -> RecordPosition {
        if let known = result(of: receipt, isAwaited: true) { return try known.get() }
        let page = receipt.page
        let slot = receipt.slot
        let awaited = await calls.suspend { (call: Call<RecordPosition>) in
            let known: Result<RecordPosition, HoldfastError>? = state.withLock { _ in
                if page[slot] == nil { page.waiters[slot] = (page.waiters[slot] ?? []).filter(\.isPending) + [call] }
                return page[slot]
            }
            if let known { call.finish(known) }
        }
        return try (result(of: receipt) ?? awaited.mapError { $0.with(mayBeStored: true) }).get()
    }

    // MARK: The client's thread

    /// Makes this buffer the receiver of the machine's outcomes.
    func attach() { machine.onOutcome = onOutcome }

    /// Admits waiting callers, and passes all accepted records to the machine.
    @Sendable func takeRecords() {
        let engine = machine.engine
        let timeout = machine.deliveryTimeout
        let (lists, oldest) = state.withLock { state in
            while let (record, call, since) = state.waiting.first {
                if state.hasSpace(for: record, limit) {
                    if call.finish(.success(state.nextReceipt(self))) { state.accept(record) }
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
        for list in lists {
            takenCount += list.entries.count
            machine.append(list)
        }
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
            var start = 0
            while start < tokens.count {
                let (position, first) = tokens[start].number.quotientAndRemainder(dividingBy: OutcomePage.size)
                guard let page = state.pages[position] else { fatalError("\(tokens[start]) has a second outcome") }
                var count = 0
                while first + count < OutcomePage.size, start + count < tokens.count,
                    tokens[start + count].number == tokens[start].number + count
                {
                    state.bytes -= tokens[start + count].cost
                    count += 1
                }
                page.runs.append((first..<first + count, BatchOutcome(outcome[start]), state.reportCount))
                if let error = outcome.first.error {
                    let unreported = (first..<first + count).count { page.reported >> UInt64($0) & 1 == 0 }
                    state.unreportedCount += unreported
                    failures?.add(unreported, error)
                }
                page.missing -= count
                if page.missing == 0 { state.pages[position] = nil }
                for step in 0..<(page.waiters.isEmpty ? 0 : count) {
                    resumed += (page.waiters.removeValue(forKey: first + step) ?? []).map { ($0, start + step) }
                }
                start += count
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
        guard isReported, flushes.isEmpty, unreported.take() != nil else { return }
        state.withLock { state in
            state.reportCount += 1
            failures?.remove(exchange(&state.unreportedCount, with: 0))
        }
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

extension ProducerRecord {
    /// Memory in bytes that the record takes with its token and its outcome.
    fileprivate var cost: Int { size + 96 }
}

/// Outcomes of consecutive records. The lock of its `SendBuffer` protects it.
private final class OutcomePage: @unchecked Sendable {
    static let size = 64

    /// Outcome of consecutive records of one batch, and the buffer's `reportCount` when the outcome arrived. If that
    /// count has grown since, a flush has already reported the failure.
    typealias Run = (slots: Range<Int>, outcome: BatchOutcome, reportCount: Int)

    var runs: [Run] = []
    /// One bit for each slot whose receipt has reported the outcome, or waits for it.
    var reported: UInt64 = 0
    var missing = size
    var waiters: [Int: [Call<RecordPosition>]] = [:]

    func run(of slot: Int) -> Run? { runs.last { $0.slots.contains(slot) } }

    subscript(slot: Int) -> Result<RecordPosition, HoldfastError>? {
        run(of: slot).map { $0.outcome[slot - $0.slots.lowerBound] }
    }
}

/// The future outcome of a buffered record.
public struct Receipt: Sendable {
    fileprivate let buffer: SendBuffer
    fileprivate let page: OutcomePage
    fileprivate let slot: Int

    /// Outcome of the record; nil while it is pending.
    public var result: Result<RecordPosition, HoldfastError>? { buffer.result(of: self) }

    /// Waits for the outcome. Cancellation ends the wait, but the record may still be stored.
    /// - Throws: the cause of the record's failure, such as `timedOut` or `refused`. See `HoldfastError.mayBeStored`.
    @discardableResult
    nonisolated(nonsending) public func wait() async throws(HoldfastError) -> RecordPosition {
        try await buffer.wait(for: self)
    }
}

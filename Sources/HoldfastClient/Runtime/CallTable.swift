/// Owns the continuations of all suspended calls. Removing an entry is the only way to resume it, so each call ends
/// exactly once.
final class CallTable: Sendable {
    fileprivate struct Entry {
        let continuation: CheckedContinuation<Void, Never>
        /// Keeps the call, and so its identity, and gives it an error as its result.
        let setError: (HoldfastError) -> Void
    }

    /// Suspended calls; nil after the client has ended.
    private let entries = Locked<[ObjectIdentifier: Entry]?>([:])
    private let jobs: JobQueue

    init(_ jobs: JobQueue) { self.jobs = jobs }

    var count: Int { entries.withLock { $0?.count ?? 0 } }

    /// Calls `start` in this task, and suspends until the call is finished or cancelled, or the client ends.
    /// - Parameter mayBeStored: value for the error of a call that is interrupted after `start`.
    nonisolated(nonsending) func suspend<Value>(
        ignoringCancellation: Bool = false, mayBeStored: Bool = false, _ start: (Call<Value>) -> Void
    ) async -> Result<Value, HoldfastError> {
        let call = Call<Value>(self)
        await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                let isAdded = entries.withLock { entries in
                    guard entries != nil else { return false }
                    call.result = .failure(.cancelled)
                    guard ignoringCancellation || !call.isCancelled else { return false }
                    entries?[ObjectIdentifier(call)] = Entry(continuation: continuation) {
                        call.result = .failure($0.with(mayBeStored: mayBeStored))
                    }
                    return true
                }
                if isAdded { start(call) } else { continuation.resume() }
            }
        } onCancel: {
            guard !ignoringCancellation else { return }
            entries.withLock { _ in call.isCancelled = true }
            call.finish(.failure(.cancelled.with(mayBeStored: mayBeStored)))
        }
        if call.result.error?.code == .cancelled { jobs.post { call.onCancel.take()?() } }
        return call.result
    }

    fileprivate func remove(_ call: AnyObject) -> Entry? {
        entries.withLock { $0?.removeValue(forKey: ObjectIdentifier(call)) }
    }

    fileprivate func contains(_ call: AnyObject) -> Bool { entries.withLock { $0?[ObjectIdentifier(call)] != nil } }

    /// Fails all present and future calls.
    func close() {
        let removed: [ObjectIdentifier: Entry] = entries.withLock { $0.take() ?? [:] }
        for entry in removed.values {
            entry.setError(.shutDown)
            entry.continuation.resume()
        }
    }
}

/// A suspended call of the application.
package final class Call<Value: Sendable>: @unchecked Sendable {
    private let table: CallTable
    /// Result of the call. Only the thread that removes the call from the table writes it.
    fileprivate var result = Result<Value, HoldfastError>.failure(.shutDown)
    /// Whether the task is cancelled. The table's lock protects it.
    fileprivate var isCancelled = false
    /// Runs after the call was cancelled. Only the client's thread uses it. It must not retain the call.
    package var onCancel: (() -> Void)?

    fileprivate init(_ table: CallTable) { self.table = table }

    package var isPending: Bool { table.contains(self) }

    /// Resumes the caller, from any thread. Returns false if the call has ended already, so that nobody gets `result`.
    @discardableResult
    package func finish(_ result: Result<Value, HoldfastError>) -> Bool {
        guard let entry = table.remove(self) else { return false }
        self.result = result
        entry.continuation.resume()
        return true
    }

    /// `finish` as a `Completion`.
    package func complete(_ result: Result<Value, HoldfastError>) { finish(result) }
}

/// Counts the failed records of all producers that neither a flush nor a receipt has reported. A shutdown reports them.
final class UnreportedFailures: Sendable {
    private let state = Locked<(count: Int, last: HoldfastError?)>((0, nil))

    func add(_ count: Int, _ error: HoldfastError) {
        guard count > 0 else { return }
        state.withLock { state in
            let mayBeStored = error.mayBeStored || state.last?.mayBeStored == true
            state = (state.count + count, error.with(mayBeStored: mayBeStored))
        }
    }

    func remove(_ count: Int) {
        state.withLock { state in state = state.count == count ? (0, nil) : (state.count - count, state.last) }
    }

    /// Throws the last error, with the number of records.
    func check() throws(HoldfastError) {
        let (count, last) = state.withLock { $0 }
        guard var error = last else { return }
        error.description = "\(count == 1 ? "1 record" : "\(count) records") failed: \(error)"
        throw error
    }
}

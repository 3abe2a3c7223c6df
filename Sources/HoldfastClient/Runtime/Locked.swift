import HoldfastCPosix

/// A value behind a POSIX mutex. Swift's `Mutex` spins on Linux, which wastes time when cores are scarce.
final class Locked<Value>: @unchecked Sendable {
    private let mutex = holdfast_posix_new_mutex()
    private var value: Value

    init(_ value: Value) { self.value = value }
    deinit { holdfast_posix_free_mutex(mutex) }

    func withLock<Output, Failure>(_ body: (inout Value) throws(Failure) -> Output) throws(Failure) -> Output {
        holdfast_posix_lock(mutex)
        defer { holdfast_posix_unlock(mutex) }
        return try body(&value)
    }
}

import HoldfastBroker

/// Memory of a node's appends and calls that have no result yet.
final class ProxyBudget {
    /// Memory that each append or call needs besides its bytes, in bytes.
    private static let overheadBytes = 512

    /// Size in bytes above which sessions stop reading.
    private let limit: Int
    private(set) var bytes = 0
    /// Whether `bytes` has exceeded the limit, and has not fallen to three quarters of it since.
    private(set) var isFull = false

    init(limit: Int) { self.limit = limit }

    /// Counts a request of `size` bytes that needs `extra` more in memory, or returns why it is refused. A session may
    /// read one more request after the budget is full, so only twice the limit refuses one, and only if `mayRefuse`.
    func take(_ size: Int, extra: Int = 0, mayRefuse: Bool) -> OperationError? {
        let maximum = ProxyMessage.maximumPayloadBytes
        if size > maximum { return .refused(.messageTooLarge(size: size, limit: maximum)) }
        if mayRefuse, bytes > 2 * limit { return .refused(.entryFull) }
        bytes += size + extra + Self.overheadBytes
        if bytes > limit { isFull = true }
        return nil
    }

    func release(_ size: Int, extra: Int = 0) { bytes -= size + extra + Self.overheadBytes }

    /// Ends `isFull` if enough memory is free again. Returns whether it has done so.
    func recover() -> Bool {
        guard isFull, bytes <= limit / 4 * 3 else { return false }
        isFull = false
        return true
    }
}

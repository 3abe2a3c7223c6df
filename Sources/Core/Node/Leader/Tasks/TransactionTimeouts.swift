import HoldfastBroker
import HoldfastBytes

/// Aborts transactions that exceed their timeout. An abort bumps the producer's epoch, which fences its late batches.
/// After a failover, the whole timeout begins again. Transactions of retired producers are aborted at once.
struct TransactionTimeouts {
    /// Time after which the abort is proposed again, if the transaction is still open.
    private static let retryDelay = Duration.seconds(10)
    /// Maximum number of transactions that one call of `due` checks.
    private static let maximumChecksPerCall = 1_000
    /// Maximum number of aborts that one call of `due` returns.
    private static let maximumAbortsPerCall = 100

    private struct Watch {
        /// Log index of the entry that began the transaction.
        let startIndex: UInt64
        /// Time when the abort is proposed, or proposed again.
        var deadline: Instant
    }

    /// Deadlines of the open transactions that the current scan has seen, by transactional id.
    private var watches: [ByteString: Watch] = [:]
    /// Deadlines from the previous scan, for the transactions that the current scan has not reached yet.
    private var earlier: [ByteString: Watch] = [:]
    /// Last transactional id that the current scan has seen.
    private var cursor: ByteString?

    /// Continues the scan of all open transactions. Returns the aborts that are due.
    mutating func due(_ broker: Broker, _ leader: Leader, now: Instant) -> [TransactionEnd] {
        let names = broker.ongoingTransactions
        let start = cursor.map { cursor in names.lowerBound { $0 <= cursor } } ?? 0
        var due: [TransactionEnd] = []
        for (number, name) in names[start...].enumerated() {
            guard number < Self.maximumChecksPerCall, due.count < Self.maximumAbortsPerCall else { return due }
            cursor = name
            guard let open = broker.transaction(named: name) else { continue }
            let timeout = open.isRetired ? .zero : Duration.milliseconds(max(open.timeoutMilliseconds, 0))
            let known = earlier.removeValue(forKey: name).flatMap { $0.startIndex == open.startIndex ? $0 : nil }
            var watch = known ?? Watch(startIndex: open.startIndex, deadline: now + timeout)
            if watch.deadline <= now, !leader.isCongested {
                watch.deadline = now + Self.retryDelay
                if !leader.admission.isEnding(open.producer.id) {
                    due.append(TransactionEnd(aborting: open, by: .timeout))
                }
            }
            watches[name] = watch
        }
        earlier = watches
        watches = [:]
        cursor = nil
        return due
    }
}

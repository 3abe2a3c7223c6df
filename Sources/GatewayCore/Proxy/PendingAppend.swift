import HoldfastBytes

/// One call of `LeaderProxy.append`, until its completion.
final class PendingAppend {
    typealias Completion = (Result<AppendedRecords, OperationError>) -> Void

    /// Records to store; empty after the completion.
    private(set) var records: [NewRecord]
    let recordCount: Int
    /// Upper bound of the records' size in a batch, in bytes.
    let size: Int
    /// Memory that the records need besides `size`, in bytes.
    private let extra: Int
    let deadline: Instant
    /// Whether the append gets a batch of its own, because it was in a batch that the leader has refused.
    var isSuspect = false
    /// Number of ticks that the append has waited for; at most 2.
    private var ticks = 0
    private var completion: Completion?
    private let budget: ProxyBudget

    /// Creates an append whose `size` and `extra` were taken from `budget`.
    init(
        _ records: [NewRecord], size: Int, extra: Int, deadline: Instant, _ budget: ProxyBudget,
        _ completion: @escaping Completion
    ) {
        self.records = records
        recordCount = records.count
        (self.size, self.extra) = (size, extra)
        self.deadline = deadline
        self.budget = budget
        self.completion = completion
    }

    var isComplete: Bool { completion == nil }

    /// Counts a tick. The second one copies the records: a small record can keep a whole receive buffer in memory,
    /// which the budget does not count. Most appends end earlier. Returns false if the records were copied before.
    func tick() -> Bool {
        guard ticks < 2 else { return false }
        ticks += 1
        if ticks == 2 { records = records.map { $0.detached() } }
        return true
    }

    /// Calls the completion, unless that has happened before.
    func complete(_ result: Result<AppendedRecords, OperationError>) {
        guard let completion else { return }
        (self.completion, records) = (nil, [])
        budget.release(size, extra: extra)
        completion(result)
    }

    /// Reports an error that may go away. An append without a deadline waits for that instead.
    func failUnlessPatient(_ error: OperationError) {
        if deadline != .distantFuture { complete(.failure(error)) }
    }
}

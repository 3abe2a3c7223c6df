import HoldfastBroker
import HoldfastBytes
import HoldfastOperations
import HoldfastQueues

/// A client that waits for the result of an append.
package protocol AppendSender: AnyObject {
    var isOpen: Bool { get }
}

/// One call of `LeaderProxy.append`, until its completion.
final class PendingAppend {
    typealias Completion = (Result<AppendedRecords, OperationError>) -> Void

    /// Records to store; nil after the completion.
    private(set) var records: EncodedRecords?
    let recordCount: Int
    /// Owner of a half message, which is always alone in its append; nil for other records.
    let owner: Principal?
    /// Upper bound of the records' size in a batch, in bytes.
    let size: Int
    let deadline: Instant
    /// Whether the append gets a batch of its own, because it was in a batch that the leader has refused.
    var isSuspect = false
    /// Link of a client that waits for the result, and retries the append elsewhere if the link ends.
    var sender: (any AppendSender)?
    private var completion: Completion?
    private let budget: ProxyBudget
    let permit: AppendPermit

    /// Creates an append whose `size` was taken from `budget`, for the permit's payer.
    init(
        _ records: [NewRecord], size: Int, deadline: Instant, _ budget: ProxyBudget, _ permit: AppendPermit,
        _ completion: @escaping Completion
    ) {
        self.records = EncodedRecords(records, size: size)
        owner = records.first.flatMap { PendingEnvelope.owner(in: $0.headers) }
        recordCount = records.count
        self.size = size
        self.deadline = deadline
        self.budget = budget
        self.permit = permit
        self.completion = completion
    }

    var isComplete: Bool { completion == nil }

    /// Calls the completion, unless that has happened before.
    func complete(_ result: Result<AppendedRecords, OperationError>) {
        guard let completion else { return }
        self.completion = nil
        records = nil
        sender = nil
        budget.release(size, for: permit.quotaUsage)
        completion(result)
    }

    /// Fails the append with a temporary error. An append without a deadline is retried instead.
    func failUnlessPatient(_ error: OperationError) {
        if deadline != .distantFuture { complete(.failure(error)) }
    }
}

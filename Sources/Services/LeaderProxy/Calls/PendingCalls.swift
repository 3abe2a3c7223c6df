import HoldfastBytes
import HoldfastNode
import HoldfastOperations

/// Calls of this node that have no response yet.
final class PendingCalls {
    private struct Call {
        let number: UInt64
        let id: CallID
        let payload: ProxyPayload
        let usage: QuotaUsage?
        let deadline: Instant
        let completion: (Result<ProxyPayload, OperationError>) -> Void
    }

    private let budget: ProxyBudget
    private var calls: [UInt64: Call] = [:]
    /// Numbers of the calls that the current pipe has not carried yet, in order.
    private var unsent = Deque<UInt64>()
    private var nextNumber: UInt64 = 0
    /// Number of the last call that the current pipe has carried; 0 if there is none.
    private var lastSent: UInt64 = 0
    /// Lower bound of the deadlines in `calls`.
    private var earliestDeadline = Instant.distantFuture

    init(_ budget: ProxyBudget) { self.budget = budget }

    func add(
        _ id: CallID, _ payload: ProxyPayload, for usage: QuotaUsage?, deadline: Instant,
        _ completion: @escaping (Result<ProxyPayload, OperationError>) -> Void
    ) {
        if let error = budget.take(payload.count, for: usage, mayRefuse: deadline != .distantFuture) {
            return completion(.failure(error))
        }
        nextNumber += 1
        calls[nextNumber] = Call(
            number: nextNumber, id: id, payload: payload, usage: usage, deadline: deadline, completion: completion)
        unsent.append(nextNumber)
        earliestDeadline = min(earliestDeadline, deadline)
    }

    func send(over pipe: ProxyPipe, now: Instant) {
        guard let clockOffset = pipe.clockOffset else { return }
        while pipe.hasRoom, let number = unsent.popFirst() {
            guard let call = calls[number], call.deadline > now else { continue }
            guard number > lastSent else { fatalError("call \(number) would begin after call \(lastSent)") }
            lastSent = number
            pipe.send(.call(number: number, call.id, deadline: call.deadline + clockOffset, payload: call.payload))
        }
    }

    func complete(_ number: UInt64, _ result: Result<ProxyPayload, OperationError>) {
        guard let call = calls.removeValue(forKey: number) else { return }
        budget.release(call.payload.count, for: call.usage)
        call.completion(result)
    }

    func onDisconnected() {
        unsent = Deque(calls.keys.sorted())
        lastSent = 0
    }

    func expire(now: Instant) {
        guard earliestDeadline <= now else { return }
        for number in calls.values.filter({ $0.deadline <= now }).map(\.number).sorted() {
            complete(number, .failure(.timedOut))
        }
        unsent.removeAll { calls[$0] == nil }
        earliestDeadline = calls.values.map(\.deadline).min() ?? .distantFuture
    }

    func abandon() {
        calls = [:]
        unsent = []
    }
}

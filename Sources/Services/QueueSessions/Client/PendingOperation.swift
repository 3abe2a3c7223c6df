import HoldfastBroker
import HoldfastQueues

/// An operation that a `QueueSession` keeps until it is committed.
final class PendingOperation {
    let channel: QueueChannel
    /// Number of the operation, or of the first message in its batch.
    var number: UInt64 = 0
    /// The operation. A batch has only the messages whose outcome is unknown.
    var operation: ChannelOperation
    /// Deliveries that the operation acknowledges or rejects. The next leader must not give them to another client.
    var claims: [Claim] = []
    /// Messages of the transaction that the operation commits.
    var staged: [MessageBatch] = []
    /// Memory that is charged for the messages, in bytes; 0 once their outcome is known.
    var cost = 0

    init(_ operation: ChannelOperation, of channel: QueueChannel) {
        self.operation = operation
        self.channel = channel
    }

    /// Number of the operation's messages that no client will send again.
    var unconfirmedCount: Int {
        guard channel.isUnconfirmed, case .publish(let batch) = operation else { return 0 }
        return batch.count
    }

    /// Whether the operation has no effect, because its channel has failed.
    var followsFailure: Bool { number >= channel.failedAt ?? .max }

    /// Reports the messages of an operation that is dropped without an outcome.
    func countAsDiscarded() { channel.delegate?.onDiscarded(unconfirmedCount) }

    /// Tells the channel the outcomes of the messages or of the transaction, up to the number `last`. `outcomes` loses
    /// the elements before this operation. Returns false if the outcome of some messages is still unknown.
    func finish(through last: UInt64, _ outcomes: inout ArraySlice<OperationOutcome>) -> Bool {
        switch operation {
        case .publish(var batch):
            while batch.count > 0, number <= last {
                let (kind, end) = outcome(in: &outcomes)
                let count = Int(min(last - number, end - number, UInt64(batch.count - 1))) + 1
                report(kind, for: count, of: &batch)
                number += UInt64(count)
            }
            operation = .publish(batch)
            return batch.count == 0
        case .stage(let batch):
            _ = outcome(in: &outcomes)
            let end = number + UInt64(batch.count)
            if let first = outcomes.first, first.numbers.lowerBound < end, case .failed(let refusal) = first.kind {
                channel.fail(at: number, refusal, inCommit: false)
            }
            return end - 1 <= last
        case .commit(let settlements, _):
            switch outcome(in: &outcomes).kind {
            case .failed(let refusal): channel.fail(at: number, refusal, inCommit: true)
            case .committed(let unrouted): reportUnrouted(at: unrouted[...])
            default: break
            }
            // The next leader must still get the rejections, whose dead letters are in a later entry.
            operation = .settle(settlements)
            staged = []
            return true
        default: return true
        }
    }

    /// Outcome for `number`, and the last number that has the same outcome. The kind is nil for a plain success.
    private func outcome(in outcomes: inout ArraySlice<OperationOutcome>) -> (kind: OperationOutcome.Kind?, end: UInt64)
    {
        while let first = outcomes.first, first.numbers.upperBound < number { outcomes.removeFirst() }
        guard let first = outcomes.first else { return (nil, .max) }
        let numbers = first.numbers
        return numbers.contains(number) ? (first.kind, numbers.upperBound) : (nil, numbers.lowerBound - 1)
    }

    private func report(_ kind: OperationOutcome.Kind?, for count: Int, of batch: inout MessageBatch) {
        if case .failed(let refusal) = kind { channel.fail(at: number, refusal, inCommit: false) }
        if kind == .refused, batch.isConfirmed { channel.onRefused(number...number + UInt64(count - 1)) }
        // A client that has gone does not learn of the failure, so the operator must.
        if channel.failedAt != nil, channel.delegate?.reachesClient == false {
            channel.delegate?.onPublished(count, .unknown)
        }
        guard channel.failedAt == nil, let delegate = channel.delegate else {
            if channel.isUnconfirmed { channel.delegate?.onDiscarded(count) }
            return batch.removeFirst(count)
        }
        if case .unrouted = kind {
            for _ in 0..<count { delegate.onUnrouted(batch.removeFirst()) }
        } else {
            batch.removeFirst(count)
        }
        delegate.onPublished(count, kind == .refused || kind == .partlyRefused ? .refused : .accepted)
    }

    private func reportUnrouted(at positions: ArraySlice<UInt32>) {
        var positions = positions
        var position = UInt32.zero
        for var batch in staged {
            while batch.count > 0, let wanted = positions.first {
                if wanted == position {
                    positions.removeFirst()
                    let publish = batch.removeFirst()
                    channel.delegate?.onUnrouted(publish)
                } else {
                    batch.removeFirst(1)
                }
                position += 1
            }
        }
    }
}

/// Collects a client's decisions about deliveries for one operation.
struct SettlementBuilder {
    private(set) var settlements: [Settlement] = []
    /// The deliveries that are not requeued. A requeued message needs no claim, and another client may have it already.
    private(set) var claims: [Claim] = []

    mutating func add(_ claim: Claim, _ disposition: Disposition) {
        if disposition.removesMessage { claims.append(claim) }
        if let last = settlements.last, last.disposition == disposition, last.tags.upperBound == claim.tag - 1 {
            settlements[settlements.count - 1].tags = last.tags.lowerBound...claim.tag
        } else {
            settlements.append(Settlement(tags: claim.tag...claim.tag, disposition: disposition))
        }
    }
}

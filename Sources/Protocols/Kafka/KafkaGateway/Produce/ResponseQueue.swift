import HoldfastBytes
import HoldfastKafkaWire
import HoldfastNode
import HoldfastOperations

/// Responses of one connection. They become ready in any order, and are sent in request order, as Kafka requires.
struct ResponseQueue {
    /// Sequence number of a response on this connection, counted from 0.
    typealias Ticket = UInt64

    enum Slot {
        /// Response that `fill` will provide, for example to a pending fetch. `holding`: memory reserved, in bytes.
        case pending(holding: Int)
        /// Produce response that waits until its records may be acknowledged.
        case produce(AcknowledgementCondition, ProduceResult)
        case ready([StoredBytes])
    }

    private var slots = Deque<Slot>()
    private var firstTicket: Ticket = 0
    /// Number of produce responses that wait.
    private(set) var produceCount = 0
    /// Number of produce responses that wait for a disk flush instead of the commit alone. They need either more copies
    /// than a majority, or only the leader's copy.
    private(set) var flushCount = 0
    private(set) var heldBytes = 0

    var isEmpty: Bool { slots.isEmpty }
    var count: Int { slots.count }

    var nextTicket: Ticket { firstTicket + UInt64(slots.count) }

    mutating func add(_ slot: Slot) -> Ticket {
        let ticket = nextTicket
        slots.append(slot)
        adjustTotals(slot, 1)
        return ticket
    }

    mutating func add(_ condition: AcknowledgementCondition, _ result: consuming ProduceResult) {
        adjustTotals(condition, result, 1)
        slots.append(.produce(condition, result))
    }

    func isReady(_ ticket: Ticket) -> Bool {
        guard let position = position(of: ticket) else { return ticket < firstTicket }
        if case .ready = slots[position] { return true }
        return false
    }

    /// Counts the bytes of a pending response as memory in use, as soon as its size is known.
    mutating func hold(_ ticket: Ticket, bytes: Int) {
        guard let position = position(of: ticket), case .pending = slots[position] else { return }
        set(position, .pending(holding: bytes))
    }

    /// Adds `bytes` to the memory of a pending response that is being built.
    mutating func grow(_ ticket: Ticket, by bytes: Int) {
        guard let position = position(of: ticket), case .pending(let held) = slots[position] else { return }
        set(position, .pending(holding: held + bytes))
    }

    /// Provides a pending response. Has no effect if it was already provided.
    mutating func fill(_ ticket: Ticket, _ pieces: [StoredBytes]) {
        guard let position = position(of: ticket), case .pending = slots[position] else { return }
        set(position, .ready(pieces))
    }

    /// Takes ready responses from the head of the queue. `isMet` tells whether a produce response may be sent.
    mutating func takeSendable(into output: inout OutputBuffer, _ isMet: (AcknowledgementCondition) -> Bool) {
        // Taking a slot is cheaper than looking at it, which copies it.
        while let slot = slots.popFirst() {
            switch consume slot {
            case .pending(let bytes): return slots.prepend(.pending(holding: bytes))
            case .produce(let condition, let result):
                guard isMet(condition) else { return slots.prepend(.produce(condition, result)) }
                adjustTotals(condition, result, -1)
                output.append(result, more: produceCount)
            case .ready(let response):
                adjustTotals(.ready(response), -1)
                for piece in response { output.append(piece) }
            }
            firstTicket += 1
        }
    }

    /// Fails each pending produce response for which `failure` returns an error. `apply` writes the error into the
    /// result.
    mutating func failProduces(
        _ failure: (AcknowledgementCondition) -> OperationError?,
        _ apply: (AcknowledgementCondition, inout ProduceResult, OperationError) -> Void
    ) {
        guard produceCount > 0 else { return }
        for position in slots.indices {
            guard case .produce(let condition, var result) = slots[position], let error = failure(condition) else {
                continue
            }
            apply(condition, &result, error)
            var writer = ByteWriter()
            result.encode(into: &writer)
            set(position, .ready([.memory(writer.finish())]))
        }
    }

    /// Changes the pending responses to produce requests that have batches in the log entry at `index`.
    mutating func changeProduces(at index: UInt64, _ change: (inout ProduceResult) -> Void) {
        for position in slots.indices {
            guard case .produce(let condition, var result) = slots[position], condition.entries.contains(index) else {
                continue
            }
            change(&result)
            set(position, .produce(condition, result))
        }
    }

    /// Deadline of the first response; nil unless it is a produce response. Later responses have to wait for it.
    var nextDeadline: Instant? {
        guard case .produce(let condition, _)? = slots.first else { return nil }
        return condition.deadline
    }

    private func position(of ticket: Ticket) -> Int? {
        guard ticket >= firstTicket, ticket - firstTicket < UInt64(slots.count) else { return nil }
        return Int(ticket - firstTicket)
    }

    private mutating func set(_ position: Int, _ slot: Slot) {
        adjustTotals(slots[position], -1)
        slots[position] = slot
        adjustTotals(slot, 1)
    }

    private mutating func adjustTotals(_ slot: Slot, _ sign: Int) {
        switch slot {
        case .pending(let bytes): heldBytes += sign * bytes
        case .produce(let condition, let result): adjustTotals(condition, result, sign)
        case .ready(let pieces): heldBytes += sign * pieces.reduce(0) { $0 + $1.length }
        }
    }

    private mutating func adjustTotals(_ condition: AcknowledgementCondition, _ result: ProduceResult, _ sign: Int) {
        heldBytes += sign * result.heldBytes
        produceCount += sign
        if condition.awaitsFlush { flushCount += sign }
    }
}

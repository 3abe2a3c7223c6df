import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode

/// Responses of one connection. They become ready in any order, and are sent in request order, as Kafka requires.
struct ResponseQueue {
    /// Number of a response on this connection, counted from 0.
    typealias Ticket = UInt64

    enum Slot {
        /// Response that `fill` will provide, for example to a waiting fetch. `holding`: memory reserved, in bytes.
        case waiting(holding: Int)
        /// Produce response that waits until enough disks have the records.
        case gated(AcknowledgementCondition, ProduceAnswer)
        case ready([StoredBytes])

        var heldBytes: Int {
            switch self {
            case .waiting(let bytes): bytes
            case .gated(_, let answer): answer.heldBytes
            case .ready(let pieces): pieces.reduce(0) { $0 + $1.length }
            }
        }
    }

    private var slots = Deque<Slot>()
    private var firstTicket: Ticket = 0
    private(set) var gatedCount = 0
    /// Number of produce responses that wait for more disks than a majority, or only for the leader's disk.
    private(set) var diskCount = 0
    private(set) var heldBytes = 0

    var isEmpty: Bool { slots.isEmpty }
    var count: Int { slots.count }

    var nextTicket: Ticket { firstTicket + UInt64(slots.count) }

    mutating func add(_ slot: Slot) -> Ticket {
        let ticket = nextTicket
        slots.append(slot)
        note(slot, 1)
        return ticket
    }

    func isAnswered(_ ticket: Ticket) -> Bool {
        guard let position = position(of: ticket) else { return ticket < firstTicket }
        if case .ready = slots[position] { return true }
        return false
    }

    /// Counts the bytes of a waiting response as memory in use, as soon as its size is known.
    mutating func hold(_ ticket: Ticket, bytes: Int) {
        guard let position = position(of: ticket), case .waiting = slots[position] else { return }
        set(position, .waiting(holding: bytes))
    }

    /// Provides a waiting response. Has no effect if it was already provided.
    mutating func fill(_ ticket: Ticket, _ pieces: [StoredBytes]) {
        guard let position = position(of: ticket), case .waiting = slots[position] else { return }
        set(position, .ready(pieces))
    }

    /// Takes ready responses from the head of the queue. `isMet` tells whether a produce response may be sent.
    mutating func takeSendable(into output: inout PieceCollector, _ isMet: (AcknowledgementCondition) -> Bool) {
        while let slot = slots.first {
            switch slot {
            case .waiting: return
            case .gated(let condition, let answer):
                guard isMet(condition) else { return }
                output.append(answer, more: gatedCount - 1)
            case .ready(let response): for piece in response { output.append(piece) }
            }
            advance()
        }
    }

    /// Ends the wait of produce responses for which `failure` returns an error. `correct` puts it into the answer.
    mutating func failGated(
        _ failure: (AcknowledgementCondition) -> OperationError?,
        _ correct: (AcknowledgementCondition, inout ProduceAnswer, OperationError) -> Void
    ) {
        guard gatedCount > 0 else { return }
        for position in slots.indices {
            guard case .gated(let condition, var answer) = slots[position], let error = failure(condition) else {
                continue
            }
            correct(condition, &answer, error)
            var writer = ByteWriter()
            answer.encode(into: &writer)
            set(position, .ready([.memory(writer.finish())]))
        }
    }

    /// Changes the waiting responses to produce requests that have batches in the log entry at `index`.
    mutating func changeGated(at index: UInt64, _ change: (inout ProduceAnswer) -> Void) {
        for position in slots.indices {
            guard case .gated(let condition, var answer) = slots[position], condition.entries.contains(index) else {
                continue
            }
            change(&answer)
            set(position, .gated(condition, answer))
        }
    }

    /// Deadline of the first response if it waits for disks, otherwise nil. Later responses cannot be sent before it.
    var nextDeadline: Instant? {
        guard case .gated(let condition, _)? = slots.first else { return nil }
        return condition.deadline
    }

    private func position(of ticket: Ticket) -> Int? {
        guard ticket >= firstTicket, ticket - firstTicket < UInt64(slots.count) else { return nil }
        return Int(ticket - firstTicket)
    }

    private mutating func set(_ position: Int, _ slot: Slot) {
        note(slots[position], -1)
        slots[position] = slot
        note(slot, 1)
    }

    private mutating func note(_ slot: Slot, _ sign: Int) {
        heldBytes += sign * slot.heldBytes
        guard case .gated(let condition, _) = slot else { return }
        gatedCount += sign
        if condition.awaitsFlush { diskCount += sign }
    }

    private mutating func advance() {
        note(slots.removeFirst(), -1)
        firstTicket += 1
    }
}

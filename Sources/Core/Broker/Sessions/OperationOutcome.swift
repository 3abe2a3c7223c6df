import HoldfastBytes

/// Reason why a request about queues was refused, in the words of the client's protocol.
package struct QueueRefusal: Error, Equatable, Sendable {
    /// Class of a refusal, for the choice of a status code.
    package enum Kind: UInt8, Sendable, BinaryCodable {
        case notFound = 1
        /// The queue is exclusive to another connection.
        case locked
        /// The request contradicts the state.
        case conflict
        case forbidden
        case notLeading
        /// Too few nodes answer at the moment. The client should try again.
        case unavailable
        /// The request exceeds a limit, or has an argument that the broker does not accept.
        case unsupported
    }

    package let kind: Kind
    package let text: String

    package init(_ kind: Kind, _ text: String) {
        self.kind = kind
        self.text = text
    }
}

/// Result of a purge, or of a deletion that a leader has begun.
package struct QueueRemoval: Equatable, Sendable {
    package let queue: QueueID
    /// Number of removed messages.
    package let messages: UInt32

    package init(_ queue: QueueID, messages: Int) {
        self.queue = queue
        self.messages = UInt32(clamping: messages)
    }
}

/// Outcome of consecutive operations of a session. An operation that has simply succeeded has none.
package struct OperationOutcome: Equatable, Sendable {
    package enum Kind: Equatable, Sendable {
        /// The message has reached no queue.
        case unrouted
        /// A queue has refused the message: it is full, or the message has too few copies.
        case refused
        /// A queue has refused the message, but another queue or a dead-letter exchange has it.
        case partlyRefused
        /// The operation has failed. The later operations of its channel have no effect.
        case failed(QueueRefusal)
        /// The transaction is committed. Its messages at these positions have reached no queue.
        case committed(unrouted: [UInt32])
        case removed(QueueRemoval)
        /// The message is stored, but may be confirmed only when this many nodes have it.
        case needsCopies(UInt8)
        /// Like `committed`, but the commit is confirmed to the client only when this many nodes have the transaction.
        /// `progress` is the position of a forwarder's progress message in the transaction; nil for other clients.
        case commitNeedsCopies(UInt8, unrouted: [UInt32], progress: UInt32?)
    }

    package fileprivate(set) var numbers: ClosedRange<UInt64>
    package fileprivate(set) var kind: Kind

    package init(_ number: UInt64, _ kind: Kind) {
        numbers = number...number
        self.kind = kind
    }
}

extension [OperationOutcome] {
    /// Highest number of copies that one of the outcomes waits for; 0 if the commit is enough for all.
    package var neededCopies: Int {
        reduce(0) { most, outcome in
            switch outcome.kind {
            case .needsCopies(let copies), .commitNeedsCopies(let copies, _, _): Swift.max(most, Int(copies))
            default: most
            }
        }
    }

    /// Returns the outcomes for the client, now that `copies` nodes have the operations. A publish that needs more
    /// nodes is reported as refused, and a transaction as failed with `refusal`, although both stay stored. A
    /// forwarder's transaction is reported as committed instead, with its progress message listed as unrouted.
    package func resolved(copies: Int, refusal: @autoclosure () -> QueueRefusal) -> Self {
        map { outcome in
            var result = outcome
            switch outcome.kind {
            case .needsCopies(let needed) where needed > copies: result.kind = .refused
            case .commitNeedsCopies(let needed, let unrouted, let progress?) where needed > copies:
                result.kind = .committed(unrouted: unrouted + [progress])
            case .commitNeedsCopies(let needed, let unrouted, _):
                result.kind = needed > copies ? .failed(refusal()) : .committed(unrouted: unrouted)
            default: break
            }
            return result
        }
    }

    /// Appends an outcome, or joins it with an equal outcome just before it.
    package mutating func add(_ outcome: OperationOutcome) {
        guard let last, last.kind == outcome.kind, last.numbers.upperBound < .max,
            last.numbers.upperBound + 1 == outcome.numbers.lowerBound
        else { return append(outcome) }
        self[count - 1].numbers = last.numbers.lowerBound...outcome.numbers.upperBound
    }
}

extension OperationOutcome: BinaryCodable {
    private enum Tag: UInt8, BinaryCodable {
        case unrouted = 1
        case refused, failed, committed, removed, needsCopies, commitNeedsCopies, partlyRefused
    }

    package func encode(into writer: inout ByteWriter) {
        writer.write(numbers)
        switch kind {
        case .unrouted: writer.write(Tag.unrouted)
        case .refused: writer.write(Tag.refused)
        case .partlyRefused: writer.write(Tag.partlyRefused)
        case .failed(let refusal): writer.write(Tag.failed, refusal)
        case .committed(let unrouted): writer.write(Tag.committed, unrouted)
        case .removed(let removal): writer.write(Tag.removed, removal)
        case .needsCopies(let copies): writer.write(Tag.needsCopies, copies)
        case .commitNeedsCopies(let copies, let unrouted, let progress):
            writer.write(Tag.commitNeedsCopies, copies, unrouted, progress)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        numbers = try reader.read()
        switch try Tag(from: &reader) {
        case .unrouted: kind = .unrouted
        case .refused: kind = .refused
        case .partlyRefused: kind = .partlyRefused
        case .failed: kind = .failed(try reader.read())
        case .committed: kind = .committed(unrouted: try reader.read())
        case .removed: kind = .removed(try reader.read())
        case .needsCopies: kind = .needsCopies(try reader.read())
        case .commitNeedsCopies:
            kind = .commitNeedsCopies(try reader.read(), unrouted: try reader.read(), progress: try reader.read())
        }
    }
}

extension QueueRefusal: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(kind, text) }

    package init(from reader: inout ByteReader) throws(DecodeError) { self.init(try reader.read(), try reader.read()) }
}

extension QueueRemoval: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(queue, messages) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        queue = try reader.read()
        messages = try reader.read()
    }
}

extension ClosedRange<UInt64>: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.uint64(lowerBound)
        writer.uint64(upperBound)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let first = try reader.uint64()
        let last = try reader.uint64()
        guard first <= last else { throw .badValue("end of a range", Int64(truncatingIfNeeded: last)) }
        self = first...last
    }
}

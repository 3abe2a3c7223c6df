import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode

/// Collects bytes to send to a client. Small responses are copied into one buffer, which is cheaper than many pieces.
struct OutputBuffer {
    /// Minimum size of a piece that is sent without copying it, in bytes.
    private static let referenceThreshold = 8 * 1024
    /// Usual size of a produce response, in bytes.
    private static let resultBytes = 64

    private var writer = ByteWriter(capacity: 0)
    private var pieces: [StoredBytes] = []

    mutating func append(_ slice: ByteSlice) {
        guard slice.count >= Self.referenceThreshold else { return writer.bytes(slice) }
        flushWriter()
        pieces.append(.memory(slice))
    }

    /// Encodes a produce result. `more` is the number of further results to reserve memory for.
    mutating func append(_ result: ProduceResult, more: Int) {
        if writer.count == 0 { writer.reserve(min(more + 1, 1024) * Self.resultBytes) }
        result.encode(into: &writer)
    }

    mutating func append(_ piece: StoredBytes) {
        if case .memory(let slice) = piece { return append(slice) }
        flushWriter()
        pieces.append(piece)
    }

    /// Sends the collected bytes. The buffer keeps the memory of a single small response for the next one.
    mutating func send(by link: ClientLink) {
        flushWriter()
        if pieces.isEmpty { return }
        link.send(pieces)
        if pieces.count == 1 { pieces.removeLast() } else { pieces = [] }
    }

    private mutating func flushWriter() {
        guard writer.count > 0 else { return }
        let isSmall = writer.storage.capacity <= 2 * Self.resultBytes
        pieces.append(.memory(isSmall ? writer.finishKeepingMemory() : writer.finish()))
    }
}

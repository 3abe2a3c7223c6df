import HoldfastBytes
import HoldfastCSystem

/// Queued output of a connection, in order: byte slices, which are not copied, and parts of files.
struct OutputQueue: Sendable {
    enum Chunk: Sendable {
        case bytes(ByteSlice)
        case file(FileChunk)

        var count: Int {
            switch self {
            case .bytes(let slice): slice.count
            case .file(let chunk): chunk.length
            }
        }
    }

    /// Maximum number of chunks in a `prefix`. It is at least the number that one `gather` takes: after a full socket,
    /// `TLSStream` needs the same bytes again.
    private static let maximumPrefixChunks = 4 * EventLoop.vectorCapacity

    private var chunks = Deque<Chunk>()
    /// Number of bytes of the first chunk that are already sent.
    private(set) var headWritten = 0
    /// Number of queued bytes that are not sent yet.
    private(set) var count = 0

    var isEmpty: Bool { chunks.isEmpty }

    mutating func append(_ chunk: Chunk) {
        guard chunk.count > 0 else { return }
        chunks.append(chunk)
        count += chunk.count
    }

    mutating func removeAll() {
        chunks = []
        headWritten = 0
        count = 0
    }

    /// The file range at the front of the queue; nil if the queue begins with bytes in memory.
    var headFile: FileChunk? { if case .file(let file)? = chunks.first { file } else { nil } }

    var hasFile: Bool { chunks.contains { if case .file = $0 { true } else { false } } }

    /// A copy of the front of the queue, with about `bytes` bytes.
    func prefix(bytes: Int) -> OutputQueue {
        var front = OutputQueue()
        for chunk in chunks.prefix(Self.maximumPrefixChunks) {
            front.append(chunk)
            if front.count - headWritten >= bytes { break }
        }
        front.advance(headWritten)
        return front
    }

    /// Fills `pieces` with the bytes at the front of the queue. `fileFollows` is true if a part of a file comes next.
    func gather(
        _ pieces: UnsafeMutablePointer<holdfast_piece>, capacity: Int, maximumBytes: Int = .max
    ) -> (used: Int, bytes: Int, fileFollows: Bool) {
        var used = 0
        var bytes = 0
        var skip = headWritten
        for chunk in chunks {
            guard case .bytes(let slice) = chunk else { return (used, bytes, true) }
            if used == capacity || bytes == maximumBytes { break }
            let length = min(slice.count - skip, maximumBytes - bytes)
            let base = slice.unsafeBytes.baseAddress?.advanced(by: skip)
            (pieces + used).initialize(to: holdfast_piece(base: base, length: length))
            bytes += length
            used += 1
            skip = 0
        }
        return (used, bytes, false)
    }

    mutating func advance(_ written: Int) {
        guard written >= 0 && written <= count else { fatalError("OutputQueue: \(written) of \(count) bytes written") }
        count -= written
        headWritten += written
        while let length = chunks.first?.count, headWritten >= length {
            headWritten -= length
            chunks.removeFirst()
        }
    }
}

/// Reason why a stream of frames cannot be read any further.
package enum FrameError: Error, Equatable, Sendable {
    case badLength(Int32, limit: Int)
}

extension FrameError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .badLength(let length, let limit): "frame length \(length) is not between 1 and \(limit)"
        }
    }
}

/// Splits a byte stream from a Kafka client or a node into frames. A frame begins with its length: 4 bytes, big-endian.
/// Small frames are slices of a shared receive buffer. A larger frame gets its own memory. This memory grows with the
/// bytes that have arrived, because the announced length may be false.
@usableFromInline package struct FrameAssembler: Sendable {
    /// Maximum length of a frame, in bytes. The owner may raise it after the sender has proved its identity.
    package var maximumFrame: Int
    /// Whether a large frame gets all its memory at once, which saves copies. Only for the responses to a client.
    package var trustsLength = false
    private let bufferSize: Int
    private var storage: ByteStorage
    /// Whether `storage` has come from `adopt`, and must not be written to.
    private var isAdopted = false
    /// Unconsumed bytes are `head ..< tail` of `storage`.
    @usableFromInline var head = 0
    @usableFromInline var tail = 0

    package init(maximumFrame: Int, bufferSize: Int = 128 * 1024) {
        guard maximumFrame > 0 && bufferSize >= 64 else { fatalError("FrameAssembler: \(maximumFrame), \(bufferSize)") }
        self.maximumFrame = maximumFrame
        self.bufferSize = bufferSize
        storage = ByteStorage(capacity: bufferSize)
    }

    @inlinable package var bufferedBytes: Int { tail - head }
    package var buffered: ByteSlice { ByteSlice(storage: storage, lower: head, count: tail - head) }

    /// Continues with `bytes`, without a copy. They must begin with the bytes of `buffered`.
    package mutating func adopt(_ bytes: ByteSlice) {
        storage = bytes.storage
        head = bytes.lower
        tail = bytes.lower + bytes.count
        isAdopted = true
    }

    /// Memory for the next read from the socket; never empty.
    package mutating func writableBuffer() -> UnsafeMutableRawBufferPointer {
        // If no frame refers to the buffer, use its beginning again: that is probably still in the processor's cache.
        if head == tail, isKnownUniquelyReferenced(&storage) {
            head = 0
            tail = 0
        }
        if needsNewStorage { moveToNewStorage() }
        return UnsafeMutableRawBufferPointer(start: storage.base + tail, count: storage.capacity - tail)
    }

    /// Reports that `count` bytes were read into `writableBuffer()`.
    package mutating func filled(_ count: Int) {
        guard count >= 0 && count <= storage.capacity - tail else { fatalError("FrameAssembler: filled \(count)") }
        tail += count
    }

    /// Returns the next whole frame without its length prefix; nil if more bytes must arrive first.
    package mutating func next() throws(FrameError) -> ByteSlice? {
        guard let length = try pendingLength(), tail - head >= 4 + length else { return nil }
        let frame = ByteSlice(storage: storage, lower: head + 4, count: length)
        head += 4 + length
        // An idle connection must not keep the memory of its last large frame.
        if head == tail, storage.capacity > bufferSize { dropStorage() }
        return frame
    }

    /// Adds bytes that are already in memory (for tests and the simulator).
    package mutating func append(_ slice: ByteSlice) {
        var rest = slice
        while !rest.isEmpty {
            let target = writableBuffer()
            let part = rest.slice(0, min(rest.count, target.count))
            part.withUnsafeBytes { target.copyMemory(from: $0) }
            filled(part.count)
            rest = rest.dropFirst(part.count)
        }
    }

    /// Length in bytes of the next frame, if that frame is valid but larger than the receive buffer; otherwise nil.
    package var largeFrame: Int? {
        guard let length = announcedLength.map(Int.init), length <= maximumFrame, length + 4 > bufferSize
        else { return nil }
        return length
    }

    /// Whether a `largeFrame` has begun, and is not complete.
    package var awaitsLargeFrame: Bool { largeFrame.map { bufferedBytes < 4 + $0 } ?? false }

    private var announcedLength: Int32? {
        guard tail - head >= 4 else { return nil }
        return Int32(bigEndian: (storage.base + head).loadUnaligned(as: Int32.self))
    }

    private func pendingLength() throws(FrameError) -> Int? {
        guard let length = announcedLength else { return nil }
        guard length > 0, Int(length) <= maximumFrame else { throw .badLength(length, limit: maximumFrame) }
        return Int(length)
    }

    /// True if `storage` has too little free space. Its used part cannot be reused, because returned frames refer to
    /// it.
    private var needsNewStorage: Bool {
        isAdopted || storage.capacity - tail < min(4096, bufferSize / 4)
    }

    private mutating func moveToNewStorage() {
        let kept = tail - head
        var capacity = bufferSize
        if let largeFrame { capacity = min(largeFrame + 4, trustsLength ? .max : max(bufferSize * 4, kept * 2)) + 8192 }
        let next = ByteStorage(capacity: max(capacity, kept + 4096))
        next.base.copyMemory(from: storage.base + head, byteCount: kept)
        storage = next
        isAdopted = false
        head = 0
        tail = kept
    }

    /// Frees the memory, and with it the buffered bytes.
    package mutating func dropStorage() {
        storage = ByteSlice.empty.storage
        head = 0
        tail = 0
    }
}

import HoldfastBytes

/// Splits a byte stream into frames. A frame is copied only if it spans several received chunks.
package struct FrameSplitter {
    /// Limit for the size of a frame, in bytes. As in RabbitMQ, a payload may have this size, too: some clients do not
    /// count the frame's own 8 bytes.
    package var maximumFrame: Int
    /// Number of bytes that were appended, and not yet returned in a frame.
    package private(set) var bufferedBytes = 0
    /// Unread part of the oldest chunk.
    private var current = ByteSlice.empty
    /// Received chunks after `current`.
    private var chunks = Deque<ByteSlice>()
    /// Beginning of a frame that spans chunks, copied from the chunks before `current`. It grows as the bytes arrive.
    private var carried = ByteWriter(capacity: 0)

    package init(maximumFrame: Int) { self.maximumFrame = maximumFrame }

    package mutating func append(_ chunk: ByteSlice) {
        if bufferedBytes == 0 { current = chunk } else { chunks.append(chunk) }
        bufferedBytes += chunk.count
    }

    /// Takes the first eight bytes that the client has sent; nil if more must arrive first.
    package mutating func protocolHeader() -> ByteSlice? {
        gather(AMQPFrame.protocolHeader.count) ? take(AMQPFrame.protocolHeader.count) : nil
    }

    /// Takes all buffered bytes, for a client that uses other frames.
    package mutating func takeAll() -> ByteSlice { gather(bufferedBytes) ? take(bufferedBytes) : .empty }

    /// The next frame; nil if more bytes must arrive first. After an error, the stream cannot be read any further.
    package mutating func next() throws(AMQPError) -> AMQPFrame? {
        guard gather(AMQPFrame.headSize) else { return nil }
        let head = carried.count == 0 ? current : carried.withWrittenBytes { ByteSlice($0.prefix(AMQPFrame.headSize)) }
        let type = head.uint8(at: 0)
        let channel = head.uint16(at: 1)
        let size = Int(head.uint32(at: 3))
        guard size <= maximumFrame else {
            throw AMQPError(.frameError, "type \(type): frame_too_large, \(size) bytes, limit \(maximumFrame)")
        }
        guard let kind = AMQPFrame.Kind(rawValue: type) else {
            throw AMQPError(.frameError, "type \(type): unknown_frame")
        }
        guard gather(size + AMQPFrame.overhead) else { return nil }
        let bytes = take(size + AMQPFrame.overhead)
        let end = bytes.uint8(at: bytes.count - 1)
        guard end == AMQPFrame.endMark else {
            throw AMQPError(.frameError, "type \(type): invalid_frame_end_marker \(end)")
        }
        return AMQPFrame(kind: kind, channel: channel, payload: bytes.slice(AMQPFrame.headSize, size))
    }

    /// Makes the next `count` bytes contiguous, in `current` or else in `carried`. Returns false if some have not
    /// arrived.
    private mutating func gather(_ count: Int) -> Bool {
        while carried.count == 0 ? current.count < count : carried.count < count {
            if current.isEmpty {
                guard let next = chunks.popFirst() else { return false }
                current = next
                continue
            }
            let part = min(count - carried.count, current.count)
            carried.bytes(current.slice(0, part))
            drop(part)
        }
        return true
    }

    private mutating func take(_ count: Int) -> ByteSlice {
        bufferedBytes -= count
        if carried.count > 0 { return carried.finish() }
        defer { drop(count) }
        return current.slice(0, count)
    }

    /// Drops `count` bytes from `current`. An empty rest becomes `.empty`, so that it does not keep its chunk in
    /// memory.
    private mutating func drop(_ count: Int) { current = count == current.count ? .empty : current.dropFirst(count) }
}

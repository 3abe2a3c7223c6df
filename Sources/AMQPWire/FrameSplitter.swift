import HoldfastBytes

/// Splits a byte stream into frames. A frame inside one chunk is a slice of it; only one across chunks is copied.
package struct FrameSplitter {
    /// Limit for the size of a frame, in bytes. As in RabbitMQ, a payload may have this size, too: some clients do not
    /// count the frame's own 8 bytes.
    package var maximumFrame: Int
    /// Bytes that were appended and not returned yet.
    package private(set) var bufferedBytes = 0
    /// Unread part of the oldest chunk.
    private var current = ByteSlice.empty
    /// Later chunks.
    private var chunks = Deque<ByteSlice>()
    /// Bytes from earlier chunks that come before `current`. Their memory grows as they arrive.
    private var carried = ByteWriter(capacity: 0)

    package init(maximumFrame: Int) { self.maximumFrame = maximumFrame }

    package mutating func append(_ chunk: ByteSlice) {
        if bufferedBytes == 0 { current = chunk } else { chunks.append(chunk) }
        bufferedBytes += chunk.count
    }

    /// The first eight bytes of a client; nil if more must arrive first.
    package mutating func protocolHeader() -> ByteSlice? {
        gather(AMQPFrame.protocolHeader.count) ? take(AMQPFrame.protocolHeader.count) : nil
    }

    /// The next frame; nil if more bytes must arrive first. After an error, the stream cannot be read any further.
    package mutating func next() throws(AMQPError) -> AMQPFrame? {
        guard gather(AMQPFrame.headSize) else { return nil }
        let head = carried.count == 0 ? current : carried.withWrittenBytes { ByteSlice($0.prefix(AMQPFrame.headSize)) }
        let (type, channel, size) = (head.uint8(at: 0), head.uint16(at: 1), Int(head.uint32(at: 3)))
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

    /// Brings the next `count` bytes together, in `current` or else in `carried`. False if some have not arrived.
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

    /// A slice without bytes would still keep its chunk in memory.
    private mutating func drop(_ count: Int) { current = count == current.count ? .empty : current.dropFirst(count) }
}

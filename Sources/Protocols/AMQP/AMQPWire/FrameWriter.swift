import HoldfastBytes

/// Collects the frames for one connection. Small parts are copied into one buffer; large bodies are not copied.
package struct FrameWriter {
    /// Size from which the payload of a body frame is not copied, in bytes.
    private static var largePayload: Int { 16 << 10 }

    /// Limit for the size of a body frame, in bytes.
    package var maximumFrame: Int
    private var writer = ByteWriter(capacity: 0)
    /// Large payloads, each with its position among the bytes of `writer`.
    private var inserts: [(position: Int, payload: ByteSlice)] = []
    private var insertedBytes = 0

    package init(maximumFrame: Int = 128 << 10) { self.maximumFrame = maximumFrame }

    /// Size of the collected frames, in bytes.
    package private(set) var count = 0

    package mutating func protocolHeader() {
        writer.bytes(AMQPFrame.protocolHeader)
        count += AMQPFrame.protocolHeader.count
    }

    package mutating func heartbeat() { frame(.heartbeat, .empty, channel: 0) }

    package mutating func method(_ method: AMQPMethod, channel: UInt16) {
        begin(.method, channel, size: 0)
        let start = writer.count
        method.encode(into: &writer)
        writer.patch(UInt32(writer.count - start), at: start - 4)
        end()
    }

    /// Writes the header and body frames that follow a method with content.
    package mutating func content(properties: ByteSlice, body: ByteSlice, channel: UInt16) {
        header(properties: properties, bodySize: UInt64(body.count), channel: channel)
        var position = 0
        while position < body.count {
            let size = min(body.count - position, maximumFrame - AMQPFrame.overhead)
            frame(.body, body.slice(position, size), channel: channel)
            position += size
        }
    }

    package mutating func header(properties: ByteSlice, bodySize: UInt64, channel: UInt16) {
        begin(.header, channel, size: ContentHeader.fixedSize + properties.count)
        writer.uint32(UInt32(ContentHeader.basicClass) << 16)
        writer.uint64(bodySize)
        writer.bytes(properties)
        end()
    }

    package mutating func frame(_ kind: AMQPFrame.Kind, _ payload: ByteSlice, channel: UInt16) {
        begin(kind, channel, size: payload.count)
        if payload.count < Self.largePayload {
            writer.bytes(payload)
        } else {
            inserts.append((writer.count, payload))
            insertedBytes += payload.count
        }
        end()
    }

    private mutating func begin(_ kind: AMQPFrame.Kind, _ channel: UInt16, size: Int) {
        if writer.count == 0 { writer.reserve(512) }
        writer.uint8(kind.rawValue)
        writer.uint16(channel)
        writer.uint32(UInt32(size))
    }

    private mutating func end() {
        writer.uint8(AMQPFrame.endMark)
        count = writer.count + insertedBytes
    }

    /// Passes the pieces to send to `take`, in order. The writer is empty afterwards.
    package mutating func finish(_ take: (ByteSlice) -> Void) {
        let bytes = writer.finish()
        var start = 0
        for (position, payload) in inserts {
            take(bytes.slice(start, position - start))
            take(payload)
            start = position
        }
        if start < bytes.count { take(bytes.dropFirst(start)) }
        inserts = []
        insertedBytes = 0
        count = 0
    }

    /// Returns the pieces to send, in order. The writer is empty afterwards.
    package mutating func finish() -> [ByteSlice] {
        var pieces: [ByteSlice] = []
        finish { pieces.append($0) }
        return pieces
    }

    /// Like `finish`, but copies the pieces into one.
    package mutating func finishJoined() -> ByteSlice {
        if inserts.isEmpty {
            count = 0
            return writer.finish()
        }
        var joined = ByteWriter(capacity: count)
        for piece in finish() { joined.bytes(piece) }
        return joined.finish()
    }
}

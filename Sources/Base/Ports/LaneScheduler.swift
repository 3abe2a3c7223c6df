import HoldfastBytes

/// Frames that wait for one link. Control frames never wait here, and the other lanes take turns of equal size. A frame
/// that is larger than a turn is cut into fragments, which `FragmentAssembler` joins. No payload is copied.
///
/// Layout of a fragment: `FragmentAssembler.marker` (u8), lane (u8), size of the whole frame (u32), the next bytes.
package struct LaneScheduler {
    private struct Lane {
        /// Pieces of all pending frames, without the bytes that were taken.
        var pieces = Deque<ByteSlice>()
        /// Size of each pending frame, in bytes.
        var sizes = Deque<Int>()
        /// Number of bytes of the first frame that were taken.
        var taken = 0
        var queuedBytes = 0

        /// Moves the next `count` bytes, which must belong to the first frame, to the end of `output`.
        mutating func take(_ count: Int, into output: inout [ByteSlice]) {
            var missing = count
            while missing > 0 {
                let piece = pieces.removeFirst()
                let length = min(piece.count, missing)
                output.append(piece.slice(0, length))
                if length < piece.count { pieces.prepend(piece.dropFirst(length)) }
                missing -= length
            }
            queuedBytes -= count
            taken += count
            guard taken == sizes[0] else { return }
            sizes.removeFirst()
            taken = 0
        }
    }

    private var lanes = PeerLane.allCases.map { _ in Lane() }
    /// Index of the lane that had the last turn.
    private var current = 0
    /// Number of waiting bytes in all lanes.
    package private(set) var queuedBytes = 0

    package init() {}

    package var isEmpty: Bool { queuedBytes == 0 }
    package func queuedBytes(in lane: PeerLane) -> Int { lanes[lane.index].queuedBytes }

    /// Queues a frame of `size` bytes, unless it may be sent at once. `room` is the number of bytes that the link takes
    /// without a noticeable delay.
    /// - Returns: false if the frame is not queued. The caller must then send it.
    package mutating func hold(_ pieces: [ByteSlice], size: Int, in lane: PeerLane, room: Int) -> Bool {
        if lane == .control || isEmpty && size <= room { return false }
        for piece in pieces where !piece.isEmpty { lanes[lane.index].pieces.append(piece) }
        lanes[lane.index].sizes.append(size)
        lanes[lane.index].queuedBytes += size
        queuedBytes += size
        return true
    }

    /// Takes up to `limit` bytes from the next lane that has any. Returns frames and fragments, each as its pieces.
    package mutating func takeTurn(limit: Int) -> [[ByteSlice]] {
        guard !isEmpty else { return [] }
        repeat { current = (current + 1) % lanes.count } while lanes[current].sizes.isEmpty
        var output = [[ByteSlice]]()
        var room = limit
        while room > 0, let size = lanes[current].sizes.first {
            // The receiver copies fragments. So a frame that fits into the next turn is not cut.
            if size > room, size <= limit, lanes[current].taken == 0 { break }
            let count = min(size - lanes[current].taken, room)
            var pieces = count == size ? [] : [fragmentHeader(size: size)]
            lanes[current].take(count, into: &pieces)
            output.append(pieces)
            room -= count
            queuedBytes -= count
        }
        return output
    }

    private func fragmentHeader(size: Int) -> ByteSlice {
        var writer = ByteWriter(capacity: 6)
        writer.uint8(FragmentAssembler.marker)
        writer.uint8(UInt8(current))
        writer.uint32(UInt32(size))
        return writer.finish()
    }
}

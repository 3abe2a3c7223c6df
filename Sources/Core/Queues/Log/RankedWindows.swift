import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// The part of a `MessageWindow` that the deliveries of lower priorities need later.
///
/// A queue with priorities passes over its backlog once for each priority. This window has the priority of each offset,
/// so a pass skips the other messages without a read. It also has copies of the messages that are delivered first.
struct RankedWindow {
    /// Maximum number of offsets. Only gaps can make a `MessageWindow` wider.
    private static let maximumOffsets = 1 << 15
    /// Maximum size of the copies, in bytes. The event loop makes them in one step.
    private static let maximumBytes = 2 << 20
    /// Approximate memory of a window without its contents, in bytes.
    private static let overhead = 256

    /// Place of a copy: its offset relative to the window, and its position in `bytes`.
    private typealias Slot = (index: UInt32, position: UInt32)

    let offsets: Range<Int64>
    /// Effective priority of each offset; 0 for a gap.
    private let priorities: [UInt8]
    private let slots: [Slot]
    /// The encoded copies. A slice of the read would keep all its messages in memory.
    private let bytes: ByteSlice

    /// Ranks `messages`, which are all messages of `offsets`. The result is nil if none is ready and below `priority`.
    /// It copies as many whole priorities as fit into `allowance` bytes, the highest first.
    init?(
        _ messages: ArraySlice<StoredMessage>, offsets: Range<Int64>, below priority: UInt8, in queue: LeaderQueue,
        allowance: Int
    ) {
        let settings = queue.settings
        let ready = queue.messages.ready
        let waiting = messages.filter { settings.priority(of: $0.priority) < priority && ready.contains($0.offset) }
        guard !waiting.isEmpty, offsets.count <= Self.maximumOffsets else { return nil }
        var sizes = [Int](repeating: 0, count: Int(priority))
        for stored in waiting {
            sizes[Int(settings.priority(of: stored.priority))] += stored.encodedSize + MemoryLayout<Slot>.stride
        }
        let room = min(allowance - Self.overhead - offsets.count, Self.maximumBytes)
        var size = 0
        while let next = sizes.last, size + next <= room { size += sizes.removeLast() }
        let copied = waiting.filter { Int(settings.priority(of: $0.priority)) >= sizes.count }

        var writer = ByteWriter(capacity: size - copied.count * MemoryLayout<Slot>.stride)
        slots = copied.map { stored in
            defer { stored.encode(into: &writer) }
            return (UInt32(stored.offset - offsets.lowerBound), UInt32(writer.count))
        }
        bytes = writer.finish()
        var all = [UInt8](repeating: 0, count: offsets.count)
        for stored in messages { all[Int(stored.offset - offsets.lowerBound)] = settings.priority(of: stored.priority) }
        priorities = all
        self.offsets = offsets
    }

    /// Approximate size in memory, in bytes.
    var byteCount: Int { Self.overhead + priorities.count + slots.count * MemoryLayout<Slot>.stride + bytes.count }
    /// Cost of making the window, in `Steps`.
    var steps: Int { Steps.queue + priorities.count + Steps.message * slots.count + Steps.copying(bytes.count) }

    /// First offset from `offset` on that has `priority`; the window's end if there is none.
    func first(withPriority priority: UInt8, from offset: Int64) -> Int64 {
        let index = priorities[Int(offset - offsets.lowerBound)...].firstIndex(of: priority)
        return offsets.lowerBound + Int64(index ?? priorities.count)
    }

    /// The message at `offset`, which must be in `offsets`; nil if it was not copied.
    func message(at offset: Int64) -> StoredMessage? {
        let index = UInt32(offset - offsets.lowerBound)
        let slot = slots.lowerBound { $0.index < index }
        guard slot < slots.count, slots[slot].index == index else { return nil }
        do throws(DecodeError) {
            return try StoredMessage(at: offset, encodedIn: bytes.dropFirst(Int(slots[slot].position)))
        } catch {
            fatalError("RankedWindow: the copy of offset \(offset) cannot be decoded: \(error)")
        }
    }
}

/// The `RankedWindow`s of one queue. They do not overlap.
struct RankedWindows {
    /// Maximum number of windows. An eviction frees them all in one step.
    private static let maximumCount = 1 << 15

    /// Windows, sorted by offset.
    private var windows = ChunkedArray<RankedWindow>()
    /// Offset at which the search for windows without ready messages continues.
    private var sweptBelow: Int64 = 0
    /// Approximate size in memory, in bytes.
    private(set) var byteCount = 0

    var isEmpty: Bool { windows.isEmpty }
    var isFull: Bool { windows.count >= Self.maximumCount }

    private func slot(_ offset: Int64) -> ChunkedArray<RankedWindow>.Index {
        windows.lowerBound { $0.offsets.upperBound <= offset }
    }

    /// The window that has `offset`; nil if there is none.
    subscript(offset: Int64) -> RankedWindow? {
        guard !isEmpty, let window = windows.element(at: slot(offset)) else { return nil }
        return window.offsets.contains(offset) ? window : nil
    }

    /// The offsets between the windows before and after `offset`. No window may have that offset.
    func gap(around offset: Int64) -> Range<Int64> {
        if isEmpty { return 0..<Int64.max }
        let next = slot(offset)
        let start = next == windows.startIndex ? 0 : windows[windows.index(before: next)].offsets.upperBound
        return start..<(windows.element(at: next)?.offsets.lowerBound ?? .max)
    }

    /// Adds a window that lies in a `gap`. Also checks two other windows, and frees those without a ready message.
    mutating func insert(_ window: RankedWindow, ready: OffsetRanges) {
        for _ in 0..<2 {
            let offsets = windows.element(at: slot(sweptBelow))?.offsets
            sweptBelow = offsets?.upperBound ?? 0
            if let offsets, ready.first(from: offsets.lowerBound) ?? .max >= offsets.upperBound {
                remove(at: offsets.lowerBound)
            }
        }
        windows.insert(window, at: slot(window.offsets.lowerBound))
        byteCount += window.byteCount
    }

    /// Frees the window that has `offset`, if there is one.
    mutating func remove(at offset: Int64) {
        guard let window = self[offset] else { return }
        byteCount -= window.byteCount
        windows.remove(at: slot(offset))
    }
}

/// The encoding of a copy. It exists only in the leader's memory.
extension StoredMessage {
    /// Size of the fields of fixed length, in bytes.
    private static let fixedBytes = 35

    fileprivate var encodedSize: Int {
        Self.fixedBytes + message.exchange.count + message.routingKey.count + message.properties.count
            + message.body.count + (history?.count ?? 0)
    }

    fileprivate func encode(into writer: inout ByteWriter) {
        message.encode(into: &writer)
        writer.int64(timestamp)
        writer.uint8(lifetime == nil ? 0 : 1)
        writer.int64(lifetime ?? 0)
        writer.int16(priority.map { Int16($0) } ?? -1)
        writer.uint8(isUnreadable ? 1 : 0)
        writer.uint8(history == nil ? 0 : 1)
        (history ?? .empty).encode(into: &writer)
    }

    fileprivate init(at offset: Int64, encodedIn bytes: ByteSlice) throws(DecodeError) {
        var reader = ByteReader(bytes)
        var decoded = QueueMessage.empty
        try decoded.replace(from: &reader)
        let time = try reader.int64()
        let hasLifetime = try reader.uint8() != 0
        let lifetime = try reader.int64()
        let priority = UInt8(exactly: try reader.int16())
        let isUnreadable = try reader.uint8() != 0
        let hasHistory = try reader.uint8() != 0
        let history = try reader.bytes(Int(try reader.uint32()))
        self.init(
            offset: offset, timestamp: time, lifetime: hasLifetime ? lifetime : nil, priority: priority,
            isUnreadable: isUnreadable, message: decoded, history: hasHistory ? history : nil)
    }
}

/// Writes big-endian fields into growing memory. `finish` returns the result without a copy.
///
/// Like an array, a writer copies its memory before a write if another writer or a slice refers to it. So change a
/// stored writer in place: a write to a second variable copies all bytes.
@usableFromInline package struct ByteWriter: Sendable {
    @usableFromInline package var storage: ByteStorage
    @usableFromInline package var count: Int
    /// Cluster level whose format is written; nil for a format without levels.
    package var level: ClusterLevel?

    @inlinable package init(capacity: Int = 256) {
        storage = capacity == 0 ? ByteSlice.empty.storage : ByteStorage(capacity: capacity)
        count = 0
    }

    @inlinable package mutating func integer<Integer: FixedWidthInteger>(_ value: Integer) {
        extend(by: MemoryLayout<Integer>.size).storeBytes(of: value.bigEndian, as: Integer.self)
    }

    @inlinable package mutating func uint8(_ value: UInt8) { integer(value) }
    @inlinable package mutating func int8(_ value: Int8) { integer(value) }
    @inlinable package mutating func int16(_ value: Int16) { integer(value) }
    @inlinable package mutating func uint16(_ value: UInt16) { integer(value) }
    @inlinable package mutating func int32(_ value: Int32) { integer(value) }
    @inlinable package mutating func uint32(_ value: UInt32) { integer(value) }
    @inlinable package mutating func int64(_ value: Int64) { integer(value) }
    @inlinable package mutating func uint64(_ value: UInt64) { integer(value) }

    /// Writes a base-128 integer, least significant group first.
    @inlinable package mutating func unsignedVarint(_ value: UInt64) {
        if value < 0x80 { return uint8(UInt8(value)) }
        var rest = value
        var next = extend(by: (70 - value.leadingZeroBitCount) / 7)
        while rest >= 0x80 {
            next.storeBytes(of: UInt8(truncatingIfNeeded: rest) | 0x80, as: UInt8.self)
            next += 1
            rest >>= 7
        }
        next.storeBytes(of: UInt8(rest), as: UInt8.self)
    }

    /// Writes a zigzag-encoded base-128 integer.
    @inlinable package mutating func varint(_ value: Int64) {
        unsignedVarint(UInt64(bitPattern: (value << 1) ^ (value >> 63)))
    }

    @inlinable package mutating func bytes(_ slice: ByteSlice) {
        slice.withUnsafeBytes { bytes($0) }
    }

    @inlinable package mutating func bytes(_ source: UnsafeRawBufferPointer) {
        guard source.count > 0, let start = source.baseAddress else { return }
        extend(by: source.count).copyMemory(from: start, byteCount: source.count)
    }

    @inlinable package mutating func bytes(_ source: [UInt8]) {
        source.withUnsafeBytes { bytes($0) }
    }

    @inlinable package mutating func text(_ string: String) {
        var string = string
        string.withUTF8 { bytes(UnsafeRawBufferPointer($0)) }
    }

    @inlinable package mutating func zeros(_ length: Int) {
        extend(by: length).initializeMemory(as: UInt8.self, repeating: 0, count: length)
    }

    /// Reserves `limit` bytes, and appends those that `fill` writes. This is faster than many small writes.
    @inlinable @inline(__always) package mutating func write<Failure>(
        atMost limit: Int, _ fill: (inout OutputRawSpan) throws(Failure) -> Void
    ) throws(Failure) {
        reserve(limit)
        let free = UnsafeMutableRawBufferPointer(start: storage.base + count, count: limit)
        var output = OutputRawSpan(buffer: free, initializedCount: 0)
        try fill(&output)
        count &+= output.finalize(for: free)
    }

    /// Overwrites an integer at `position`, such as a length or a checksum that is known only at the end.
    @inlinable package mutating func patch<Integer: FixedWidthInteger>(_ value: Integer, at position: Int) {
        guard position >= 0 && position + MemoryLayout<Integer>.size <= count else {
            fatalError("ByteWriter: patch at \(position) of \(count)")
        }
        reserve(0)
        (storage.base + position).storeBytes(of: value.bigEndian, as: Integer.self)
    }

    /// Passes the bytes written so far to `body`, for example for a checksum. They are valid only during the call.
    @inlinable package func withWrittenBytes<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        body(UnsafeRawBufferPointer(start: storage.base, count: count))
    }

    /// Returns the written bytes. The writer is empty afterwards.
    @inlinable package mutating func finish() -> ByteSlice {
        let result = ByteSlice(storage: storage, lower: 0, count: count)
        storage = ByteSlice.empty.storage
        count = 0
        return result
    }

    /// Like `finish`, but the writer uses the memory again if no slice refers to it at the next write.
    @inlinable package mutating func finishKeepingMemory() -> ByteSlice {
        defer { count = 0 }
        return ByteSlice(storage: storage, lower: 0, count: count)
    }

    /// Makes sure that the memory has room for `extra` more bytes, and that nothing else refers to it.
    @inlinable package mutating func reserve(_ extra: Int) {
        if storage.capacity &- count < extra || !isKnownUniquelyReferenced(&storage) { reallocate(extra) }
    }

    /// Adds `length` bytes at the end, and returns their address. The caller must fill them at once.
    @inlinable mutating func extend(by length: Int) -> UnsafeMutableRawPointer {
        reserve(length)
        defer { count &+= length }
        return storage.base + count
    }

    @usableFromInline @inline(never) mutating func reallocate(_ extra: Int) {
        let fits = extra <= storage.capacity - count
        let copy = ByteStorage(capacity: fits ? storage.capacity : max(count + extra, storage.capacity * 2, 64))
        copy.base.copyMemory(from: storage.base, byteCount: count)
        storage = copy
    }
}

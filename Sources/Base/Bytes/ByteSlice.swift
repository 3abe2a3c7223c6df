/// Reference to a range of bytes in a `ByteStorage`. A copy of a slice refers to the same bytes.
@usableFromInline package struct ByteSlice: Sendable {
    @usableFromInline package let storage: ByteStorage
    @usableFromInline package let lower: Int
    @usableFromInline package let count: Int

    @inlinable package init(storage: ByteStorage, lower: Int, count: Int) {
        guard lower >= 0 && count >= 0 && lower <= storage.capacity - count else {
            Self.outOfBounds(lower, count, of: storage.capacity)
        }
        self.storage = storage
        self.lower = lower
        self.count = count
    }

    @inlinable @inline(__always) init(unchecked storage: ByteStorage, lower: Int, count: Int) {
        self.storage = storage
        self.lower = lower
        self.count = count
    }

    /// Stops the process. It is a function of its own, so that its callers are small enough to be inlined.
    @usableFromInline @inline(never) static func outOfBounds(_ offset: Int, _ length: Int, of size: Int) -> Never {
        fatalError("ByteSlice: \(offset)+\(length) of \(size)")
    }

    @usableFromInline package static let empty = ByteSlice(storage: ByteStorage(capacity: 0), lower: 0, count: 0)

    package init(_ bytes: some Collection<UInt8>) {
        let storage = ByteStorage(capacity: bytes.count)
        storage.bytes.copyBytes(from: bytes)
        self.init(storage: storage, lower: 0, count: bytes.count)
    }

    package init(utf8 string: String) { self.init(Array(string.utf8)) }

    @inlinable package var isEmpty: Bool { count == 0 }

    /// The bytes. They are valid while a slice of the same storage is alive.
    @inlinable package var unsafeBytes: UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(start: UnsafeRawPointer(storage.base) + lower, count: count)
    }

    @inlinable package func withUnsafeBytes<Result, Failure: Error>(
        _ body: (UnsafeRawBufferPointer) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        defer { withExtendedLifetime(storage) {} }
        return try body(unsafeBytes)
    }

    @inlinable package subscript(position: Int) -> UInt8 {
        guard position >= 0 && position < count else { Self.outOfBounds(position, 1, of: count) }
        return (storage.base + lower + position).load(as: UInt8.self)
    }

    /// Returns `length` bytes from `offset` on. Traps if they are not inside this slice, so decoders use `ByteReader`.
    @inlinable @inline(__always) package func slice(_ offset: Int, _ length: Int) -> ByteSlice {
        guard offset >= 0 && length >= 0 && offset <= count &- length else {
            Self.outOfBounds(offset, length, of: count)
        }
        return ByteSlice(unchecked: storage, lower: lower &+ offset, count: length)
    }

    @inlinable package func dropFirst(_ length: Int) -> ByteSlice { slice(length, count - length) }

    /// Offset in this slice at which `part` begins. `part` must have been taken from this slice.
    package func position(of part: ByteSlice) -> Int {
        guard part.storage === storage, part.lower >= lower, part.lower + part.count <= lower + count else {
            fatalError("ByteSlice: \(part.lower)+\(part.count) is not a part of \(lower)+\(count)")
        }
        return part.lower - lower
    }

    package var array: [UInt8] { withUnsafeBytes { Array($0) } }

    /// The bytes as UTF-8 text. Invalid bytes become U+FFFD.
    package var text: String { withUnsafeBytes { String(decoding: $0, as: UTF8.self) } }

    /// Returns a copy with its own memory, so that a small slice does not keep a large receive buffer alive.
    package func detached() -> ByteSlice {
        let copy = ByteStorage(capacity: count)
        withUnsafeBytes { copy.bytes.copyMemory(from: $0) }
        return ByteSlice(unchecked: copy, lower: 0, count: count)
    }

    /// Position of the first `byte` at or after `start`; nil if there is none.
    package func firstIndex(of byte: UInt8, from start: Int) -> Int? {
        withUnsafeBytes { $0[start...].firstIndex(of: byte) }
    }

    /// Big-endian integer at `offset`, which must lie inside the slice.
    @inlinable package func load<Integer: FixedWidthInteger>(_ offset: Int, as type: Integer.Type) -> Integer {
        let width = MemoryLayout<Integer>.size
        guard offset >= 0 && offset <= count - width else { Self.outOfBounds(offset, width, of: count) }
        return Integer(bigEndian: (storage.base + lower + offset).loadUnaligned(as: Integer.self))
    }

    /// Overwrites a big-endian integer, which must lie inside the slice. No other thread may be reading the bytes.
    @inlinable package func patch<Integer: FixedWidthInteger>(_ value: Integer, at offset: Int) {
        let width = MemoryLayout<Integer>.size
        guard offset >= 0 && offset <= count - width else { Self.outOfBounds(offset, width, of: count) }
        (storage.base + lower + offset).storeBytes(of: value.bigEndian, as: Integer.self)
    }
}

extension ByteSlice: Equatable {
    @usableFromInline package static func == (left: ByteSlice, right: ByteSlice) -> Bool {
        guard left.count == right.count else { return false }
        // Compares eight bytes at a time. This module has no C library, and so no `memcmp`.
        var offset = 0
        while offset <= left.count - 8 {
            guard left.int64(at: offset) == right.int64(at: offset) else { return false }
            offset += 8
        }
        while offset < left.count, left[offset] == right[offset] { offset += 1 }
        return offset == left.count
    }
}

extension ByteSlice: CustomStringConvertible {
    @usableFromInline package var description: String { "\(count) bytes" }
}

/// Each of these functions checks the bounds before it writes, and stops the process if they are exceeded.
extension OutputRawSpan {
    /// Appends a big-endian integer.
    @inlinable @inline(__always)
    package mutating func integer<Integer: FixedWidthInteger & BitwiseCopyable>(_ value: Integer) {
        append(value.bigEndian, as: Integer.self)
    }

    /// Overwrites bytes that were appended earlier with a big-endian integer.
    @inlinable @inline(__always)
    package mutating func patch<Integer: FixedWidthInteger & BitwiseCopyable>(_ value: Integer, at position: Int) {
        var written = mutableBytes
        written.storeBytes(of: value.bigEndian, toByteOffset: position, as: Integer.self)
    }

    @inlinable @inline(__always) package mutating func append(contentsOf source: UnsafeRawBufferPointer) {
        guard source.count <= freeCapacity else { fatalError("OutputRawSpan: more bytes than reserved") }
        withUnsafeMutableBytes { buffer, count in
            guard let from = source.baseAddress, let start = buffer.baseAddress else { return }
            (start + count).copyMemory(from: from, byteCount: source.count)
            count &+= source.count
        }
    }
}

/// Bytes whose final zeros take no memory. A log segment has 128 MiB by default, and a test writes little of it.
struct SparseBytes {
    /// The first bytes. All others are zero.
    private var stored: [UInt8]
    private(set) var count: Int

    init(_ bytes: [UInt8]) {
        stored = bytes
        count = bytes.count
    }

    subscript(range: Range<Int>) -> [UInt8] {
        let part = stored[range.clamped(to: stored.indices)]
        return Array(part) + repeatElement(0, count: range.count - part.count)
    }

    /// Fills `memory` with the bytes from `offset` on.
    func copy(from offset: Int, to memory: UnsafeMutableRawBufferPointer) {
        let part = (offset..<offset + memory.count).clamped(to: stored.indices)
        stored.withUnsafeBytes { memory.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0[part])) }
        UnsafeMutableRawBufferPointer(rebasing: memory[part.count...]).initializeMemory(as: UInt8.self, repeating: 0)
    }

    mutating func resize(_ size: Int) {
        if size < stored.count { stored.removeSubrange(size...) }
        count = size
    }

    mutating func write(_ bytes: [UInt8], at offset: Int) {
        let end = offset + bytes.count
        count = max(count, end)
        if offset >= stored.count, bytes.allSatisfy({ $0 == 0 }) { return }
        store(upTo: end)
        stored.withUnsafeMutableBytes {
            UnsafeMutableRawBufferPointer(rebasing: $0[offset..<end]).copyBytes(from: bytes)
        }
    }

    mutating func modify(_ change: (inout [UInt8]) -> Void) {
        store(upTo: count)
        change(&stored)
        count = stored.count
    }

    private mutating func store(upTo end: Int) {
        if end > stored.count { stored.append(contentsOf: repeatElement(0, count: end - stored.count)) }
    }
}

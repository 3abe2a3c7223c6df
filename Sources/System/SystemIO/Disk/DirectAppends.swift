import Glibc
import HoldfastBytes
import HoldfastCSystem
import HoldfastPorts

/// Writes small appends directly to the disk, bypassing the page cache (O_DIRECT). On ext4, writing and syncing a page
/// then takes a third less time. Large appends use the cache, because consumers soon read them from there.
///
/// A direct write must consist of whole pages, so an append that starts inside a page rewrites that page. For this
/// purpose a copy of the last written page is kept in memory. For the log-writer thread only.
final class DirectAppends {
    /// Maximum size of a direct write, in bytes.
    static let maximumBytes = 64 << 10
    private static let page = 4096

    /// Aligned buffer for direct writes. Between writes, its first page is the copy of the last written page of `file`.
    private let memory: UnsafeMutableRawPointer
    private var file: DiskFile?
    private var descriptor: Descriptor = .notOpened
    /// Offset in `file` of the last written page, if `memory` holds a copy of that page; otherwise nil.
    private var cachedPageOffset: UInt64?

    private enum Descriptor {
        case notOpened
        case opened(Int32)
        /// The file system does not support direct writes for this file.
        case refused
    }

    init() {
        memory = UnsafeMutableRawPointer.allocate(byteCount: Self.maximumBytes, alignment: Self.page)
    }

    deinit {
        closeDescriptor()
        memory.deallocate()
    }

    /// Tries to write `pieces` directly. Returns false, with nothing written, if they are too large or a direct write
    /// is impossible. The caller then writes them through the page cache and calls `recordCachedWrite`.
    func write(_ pieces: [ByteSlice], from offset: UInt64, to end: UInt64, of id: DiskFile, _ open: OpenFile)
        throws(DiskError) -> Bool
    {
        let head = Int(offset % UInt64(Self.page))
        let first = offset - UInt64(head)
        guard end % UInt64(Self.page) == 0, end - first <= UInt64(Self.maximumBytes), end > offset,
            head == 0 || (file == id && cachedPageOffset == first)
        else { return false }
        select(id)
        guard let direct = direct(open) else { return false }
        copy(pieces, to: head)
        cachedPageOffset = nil
        guard try write(Int(end - first), at: first, direct, open) else { return false }
        keep(lastPageOf: Int(end - first), endingAt: end)
        return true
    }

    /// Records a write that went through the page cache, and keeps a copy of the last page if possible.
    func recordCachedWrite(_ pieces: [ByteSlice], from offset: UInt64, to end: UInt64, of id: DiskFile) {
        let page = UInt64(Self.page)
        let last = end >= page ? end - page : 0
        let isWhole = offset <= last || (file == id && cachedPageOffset == last)
        guard end % page == 0, end > offset, isWhole else {
            if file == id { cachedPageOffset = nil }
            return
        }
        select(id)
        if offset > last {
            copy(pieces, to: Int(offset - last))
        } else {
            copyEnd(of: pieces)
        }
        cachedPageOffset = last
    }

    func forget(_ id: DiskFile) {
        if file == id { select(nil) }
    }

    /// Closes the descriptor, which may belong to a deleted file.
    func reset() { select(nil) }

    private func select(_ id: DiskFile?) {
        guard file != id else { return }
        closeDescriptor()
        file = id
        cachedPageOffset = nil
    }

    private func closeDescriptor() {
        if case .opened(let number) = descriptor { holdfast_close(number) }
        descriptor = .notOpened
    }

    private func direct(_ open: OpenFile) -> Int32? {
        if case .notOpened = descriptor {
            let number = holdfast_reopen_direct(open.descriptor)
            descriptor = number >= 0 ? .opened(number) : .refused
        }
        guard case .opened(let number) = descriptor else { return nil }
        return number
    }

    /// Writes `count` bytes of `memory`. Returns false, with nothing written, if the file system rejects O_DIRECT.
    private func write(_ count: Int, at offset: UInt64, _ direct: Int32, _ open: OpenFile) throws(DiskError) -> Bool {
        var done = 0
        while done < count {
            var piece = holdfast_piece(base: memory + done, length: count - done)
            let written = holdfast_pwrite_pieces(direct, &piece, 1, offset + UInt64(done))
            if written == -Int(EINVAL), done == 0 {
                closeDescriptor()
                descriptor = .refused
                return false
            }
            if written < 0 { throw open.failure("write", written) }
            if written == 0 { throw open.failure("write", -Int(EIO)) }
            done += written
        }
        return true
    }

    private func keep(lastPageOf count: Int, endingAt end: UInt64) {
        if count > Self.page { memory.copyMemory(from: memory + (count - Self.page), byteCount: Self.page) }
        cachedPageOffset = end - UInt64(Self.page)
    }

    private func copy(_ pieces: [ByteSlice], to start: Int) {
        var cursor = memory + start
        for piece in pieces {
            let bytes = piece.unsafeBytes
            if let base = bytes.baseAddress { cursor.copyMemory(from: base, byteCount: bytes.count) }
            cursor += bytes.count
        }
    }

    /// Copies the last page of `pieces` to the beginning of `memory`.
    private func copyEnd(of pieces: [ByteSlice]) {
        var missing = Self.page
        for piece in pieces.reversed() where missing > 0 {
            let bytes = piece.unsafeBytes
            let count = min(missing, bytes.count)
            missing -= count
            if let base = bytes.baseAddress {
                (memory + missing).copyMemory(from: base + (bytes.count - count), byteCount: count)
            }
        }
    }
}

import Glibc
import HoldfastBytes
import HoldfastCSystem
import Synchronization

/// TLS connection whose handshake is complete. Its methods stand in for recv, sendmsg and sendfile: they return a
/// number of plaintext bytes, or a negative errno.
///
/// One thread may receive while another one sends. `lock` protects the state that both use. A sender holds it
/// for one record at a time, and not during its system calls, so that it does not stall the loop.
package final class TLSStream: @unchecked Sendable {
    /// Maximum plaintext of one record, in bytes (RFC 8446, §5.1).
    static let recordBytes = 16 << 10
    /// Maximum plaintext that is encrypted for one system call, in bytes. It fits into the processor's cache.
    static let batchBytes = 11 * recordBytes
    private static let maximumRecordsPerRead = 256

    package let descriptor: Int32
    /// Subject of the other side's certificate (RFC 2253); nil if it has shown none.
    package let peerSubject: String?
    let peerCommonName: String
    /// Whether `receive` has more to return, which no event of the socket will report. For the receiving thread.
    private(set) var hasBufferedInput = false
    /// Whether the loop will read the buffered input. For the event loop only.
    var isReadQueued = false
    /// Value of SO_RCVLOWAT. For the event loop only.
    private var lowWatermark: Int32 = 1

    private let lock = Mutex(())
    private let session: TLSSession
    private let socket: TLSSocket
    /// Result of all further calls of `receive`; nil while the connection is open.
    private var end: Int?
    /// Whether `send` has records that the kernel has not taken yet. No later record may overtake them.
    private var isSending = false
    /// Those records, and the size of their plaintext in bytes. Only the thread that has the socket uses it.
    private var unsent: (records: ByteSlice, plaintextBytes: Int)?

    init(_ session: TLSSession, descriptor: Int32) {
        self.session = session
        self.descriptor = descriptor
        peerSubject = session.peerSubject
        peerCommonName = session.peerCommonName
        socket = session.replaceSocket(descriptor)
    }

    /// Closes the socket. Call this if no connection takes it over.
    package func refuse() { holdfast_close(descriptor) }

    /// Returns 0 when the other side has closed, also if it has not ended TLS first: many clients do not.
    func receive(into buffer: UnsafeMutableRawBufferPointer) -> Int {
        lock.withLock { _ in
            socket.beginReading()
            var count = 0
            var records = 0
            repeat {
                if end != nil { break }
                switch session.read(into: UnsafeMutableRawBufferPointer(rebasing: buffer[count...])) {
                case .done(let size):
                    count = count + size
                    hasBufferedInput = true
                case .needsReadable, .needsWritable: hasBufferedInput = false
                case .ended: end = socket.end ?? 0
                case .failed: end = socket.end ?? -Int(EPROTO)
                }
                records += 1
            } while hasBufferedInput && count < buffer.count && records < Self.maximumRecordsPerRead
            // Reading can cause alerts. They must not pile up for a client that does not read them.
            if !isSending { _ = socket.flush() }
            if socket.unsentBytes > 2 * Self.batchBytes {
                end = -Int(EPROTO)
                hasBufferedInput = true
            }
            return count > 0 ? count : end ?? -Int(EAGAIN)
        }
    }

    /// Lets the kernel collect up to `count` bytes of plaintext before it reports input. Clients send each record
    /// separately, and a turn of the loop for each would cost more than its decryption. Returns 0 or an errno.
    func expect(_ count: Int) -> Int32 {
        // The session may already hold a part of the next record.
        var bytes = Int32(min(max(count - 2 * Self.recordBytes, 1), 256 << 10))
        guard exchange(&lowWatermark, with: bytes) != bytes else { return 0 }
        return setsockopt(descriptor, SOL_SOCKET, SO_RCVLOWAT, &bytes, 4) == 0 ? 0 : errno
    }

    /// Sends `pieces`, which have `count` bytes, at most `batchBytes`. After EAGAIN, the next call must begin with the
    /// same bytes. That call returns only the count of the earlier one.
    func send(_ pieces: UnsafeBufferPointer<holdfast_piece>, count: Int) -> Int {
        if unsent == nil {
            lock.withLock { _ in
                isSending = true
                socket.reserve(count)
            }
            guard encrypt(pieces, count: count) else { return -Int(EPIPE) }
            unsent = (lock.withLock { _ in socket.takeRecords() }, count)
        }
        guard let (records, plaintextBytes) = unsent else { return 0 }
        let sent = records.withUnsafeBytes { bytes in
            var piece = holdfast_piece(base: bytes.baseAddress, length: bytes.count)
            return holdfast_send(descriptor, &piece, 1, 0)
        }
        guard sent == records.count else {
            if sent > 0 { unsent?.records = records.dropFirst(sent) }
            return sent < 0 ? sent : -Int(EAGAIN)
        }
        unsent = nil
        lock.withLock { _ in
            isSending = false
            // A read may have caused an alert meanwhile.
            _ = socket.flush()
        }
        return plaintextBytes
    }

    /// Sends at most `count` bytes of a file. Blocks while it reads them. Returns 0 at the end of the file.
    func send(file: Int32, offset: UInt64, count: Int) -> Int {
        if unsent != nil { return send(.init(start: nil, count: 0), count: 0) }
        return withUnsafeTemporaryAllocation(byteCount: min(count, Self.batchBytes), alignment: 16) { buffer in
            let size = holdfast_pread(file, buffer.baseAddress, buffer.count, offset)
            guard size > 0 else { return size }
            return withUnsafePointer(to: holdfast_piece(base: buffer.baseAddress, length: size)) {
                send(UnsafeBufferPointer(start: $0, count: 1), count: size)
            }
        }
    }

    /// Sends TLS's close_notify alert, unless the socket is full or has failed.
    func sendCloseNotify() {
        lock.withLock { _ in
            guard end ?? 0 == 0, socket.end == nil, !isSending else { return }
            session.sendCloseNotify()
            _ = socket.flush()
        }
    }

    /// Encrypts `pieces` into full records. Small pieces are joined first, because each record has a fixed cost.
    private func encrypt(_ pieces: UnsafeBufferPointer<holdfast_piece>, count: Int) -> Bool {
        var joined = ByteWriter(capacity: 0)
        var remaining = count
        for piece in pieces {
            var rest = UnsafeRawBufferPointer(start: piece.base, count: piece.length)[...]
            while !rest.isEmpty {
                let size = min(remaining, Self.recordBytes)
                let part = UnsafeRawBufferPointer(rebasing: rest.prefix(size - joined.count))
                rest = rest.dropFirst(part.count)
                if part.count < size {
                    joined.reserve(size - joined.count)
                    joined.bytes(part)
                    if joined.count < size { continue }
                }
                guard part.count == size ? encrypt(part) : joined.withWrittenBytes(encrypt) else { return false }
                joined.count = 0
                remaining = remaining - size
            }
        }
        return true
    }

    private func encrypt(_ bytes: UnsafeRawBufferPointer) -> Bool {
        // The other side may have asked for smaller records (RFC 6066, §4).
        lock.withLock { _ in
            var done = 0
            while done < bytes.count {
                guard case .done(let count) = session.write(.init(rebasing: bytes[done...])) else { return false }
                done += count
            }
            return true
        }
    }
}

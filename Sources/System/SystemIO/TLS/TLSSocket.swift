import Glibc
import HoldfastBytes
import HoldfastCOpenSSL
import HoldfastCSystem

/// OpenSSL's access to a socket after the handshake (a BIO). It sends and receives many records together, because a
/// system call for each record would cost more than its encryption. It also bounds the work of one read.
final class TLSSocket {
    private static let readAheadBytes = 128 << 10
    private static let maximumReads = 4
    /// Maximum number of handshake messages, such as key updates, between two calls of `beginReading`.
    private static let maximumHandshakeMessages = 16
    /// SSL_OP_NO_RENEGOTIATION, which Swift cannot import.
    private static let noRenegotiation: UInt64 = 1 << 30

    private let descriptor: Int32
    private var records = ByteWriter(capacity: 0)
    /// Number of bytes of `records` that the kernel has taken.
    private var sent = 0
    /// Received bytes that OpenSSL has not read yet. Its own read-ahead would move all of them for each record.
    private var input = ByteSlice.empty
    private var remainingReads = 0
    private var handshakeMessages = 0
    /// Result of the last read if it has ended the connection: 0, or a negative errno. Otherwise nil.
    private(set) var end: Int?

    /// Replaces the socket of `session`. The session must not be used after this object is freed.
    init(_ descriptor: Int32, of session: OpaquePointer) {
        self.descriptor = descriptor
        guard let bio = BIO_new(Self.method) else { fatalError("TLSSocket: no memory") }
        BIO_set_data(bio, Unmanaged.passUnretained(self).toOpaque())
        BIO_set_init(bio, 1)
        SSL_set_bio(session, bio, bio)
        SSL_set_options(session, Self.noRenegotiation)
        SSL_set_msg_callback(session) { isWritten, _, type, _, _, session, _ in
            guard isWritten == 0, type == SSL3_RT_HANDSHAKE else { return }
            let socket = TLSSocket.of(SSL_get_rbio(session))
            socket.handshakeMessages += 1
            guard socket.handshakeMessages > TLSSocket.maximumHandshakeMessages else { return }
            socket.end = -Int(EPROTO)
            SSL_set_shutdown(session, SSL_RECEIVED_SHUTDOWN)
        }
    }

    var unsentBytes: Int { records.count - sent }

    func beginReading() {
        remainingReads = Self.maximumReads
        handshakeMessages = 0
    }

    /// Reserves memory for the records of `count` bytes of plaintext.
    func reserve(_ count: Int) { records.reserve(count + count / 64 + 128) }

    /// Removes the collected records that are not sent yet.
    func takeRecords() -> ByteSlice {
        defer {
            records = ByteWriter(capacity: 0)
            sent = 0
        }
        return records.finish().dropFirst(sent)
    }

    /// Sends the collected records. Returns 0 if all are sent, and otherwise a negative errno.
    func flush() -> Int {
        guard unsentBytes > 0 else { return 0 }
        let count = records.withWrittenBytes { bytes in
            var piece = holdfast_piece(base: bytes.baseAddress?.advanced(by: sent), length: unsentBytes)
            return holdfast_send(descriptor, &piece, 1, 0)
        }
        if count < 0 { return count }
        sent += count
        if unsentBytes > 0 { return -Int(EAGAIN) }
        records = ByteWriter(capacity: 0)
        sent = 0
        return 0
    }

    private func read(into buffer: UnsafeMutableRawPointer?, capacity: Int) -> Int {
        if input.isEmpty, case let result = receive(), result <= 0 { return result }
        let count = min(capacity, input.count)
        buffer?.copyMemory(from: input.storage.base + input.lower, byteCount: count)
        input = count < input.count ? input.dropFirst(count) : .empty
        return count
    }

    private func receive() -> Int {
        guard remainingReads > 0 else { return -Int(EAGAIN) }
        let storage = ByteStorage(capacity: Self.readAheadBytes)
        let count = holdfast_receive(descriptor, storage.base, storage.capacity)
        // A short read means that the socket is empty.
        remainingReads = count < storage.capacity ? 0 : remainingReads - 1
        if count > 0 { input = ByteSlice(storage: storage, lower: 0, count: count) }
        if count <= 0, count != -Int(EAGAIN) { end = count }
        return count
    }

    private static func of(_ bio: OpaquePointer?) -> TLSSocket {
        Unmanaged.fromOpaque(BIO_get_data(bio)).takeUnretainedValue()
    }

    /// Functions of the BIO. OpenSSL only reads this table, so all threads can share it.
    private nonisolated(unsafe) static let method: OpaquePointer? = {
        let method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "holdfast")
        BIO_meth_set_write(method) { bio, bytes, count in
            TLSSocket.of(bio).records.bytes(UnsafeRawBufferPointer(start: bytes, count: Int(count)))
            return count
        }
        BIO_meth_set_read(method) { bio, buffer, capacity in
            let count = TLSSocket.of(bio).read(into: buffer, capacity: Int(capacity))
            let retry = BIO_FLAGS_READ | BIO_FLAGS_SHOULD_RETRY
            if count == -Int(EAGAIN) { BIO_set_flags(bio, retry) } else { BIO_clear_flags(bio, retry) }
            return Int32(max(count, -1))
        }
        BIO_meth_set_ctrl(method) { _, command, _, _ in command == BIO_CTRL_FLUSH ? 1 : 0 }
        return method
    }()
}

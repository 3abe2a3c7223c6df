import Glibc
import HoldfastBytes
import HoldfastCSystem
import HoldfastPorts

/// Range of a file that is queued to be sent to a socket.
struct FileChunk: Sendable {
    let disk: SystemDisk
    let file: DiskFile
    let offset: UInt64
    let length: Int
}

/// Writes output to one socket, on the event loop or on a sender thread. No other thread may write to it meanwhile.
struct SocketWriter: Sendable {
    let socket: Int32
    let tls: TLSStream?

    enum Step: Sendable {
        /// Some bytes are sent, and the socket may take more.
        case progressed
        /// The socket is full.
        case blocked
        case socketFailed(errno: Int32)
        case fileFailed(DiskError)
    }

    /// Sends from the front of `output` with about one system call, and removes the sent bytes. `pieces` is a buffer
    /// with room for `EventLoop.vectorCapacity` elements. A file range can block.
    func write(_ output: inout OutputQueue, using pieces: UnsafeMutablePointer<holdfast_piece>) -> Step {
        if let chunk = output.headFile { return write(chunk, of: &output) }
        let (used, bytes, fileFollows) = output.gather(
            pieces, capacity: EventLoop.vectorCapacity, maximumBytes: tls == nil ? .max : TLSStream.batchBytes)
        let sent =
            tls?.send(UnsafeBufferPointer(start: pieces, count: used), count: bytes)
            ?? holdfast_send(socket, pieces, Int32(used), fileFollows ? 1 : 0)
        if sent < 0 { return sent == -Int(EAGAIN) ? .blocked : .socketFailed(errno: Int32(-sent)) }
        output.advance(sent)
        return sent < bytes && tls == nil ? .blocked : .progressed
    }

    private func write(_ chunk: FileChunk, of output: inout OutputQueue) -> Step {
        let open: OpenFile
        do {
            open = try chunk.disk.openForSending(chunk.file)
            try open.checkOffset("sendfile", chunk.offset, chunk.length)
        } catch {
            return .fileFailed(error)
        }
        defer { withExtendedLifetime(open) {} }
        let offset = chunk.offset + UInt64(output.headWritten)
        let wanted = min(chunk.length - output.headWritten, SenderPool.jobBytes)
        let count =
            tls?.send(file: open.descriptor, offset: offset, count: wanted)
            ?? holdfast_sendfile(socket, open.descriptor, offset, wanted)
        if count > 0 {
            output.advance(count)
            return .progressed
        }
        if count == 0 {
            let reason = "the file ends before \(chunk.offset)+\(chunk.length)"
            return .fileFailed(DiskError(operation: "sendfile", path: open.path, errno: EIO, reason: reason))
        }
        let errno = Int32(truncatingIfNeeded: -count)
        switch errno {
        case EAGAIN: return .blocked
        case EPIPE, ECONNRESET, ETIMEDOUT, ENOTCONN, EHOSTUNREACH, ENETUNREACH, ECONNABORTED:
            return .socketFailed(errno: errno)
        default: return .fileFailed(open.failure("sendfile", count))
        }
    }
}

import Glibc
import HoldfastCSystem
import HoldfastPorts

/// Range of a file that is queued to be sent to a socket.
struct FileChunk: Sendable {
    let file: DiskFile
    let offset: UInt64
    let length: Int
}

/// Job for the disk reader thread that sends file ranges to one socket, which no other thread may use meanwhile.
struct FileSend: Sendable {
    let id: UInt64
    let disk: SystemDisk
    let socket: Int32
    let tls: TLSStream?
    let chunks: [FileChunk]
    /// Number of bytes of the first chunk that were sent before.
    let skipped: Int

    /// Maximum number of bytes per job, so that one fast receiver does not keep the thread from other work.
    static let limit = 4 << 20

    enum Outcome: Sendable {
        /// All chunks are sent, or the job has reached its limit.
        case progressed
        /// The socket is full.
        case blocked
        case socketFailed(errno: Int32)
        case fileFailed(DiskError)
    }

    struct Result: Sendable {
        let id: UInt64
        let sent: Int
        let outcome: Outcome
    }

    func perform() -> Result {
        var sent = 0
        var skip = skipped
        for chunk in chunks {
            let open: OpenFile
            do {
                open = try disk.openForSending(chunk.file)
                try open.checkOffset("sendfile", chunk.offset, chunk.length)
            } catch {
                return Result(id: id, sent: sent, outcome: .fileFailed(error))
            }
            defer { withExtendedLifetime(open) {} }
            while skip < chunk.length {
                if sent >= Self.limit { return Result(id: id, sent: sent, outcome: .progressed) }
                let wanted = min(chunk.length - skip, Self.limit - sent)
                let file = open.descriptor
                let offset = chunk.offset + UInt64(skip)
                let count =
                    tls?.send(file: file, offset: offset, count: wanted)
                    ?? holdfast_sendfile(socket, file, offset, wanted)
                if count <= 0 { return Result(id: id, sent: sent, outcome: Self.outcome(count, chunk, open)) }
                sent += count
                skip += count
            }
            skip = 0
        }
        return Result(id: id, sent: sent, outcome: .progressed)
    }

    private static func outcome(_ count: Int, _ chunk: FileChunk, _ file: OpenFile) -> Outcome {
        if count == 0 {
            let reason = "the file ends before \(chunk.offset)+\(chunk.length)"
            return .fileFailed(DiskError(operation: "sendfile", path: file.path, errno: EIO, reason: reason))
        }
        let errno = Int32(truncatingIfNeeded: -count)
        switch errno {
        case EAGAIN: return .blocked
        case EPIPE, ECONNRESET, ETIMEDOUT, ENOTCONN, EHOSTUNREACH, ENETUNREACH, ECONNABORTED:
            return .socketFailed(errno: errno)
        default: return .fileFailed(file.failure("sendfile", count))
        }
    }
}

import Glibc
import HoldfastBytes
import HoldfastCSystem

/// Threads that receive and decrypt the large frames of clients, so that the event loop does neither. For the
/// event-loop thread only.
///
/// A connection lends the reading side of its socket for one job. The job ends when the frame is complete or the socket
/// is empty, so a slow client holds no thread. Only the loop delivers frames.
package final class ReceiverPool {
    /// Number of bytes that must wait in the socket for a thread to be worth waking.
    static let minimumBytes: Int = 64 << 10
    /// Number of bytes after which a job ends, so that one fast client does not keep a thread from the others.
    private static let jobBytes: Int = 4 << 20
    /// Size of one read, in bytes. The loop cannot send over the same TLS connection while so many are decrypted.
    private static let readBytes: Int = 128 << 10

    struct Result: Sendable {
        fileprivate let id: UInt64
        var assembler: FrameAssembler
        var received: Int = 0
        /// Result of the read that has brought no bytes: 0, or a negative errno. Nil if there was no such read.
        var end: Int?
    }

    /// Number of bytes that the threads have received.
    package private(set) var receivedBytes: UInt64 = 0
    private let threads: WorkerPool
    private var results: Mailbox<Result>?
    private var pending: [UInt64: (Result) -> Void] = [:]

    /// With fewer than four cores, the threads would only take turns with the loop and the senders.
    package static var defaultThreads: Int {
        let cores = Int(holdfast_usable_cores())
        return cores < 4 ? 0 : min(cores / 2, 8)
    }

    /// Starts the threads, and offers them to all connections of `loop`.
    @discardableResult package init(loop: EventLoop, threads count: Int) throws(SystemError) {
        threads = try WorkerPool("receiver", threads: count)
        results = loop.makeMailbox { [weak self] in self?.finish($0) }
        loop.receivers = self
    }

    /// Continues the large frame of a copy of `assembler`, and then calls `done` on the loop. Until then, do not fill
    /// the original, read from the socket or close it.
    func receive(
        into assembler: FrameAssembler, from socket: Int32, tls: TLSStream?, id: UInt64,
        _ done: @escaping (Result) -> Void
    ) {
        pending[id] = done
        threads.push { [results] in
            var result = Result(id: id, assembler: assembler)
            while result.end == nil, result.assembler.awaitsLargeFrame, result.received < Self.jobBytes {
                let buffer = UnsafeMutableRawBufferPointer(
                    rebasing: result.assembler.writableBuffer().prefix(Self.readBytes))
                let count = tls?.receive(into: buffer) ?? holdfast_receive(socket, buffer.baseAddress, buffer.count)
                if count <= 0 { result.end = count }
                result.assembler.filled(max(count, 0))
                result.received += max(count, 0)
            }
            results?.post(result)
        }
    }

    private func finish(_ results: [Result]) {
        for result in results {
            receivedBytes += UInt64(result.received)
            pending.removeValue(forKey: result.id)?(result)
        }
    }
}

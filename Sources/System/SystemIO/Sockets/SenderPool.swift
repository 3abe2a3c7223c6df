import HoldfastCSystem

/// Threads that encrypt and send large output and file ranges, so that the event loop does neither. For the
/// event-loop thread only.
///
/// A connection lends its socket for one job, and keeps the bytes in its queue until the job reports them as sent. A
/// job ends when the socket is full, so a client that does not read holds no thread.
///
/// Peers have their own threads, because their heartbeats wait for the job. So have file ranges, which can wait for the
/// disk.
package final class SenderPool {
    /// Number of bytes after which a job ends, so that one fast receiver does not keep a thread from the others.
    static let jobBytes = 4 << 20
    private static let maximumThreads = 16
    private static let maximumPeerThreads = 4

    struct Result: Sendable {
        fileprivate let id: UInt64
        let sent: Int
        let step: SocketWriter.Step
    }

    /// Size of queued output from which a thread sends it, in bytes. Below that, waking the thread costs as much as
    /// the work. With one core, only file ranges go to a thread, because they can block.
    let minimumBytes: Int
    /// Number of bytes that the threads have sent.
    package private(set) var sentBytes: UInt64 = 0
    private let forPeers: WorkerPool
    private let forMemory: WorkerPool
    private let forFiles: WorkerPool
    private var results: Mailbox<Result>?
    private var pending: [UInt64: (Result) -> Void] = [:]

    /// Starts the threads, and offers them to all connections of `loop`.
    @discardableResult package init(loop: EventLoop, cores: Int = Int(holdfast_usable_cores())) throws(SystemError) {
        minimumBytes = cores > 1 ? 64 << 10 : .max
        let count = min(max(cores - 1, min(cores, 2)), Self.maximumThreads)
        forPeers = try WorkerPool("peer-sender", threads: min(count, Self.maximumPeerThreads))
        forMemory = try WorkerPool("sender", threads: count)
        forFiles = try WorkerPool("file-sender", threads: count)
        results = loop.makeMailbox { [weak self] in self?.finish($0) }
        loop.senders = self
    }

    /// Sends `output`, and then calls `done` on the loop. Until then, do not write to the socket or close it.
    func send(
        _ output: OutputQueue, with writer: SocketWriter, id: UInt64, isPeer: Bool, _ done: @escaping (Result) -> Void
    ) {
        pending[id] = done
        let threads = isPeer ? forPeers : output.hasFile ? forFiles : forMemory
        threads.push { [results] in
            var rest = output
            var step = SocketWriter.Step.progressed
            withUnsafeTemporaryAllocation(of: holdfast_piece.self, capacity: EventLoop.vectorCapacity) { buffer in
                while case .progressed = step, !rest.isEmpty, output.count - rest.count < Self.jobBytes,
                    let pieces = buffer.baseAddress
                { step = writer.write(&rest, using: pieces) }
            }
            results?.post(Result(id: id, sent: output.count - rest.count, step: step))
        }
    }

    private func finish(_ results: [Result]) {
        for result in results {
            sentBytes += UInt64(result.sent)
            pending.removeValue(forKey: result.id)?(result)
        }
    }
}

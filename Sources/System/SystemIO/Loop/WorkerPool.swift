import HoldfastBytes
import Synchronization

/// Threads that share one queue of jobs. Each takes one job at a time, so a long job delays no other while a thread is
/// free. Callable from any thread.
final class WorkerPool: Sendable {
    typealias Job = @Sendable () -> Void

    private struct State {
        var jobs = Deque<Job>()
        /// Semaphores of the threads that wait. The last one gets the next job, because its caches are warm.
        var idle: [BinarySemaphore] = []
        var isClosed = false
    }

    /// The part that the threads keep alive.
    private final class Queue: Sendable {
        let state = Mutex(State())

        func serve() {
            let semaphore = BinarySemaphore()
            while true {
                let (job, isClosed) = state.withLock { state in
                    let job = state.jobs.popFirst()
                    if job == nil, !state.isClosed { state.idle.append(semaphore) }
                    return (job, state.isClosed)
                }
                if let job {
                    job()
                } else if isClosed {
                    return
                } else {
                    semaphore.wait()
                }
            }
        }
    }

    private let queue = Queue()
    private let threads = Mutex<[WorkerThread]>([])

    init(_ name: String, threads count: Int) throws(SystemError) {
        for _ in 0..<count {
            let thread = try WorkerThread(name) { [queue] in queue.serve() }
            threads.withLock { $0.append(thread) }
        }
    }

    deinit { close() }

    /// Adds a job. A job that is added after `shutDown` is dropped.
    func push(_ job: @escaping Job) {
        let idle = queue.state.withLock { state -> BinarySemaphore? in
            if !state.isClosed { state.jobs.append(job) }
            return state.idle.popLast()
        }
        idle?.signal()
    }

    /// Finishes the queued jobs, and ends the threads. A job must not call it.
    func shutDown() {
        close()
        for thread in threads.withLock({ exchange(&$0, with: []) }) { thread.join() }
    }

    private func close() {
        let idle = queue.state.withLock { state in
            state.isClosed = true
            return exchange(&state.idle, with: [])
        }
        for semaphore in idle { semaphore.signal() }
    }
}

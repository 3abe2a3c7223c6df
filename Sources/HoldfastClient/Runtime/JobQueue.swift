import HoldfastBytes
import HoldfastCPosix

typealias Job = @Sendable () -> Void

/// Jobs that other threads give to the client's thread. A pipe wakes that thread.
final class JobQueue: Sendable {
    private final class Pipe: Sendable {
        let ends: [Int32]

        init(_ ends: [Int32]) { self.ends = ends }
        deinit { for end in ends { holdfast_posix_close(end) } }
    }

    /// Descriptor that becomes readable when a job arrives.
    let descriptor: Int32
    private let state: Locked<(jobs: [Job], pipe: Pipe?)>

    init() throws(HoldfastError) {
        var ends: [Int32] = [0, 0]
        let result = holdfast_posix_pipe(&ends)
        guard result == 0 else { throw .temporary("opening a pipe failed: \(errorText(result))") }
        descriptor = ends[0]
        state = Locked(([], Pipe(ends)))
    }

    /// Adds a job. A closed queue drops it.
    func post(_ job: @escaping Job) {
        let pipe = state.withLock { state in
            if state.pipe != nil { state.jobs.append(job) }
            return state.jobs.count == 1 ? state.pipe : nil
        }
        if let pipe { withExtendedLifetime(pipe) { holdfast_posix_signal(pipe.ends[1]) } }
    }

    /// Runs the jobs that have arrived. With `closing`, these are the last ones.
    func run(closing: Bool = false) {
        var signals: UInt64 = 0
        holdfast_posix_read(descriptor, &signals, 8)
        var jobs: [Job] = []
        state.withLock { state in
            swap(&jobs, &state.jobs)
            if closing { state.pipe = nil }
        }
        for job in jobs { job() }
    }
}

/// Runs jobs in order, on a thread that exists only while there are any.
final class BackgroundQueue: Sendable {
    /// Jobs that are not finished, the running one first.
    private let jobs = Locked(Deque<Job>())

    func add(_ job: @escaping Job) {
        let isFirst = jobs.withLock { jobs in
            jobs.append(job)
            return jobs.count == 1
        }
        // If the system has no thread left, the caller does the work.
        if isFirst, startThread({ self.run(job) }) != 0 { run(job) }
    }

    private func run(_ first: @escaping Job) {
        var next: Job? = first
        while let job = next {
            job()
            next = jobs.withLock { jobs in
                _ = jobs.popFirst()
                return jobs.first
            }
        }
    }
}

/// Starts a detached thread. Returns 0 or -errno.
func startThread(_ body: @escaping Job) -> Int32 {
    let box = Unmanaged.passRetained(Locked(body))
    let result = holdfast_posix_start_thread(
        { pointer in
            holdfast_posix_name_thread("holdfast-client")
            if let pointer { Unmanaged<Locked<Job>>.fromOpaque(pointer).takeRetainedValue().withLock { $0 }() }
            return nil
        }, box.toOpaque())
    if result != 0 { box.release() }
    return result
}

/// Text of the error that a function of CPosix has returned.
func errorText(_ result: some BinaryInteger) -> String { String(cString: holdfast_posix_error_text(-Int32(result))) }

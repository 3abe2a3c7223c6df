import HoldfastBytes

/// Queue of long jobs, such as comparisons of passwords. Few jobs run at a time. Hosts are served round-robin, and so
/// are the clients of one host. A host therefore gets no more time by opening more connections.
package final class FairQueue {
    /// One job. It calls `done` when it has finished, even if the client has disconnected meanwhile.
    package typealias Work = (_ done: @escaping () -> Void) -> Void

    private struct Job {
        let isDropped: () -> Bool
        let work: Work
    }

    /// Values by name, which are served round-robin.
    private struct RoundRobin<Value> {
        var values: [ByteString: Value] = [:]
        var order = Deque<ByteString>()

        mutating func change(_ name: ByteString, startingWith empty: Value, _ body: (inout Value) -> Void) {
            if values[name] == nil { order.append(name) }
            body(&values[name, default: empty])
        }

        /// Serves the next name. `body` returns whether that name has more work.
        mutating func serveNext(_ body: (inout Value) -> Bool) {
            guard let name = order.popFirst(), var value = values.removeValue(forKey: name), body(&value) else {
                return
            }
            values[name] = value
            order.append(name)
        }
    }

    private var hosts = RoundRobin<RoundRobin<Deque<Job>>>()
    /// Number of jobs that have not begun.
    package private(set) var count = 0
    /// Queue length at which `sweep` next removes the jobs of disconnected clients, to free memory.
    private var sweepCount = 64
    /// Number of further jobs that may run concurrently now.
    private var freeSlots: Int
    private var isRunning = false
    /// Suspended jobs that can go on. They come before the jobs that have not begun.
    private var resumed = Deque<() -> Void>()

    package init(concurrency: Int = 1) { freeSlots = concurrency }

    /// Adds a job. It is dropped if it `isDropped` before it begins.
    package func add(host: ByteString, client: ByteString, isDropped: @escaping () -> Bool, _ work: @escaping Work) {
        if count >= sweepCount { sweep() }
        insert(Job(isDropped: isDropped, work: work), host: host, client: client)
        run()
    }

    /// Lets other jobs use the place of a running job until `wait` calls its argument. `rest` runs when the job has a
    /// place again.
    package func suspend<Value>(during wait: (@escaping (Value) -> Void) -> Void, then rest: @escaping (Value) -> Void)
    {
        freeSlots += 1
        wait { [weak self] value in
            self?.resumed.append { rest(value) }
            self?.run()
        }
        run()
    }

    private func insert(_ job: Job, host: ByteString, client: ByteString) {
        hosts.change(host, startingWith: RoundRobin()) { $0.change(client, startingWith: []) { $0.append(job) } }
        count += 1
    }

    private func sweep() {
        let old = hosts
        hosts = RoundRobin()
        count = 0
        for host in old.order {
            let clients = old.values[host] ?? RoundRobin()
            for client in clients.order {
                for job in clients.values[client] ?? [] where !job.isDropped() {
                    insert(job, host: host, client: client)
                }
            }
        }
        sweepCount = max(2 * count, 64)
    }

    /// Runs the jobs in a loop, not by recursion: thousands of jobs may wait, and each may call `done` at once.
    private func run() {
        guard !isRunning else { return }
        isRunning = true
        defer { isRunning = false }
        while freeSlots > 0 {
            if let rest = resumed.popFirst() {
                freeSlots -= 1
                rest()
                continue
            }
            guard let job = next() else { return }
            if job.isDropped() { continue }
            freeSlots -= 1
            job.work { [weak self] in
                self?.freeSlots += 1
                self?.run()
            }
        }
    }

    private func next() -> Job? {
        var job: Job?
        hosts.serveNext { clients in
            clients.serveNext { jobs in
                job = jobs.popFirst()
                return !jobs.isEmpty
            }
            return !clients.order.isEmpty
        }
        if job != nil { count -= 1 }
        return job
    }
}

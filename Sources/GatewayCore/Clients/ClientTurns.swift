import HoldfastBytes

/// Queue of long jobs, such as comparisons of passwords. Few jobs run at a time. Hosts take turns, and so do the
/// clients of one host: more connections do not buy a host more time.
package final class ClientTurns {
    /// One job. It calls `done` when it has finished, even if the client has disconnected meanwhile.
    package typealias Piece = (_ done: @escaping () -> Void) -> Void

    private struct Job {
        let link: ClientLink
        let piece: Piece
    }

    /// Waiting things under names that take turns.
    private struct Rotation<Value> {
        var values: [String: Value] = [:]
        var order = Deque<String>()

        mutating func change(_ name: String, startingWith empty: Value, _ body: (inout Value) -> Void) {
            if values[name] == nil { order.append(name) }
            body(&values[name, default: empty])
        }

        /// Gives the next name its turn. `body` returns whether that name needs another one.
        mutating func turn(_ body: (inout Value) -> Bool) {
            guard let name = order.popFirst(), var value = values.removeValue(forKey: name), body(&value) else {
                return
            }
            values[name] = value
            order.append(name)
        }
    }

    private var hosts = Rotation<Rotation<Deque<Job>>>()
    private(set) var count = 0
    /// Value of `count` from which the jobs of disconnected clients are dropped before their turn, to free memory.
    private var sweepCount = 64
    /// Number of jobs that may still begin before one ends.
    private var room: Int
    private var isRunning = false

    package init(jobsAtOnce: Int = 1) { room = jobsAtOnce }

    /// Adds a job for `link`. If the client disconnects before the job begins, the job is dropped. The connections of
    /// one host that give the same `user` count as one client.
    package func add(_ link: ClientLink, user: String? = nil, _ piece: @escaping Piece) {
        if count >= sweepCount { sweep() }
        insert(Job(link: link, piece: piece), host: link.client.host, client: user ?? "\(link.number)")
        run()
    }

    private func insert(_ job: Job, host: String, client: String) {
        hosts.change(host, startingWith: Rotation()) { $0.change(client, startingWith: []) { $0.append(job) } }
        count += 1
    }

    private func sweep() {
        let old = hosts
        (hosts, count) = (Rotation(), 0)
        for host in old.order {
            let clients = old.values[host] ?? Rotation()
            for client in clients.order {
                for job in clients.values[client] ?? [] where !job.link.isClosed {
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
        while room > 0, let job = next() {
            if job.link.isClosed { continue }
            room -= 1
            job.piece { [weak self] in
                self?.room += 1
                self?.run()
            }
        }
    }

    private func next() -> Job? {
        var job: Job?
        hosts.turn { clients in
            clients.turn { jobs in
                job = jobs.popFirst()
                return !jobs.isEmpty
            }
            return !clients.order.isEmpty
        }
        if job != nil { count -= 1 }
        return job
    }
}

import HoldfastBytes

/// Connects tasks with the client's thread. The public types keep it, and the client shuts down with the last of them.
package final class ClientRuntime: Sendable {
    package let engine: ClientEngine
    let calls: CallTable
    let jobs: JobQueue
    /// Calls that wait for the end of the thread.
    private let endCalls: CallTable
    private let state = Locked((deadline: Instant?.none, lastStatistics: Statistics()))

    init(_ settings: ClientSettings) throws(HoldfastError) {
        let network = try SocketNetwork(tls: settings.tls)
        engine = try ClientEngine(settings, network: network)
        (jobs, calls, endCalls) = (network.jobs, CallTable(network.jobs), CallTable(network.jobs))
        let result = startThread { [engine, calls, endCalls, state] in
            network.run(engine) {
                guard engine.isShuttingDown, let deadline = state.withLock({ $0.deadline }) else { return false }
                return engine.now >= deadline || engine.services.isEmpty && calls.count == 0
            }
            network.jobs.run(closing: true)
            engine.stop()
            network.close()
            // The failed connections may have started timers.
            engine.stop()
            state.withLock { $0.lastStatistics = engine.counters }
            calls.close()
            endCalls.close()
        }
        guard result == 0 else { throw .temporary("starting a thread failed: \(errorText(result))") }
    }

    deinit { beginShutdown(within: engine.settings.operationTimeout) }

    /// Whether a shutdown has begun. Any thread may ask.
    var isShuttingDown: Bool { state.withLock { $0.deadline != nil } }

    /// Runs `job` on the client's thread, unless that has ended. Jobs and calls keep their order.
    package func post(_ job: @escaping @Sendable () -> Void) { jobs.post(job) }

    /// Runs `start` on the client's thread, and suspends until it finishes the call. See `CallTable.suspend`.
    nonisolated(nonsending) package func call<Value>(
        ignoringCancellation: Bool = false, mayBeStored: Bool = false,
        _ start: @escaping @Sendable (Call<Value>) -> Void
    ) async throws(HoldfastError) -> Value {
        try await calls.suspend(ignoringCancellation: ignoringCancellation, mayBeStored: mayBeStored) { call in
            jobs.post { start(call) }
        }.get()
    }

    func statistics() async -> Statistics {
        do {
            return try await call(ignoringCancellation: true) { [engine] in $0.complete(.success(engine.statistics)) }
        } catch {
            return state.withLock { $0.lastStatistics }
        }
    }

    func beginShutdown(within limit: Swift.Duration) {
        let deadline = SocketNetwork.now + Duration(limit)
        state.withLock { $0.deadline = min($0.deadline ?? deadline, deadline) }
        jobs.post { [engine] in
            engine.beginShutdown()
            // The timer only wakes the thread.
            engine.after(deadline - engine.now) {}
        }
    }

    func waitForEnd(ignoringCancellation: Bool) async {
        _ = await endCalls.suspend(ignoringCancellation: ignoringCancellation) { (_: Call<Void>) in }
    }
}

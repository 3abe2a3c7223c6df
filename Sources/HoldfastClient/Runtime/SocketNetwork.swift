import HoldfastBytes
import HoldfastCPosix

/// TCP connections with optional TLS, driven by poll(2). It belongs to the thread that calls `run`.
package final class SocketNetwork: ClientDriver, @unchecked Sendable {
    private typealias Addresses = Result<[holdfast_posix_address], HoldfastError>

    private static let reachabilityCheckInterval = Duration.milliseconds(500)

    let jobs: JobQueue
    private let makeTLSSession: (BrokerAddress) -> (any ClientTLSSession)?
    private let worker = BackgroundQueue()
    private var streams: [SocketStream] = []
    /// Streams that wait for a name lookup. Each name has its own thread, so a slow name delays no other.
    private var lookups: [BrokerAddress: [SocketStream]] = [:]
    /// Number of connections by name that never opened. It selects the first of the name's addresses to try.
    private var failedConnects: [BrokerAddress: Int] = [:]
    private var passwords: [Int: (task: Task<Void, Never>, completion: Completion<String>)] = [:]
    private var passwordCount = 0
    private var polled: [pollfd] = []
    private var nextReachabilityCheck = Instant.zero

    init(makeTLSSession: @escaping (BrokerAddress) -> (any ClientTLSSession)?) throws(HoldfastError) {
        self.makeTLSSession = makeTLSSession
        jobs = try JobQueue()
    }

    /// Reads the files that `tls` names.
    package convenience init(tls: TLSSettings?) throws(HoldfastError) {
        let loaded = try tls.map(ClientTLS.init)
        try self.init(makeTLSSession: { loaded?.session(for: $0) })
    }

    package static var now: Instant { Instant(sinceStart: .nanoseconds(holdfast_posix_monotonic_nanoseconds())) }
    package var now: Instant { Self.now }
    package var wallMilliseconds: Int64 { Duration.nanoseconds(holdfast_posix_wall_nanoseconds()).wholeMilliseconds }
    package func random() -> UInt64 { holdfast_posix_random() }

    /// Runs timers, sockets and jobs on this thread until `isDone` returns true.
    package func run(_ engine: ClientEngine, until isDone: () -> Bool) { run(timers: engine.runTimers, until: isDone) }

    /// The same without an engine. `timers` does what is due, and returns the time when it must be called again.
    package func run(timers: () -> Instant?, until isDone: () -> Bool) {
        while true {
            let due = timers()
            // Handlers that run now may start timers or send more.
            var hasNotified = false
            for stream in streams where stream.flush() { hasNotified = true }
            if isDone() { return }
            wait(until: hasNotified ? timers() : due, isDone: hasNotified && isDone())
        }
    }

    private func wait(until due: Instant?, isDone: Bool) {
        streams.removeAll { stream in
            if stream.isClosed, !stream.wasOpen { failedConnects[stream.address, default: 0] += 1 }
            return stream.isClosed
        }
        let watched = streams
        polled.removeAll(keepingCapacity: true)
        for stream in watched { polled.append(stream.interest) }
        polled.append(pollfd(fd: jobs.descriptor, events: Int16(POLLIN), revents: 0))
        let now = now
        if now >= nextReachabilityCheck {
            nextReachabilityCheck = now + Self.reachabilityCheckInterval
            for stream in watched { stream.checkReachability() }
        }
        let end = watched.isEmpty ? due : min(due ?? nextReachabilityCheck, nextReachabilityCheck)
        let limit = end.map { Int32(clamping: max(($0 - now).millisecondsRoundedUp, 0)) } ?? -1
        let isBusy = isDone || watched.contains(where: \.hasNews)
        guard poll(&polled, nfds_t(polled.count), isBusy ? 0 : limit) > 0 else { return }
        for (stream, entry) in zip(watched, polled) where entry.revents != 0 { stream.onReady(Int32(entry.revents)) }
        if polled[watched.count].revents != 0 { jobs.run() }
    }

    /// Fails all connections, and cancels the requests for passwords.
    package func close() {
        while !streams.isEmpty || !passwords.isEmpty {
            streams.popLast()?.fail(.shutDown)
            guard let request = passwords.popFirst()?.value else { continue }
            request.task.cancel()
            request.completion(.failure(.shutDown))
        }
    }

    /// Closes the network for good. A name lookup that is still running then ends without effect.
    package func shutDown() {
        close()
        jobs.run(closing: true)
    }

    package func connect(to address: BrokerAddress, handler: any StreamHandler) -> any ClientStream {
        open(to: address, handler: handler)
    }

    package func open(to address: BrokerAddress, handler: any StreamHandler) -> SocketStream {
        open(to: address, handler: handler, tls: makeTLSSession(address))
    }

    func open(to address: BrokerAddress, handler: any StreamHandler, tls: (any ClientTLSSession)?) -> SocketStream {
        let stream = SocketStream(address, handler, tls)
        streams.append(stream)
        if case .success(let found) = Self.resolve(address, isNumeric: true) {
            stream.connect(to: found)
        } else if let waiting = lookups[address] {
            lookups[address] = waiting.filter { !$0.isClosed } + [stream]
        } else {
            lookups[address] = [stream]
            BackgroundQueue().add { [self] in
                let result = Self.resolve(address, isNumeric: false)
                jobs.post { self.onResolved(address, result) }
            }
        }
        return stream
    }

    private func onResolved(_ address: BrokerAddress, _ result: Addresses) {
        for stream in lookups.removeValue(forKey: address) ?? [] where !stream.isClosed {
            switch result {
            case .failure(let error): stream.fail(error)
            case .success(let found):
                let first = failedConnects[address, default: 0] % found.count
                stream.connect(to: Array(found[first...] + found[..<first]))
            }
        }
    }

    private static func resolve(_ address: BrokerAddress, isNumeric: Bool) -> Addresses {
        var found = [holdfast_posix_address](repeating: .init(), count: 16)
        var problem: UnsafePointer<CChar>?
        let count = holdfast_posix_resolve(address.host, "\(address.port)", isNumeric, &found, 16, &problem)
        if count > 0 { return .success(Array(found.prefix(Int(count)))) }
        return .failure(.unreachable("resolving \(address) failed: \(problem.map(String.init(cString:)) ?? "")"))
    }

    package func compute<Value: Sendable>(
        _ work: @escaping @Sendable () -> Value, then completion: @escaping (Value) -> Void
    ) {
        let completion = Locked(Optional(completion))
        worker.add { [jobs] in
            let value = work()
            jobs.post { completion.withLock { $0.take() }?(value) }
        }
    }

    package func password(of credentials: SASLCredentials, _ completion: @escaping Completion<String>) -> () -> Void {
        passwordCount += 1
        let number = passwordCount
        let task = Task.detached { [self] in
            let result: Result<String, HoldfastError>
            do {
                result = .success(try await credentials.password())
            } catch {
                result = .failure(.unreachable("the application has no password for '\(credentials.user)': \(error)"))
            }
            jobs.post { self.passwords.removeValue(forKey: number)?.completion(result) }
        }
        passwords[number] = (task, completion)
        return { self.passwords.removeValue(forKey: number)?.task.cancel() }
    }
}

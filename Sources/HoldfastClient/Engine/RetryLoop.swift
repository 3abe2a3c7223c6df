import HoldfastBytes

/// Retries an attempt until it succeeds, fails for good, or reaches its deadline.
package final class RetryLoop {
    private let engine: ClientEngine
    private let operation: String
    private let port: BrokerPort
    private var attempt: (() -> Void)?
    private var fail: ((HoldfastError) -> Void)?
    private var deadline: ClientTimer?
    private var pause: ClientTimer?
    private(set) var lastError: HoldfastError?
    private var lastReached: Instant
    /// Time without a connection to any broker after which the loop fails; nil sets that limit only for a client
    /// that has never reached one.
    var reachTimeout: Duration?
    /// Number of failed attempts.
    package private(set) var failures = 0
    /// Whether a failed attempt may have been executed.
    package private(set) var mayHaveExecuted = false

    /// Starts the first attempt.
    /// - Parameters:
    ///   - operation: text for the timeout's error, such as "creating topic 'orders'".
    ///   - timeout: nil takes `ClientSettings.operationTimeout`.
    @discardableResult
    package init<Value>(
        _ engine: ClientEngine, _ operation: String, port: BrokerPort = .kafka, timeout: Duration? = nil,
        attempt: @escaping (RetryLoop, @escaping Completion<Value>) -> Void, completion: @escaping Completion<Value>
    ) {
        self.engine = engine
        self.operation = operation
        self.port = port
        lastReached = engine.now
        fail = { completion(.failure($0)) }
        self.attempt = { [unowned self] in
            attempt(self) { [self = self as RetryLoop] result in
                guard self.isActive else { return }
                if case .failure(let error) = result { return self.onFailure(error) }
                self.cancel()
                completion(result)
            }
        }
        deadline = engine.after(timeout ?? engine.operationTimeout) { [self] in
            if pause?.isPending != true { mayHaveExecuted = true }
            end(.timedOut(operation, cause: lastError))
        }
        self.attempt?()
    }

    package var isActive: Bool { attempt != nil }

    /// Ends the loop without calling its completion. A request that was sent may still be executed.
    package func cancel() {
        attempt = nil
        fail = nil
        deadline?.cancel()
        pause?.cancel()
    }

    private func onFailure(_ error: HoldfastError) {
        mayHaveExecuted = mayHaveExecuted || error.mayBeStored
        guard error.isRetriable else { return end(error) }
        let delay = engine.backoff(after: failures)
        // Kafka names a dead broker as a leader for about 9 s.
        if error.code != .unreachable || reachTimeout != nil && engine.lookups.reachesListedBroker {
            lastReached = engine.now
        } else if reachTimeout.map({ engine.now + delay >= lastReached + $0 })
            ?? engine.isWrongAddress(error, of: port, since: lastReached)
        {
            return end(.noBroker(cause: error))
        }
        lastError = error
        failures = failures + 1
        engine.emit(.retry, error.description, ["operation": operation])
        pause = engine.after(delay) { self.attempt?() }
    }

    private func end(_ error: HoldfastError) {
        let fail = fail
        cancel()
        fail?(error.with(mayBeStored: mayHaveExecuted))
    }
}

extension Result where Failure == HoldfastError {
    /// Calls `next` with the value. An error, also one that `next` throws, goes to `completion`.
    package func then<Value>(_ completion: Completion<Value>, _ next: (Success) throws -> Void) {
        do {
            try next(get())
        } catch {
            completion(.failure(error as? HoldfastError ?? .malformed("\(error)")))
        }
    }

    package var error: HoldfastError? { if case .failure(let error) = self { error } else { nil } }
}

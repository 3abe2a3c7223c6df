import HoldfastBytes

/// Runs the handler of `process`, for topics and queues, and decides whether its work counts as done.
struct Processor<Item>: Sendable {
    enum Outcome {
        case done
        /// The handler has thrown, and the pause is over.
        case failed
        /// A cancellation or a shutdown has cut the work short. That says nothing about the item.
        case interrupted
    }

    let runtime: ClientRuntime
    let concurrency: Int
    private let backoff: Backoff
    private let handler: @Sendable (Item) async throws -> Void

    init(
        _ runtime: ClientRuntime, concurrency: Int, _ backoff: Backoff,
        _ handler: @escaping @Sendable (Item) async throws -> Void
    ) throws(HoldfastError) {
        guard (1...Int(UInt16.max)).contains(concurrency) else {
            throw HoldfastError(.invalidArgument, "concurrency is \(concurrency); it must be from 1 to 65535")
        }
        self.runtime = runtime
        self.concurrency = concurrency
        self.backoff = backoff
        self.handler = handler
    }

    /// Runs the handler once.
    /// - Parameters:
    ///   - failures: number of earlier errors, which sets the length of the pause.
    ///   - fields: details for the observer's event after an error.
    ///   - beforePause: runs after an error.
    func attempt(
        _ item: Item, failures: Int, fields: @autoclosure () -> [String: String], beforePause: () -> Void = {}
    ) async -> Outcome {
        if runtime.isInterrupted { return .interrupted }
        do {
            try await handler(item)
            // A cancelled handler may return early without an error.
            return Task.isCancelled ? .interrupted : .done
        } catch {
            if runtime.isInterrupted { return .interrupted }
            beforePause()
            let engine = runtime.engine
            let text = "the handler failed: \(error)"
            let fields = fields()
            runtime.post { engine.emit(.retry, text, fields) }
            _ = await runtime.calls.suspend { [backoff] (call: Call<Void>) in
                runtime.post { Pause(engine, call).start(engine.backoff(backoff, after: failures)) }
            }
            return .failed
        }
    }
}

/// A call that ends after a time. A shutdown or a cancellation ends it at once.
private final class Pause: ClientService {
    private let engine: ClientEngine
    private let call: Call<Void>
    private var timer: ClientTimer?

    init(_ engine: ClientEngine, _ call: Call<Void>) {
        self.engine = engine
        self.call = call
    }

    func start(_ length: Duration) {
        timer = engine.after(length, end)
        call.onCancel = { [weak self] in self?.end() }
        engine.add(self)
    }

    private func end() {
        timer?.cancel()
        call.finish(.success(()))
        engine.remove(self)
    }

    func beginShutdown() { end() }
    func abort(_ error: HoldfastError) { end() }
    func report(to statistics: inout Statistics) {}
}

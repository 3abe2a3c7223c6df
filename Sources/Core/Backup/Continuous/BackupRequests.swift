import HoldfastBytes
import HoldfastNode
import HoldfastPorts

/// A node's requests to the bucket. Only a few are open at a time, and a failed one is retried after a pause.
final class BackupRequests {
    /// Maximum number of open requests. Cancelled ones count until they end, because they hold their bytes.
    static let limit = 4
    /// Number of attempts of a request that may give up.
    private static let attempts = 3

    typealias GiveUp = (ObjectStoreError) -> Void

    private struct Request {
        /// Sends the request. A success has the call of the request's callback.
        let send: (@escaping (Result<() -> Void, ObjectStoreError>) -> Void) -> Void
        /// Nil if the request is retried until it succeeds.
        let giveUp: GiveUp?
        var failures = 0
        var dueTick = 0
    }

    /// Last error of a request that is retried until it succeeds; nil once all those have succeeded.
    private(set) var failure: ObjectStoreError?
    /// Tick at which `failure` has ceased to be nil.
    private(set) var failingSince = 0
    private var failingCount = 0
    private var pending: [Request] = []
    private var openCount = 0
    /// Number of calls of `cancelAll`.
    private(set) var generation = 0

    private let store: any ObjectStore
    private let context: NodeContext

    init(_ store: any ObjectStore, _ context: NodeContext) {
        self.store = store
        self.context = context
    }

    /// Drops all requests, and the callbacks from `unlessCancelled`. Open requests may still take effect.
    func cancelAll() {
        generation += 1
        pending = []
        failingCount = 0
    }

    /// Returns a callback that runs `body`, unless `cancelAll` is called first.
    func unlessCancelled<Value>(_ body: @escaping (Value) -> Void) -> (Value) -> Void {
        { [weak self, generation] in if self?.generation == generation { body($0) } }
    }

    /// Each attempt has the same name and the same bytes, so a late one does no harm.
    func put(_ name: String, _ pieces: [ByteSlice], giveUp: GiveUp? = nil, then: @escaping () -> Void) {
        add({ [store] in store.put(name, pieces, done: $0) }, giveUp) { (_: Void) in then() }
    }

    /// Reads at most `count` bytes. `then` gets nil if the object does not exist.
    func get(_ name: String, offset: Int = 0, count: Int, giveUp: GiveUp? = nil, then: @escaping (ByteSlice?) -> Void) {
        let send = { [store] (done: @escaping (Result<ByteSlice?, ObjectStoreError>) -> Void) in
            store.get(name, offset: UInt64(offset), count: count) { result in
                if case .failure(let error) = result, error.kind == .notFound { return done(.success(nil)) }
                done(result.map { $0 })
            }
        }
        add(send, giveUp, then)
    }

    func delete(_ name: String, giveUp: GiveUp? = nil, then: @escaping () -> Void) {
        add({ [store] in store.delete(name, done: $0) }, giveUp) { (_: Void) in then() }
    }

    func list(_ prefix: String, after: ListPosition? = nil, giveUp: GiveUp? = nil, then: @escaping (ObjectPage) -> Void)
    {
        add({ [store] in store.list(prefix: prefix, after: after, done: $0) }, giveUp, then)
    }

    private func add<Value>(
        _ send: @escaping (@escaping (Result<Value, ObjectStoreError>) -> Void) -> Void, _ giveUp: GiveUp?,
        _ then: @escaping (Value) -> Void
    ) {
        let request = Request(
            send: { done in send { result in done(result.map { value in { then(value) } }) } }, giveUp: giveUp)
        pending.append(request)
        sendDue()
    }

    /// Ends the pauses before the next attempts, because the node is about to stop.
    func retryNow() { for slot in pending.indices { pending[slot].dueTick = 0 } }

    func sendDue() {
        while openCount < Self.limit, let slot = pending.firstIndex(where: { $0.dueTick <= context.ticks }) {
            let request = pending.remove(at: slot)
            openCount += 1
            request.send { [weak self, generation] result in
                guard let self else { return }
                openCount -= 1
                if generation == self.generation { finish(request, result) }
            }
        }
    }

    private func finish(_ request: Request, _ result: Result<() -> Void, ObjectStoreError>) {
        switch result {
        case .success(let then):
            if request.giveUp == nil {
                if request.failures > 0 { failingCount -= 1 }
                if failingCount == 0, failure.take() != nil { context.report(.backup(.working)) }
            }
            then()
        case .failure(let error):
            if let giveUp = request.giveUp, request.failures + 1 == Self.attempts { return giveUp(error) }
            if request.giveUp == nil {
                if request.failures == 0 { failingCount += 1 }
                if failure?.kind != error.kind { context.report(.backup(.failing(error))) }
                if failure == nil { failingSince = context.ticks }
                failure = error
            }
            var retry = request
            let pause = context.settings.backup.uploadInterval * (1 << min(request.failures, 3))
            retry.dueTick = max(context.tick(in: pause), context.ticks + 1)
            retry.failures += 1
            pending.append(retry)
        }
    }
}

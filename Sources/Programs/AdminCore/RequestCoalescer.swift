/// Computes a costly response for one batch of requests at a time. Requests that arrive meanwhile share the next
/// response, so no response is older than its request. Only the event loop uses it.
package final class RequestCoalescer {
    private let compute: (@escaping Responder) -> Void
    private var pending: [Responder] = []
    private var isRunning = false

    package init(_ compute: @escaping (@escaping Responder) -> Void) { self.compute = compute }

    package func request(_ respond: @escaping Responder) {
        pending.append(respond)
        run()
    }

    private func run() {
        guard !isRunning, !pending.isEmpty else { return }
        let batch = pending
        pending = []
        isRunning = true
        compute { [self] response in
            for respond in batch { respond(response) }
            isRunning = false
            run()
        }
    }
}

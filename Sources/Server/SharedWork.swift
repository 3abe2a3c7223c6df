import HoldfastSystemIO

/// Costly answer that is made for one group of requests at a time. Requests that arrive meanwhile share the next one,
/// so no answer is older than its request. Only the event loop uses it.
final class SharedWork {
    typealias Answer = (HTTPResponse) -> Void

    private let work: (@escaping Answer) -> Void
    private var waiting: [Answer] = []
    private var isRunning = false

    init(_ work: @escaping (@escaping Answer) -> Void) { self.work = work }

    func request(_ answer: @escaping Answer) {
        waiting.append(answer)
        run()
    }

    private func run() {
        guard !isRunning, !waiting.isEmpty else { return }
        let served = waiting
        (waiting, isRunning) = ([], true)
        work { [self] response in
            for answer in served { answer(response) }
            isRunning = false
            run()
        }
    }
}

import HoldfastBytes
import HoldfastSystemIO

/// Runs the long loops of the admin port in short steps, one step per turn of the event loop, so that clients are
/// served in between. Only the event loop uses it.
final class ScanScheduler {
    /// The closures are in a struct because Swift wraps a bare closure each time that it is put into an array. Each
    /// step would then take more time and more stack than the one before.
    private struct Scan {
        /// Visits the next item; false if there is none.
        let advance: () -> Bool
        let done: () -> Void
    }

    /// Steps are short, because a client's request takes several turns and waits for one step in each of them.
    static let shortestStep = Duration.microseconds(25)
    private static let longestStep = Duration.microseconds(2_500)

    private unowned let loop: EventLoop
    private let now: () -> Instant
    /// The first scan takes the next step.
    private var waiting: [Scan] = []

    /// `now` reads a monotonic clock.
    init(_ loop: EventLoop, now: @escaping () -> Instant = { SystemClock.now }) {
        self.loop = loop
        self.now = now
    }

    var count: Int { waiting.count }

    /// Calls `visit` for each of `items`, then `done`. Neither runs inside this call.
    func run<Item>(_ items: some Sequence<Item>, _ visit: @escaping (Item) -> Void, then done: @escaping () -> Void) {
        var rest = items.makeIterator()
        waiting.append(Scan(advance: { rest.next().map(visit) != nil }, done: done))
        if waiting.count == 1 { scheduleStep() }
    }

    /// Calls `work` as one step, so that requests that arrive together do not all begin in the same turn.
    func schedule(_ work: @escaping () -> Void) { run(0..<0, { _ in }, then: work) }

    private func scheduleStep() { loop.soon { [self, since = now()] in takeStep(waitingSince: since) } }

    /// A step lasts a quarter of the time that it has waited. So scans also end soon on a busy loop with long turns.
    private func takeStep(waitingSince since: Instant) {
        let (scan, start) = (waiting[0], now())
        let end = start + min(max((start - since) / 4, Self.shortestStep), Self.longestStep)
        var hasMore = scan.advance()
        while hasMore, now() < end { hasMore = scan.advance() }
        if hasMore { waiting.append(scan) } else { scan.done() }
        waiting.removeFirst()
        if !waiting.isEmpty { scheduleStep() }
    }
}

import HoldfastBytes
import HoldfastSystemIO

/// Runs the long loops of the admin port in short steps, one step per turn of the event loop, so that clients are
/// served in between. Only the event loop uses it.
package final class ScanScheduler {
    /// One scheduled loop.
    ///
    /// This is a struct because Swift wraps a bare closure each time it is put into an array. Each step would then take
    /// more time and more stack than the step before.
    private struct Scan {
        /// Visits the next item; false if there is none.
        let advance: () -> Bool
        let done: () -> Void
    }

    /// Minimum duration of a step. It is short, because a client's request takes several event loop turns and is
    /// delayed by one step in each turn.
    static let shortestStep = Duration.microseconds(25)
    private static let longestStep = Duration.microseconds(2_500)

    private unowned let loop: EventLoop
    private let now: () -> Instant
    /// Unfinished scans, in round-robin order. The first scan takes the next step.
    private var pending: [Scan] = []

    /// `now` reads a monotonic clock.
    package init(_ loop: EventLoop, now: @escaping () -> Instant = { SystemClock.now }) {
        self.loop = loop
        self.now = now
    }

    package var count: Int { pending.count }

    /// Calls `visit` for each of `items`, then `done`. Neither runs inside this call.
    package func run<Item>(
        _ items: some Sequence<Item>, _ visit: @escaping (Item) -> Void, then done: @escaping () -> Void
    ) {
        var rest = items.makeIterator()
        run(while: { rest.next().map(visit) != nil }, then: done)
    }

    /// Calls `advance` until it returns false, then `done`. Neither runs inside this call.
    package func run(while advance: @escaping () -> Bool, then done: @escaping () -> Void) {
        pending.append(Scan(advance: advance, done: done))
        if pending.count == 1 { scheduleStep() }
    }

    /// Runs `work` in an event loop turn of its own, so that requests that arrive together do not all start in one
    /// turn.
    package func schedule(_ work: @escaping () -> Void) { run(0..<0, { _ in }, then: work) }

    /// Starts `scan` again and again. It must call its argument when it has ended. The pause is a second, or ten times
    /// the duration of the last scan, up to five minutes.
    package func repeatWithPauses(after pause: Duration = .seconds(1), _ scan: @escaping (@escaping () -> Void) -> Void)
    {
        _ = loop.schedule(after: pause) { [self] in
            let start = now()
            scan { [self] in repeatWithPauses(after: min(max((now() - start) * 10, .seconds(1)), .minutes(5)), scan) }
        }
    }

    private func scheduleStep() { loop.soon { [self, since = now()] in takeStep(waitingSince: since) } }

    /// Runs one step of the first scan. The step lasts a quarter of the time that it waited, within limits. So scans
    /// still make progress when event loop turns are long.
    private func takeStep(waitingSince since: Instant) {
        let scan = pending[0]
        let start = now()
        let end = start + min(max((start - since) / 4, Self.shortestStep), Self.longestStep)
        var hasMore = scan.advance()
        while hasMore, now() < end { hasMore = scan.advance() }
        if hasMore { pending.append(scan) } else { scan.done() }
        pending.removeFirst()
        if !pending.isEmpty { scheduleStep() }
    }
}

import HoldfastAccess
import HoldfastBytes
import HoldfastNode
import HoldfastPorts

/// A key set as a node has fetched it.
package struct FetchedKeys: Sendable {
    package let keys: KeySet
    /// Time of the fetch, in milliseconds since 1970.
    package let time: Int64

    package init(_ keys: KeySet, time: Int64) {
        self.keys = keys
        self.time = time
    }
}

/// Access to the identity provider's key set.
package protocol KeySource: AnyObject {
    /// Fetches the set, and stores it for the next start. `done` runs once, on the event loop.
    func fetch(_ done: @escaping (Result<FetchedKeys, TokenError>) -> Void)
}

/// Keeps the identity provider's keys up to date. During an outage of the provider, the last good keys stay in use.
package final class ProviderKeys {
    package struct Settings: Sendable {
        package var refreshInterval = Duration.minutes(5)
        /// Age at which keys are no longer used. The provider may have withdrawn one meanwhile.
        package var maximumAge = Duration.hours(24)
        /// Shortest time from the end of a fetch to one that a client causes.
        package var minimumInterval = Duration.seconds(2)

        package init() {}
    }

    private struct Waiter {
        /// Number of the first fetch that began after the token had arrived.
        let fetch: UInt64
        let deadline: Instant
        let isAbandoned: () -> Bool
        let completion: (_ isRefreshed: Bool) -> Void
    }

    /// Time for which a login waits for keys. It is shorter than the time that a client has to log in.
    private static let waitTime = Duration.seconds(7)
    private static let maximumBackoff = Duration.seconds(30)
    /// Each waiter holds a token in memory.
    private static let maximumWaiters = 1_000

    package let settings: Settings
    /// Reason why the last fetch has failed; nil if it has succeeded, or if none has ended yet.
    package private(set) var problem: TokenError?
    /// Number of fetches that have failed since the last good one.
    package private(set) var consecutiveFailures = 0
    package private(set) var fetchCounts: (succeeded: UInt64, failed: UInt64) = (0, 0)
    /// Called after each successful fetch.
    var onChange: () -> Void = {}
    private let clock: any Clock
    private let source: any KeySource
    private var latest: FetchedKeys?
    private var startedFetches: UInt64 = 0
    private var isFetching = false
    /// Time at which the last fetch ended; nil before the first.
    private var lastEnd: Instant?
    private var isWanted = false
    private var waiters: [Waiter] = []

    /// `saved` are the keys from before the node's start.
    init(_ settings: Settings, source: any KeySource, saved: FetchedKeys?, clock: any Clock) {
        self.settings = settings
        self.source = source
        self.clock = clock
        latest = saved
    }

    /// Time since the last good fetch; nil if there has been none.
    package var age: Duration? { latest.map { .milliseconds(max(clock.wallMilliseconds - $0.time, 0)) } }

    /// The keys in use; nil if there are none, or if they are too old.
    package var current: KeySet? { age.flatMap { $0 < settings.maximumAge ? latest?.keys : nil } }

    /// Whether the provider has stopped publishing the key with this encoding.
    func isWithdrawn(_ key: ByteString) -> Bool { latest?.keys.contains(key) != true }

    /// Asks for a fetch that begins after this call. Only such a fetch can prove that a key does not exist.
    /// `completion` is not called once the client `isAbandoned`.
    func refresh(isAbandoned: @escaping () -> Bool, _ completion: @escaping (_ isRefreshed: Bool) -> Void) {
        isWanted = true
        guard waiters.count < Self.maximumWaiters else { return completion(false) }
        let deadline = clock.now + Self.waitTime
        waiters.append(
            Waiter(fetch: startedFetches + 1, deadline: deadline, isAbandoned: isAbandoned, completion: completion))
        fetchIfDue()
    }

    func tick() {
        let now = clock.now
        release(isRefreshed: false) { $0.deadline <= now }
        fetchIfDue()
    }

    func abandon() { waiters = [] }

    private func fetchIfDue() {
        let backoff = min(settings.minimumInterval * consecutiveFailures, Self.maximumBackoff)
        let usual = settings.refreshInterval
        let interval = min(isWanted ? settings.minimumInterval : problem != nil ? backoff : usual, usual)
        guard !isFetching, lastEnd.map({ clock.now - $0 >= interval }) ?? true else { return }
        isFetching = true
        isWanted = false
        startedFetches += 1
        source.fetch { [weak self] in self?.onFetched($0) }
    }

    private func onFetched(_ result: Result<FetchedKeys, TokenError>) {
        isFetching = false
        lastEnd = clock.now
        switch result {
        case .success(let fetched):
            latest = fetched
            problem = nil
            consecutiveFailures = 0
            fetchCounts.succeeded += 1
            onChange()
        case .failure(let error):
            problem = error
            consecutiveFailures += 1
            fetchCounts.failed += 1
        }
        let number = startedFetches
        release(isRefreshed: problem == nil) { $0.fetch <= number }
    }

    private func release(isRefreshed: Bool, where isDue: (Waiter) -> Bool) {
        for waiter in exchange(&waiters, with: []) where !waiter.isAbandoned() {
            if isDue(waiter) { waiter.completion(isRefreshed) } else { waiters.append(waiter) }
        }
    }
}

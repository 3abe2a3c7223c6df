import HoldfastBytes
import HoldfastSystemIO

/// Keeps the responses to reads for a short time, so that callers with the same request share one. Only the event loop
/// uses it.
final class ResponseCache {
    private final class Entry {
        /// Cached response; nil while it is being computed.
        var response: HTTPResponse?
        var waiters: [Responder] = []
    }

    /// Maximum number of cached responses, and their maximum total size in bytes.
    private static let maximumCount = 256
    private static let maximumBytes = 32 << 20

    private let loop: EventLoop
    private var entries: [ByteString: Entry] = [:]

    init(_ loop: EventLoop) { self.loop = loop }

    func removeAll() { entries = [:] }

    /// Calls `compute` only if no response for `key` is cached or being computed. Errors are not kept.
    func respond(
        to key: ByteString, lifetime: Duration, _ respond: @escaping Responder, _ compute: (@escaping Responder) -> Void
    ) {
        if let known = entries[key] { return known.response.map(respond) ?? known.waiters.append(respond) }
        let entry = Entry()
        if entries.count >= Self.maximumCount { removeAll() }
        entries[key] = entry
        compute { [self] response in
            entry.response = response
            for waiter in [respond] + entry.waiters { waiter(response) }
            entry.waiters = []
            let bytes = entries.values.reduce(0) { $0 + ($1.response?.body.count ?? 0) }
            if bytes > Self.maximumBytes { entries[key] = nil }
            loop.schedule(after: response.status == 200 ? lifetime : .zero) { [self, weak entry] in
                if entries[key] === entry { entries[key] = nil }
            }
        }
    }
}

import HoldfastBytes

/// Shared memory budget for the requests that arrive over HTTP/2. It counts received bytes, not announced ones.
///
/// Above the limit, the connection with the oldest request loses its incomplete calls. Waiting, as in `ReceiveMemory`,
/// could deadlock: a connection interleaves its requests, so it would wait while it holds memory.
package final class HTTP2Memory {
    /// Size up to which a connection's requests are not counted, like those in the buffer of any other connection.
    private static let guaranteedBytes = 128 << 10
    /// Smallest limit, which has room for the largest request.
    private static let minimumBytes = 32 << 20

    private let limit: Int
    package private(set) var usedBytes = 0
    private var claims: [ObjectIdentifier: (owner: HTTP2Connection, bytes: Int, since: Instant)] = [:]

    package init(limit: Int = 0) { self.limit = max(limit, Self.minimumBytes) }

    /// Notes that `owner` now holds `bytes`, the oldest of which arrived at `since`.
    func update(_ owner: HTTP2Connection, bytes: Int, since: @autoclosure () -> Instant) {
        release(owner)
        guard bytes > Self.guaranteedBytes else { return }
        claims[ObjectIdentifier(owner)] = (owner, bytes, since())
        usedBytes += bytes
        while usedBytes > limit, let oldest = claims.values.min(by: { $0.since < $1.since }) {
            release(oldest.owner)
            oldest.owner.refuseHeldCalls(reason: "the incomplete requests of all clients exceed \(limit) bytes")
        }
    }

    func release(_ owner: HTTP2Connection) {
        usedBytes -= claims.removeValue(forKey: ObjectIdentifier(owner))?.bytes ?? 0
    }
}

import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastOperations

/// Recent activity of one client. Requests only set flags, and `ClientLimits` converts the flags to times.
struct ClientActivity {
    var lastSeen: Instant
    /// Whether the client has sent a request or received a response since the last check.
    var isRecent = false
    /// Whether the client has ever sent a complete request.
    var hasSentRequest = false
    /// Time since which the client's unread responses have exceeded `ClientLimits.guaranteedBytes`; nil if they do not.
    var behindSince: Instant?
}

/// Closes idle connections, and keeps the unread responses of each user near its quota of `Resource.unreadResponses`.
///
/// Above the quota, the node stops reading from its clients that have more than `guaranteedBytes` unread. Clients that
/// do not catch up within `interval` are disconnected, largest backlog first. Disconnecting them at once would also hit
/// healthy consumers when many fetch the same large batch.
struct ClientLimits {
    /// Size of unread responses that each client may have even when its user is above its quota, in bytes.
    static let guaranteedBytes = 64 << 10
    /// Interval between checks, and time that a client has to catch up.
    private static let interval = Duration.milliseconds(500)
    /// Maximum number of silent connections that one tick closes, so that the tick stays short.
    private static let maximumClosesPerTick = 64

    private var nextCheck = Instant.zero

    mutating func tick(_ hub: GatewayHub, now: Instant) {
        guard now >= nextCheck else { return }
        let silent = hub.clients { link in
            link.observe(now: now)
            return now - link.activity.lastSeen >= .milliseconds(Self.idleMilliseconds(of: link))
        }
        for link in silent.prefix(Self.maximumClosesPerTick) {
            hub.metrics.closedSilent += 1
            let what = link.activity.hasSentRequest ? "was silent" : "sent no first request"
            link.abort(reason: "the client \(what) for \(Self.idleMilliseconds(of: link)) ms")
        }
        if silent.count <= Self.maximumClosesPerTick { nextCheck = now + Self.interval }
        closeSlowReaders(hub, now: now)
    }

    /// Time for which the client may be silent, in milliseconds.
    private static func idleMilliseconds(of link: ClientLink) -> Int {
        let idle = link.hub.settings.idleMilliseconds
        return link.activity.hasSentRequest ? idle : min(idle, link.hub.settings.firstRequestMilliseconds)
    }

    private func closeSlowReaders(_ hub: GatewayHub, now: Instant) {
        let quotas = hub.replica.quotas
        let limit = hub.replica.quotas.limits[.unreadResponses]
        // No user is above its quota while half of the limit is free.
        guard quotas.localTotal(of: .unreadResponses) > limit / 2 else { return }
        let behind = hub.clients { now - ($0.activity.behindSince ?? now) >= Self.interval }
            .sorted { $0.unreadBytes > $1.unreadBytes }
        quotas.reclaim(.unreadResponses, from: behind, owner: \.client.principal) { link in
            hub.metrics.closedUnread += 1
            link.abort(
                reason: "the client has not read \(link.unreadBytes) bytes, and its user has exceeded its quota of "
                    + "unread-answer-bytes \(limit)")
        }
    }
}

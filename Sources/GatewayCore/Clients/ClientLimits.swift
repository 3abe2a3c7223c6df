import HoldfastBytes

/// Signs of life of one client. Requests only set flags; `ClientLimits` turns them into times.
struct ClientActivity {
    var lastSeen: Instant
    /// Whether a request or a response has passed since the last check.
    var isRecent = false
    /// Whether the client has ever sent a complete request.
    var hasAsked = false
    /// Time since which the client has had more than `ClientLimits.smallBytes` to read; nil if it has less.
    var behindSince: Instant?
}

/// Closes silent connections, and keeps the unread answers of all clients near `GatewaySettings.maximumUnreadBytes`.
///
/// Above that limit, links with more than `smallBytes` stop reading at once. Those that stay behind are closed, the
/// largest first. Closing them at once would hit good consumers, when many of them get the same large batch.
struct ClientLimits {
    /// Size of the unread answers that every client may have, whatever the others hold.
    static let smallBytes = 64 << 10
    /// Interval between checks, and time that a client has to catch up.
    private static let interval = Duration.milliseconds(500)
    /// Most silent connections that one tick closes, so that the tick stays short.
    private static let closedAtOnce = 64

    private var nextCheck = Instant.zero

    mutating func tick(_ hub: GatewayHub, now: Instant) {
        guard now >= nextCheck else { return }
        let silent = hub.clients { link in
            link.observe(now: now)
            return now - link.activity.lastSeen >= .milliseconds(Self.patience(with: link))
        }
        for link in silent.prefix(Self.closedAtOnce) {
            hub.metrics.closedSilent += 1
            let what = link.activity.hasAsked ? "was silent" : "sent no first request"
            link.abort(reason: "the client \(what) for \(Self.patience(with: link)) ms")
        }
        if silent.count <= Self.closedAtOnce { nextCheck = now + Self.interval }
        if hub.roomForAnswers < 0 { makeRoom(hub, now: now) }
    }

    /// Time for which the client may be silent, in milliseconds.
    private static func patience(with link: ClientLink) -> Int {
        let idle = link.hub.settings.idleMilliseconds
        return link.activity.hasAsked ? idle : min(idle, link.hub.settings.firstRequestMilliseconds)
    }

    private func makeRoom(_ hub: GatewayHub, now: Instant) {
        let behind = hub.clients { now - ($0.activity.behindSince ?? now) >= Self.interval }
        for link in behind.sorted(by: { $0.unreadBytes > $1.unreadBytes }) where hub.roomForAnswers < 0 {
            hub.metrics.closedUnread += 1
            link.abort(
                reason: "the client has not read \(link.unreadBytes) bytes, and all clients together exceed "
                    + "unread-answer-bytes \(hub.settings.maximumUnreadBytes)")
        }
    }
}

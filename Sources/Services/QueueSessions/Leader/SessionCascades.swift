import HoldfastQueues

/// Tracks the automatic deletions that begin when a connection or one of its consumers ends. A channel waits only for
/// its own deletions, because those of other channels may follow each other without a break.
final class SessionCascades {
    /// Covers all deletions of the connection.
    let all = Cascade()
    /// Unfinished cascades by channel. They outlast their channel, whose `close-ok` waits for them.
    private var ofChannel: [UInt64: Cascade] = [:]

    /// Passes the channel's cascade to `body`, which may begin deletions.
    func track(for channel: UInt64, _ body: (Cascade) -> Void) {
        if let known = ofChannel[channel] { return body(known) }
        let cascade = Cascade(partOf: all)
        body(cascade)
        ofChannel[channel] = cascade
        cascade.whenDone { [self] in ofChannel[channel] = nil }
    }

    func whenDone(for channel: UInt64, _ body: @escaping () -> Void) {
        if let cascade = ofChannel[channel] { cascade.whenDone(body) } else { body() }
    }

    func dropWaiters() {
        all.dropWaiters()
        for cascade in ofChannel.values { cascade.dropWaiters() }
        ofChannel = [:]
    }
}

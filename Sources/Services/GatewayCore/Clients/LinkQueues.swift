import HoldfastBytes

/// Lists of waiting links, one list for each reason to wait. Each list is in insertion order.
final class LinkQueues {
    /// Links with responses to send at the end of this turn of the event loop.
    private var dirty: [ClientLink] = []
    /// Links that have stopped reading because too many bytes of this leader's log are not committed yet.
    private var congested: [ClientLink] = []
    /// Links with frames that wait for the end of an election or of a transfer of leadership, or whose turn to write
    /// has come.
    private var held: [ClientLink] = []
    /// Links that do not read for now, because of a rate quota.
    private var muted: [ClientLink] = []
    /// Links that have `OldInput`.
    private var delayed: [ClientLink] = []

    var hasDirty: Bool { !dirty.isEmpty }
    var hasCongested: Bool { !congested.isEmpty }
    var hasHeld: Bool { !held.isEmpty }

    func addDirty(_ link: ClientLink) { dirty.append(link) }
    func addHeld(_ link: ClientLink) { held.append(link) }
    func addMuted(_ link: ClientLink) { muted.append(link) }
    func addDelayed(_ link: ClientLink) { delayed.append(link) }

    func addCongested(_ link: ClientLink) {
        if !congested.contains(where: { $0 === link }) { congested.append(link) }
    }

    /// Removes a closed link from the lists. It may stay in `dirty`, because flushing a closed link has no effect.
    func remove(_ link: ClientLink) {
        congested.removeAll { $0 === link }
        held.removeAll { $0 === link }
        muted.removeAll { $0 === link }
    }

    func removeAll() {
        dirty = []
        congested = []
        held = []
        muted = []
        delayed = []
    }

    // Flushes all links in `dirty`. The list is emptied first, because a link may add itself again.

    func flushDirty() { for link in Self.take(&dirty) { link.flush() } }
    func releaseHeld() { for link in Self.take(&held) { link.release() } }
    func resumeCongested() { for link in Self.take(&congested) { link.resume() } }

    func reviewDelayed() { delayed.removeAll { $0.isClosed || !$0.reviewOldInput() } }

    func unmute(now: Instant) {
        let due = muted.filter { $0.mutedUntil <= now }
        muted.removeAll { $0.mutedUntil <= now }
        for link in due { link.unmute() }
    }

    private static func take(_ links: inout [ClientLink]) -> [ClientLink] {
        defer { links = [] }
        return links
    }
}

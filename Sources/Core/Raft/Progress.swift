/// Replication progress of one follower, as the leader knows it, and the appends in flight to that follower.
package struct Progress: Hashable, Sendable {
    package enum State: Hashable, Sendable {
        /// The leader does not know up to which entry both logs are equal. It sends one append and awaits the reply.
        case probe
        /// Appends are pipelined: `next` rises when an append is sent, not when it is acknowledged.
        case replicate
        /// The follower must install a snapshot, because the leader's log no longer has the entries that it needs.
        case snapshot
    }

    /// Highest index up to which the follower has the leader's entries on disk.
    package private(set) var matched: LogIndex = 0
    /// Highest index up to which the follower's operating system has the leader's entries, on disk or not.
    package private(set) var written: LogIndex = 0
    /// The follower's last `AppendReply.lossCount`; nil until this leader has received one.
    package private(set) var lossCount: UInt64?
    /// Index of the next entry to send; always above `matched`.
    package private(set) var next: LogIndex
    package private(set) var state: State = .probe
    package private(set) var inflight = Inflight()
    /// True in state `probe` if an append awaits its reply. No other append may be sent until the reply arrives.
    package private(set) var isProbeSent = false
    /// True in state `probe` if `next` is only a guess. An empty append then checks it before entries are loaded.
    package private(set) var isGuess = false
    /// Commit index that the follower will know when it has received all messages sent so far.
    package private(set) var commitSent: LogIndex = 0
    /// Highest heartbeat round (`Heartbeat.round`) that the follower has acknowledged.
    package var confirmedRound: UInt64 = 0
    /// In state `snapshot`: position of the snapshot that was offered last.
    package private(set) var offered: Position = .zero
    /// Value of `written` when the last periodic heartbeat was sent; nil if no append was outstanding then. If
    /// `written` is unchanged when the heartbeat's reply arrives, an append may be lost.
    private var stalledAt: LogIndex?
    /// In state `probe`: number of further heartbeats whose replies may come before the probe is sent again.
    private var probeGrace = 0

    /// A probe gets one heartbeat of grace for this many bytes. The follower needs time to write a large probe, and a
    /// needless copy would occupy a slow link for seconds.
    private static let probeBytesPerHeartbeat = 64 << 10
    private static let maximumProbeGrace = 40

    package init(next: LogIndex) { self.next = next }
}

extension Progress {
    /// Handles an `AppendReply` with outcome `.flushed(index)`. `end` and `arrived` are the reply's fields `written`
    /// and `arrived`.
    package mutating func acknowledge(_ index: LogIndex, written end: LogIndex = 0, arrived: LogIndex = 0) {
        stalledAt = nil
        // An index below `matched` means that the reply is an old duplicate, or that the follower has found damage
        // since. After damage, only `arrived` shows whether this is the reply to the current probe.
        let isProbeReply = index >= matched || arrived + 1 >= next
        matched = max(matched, index)
        written = max(written, end, matched)
        let arrived = max(written, arrived)
        next = max(next, arrived + 1)
        inflight.release(through: arrived)
        switch state {
        case .probe where isProbeReply: becomeReplicate(after: arrived)
        case .snapshot where matched >= offered.index: becomeReplicate(after: arrived)
        default: break
        }
    }

    /// Handles a rejection: the follower does not have the leader's entry at index `rejected`. `guess` is the last
    /// index at which both logs may match; `isCertain` says that they do. Returns false if the reply is outdated.
    ///
    /// A follower that has lost entries may reject an append that begins right after `matched`. The leader then lowers
    /// `matched` and sends the lost entries again. If it ignored the reply, the follower would never catch up.
    package mutating func reject(_ rejected: LogIndex, guess: LogIndex, isCertain: Bool) -> Bool {
        if state == .probe, isProbeSent, rejected == matched, rejected == next - 1, rejected > 0 {
            matched = min(guess, rejected - 1)
            written = matched
            becomeProbe()
            return true
        }
        guard rejected > matched else { return false }
        switch state {
        case .snapshot: return false
        case .probe: if !isProbeSent || rejected != next - 1 { return false }
        case .replicate: if rejected >= next { return false }
        }
        written = max(matched, min(written, rejected - 1))
        becomeProbe()
        let matchPoint = max(matched, min(guess, rejected - 1))
        next = matchPoint + 1
        isGuess = !isCertain && matchPoint > matched
        return true
    }

    /// Records the number of times that the follower has lost entries. Returns false if the message is from before the
    /// last loss. After a new loss, `written` falls back to `matched`: only flushed entries are certain to exist.
    package mutating func record(lossCount count: UInt64) -> Bool {
        guard let known = lossCount, known != count else {
            lossCount = count
            return true
        }
        guard count > known else { return false }
        lossCount = count
        written = matched
        // In state `probe`, the probe is not sent again: this message may be the reply to it. `becomeProbe` would clear
        // `isProbeSent`, and `reject` would then ignore the reply.
        if state == .replicate { becomeProbe() }
        return true
    }

    /// Forgets the appends in flight. The next append begins after the last entry that the follower is known to have.
    package mutating func becomeProbe() { becomeProbe(keepingNext: matched + 1) }

    private mutating func becomeProbe(keepingNext index: LogIndex) {
        state = .probe
        next = index
        isProbeSent = false
        isGuess = false
        stalledAt = nil
        probeGrace = 0
        commitSent = 0
        inflight.removeAll()
    }

    private mutating func becomeReplicate(after arrived: LogIndex) {
        let end = max(arrived, inflight.last ?? 0)
        state = .replicate
        next = end + 1
        isProbeSent = false
        isGuess = false
    }

    package mutating func becomeSnapshot(offering position: Position) {
        becomeProbe()
        state = .snapshot
        offered = position
    }

    package mutating func recordSent(through last: LogIndex, bytes: Int, commit: LogIndex) {
        commitSent = max(commitSent, min(commit, last))
        switch state {
        case .probe:
            isProbeSent = true
            probeGrace = min(bytes / Self.probeBytesPerHeartbeat, Self.maximumProbeGrace)
        case .replicate where last >= next:
            inflight.add(last: last, bytes: bytes)
            next = last + 1
        default: break
        }
    }

    /// Pauses replication until the follower has replied to a heartbeat. Used if the leader has neither the next
    /// entries nor a snapshot that covers them.
    package mutating func pauseProbe() {
        becomeProbe(keepingNext: next)
        isProbeSent = true
    }

    package mutating func recordCommitSent(_ commit: LogIndex) { commitSent = max(commitSent, commit) }

    /// Records that a periodic heartbeat was sent. `passesAppends` is true if it overtakes appends that are still
    /// queued for sending. Otherwise its reply should come after the replies to all earlier appends. If it comes first,
    /// an append was lost, or the follower is still writing to its disk.
    package mutating func recordHeartbeatSent(passesAppends: Bool) {
        let isWaiting = state == .probe ? isProbeSent : state == .replicate && written < next - 1
        stalledAt = isWaiting && !passesAppends ? written : nil
    }

    /// Handles the reply to a heartbeat. Returns true if an append sent before the heartbeat still has no reply.
    package mutating func takeUnansweredAppend() -> Bool {
        defer { stalledAt = nil }
        guard stalledAt == written else { return false }
        if state == .probe, probeGrace > 0 {
            probeGrace -= 1
            return false
        }
        isProbeSent = false
        return true
    }

    package func isFull(_ settings: RaftSettings) -> Bool {
        inflight.appends >= settings.maximumInflightAppends || inflight.bytes >= settings.maximumInflightBytes
    }
}

extension Progress {
    /// Description of the first broken invariant; nil if all hold. `last` is the leader's last index.
    package func violation(last: LogIndex) -> String? {
        if matched >= next { return "matched >= next" }
        if matched > written { return "matched > written" }
        if state == .replicate && written >= next { return "written >= next" }
        if next > last + 1 { return "next above the log" }
        if state != .replicate && inflight.appends > 0 { return "in flight outside replicate" }
        if let first = inflight.first, first <= written { return "acknowledged append still in flight" }
        if let end = inflight.last, end >= next { return "in flight above next" }
        return inflight.violation
    }
}

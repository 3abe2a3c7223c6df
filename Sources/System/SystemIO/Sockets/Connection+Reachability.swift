import HoldfastBytes
import HoldfastCSystem

/// Closes the connection of a client whose host has become unreachable, so that others get its messages.
///
/// TCP keepalive does that only while the socket has no output. With output, the kernel tries for a quarter of an hour.
/// TCP_USER_TIMEOUT would shorten that, but it also closes the connection of a live client that does not read. Such a
/// client's machine answers the probes of its full window, so this check counts only packets without an answer.
extension Connection {
    /// Idle time before each keepalive probe. The kernel closes an idle connection after four times this period.
    static let keepaliveSeconds: Int32 = 6
    /// Number of unanswered packets in a row that an unreachable host needs. A live one can lose one or two.
    private static let minimumUnanswered: Int32 = 3

    func watchReachability() {
        // Ignore an error: older kernels probe a full window only every two minutes, and so notice the silence later.
        _ = holdfast_limit_retry_pause(descriptor, Int32(Duration.seconds(Self.keepaliveSeconds).wholeMilliseconds))
        checkReachability(after: settings.silenceLimit)
    }

    private func checkReachability(after delay: Duration) {
        // Closing cancels the timer. A weak reference would make each use of the connection slower.
        guard state != .closed else { return }
        reachabilityTimer = loop.schedule(after: delay) { self.onReachabilityTimer() }
    }

    private func onReachabilityTimer() {
        var milliseconds: UInt32 = 0
        let unanswered = holdfast_peer_silence(descriptor, &milliseconds)
        if unanswered < 0 { return close(.failed(SystemError("connection", peer, errno: -unanswered))) }
        let silence = Duration.milliseconds(milliseconds)
        let limit = settings.silenceLimit
        guard silence >= limit, unanswered >= Self.minimumUnanswered else {
            return checkReachability(after: max(limit - min(silence, limit), limit / 16))
        }
        close(.closedLocally("the client's host has not responded for \(milliseconds) ms"))
    }
}

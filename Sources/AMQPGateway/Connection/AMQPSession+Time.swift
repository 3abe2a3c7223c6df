import HoldfastAMQPWire
import HoldfastBytes
import HoldfastGatewayCore

/// Heartbeats of one connection. Any bytes count as a heartbeat.
struct Pulse {
    /// Interval on which client and server have agreed; 0 if there are no heartbeats.
    var intervalMilliseconds = 0
    /// Whether bytes have arrived, and have been sent, since the last check.
    var hasHeard = false
    var hasSpoken = false
    /// Times without input and without output, in milliseconds.
    fileprivate var unheard = 0
    fileprivate var unspoken = 0
}

extension AMQPSession {
    /// Checks deadlines, heartbeats, and conditions whose end no event reports. `milliseconds` have passed.
    func pass(milliseconds: Int) {
        guard link.isOpen else { return }
        if let left = timeLeft {
            timeLeft = left - milliseconds
            if left > 0 { return }
            if phase == .closing || phase == .closed { return closeLink() }
            return link.close(reason: "the client did not finish the AMQP handshake in time")
        }
        guard phase == .open else { return }
        if intake.isBlocked { proceed() }
        wakeStarved()
        if pulse.intervalMilliseconds > 0 { checkPulse(after: milliseconds) }
    }

    private func checkPulse(after milliseconds: Int) {
        // A paused link does not read the client's heartbeats.
        pulse.unheard = pulse.hasHeard || link.isPaused ? 0 : pulse.unheard + milliseconds
        pulse.unspoken = (pulse.hasSpoken ? 0 : pulse.unspoken) + milliseconds
        (pulse.hasHeard, pulse.hasSpoken) = (false, false)
        if pulse.unheard > 2 * pulse.intervalMilliseconds {
            gateway.metrics.missedHeartbeats += 1
            let seconds = pulse.intervalMilliseconds.converted(from: .milliseconds, to: .seconds)
            leave(.closed, reason: "missed heartbeats from client, timeout: \(seconds)s")
            closeLink()
        } else if pulse.unspoken >= pulse.intervalMilliseconds / 2, unsentBytes == 0 {
            output.heartbeat()
            link.markDirty()
        }
    }
}

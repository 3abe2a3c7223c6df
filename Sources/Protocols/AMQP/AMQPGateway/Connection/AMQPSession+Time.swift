import HoldfastAMQPWire
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastQueueSessions

/// Heartbeats of one connection. Any bytes count as a heartbeat.
struct Heartbeats {
    /// Interval on which client and server have agreed; 0 if there are no heartbeats.
    var intervalMilliseconds = 0
    /// Whether bytes have arrived since the last check.
    var hasReceived = false
    /// Whether bytes have been sent since the last check.
    var hasSent = false
    /// Time without input, in milliseconds.
    fileprivate var inputIdle = 0
    /// Time without output, in milliseconds.
    fileprivate var outputIdle = 0
}

extension AMQPSession {
    /// Checks deadlines and heartbeats, and polls whether the client can take more deliveries. `milliseconds` is the
    /// time since the last call.
    func tick(milliseconds: Int) {
        guard link.isOpen else {
            if isDraining { transition(to: .closed, reason: closeReason) }
            return
        }
        if let left = timeLeft {
            timeLeft = left - milliseconds
            if left > 0 { return }
            if phase == .closing { return endDrain() }
            if phase == .closed { return closeLink() }
            return link.close(reason: "the client did not finish the AMQP handshake in time")
        }
        guard phase == .open else { return }
        updateCredit()
        if !hasMemoryForDeliveries, channels.values.contains(where: { $0.queues.unackedCount > 0 }) {
            link.note(.lateAcks)
        }
        if heartbeats.intervalMilliseconds > 0 { checkHeartbeats(after: milliseconds) }
    }

    private func checkHeartbeats(after milliseconds: Int) {
        // A paused link reads nothing, so missing heartbeats are not the client's fault.
        heartbeats.inputIdle = heartbeats.hasReceived || link.isPaused ? 0 : heartbeats.inputIdle + milliseconds
        heartbeats.outputIdle = (heartbeats.hasSent ? 0 : heartbeats.outputIdle) + milliseconds
        heartbeats.hasReceived = false
        heartbeats.hasSent = false
        if heartbeats.inputIdle > 2 * heartbeats.intervalMilliseconds {
            gateway.metrics.missedHeartbeats += 1
            let seconds = heartbeats.intervalMilliseconds.converted(from: .milliseconds, to: .seconds)
            transition(to: .closed, reason: "missed heartbeats from client, timeout: \(seconds)s")
            closeLink()
        } else if heartbeats.outputIdle >= heartbeats.intervalMilliseconds / 2, unsentBytes == 0 {
            output.heartbeat()
            link.markDirty()
        }
    }
}

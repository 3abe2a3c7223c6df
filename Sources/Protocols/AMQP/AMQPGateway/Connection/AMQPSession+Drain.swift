import HoldfastAMQPWire
import HoldfastAccess
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastOperations
import HoldfastQueueSessions

/// A closing connection *drains*: it stores the publishes that no client will send again, and ignores other methods.
extension AMQPSession {
    /// Input that a closing connection reads beyond its window, in bytes. It exceeds the size of both sockets' buffers,
    /// whose messages the client regards as sent.
    private static let drainBytes = 16 << 20

    var isDraining: Bool { phase == .closing && queueSession != nil }

    /// Silences the channels, and drains the held and deferred frames.
    func beginDrain(keepsPublishes: Bool) {
        drainEnd = link.summary.receivedBytes + Self.drainBytes
        unconfirmedChannels = Set(channels.values.filter(\.isUnconfirmed).map(\.number))
        for channel in channels.values { channel.beginDrain(keepsPublishes: keepsPublishes) }
        var abandoned = 0
        for frame in inputState.takeAll() {
            if frame.kind == .header, channels[frame.channel]?.isDraining != true { abandoned += 1 }
            drain(frame)
        }
        guard abandoned > 0 else { return }
        gateway.metrics.abandoned += UInt64(abandoned)
        gateway.onSessionLost?(link.client.host, "the connection closed while its publishes were blocked", abandoned)
    }

    /// Drains the frames that are not parsed yet. Once the channels have ended, that only counts their publishes.
    func drainInput() {
        do {
            while !unconfirmedChannels.isEmpty, let frame = try input.next() { drain(frame) }
        } catch {
            // No frame can be found behind a malformed one, and the connection has ended already.
            unconfirmedChannels = []
        }
        if unconfirmedChannels.isEmpty { input = FrameSplitter(maximumFrame: 0) }
    }

    func drain(_ frame: AMQPFrame) {
        guard unconfirmedChannels.contains(frame.channel) else { return }
        if frame.isSelect { unconfirmedChannels.remove(frame.channel) }
        if frame.isPublish { hasLatePublishes = true }
        if let channel = channels[frame.channel], channel.isDraining { return channel.drain(frame) }
        if frame.isPublish { link.hub.metrics.discardedUnconfirmed += 1 }
    }

    /// Closes the socket of a client that has not answered `connection.close`. An orderly close would discard further
    /// publishes while the client's writes succeed. It could also write deliveries that are requeued.
    func endDrain() {
        let mayPublish = hasLatePublishes || link.hub.outage != nil && !unconfirmedChannels.isEmpty
        if mayPublish || !unwritten.isEmpty { return link.abort(reason: closeReason) }
        transition(to: .closed, reason: closeReason)
        closeLink()
    }

    /// Settles as many deliveries without acks as possible, because the end of their channel requeues the others.
    func settleDeliveries() {
        if !unwritten.isEmpty, link.isOpen { sendReady() }
        unwritten.settle(on: link)
    }

    /// Whether the client may close these channels. If not, `frame` waits until their deliveries without acks are
    /// written. Otherwise those would be requeued, and reach the client as well.
    func mayClose(_ closing: [Channel], by frame: AMQPFrame) -> Bool {
        settleDeliveries()
        guard closing.contains(where: \.queues.hasUnwritten) else { return true }
        for channel in closing { channel.takesDeliveries = false }
        postpone(frame)
        return false
    }
}

extension Channel {
    /// Whether the channel should last until the socket closes. A mere consumer ends at once, to free its messages,
    /// unless no leader could learn of that.
    var needsDrain: Bool {
        queues.hasUnwritten
            || isDraining
                && (queues.isUnconfirmed || incoming != nil || consumerBytes == 0 || session.link.hub.outage != nil)
    }

    /// Handles a frame while the channel `isDraining`. Methods other than publishes and settlements end that, because
    /// later publishes may depend on them.
    fileprivate func drain(_ frame: AMQPFrame) {
        if incoming == nil, !frame.isPublish {
            isDraining = frame.isSettlement
            return
        }
        do throws(AMQPError) {
            if incoming != nil { return try continueMessage(frame) }
            guard case .publish(let exchange, let key, let isMandatory, false) = try AMQPMethod(frame.payload),
                queueSession.hasReserve
            else { return discardMessage() }
            incoming = IncomingMessage(exchange: exchange, key: key, isMandatory: isMandatory)
        } catch {
            discardMessage()
        }
    }

    private func discardMessage() {
        dropIncoming()
        onDiscarded(1)
        isDraining = false
    }
}

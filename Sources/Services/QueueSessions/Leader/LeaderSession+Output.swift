import HoldfastBytes

/// Events of a `LeaderSession` that have not entered the pipe, and its credit for deliveries.
struct SessionOutput {
    var blockedConsumers: BlockedConsumers = BlockedConsumers()
    fileprivate var credit: Int = 0
    fileprivate var events: [SessionEvent] = []
    /// Deliveries that follow `events`.
    fileprivate var deliveries: [ChannelDelivery] = []
    fileprivate var bytes: Int = 0
}

extension LeaderSession {
    func addCredit(_ bytes: Int64) {
        output.credit &+= Int(bytes)
        if output.credit > 0, !output.blockedConsumers.isEmpty { output.blockedConsumers.wake() }
    }

    /// Whether the connection and its node can take a delivery. If not, `consumer` is woken later.
    func admit(_ consumer: LeaderConsumer) -> Bool {
        guard isAttached, !isLockedOut else { return false }
        if output.credit > 0 { return origin.admit(consumer) }
        output.blockedConsumers.add(consumer)
        return false
    }

    /// Sends a delivery, and returns its number among those to the same node.
    func deliver(_ delivery: consuming ChannelDelivery) -> UInt64 {
        let size = delivery.size
        output.credit -= size
        addOutput(bytes: size)
        output.deliveries.append(delivery)
        origin.deliveries += 1
        return origin.deliveries
    }

    func send(_ event: SessionEvent, bytes: Int = 0) {
        guard isAttached else { return }
        addOutput(bytes: 64 + bytes)
        finishDeliveries()
        output.events.append(event)
    }

    private func addOutput(bytes: Int) {
        if output.bytes == 0 {
            origin.list(self)
        } else if output.bytes + bytes > SessionMessage.maximumBytes {
            origin.pipe.send(takeMessage())
        }
        output.bytes += bytes
        origin.backlogBytes += bytes
    }

    private func finishDeliveries() {
        if !output.deliveries.isEmpty { output.events.append(.deliveries(output.deliveries)) }
        output.deliveries = []
    }

    func takeMessage() -> SessionMessage {
        finishDeliveries()
        defer {
            output.events = []
            output.bytes = 0
        }
        return .events(id, output.events, size: output.bytes)
    }
}

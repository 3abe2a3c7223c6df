import HoldfastBytes
import HoldfastGatewayCore
import HoldfastQueueSessions

/// Deliveries without acks that wait in a connection's output. Each stays in its queue until the socket sends it.
struct UnwrittenDeliveries {
    private struct Entry {
        /// Position after the delivery's last byte, in all output of the connection.
        let end: Int
        let tag: UInt64
        let channel: QueueChannel
    }

    private var entries = Deque<Entry>()

    var isEmpty: Bool { entries.isEmpty }

    mutating func add(tag: UInt64, of channel: QueueChannel, end: Int) {
        entries.append(Entry(end: end, tag: tag, channel: channel))
    }

    /// Settles the deliveries that the socket has sent completely.
    mutating func settle(on link: ClientLink) {
        if entries.isEmpty { return }
        let written = link.writtenBytes
        while let entry = entries.popFirst() {
            guard entry.end <= written else { return entries.prepend(entry) }
            entry.channel.onWritten(through: entry.tag)
        }
    }
}

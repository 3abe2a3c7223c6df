import HoldfastBytes
import HoldfastNode
import HoldfastQueues

struct UnackedDelivery {
    /// Memory charged to the connection for each unacked delivery, in bytes. The value is deliberately high, to limit
    /// the number of deliveries: closing a connection requeues them all in one event loop turn.
    static var cost: Int { 512 }

    let tag: UInt64
    let receipt: Receipt
    /// Consumer that received the delivery; nil for `basic.get`.
    let consumer: Consumer?
}

/// The deliveries of a channel that wait for their ack, in the order of their tags.
struct UnackedDeliveries {
    /// Deliveries in tag order. An ack only marks its slot as a gap. Gaps are removed once they fill over half the
    /// slots.
    private var slots: [(delivery: UnackedDelivery, isGap: Bool)] = []
    /// Index of the first slot that is not a gap.
    private var head = 0
    private var gaps = 0

    mutating func append(_ delivery: UnackedDelivery) { slots.append((delivery, false)) }

    /// Inserts removed deliveries again, in tag order.
    mutating func restore(_ deliveries: [UnackedDelivery]) {
        guard !deliveries.isEmpty else { return }
        closeGaps()
        slots += deliveries.map { ($0, false) }
        slots.sort { $0.delivery.tag < $1.delivery.tag }
    }

    /// Removes the delivery with `tag`, and with `multiple` all earlier ones. With `multiple`, tag 0 stands for all
    /// deliveries. Returns false, and removes nothing, if no delivery has the tag.
    mutating func remove(_ tag: UInt64, multiple: Bool, _ body: (UnackedDelivery) -> Void) -> Bool {
        var last = slots.count - 1
        if tag != 0 || !multiple {
            last = head < slots.count && slots[head].delivery.tag == tag ? head : slots.lowerBound { $0.0.tag < tag }
            guard last < slots.count, slots[last].delivery.tag == tag, !slots[last].isGap else { return false }
        }
        for position in (multiple ? head : last)..<last + 1 where !slots[position].isGap {
            slots[position].isGap = true
            gaps += 1
            body(slots[position].delivery)
        }
        while head < slots.count, slots[head].isGap { head += 1 }
        if gaps * 2 > slots.count { closeGaps() }
        return true
    }

    private mutating func closeGaps() {
        slots.removeAll { $0.isGap }
        if slots.capacity > 4 * slots.count + 1024 { slots = slots.map { $0 } }
        (head, gaps) = (0, 0)
    }
}

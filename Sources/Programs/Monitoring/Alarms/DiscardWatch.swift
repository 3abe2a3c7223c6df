import HoldfastBytes
import HoldfastPorts

/// Notices when a node discards messages whose senders wait for no acknowledgement, and so never learn of the loss.
struct DiscardWatch {
    private static let kinds = [
        (name: "publishes without confirms", fix: "Turn on publisher confirms."),
        (name: "records with acks=0", fix: "Set acks=all."),
        (name: "oneway sends", fix: "Use synchronous sends."),
    ]

    private var totals = kinds.map { _ in RecentTotal() }

    mutating func sample(unconfirmed: UInt64, acksZero: UInt64, oneway: UInt64, now: Instant) {
        for (index, count) in [unconfirmed, acksZero, oneway].enumerated() { totals[index].sample(count, now: now) }
    }

    /// One alarm for each kind that has increased within `time`, with its total.
    func recent(on node: NodeID, within time: Duration, now: Instant) -> [(alarm: Alarm, count: Int64)] {
        zip(Self.kinds, totals).compactMap { kind, total in
            guard let count = total.total(ifIncreasedWithin: time, now: now) else { return nil }
            let alarm = Alarm(
                code: .messagesDiscarded, node: node,
                text: "Node \(node) has discarded \(kind.name): at least \(count.grouped) since it started.",
                advice: "\(kind.fix) 'holdfast connection list' shows the clients that send this way.")
            return (alarm, count)
        }
    }
}

/// A counter, and the time of its last increase.
struct RecentTotal {
    private var count = UInt64.zero
    private var increasedAt = Instant.zero

    mutating func sample(_ new: UInt64, now: Instant) {
        guard new > count else { return }
        count = new
        increasedAt = now
    }

    func total(ifIncreasedWithin time: Duration, now: Instant) -> Int64? {
        count > 0 && now - increasedAt < time ? Int64(clamping: count) : nil
    }
}

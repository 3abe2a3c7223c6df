import HoldfastBytes
import HoldfastPorts

/// Notices when a node discards messages whose senders wait for no acknowledgement, and so never learn of the loss.
struct DiscardWatch {
    private static let kinds = [
        (name: "publishes without confirms", fix: "Turn on publisher confirms."),
        (name: "records with acks=0", fix: "Set acks=all."),
        (name: "oneway sends", fix: "Use synchronous sends."),
    ]

    /// Total of each kind, and the time of its last increase.
    private var totals = kinds.map { _ in (count: UInt64.zero, at: Instant.zero) }

    mutating func sample(unconfirmed: UInt64, acksZero: UInt64, oneway: UInt64, now: Instant) {
        for (index, count) in [unconfirmed, acksZero, oneway].enumerated() where count > totals[index].count {
            totals[index] = (count, now)
        }
    }

    /// One alarm for each kind that has increased within `time`, with its total.
    func recent(on node: NodeID, within time: Duration, now: Instant) -> [(alarm: Alarm, count: Int64)] {
        zip(Self.kinds, totals).filter { $1.count > 0 && now - $1.at < time }.map { kind, total in
            let alarm = Alarm(
                code: .messagesDiscarded, node: node,
                text: "Node \(node) has discarded \(kind.name): at least \(total.count) since it started.",
                advice: "\(kind.fix) 'holdfast connection list' shows the clients that send this way.")
            return (alarm, Int64(clamping: total.count))
        }
    }
}

import HoldfastBroker
import HoldfastBytes

/// Acknowledgements that wait although their entries are applied. A spool with `--through` holds them until the cluster
/// has the records. They are released in the order in which they were added.
package final class AcknowledgementHold {
    /// Whether new acknowledgements wait. While it is false, none are held.
    package private(set) var isOn = true
    private var held = Deque<(index: UInt64, since: Instant, send: () -> Void)>()
    /// For each partition, the last log entry with records whose Kafka producer waits for their delivery.
    package var awaited: [PartitionKey: UInt64] = [:]

    package init() {}

    /// Time since which the oldest acknowledgement waits; nil if none waits.
    package var oldestSince: Instant? { held.first?.since }

    func add(_ index: UInt64, now: Instant, _ send: @escaping () -> Void) {
        held.append((index, now, send))
    }

    /// Sends the acknowledgements of the log entries up to `index`.
    package func release(through index: UInt64) {
        let due = Array(held.prefix { $0.index <= index })
        held.removeFirst(due.count)
        for acknowledgement in due { acknowledgement.send() }
    }

    package func turn(on: Bool) {
        isOn = on
        if !on { release(through: .max) }
    }
}

extension GatewayHub {
    package var holdsAcknowledgements: Bool { hold?.isOn ?? false }
}

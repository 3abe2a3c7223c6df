import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// The copies of one message that delayed exchanges keep. Each is a record with three headers: those of a
/// `QueueMessage` with a history, and a `PendingEnvelope`.
final class DelayedCopies: Sendable {
    static let maximumExchanges = 16
    private static let maximumDelay = Duration.days(366)

    /// Delay queue in which the copies begin.
    let queue: PartitionKey
    let history: RecordHeader
    let envelopes: [RecordHeader]

    /// Makes one copy for each exchange. `delay` is in milliseconds. Without a `sender`, the copies count for the owner
    /// of the first exchange, whose delay queues always exist.
    init(
        _ exchanges: [QueueName], delay: Int64, of sender: Principal?, isMandatory: Bool = false,
        _ history: MessageHistory, _ context: QueueContext
    ) throws(QueueError) {
        guard exchanges.count <= Self.maximumExchanges, delay <= Self.maximumDelay.wholeMilliseconds else {
            throw .excessiveDelay
        }
        let broker = context.broker
        let owner = sender ?? Principal(declaredBy: exchanges.first.flatMap { broker.routing[$0]?.owner } ?? "")
        let name = broker.delayQueue(within: delay, of: owner)
        guard let queue = broker.internalQueue(named: name) else { throw .missingDelayQueue(name) }
        var history = history
        history.copies = UInt32(clamping: Int(history.copies) * exchanges.count)
        self.queue = queue
        self.history = RecordHeader(name: QueueMessage.historyHeader, value: history.encode())
        var envelope = PendingEnvelope(target: queue, .age(milliseconds: delay, refusals: 0))
        envelope.isMandatory = isMandatory
        envelopes = exchanges.map {
            envelope.exchange = $0
            envelope.hostCreatedAt = context.broker.virtualHosts[$0.host]?.createdAt ?? 0
            return envelope.header
        }
    }

    /// The envelopes for a message with this time of its first acknowledgement.
    func envelopes(for time: IDTime) -> [RecordHeader] {
        guard time.hasWaited else { return envelopes }
        return envelopes.map { header in
            var headers = [header]
            var envelope = PendingEnvelope(removingFrom: &headers)
            envelope?.acknowledgedAt = time.milliseconds
            return envelope?.header ?? header
        }
    }

    /// Size of all histories and envelopes, in bytes.
    var headerBytes: Int { envelopes.reduce(0) { $0 + ($1.value?.count ?? 0) + (history.value?.count ?? 0) } }
}

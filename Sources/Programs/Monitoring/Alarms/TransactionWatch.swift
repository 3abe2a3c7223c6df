import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastConfiguration
import HoldfastGatewayCore
import HoldfastNode

/// Looks again and again for the oldest open Kafka transactions. It runs on each node, so a new leader has the alarms
/// at once.
package final class TransactionWatch: AdminHandler {
    private struct Entry {
        let name: ByteString
        let startIndex: UInt64
    }

    private static let maximumNamed = 10

    package unowned let context: AdminContext
    private var entries: [Entry] = []

    package init(_ context: AdminContext) {
        self.context = context
        scans.repeatWithPauses { [weak self] in self?.scan(then: $0) }
    }

    /// The oldest transactions of the last scan that are still open, oldest first.
    package var oldest: [Transaction] {
        entries.compactMap { entry in
            broker.transaction(named: entry.name).flatMap {
                $0.isOngoing && $0.startIndex == entry.startIndex ? $0 : nil
            }
        }
    }

    private func scan(then done: @escaping () -> Void) {
        var next: [Entry] = []
        scans.run(broker.ongoingTransactions) { [self] name in
            guard let found = broker.transaction(named: name), found.isOngoing else { return }
            let place = next.lowerBound { $0.startIndex <= found.startIndex }
            next.insert(Entry(name: name, startIndex: found.startIndex), at: place)
            if next.count > Self.maximumNamed { next.removeLast() }
        } then: { [self] in
            entries = next
            done()
        }
    }
}

extension AdminHandler {
    package func age(of transaction: Transaction) -> Duration {
        .milliseconds(max(hub.agreedMilliseconds - max(transaction.startedAt, 0), 0))
    }

    /// Alarms about old transactions that are idle or near their timeout. A busy one may just be long: Flink commits at
    /// each checkpoint.
    var transactionAlarms: [Alarm] {
        let limit = context.configuration.transactionAlarm
        return (context.transactionWatch?.oldest ?? []).compactMap { open in
            let age = age(of: open)
            let timeout = Duration.milliseconds(open.timeoutMilliseconds)
            guard age >= limit, let readers = readers(blockedBy: open) else { return nil }
            let isBusy = broker.isActive(open, since: hub.agreedMilliseconds - limit.wholeMilliseconds)
            guard !isBusy || age >= timeout / 4 * 3 else { return nil }
            let advice =
                isBusy
                ? "Let its producer commit sooner, or raise transaction.timeout.ms: the timeout discards its records."
                : "Find its producer with 'holdfast transaction list', and let it finish. Restarting the producer, or "
                    + "'holdfast transaction abort', discards the records, and Flink loses those of a checkpoint."
            return Alarm(
                code: .transactionBlocksReaders, subject: .init(kind: .transaction, name: open.name),
                text: "Transaction '\(open.name)' of \(open.owner) has been open for \(age.readable), and times out "
                    + "after \(timeout.readable). It is blocking \(readers).",
                advice: advice)
        }
    }

    /// Describes the first readers that wait for the transaction; nil if it has neither records nor offsets.
    private func readers(blockedBy transaction: Transaction) -> String? {
        let written = transaction.partitions.first { key in
            broker.partition(key)?.transactions.open.contains { $0.producer == transaction.producer.id } == true
        }
        if let topic = written.flatMap({ broker.name(ofTopic: $0.topic) }) {
            return "the consumers of topic '\(topic)' that read only committed records"
        }
        return transaction.groups.first { !$0.offsets.isEmpty }.map { "new consumers of group '\($0.group)'" }
    }

    /// Adds the age of the oldest open transaction, on the leader only.
    func addTransactionMetrics(to page: inout MetricsPage) {
        guard replica.isLeader else { return }
        page.gauge(
            "holdfast_oldest_open_transaction_seconds", "age of the oldest open Kafka transaction",
            context.transactionWatch?.oldest.first.map { age(of: $0).wholeSeconds } ?? 0)
    }
}

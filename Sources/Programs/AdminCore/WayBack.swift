import HoldfastBroker
import HoldfastBytes
import HoldfastQueues

/// The command that returns the failed messages in a queue to their consumers.
package enum WayBack {
    /// The broker has put the messages there, and knows where they belong.
    case redrive
    /// A framework has published them there. `to` is nil if many queues share this error queue.
    case move(to: ByteString?)

    /// Endings of the error queues of MassTransit, Spring Cloud Stream and others.
    private static let suffixes: [ByteString] = ["_error", "_skipped", ".error", "-error", ".dlq", "_dlq", "-dlq"]
    /// Spring's `RepublishMessageRecoverer` puts this before the routing key.
    private static let prefix: ByteString = "error."
    /// Error queues of NServiceBus and Rebus, and the usual name with Spring.
    private static let sharedNames: [ByteString] = ["error", "errors"]

    /// Nil if nothing suggests that the queue holds failed messages.
    package init?(from report: QueueReport, _ broker: Broker) {
        let queue = report.declaration
        let name = queue.name.name
        var sources = Self.suffixes.filter { name.reversed().starts(with: $0.reversed()) }.map {
            name.bytes.dropLast($0.count)
        }
        if name.hasPrefix(Self.prefix) { sources.append(name.bytes.dropFirst(Self.prefix.count)) }
        let source = sources.map { ByteString(Array($0)) }.first {
            broker.number(ofQueue: queue.name.sibling($0)) != nil
        }
        if report.collectsFailures || DeadLetterQueue.source(of: queue) != nil {
            self = .redrive
        } else if !sources.isEmpty || Self.sharedNames.contains(name) {
            self = .move(to: source)
        } else {
            return nil
        }
    }

    /// The queue to which `move` leads, if it is known.
    package var target: ByteString? { if case .move(let target) = self { target } else { nil } }

    package func command(for queue: QueueName) -> String {
        let name =
            (queue.name.shellWord ?? "QUEUE") + (queue.host == "/" ? "" : " --vhost \(queue.host.shellWord ?? "VHOST")")
        guard case .move = self else { return "holdfast queue redrive \(name)" }
        return "holdfast queue move \(name) --to "
            + (target.map { $0.shellWord ?? "TARGET" } ?? "TARGET --contains TEXT")
    }
}

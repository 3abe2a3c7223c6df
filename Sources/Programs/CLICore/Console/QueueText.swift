import HoldfastBytes
import HoldfastReports

/// Queues, exchanges and bindings as text for people, from the documents of the admin port.
enum QueueText {
    static func table(ofQueues queues: [Report<QueueFields>]) -> String {
        var columns: [Report<QueueFields>.Column] = [
            ("QUEUE", \.name), ("VHOST", \.vhost), ("READY", \.ready), ("UNACKED", \.unacked),
            ("CONSUMERS", \.consumers), ("IN/S", \.publishedPerSecond), ("OUT/S", \.deliveredPerSecond),
            ("REDELIVERED", \.redelivered), ("DEAD", \.deadLettered), ("DROPPED", \.dropped),
        ]
        if queues.contains(where: { $0.pending > 0 }) {
            columns.insert(("PENDING", \.pending), at: 4)
        }
        return TextTable(queues, columns, more: ["OLDEST", "STATE"]) {
            [age($0), MessageCountText.state(of: $0.counts)]
        }
        .text
    }

    /// One line for each of the queues that has an alarm.
    static func alarms(ofQueues queues: [Report<QueueFields>]) -> String {
        queues.compactMap { queue in queue.alarm.map { "ALARM \(queue.cell(\.name)): \($0.printable)\n" } }
            .joined()
    }

    /// Lines about the drops of all queues, from the member `queues` of `/status`.
    static func warnings(_ totals: Report<QueueTotalFields>) -> String {
        totals.dropped > 0 ? "messages dropped: \(totals.dropped.grouped)\(reasons(totals.drops))\n" : ""
    }

    static func table(ofExchanges exchanges: [Report<ExchangeFields>]) -> String {
        TextTable(exchanges, [("EXCHANGE", \.name), ("TYPE", \.type), ("BINDINGS", \.bindingCount)]).text
    }

    static func page(ofQueue queue: Report<QueueFields>) -> String {
        let dedup =
            queue.dedup.map {
                "\(Duration.milliseconds($0.windowMilliseconds).readable), \($0.duplicates.grouped) duplicates"
            } ?? "off"
        let statistics: [[String]] = [
            ["ready", queue.cell(\.ready)], ["unacked", queue.cell(\.unacked)],
            ["pending", queue.cell(\.pending)], ["spare", queue.cell(\.spare)],
            ["consumers", queue.cell(\.consumers)], ["oldest message", age(queue)],
            ["published", "\(queue.cell(\.published)) (\(queue.cell(\.publishedPerSecond))/s)"],
            ["delivered", "\(queue.cell(\.delivered)) (\(queue.cell(\.deliveredPerSecond))/s)"],
            ["acked", queue.cell(\.acked)], ["redelivered", queue.cell(\.redelivered)],
            ["dead letters", queue.cell(\.deadLettered)], ["dead letters pending", queue.cell(\.deadLettersPending)],
            ["dropped", queue.cell(\.dropped) + reasons(queue.drops)], ["Kafka topic", queue.cell(\.topic)],
            ["deduplication", dedup],
        ]
        let alarm = queue.alarm.map { "ALARM: \($0.printable)\n" } ?? ""
        let isCopy = queue.restoredCopy
        let copy = isCopy ? "This queue is a restored copy. It uses no dead-letter exchange.\n" : ""
        let head =
            title("queue", queue, queue.exclusive ? ", exclusive" : "") + MessageCountText.lines(of: queue.counts)
        let way = queue.ready > 0 ? queue.wayBack.map { "To send its messages back: \($0.printable)\n" } : nil
        return head + copy + alarm + (way ?? "") + "\n" + TextTable(rows: statistics).text
            + argumentsAndBindings(of: queue, effective: queue.effectiveArguments)
    }

    private static func reasons(_ drops: JSONValue?) -> String {
        guard case .object(let counts)? = drops, !counts.isEmpty else { return "" }
        return " ("
            + counts.map { "\($0.0.description.printable) \($0.1.int?.grouped ?? cell($0.1))" }.joined(separator: ", ")
            + ")"
    }

    static func page(ofExchange exchange: Report<ExchangeFields>) -> String {
        title("\(exchange.cell(\.type)) exchange", exchange, exchange.internal ? ", internal" : "")
            + argumentsAndBindings(of: exchange)
    }

    private static func title(_ kind: String, _ document: Report<some DeclarationFields>, _ property: String) -> String
    {
        let properties = (document.durable ? ", durable" : "") + (document.autoDelete ? ", auto-delete" : "") + property
        let policy = document.policy.map { ", policy '\($0.printable)'" } ?? ""
        return "\(kind) '\(document.cell(\.name))' in vhost '\(document.cell(\.vhost))'\(properties)\(policy)\n"
    }

    private static func argumentsAndBindings(of document: Report<some DeclarationFields>, effective: JSONValue = .null)
        -> String
    {
        var text = ""
        if case .object(let arguments) = effective {
            let own = document.arguments
            let rows = arguments.map { [cell(.name($0)), cell($1), own.member(named: $0) == $1 ? "queue" : "policy"] }
            text += "\n" + TextTable(rows: [["ARGUMENT", "VALUE", "FROM"]] + rows).text
        } else if case .object(let arguments) = document.arguments, !arguments.isEmpty {
            let rows = arguments.map { [cell(.name($0.0)), cell($0.1)] }
            text += "\n" + TextTable(rows: [["ARGUMENT", "VALUE"]] + rows).text
        }
        let bindings = document.bindings.map { binding -> [String] in
            let target =
                binding.queue == nil ? "exchange \(binding.cell(\.exchange))" : "queue \(binding.cell(\.queue))"
            let arguments = binding.arguments == .object([]) ? nil : binding.arguments
            return [binding.cell(\.source), target, binding.cell(\.key), cell(arguments)]
        }
        if bindings.isEmpty { return text }
        return text + "\n" + TextTable(rows: [["EXCHANGE", "BOUND TO", "KEY", "ARGUMENTS"]] + bindings).text
    }

    private static func age(_ queue: Report<QueueFields>) -> String {
        guard let milliseconds = queue.oldestMilliseconds else { return "-" }
        return Duration.milliseconds(milliseconds).readable
    }

    static func cell(_ value: JSONValue?) -> String {
        guard let value, value != .null else { return "-" }
        let text = value.text ?? value.encoded
        return text.isEmpty ? "\"\"" : text.printable
    }
}

import HoldfastBroker
import HoldfastBytes
import HoldfastQueues
import HoldfastRecords
import HoldfastReports

// Queues and exchanges as the admin port shows them.

/// Statistics that exist both for one queue and for the sum of all queues.
package protocol QueueStatistics {
    var ready: Int { get }
    var unacked: Int { get }
    var deadLettersPending: Int { get }
    var pending: Int { get }
    var spare: Int { get }
    var consumers: Int { get }
    var counters: QueueCounters { get }
    var losses: QueueLosses { get }
    var publishedPerSecond: Int { get }
    var deliveredPerSecond: Int { get }
    var oldestMilliseconds: Int64? { get }
}

extension QueueStatistics {
    package func statistics<Fields: QueueStatisticFields>() -> Report<Fields> {
        [
            \.ready: ready, \.unacked: unacked, \.deadLettersPending: deadLettersPending,
            \.pending: pending, \.spare: spare, \.consumers: consumers, \.publishedPerSecond: publishedPerSecond,
            \.deliveredPerSecond: deliveredPerSecond, \.published: counters.published, \.delivered: counters.delivered,
            \.acked: counters.acked, \.redelivered: counters.redelivered, \.deadLettered: losses.dead,
            \.dropped: losses.droppedCount, \.drops: losses.dropped.json, \.oldestMilliseconds: oldestMilliseconds,
        ]
    }
}

extension [DropReason: Int64] {
    package var json: JSONValue {
        .object(
            DropReason.allCases.compactMap { reason in self[reason].map { (ByteString(reason.rawValue), $0.jsonValue) }
            })
    }
}

extension QueueTotals: QueueStatistics {}

extension QueueReport: QueueStatistics {
    package var row: Report<QueueFields> { row(with: declaration.arguments) }

    private func row(with arguments: FieldTable) -> Report<QueueFields> {
        let name = declaration.name
        let topic: JSONValue = isExclusive ? .null : .name(name.topicName)
        let warning = alarm.map { "This queue \($0.text). \($0.advice)" }
        let head: Report<QueueFields> = [
            \.name: name.name, \.vhost: name.host, \.topic: topic, \.durable: declaration.isDurable,
            \.autoDelete: declaration.isAutoDelete, \.exclusive: isExclusive, \.arguments: arguments.json,
            \.policy: policy?.name, \.muted: isMuted, \.alarm: warning,
        ]
        return head + statistics()
    }

    /// Row for a list of queues. Like `row`, but with at most 32 arguments, and without table or array values.
    package var listing: Report<QueueFields> {
        var arguments = FieldTable()
        arguments.fields = declaration.arguments.fields.prefix(32).filter {
            $0.value.table == nil && $0.value.array == nil
        }
        return row(with: arguments)
    }
}

extension ExchangeDeclaration {
    package var row: Report<ExchangeFields> {
        [
            \.name: name.name, \.vhost: name.host, \.type: type.name, \.durable: isDurable, \.autoDelete: isAutoDelete,
            \.internal: isInternal, \.arguments: arguments.json,
        ]
    }
}

extension BindingRequest {
    package var json: JSONValue {
        let kind: Report<BindingFields>.AnyMember =
            target == .queue ? \BindingFields.Type.queue : \BindingFields.Type.exchange
        let row: Report<BindingFields> = [
            \.source: source.name, kind: destination, \.key: key, \.arguments: arguments.json,
        ]
        return row.jsonValue
    }
}

extension BindingPage {
    /// Returns a function that builds the report on any thread. A binding with an end that the caller may not see
    /// keeps only its row, so that paging works.
    package func report<Fields: DeclarationFields>(for caller: AdminCaller, as: Fields.Type)
        -> @Sendable () -> Report<Fields>
    {
        let shown = rows.map { row in
            if caller.sees(row.source), caller.sees(row.source.sibling(row.destination)) { return row }
            return BindingRequest(
                source: row.source.sibling("(hidden)"), target: row.target, destination: "(hidden)", key: "",
                arguments: [:])
        }
        return { [\.bindings: shown.page(\.json), \.bindingCount: total] }
    }
}

extension Collection {
    /// Builds rows for the leading elements until they total 1 MiB. One row with large arguments can take 24 KiB.
    package func page(_ row: (Element) -> JSONValue) -> [JSONValue] {
        var rows = [JSONValue]()
        var bytes = 0
        for element in self where bytes < 1 << 20 {
            rows.append(row(element))
            bytes += rows[rows.count - 1].encoded.utf8.count
        }
        return rows
    }
}

extension FieldTable {
    package var json: JSONValue { .object(fields.map { (ByteString($0.name.escaped), $0.value.json) }) }
}

extension FieldValue {
    package var json: JSONValue {
        switch self {
        case .bool(let flag): .bool(flag)
        case .int8, .uint8, .int16, .uint16, .int32, .uint32, .int64, .void: integer.map { .integer($0) } ?? .null
        case .float(let bits): Self.json(Double(Float(bitPattern: bits)))
        case .double(let bits): Self.json(Double(bitPattern: bits))
        case .decimal(let scale, let value): Self.json((0..<scale).reduce(Double(value)) { sum, _ in sum / 10 })
        case .text(let text), .bytes(let text): text.jsonValue
        case .timestamp(let seconds): .integer(Int64(clamping: seconds))
        case .array(let values): .array(values.map(\.json))
        case .table(let table): table.json
        }
    }

    /// Converts a number to JSON. Infinity and NaN become strings, because JSON has no such numbers.
    private static func json(_ number: Double) -> JSONValue { number.isFinite ? .double(number) : .string("\(number)") }
}

import HoldfastAMQPMessages
import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastQueues
import HoldfastRecords

extension Channel {
    /// Name of a consumer's argument, and of a delivery's header.
    private static let streamOffset: ByteString = "x-stream-offset"

    func streamStart(in arguments: FieldTable) throws(AMQPError) -> StreamStart? {
        guard let value = arguments.withTexts[Self.streamOffset] else { return nil }
        switch value {
        case .text("first"): return .offset(0)
        case .text("last"): return .last
        case .text("next"): return .offset(.max)
        case .timestamp(let seconds):
            return .offset(0, time: Int64(clamping: seconds).converted(from: .seconds, to: .milliseconds))
        default:
            if let offset = value.integer { return .offset(offset) }
            if let age = value.interval { return .age(milliseconds: age) }
            throw AMQPError(
                .preconditionFailed,
                "invalid arg 'x-stream-offset': expected first, last, next, an offset, a timestamp or an age like 7D")
        }
    }

    /// Reads a consumer's filter. Refuses all other kinds of filters, because the consumer would get every message.
    func streamFilter(in arguments: FieldTable) throws(AMQPError) -> StreamFilter? {
        func invalid(_ name: ByteString, _ expected: String) -> AMQPError {
            .unsupported("invalid arg '\(name)': expected \(expected)")
        }
        if let other = arguments.fields.first(where: { Self.isUnsupportedFilter($0.name) }) {
            throw invalid(other.name, "x-stream-filter, which is the only kind of filter")
        }
        guard let given = arguments.withTexts["x-stream-filter"] else { return nil }
        guard case .bool(let matchesUnfiltered) = arguments["x-stream-match-unfiltered"] ?? .bool(false) else {
            throw invalid("x-stream-match-unfiltered", "true or false")
        }
        let list = given.array ?? [given]
        let values = list.compactMap(\.text)
        guard values.count == list.count,
            let filter = StreamFilter(values: values, matchesUnfiltered: matchesUnfiltered)
        else {
            let limits = "1 to \(StreamFilter.maximumValues) texts with at most \(StreamFilter.maximumBytes) bytes"
            throw invalid("x-stream-filter", limits)
        }
        return filter
    }

    /// Whether an argument names a filter such as `x-stream-sql-filter` or `x-jms-selector`.
    private static func isUnsupportedFilter(_ name: ByteString) -> Bool {
        let words = name.lowercased().replacing("_", with: "-").replacing(":", with: "-").split(separator: "-")
        return name != "x-stream-filter" && name != "x-stream-filter-size-bytes"
            && words.contains { $0 == "filter" || $0 == "selector" || $0 == "sql" }
    }

    /// Properties of a stream's message, with its offset. A stream has no dead letters, so properties that exceed the
    /// client's frames are replaced by their size.
    func streamProperties(of delivery: Delivery) -> ByteSlice {
        let stored = delivery.message.properties
        let offset = delivery.receipt.offset
        let whole = Self.adding([Self.streamOffset: .int64(offset)], to: stored)
        if whole.count <= session.maximumPropertyBytes { return whole }
        var short = MessageProperties()
        short.headers = [Self.streamOffset: .int64(offset), "x-omitted-property-bytes": .int64(Int64(stored.count))]
        return short.encode()
    }
}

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

    /// Properties of a stream's message, with its offset. A stream has no dead letters, so properties that exceed the
    /// client's frames are replaced by their size.
    func streamProperties(of delivery: Delivery) -> ByteSlice {
        let (stored, offset) = (delivery.message.properties, delivery.receipt.offset)
        let whole = Self.adding(Self.streamOffset, offset, to: stored)
        if whole.count <= session.maximumPropertyBytes { return whole }
        var short = MessageProperties()
        short.headers = [Self.streamOffset: .int64(offset), "x-omitted-property-bytes": .int64(Int64(stored.count))]
        return short.encode()
    }
}

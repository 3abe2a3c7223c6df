import HoldfastBytes

/// Kinds of quotas. The log stores the raw values, so they never change.
package enum RateQuotaKind: UInt8, CaseIterable, Sendable {
    case producerByteRate = 1
    case consumerByteRate = 2
    case requestPercentage = 3
}

/// A new value for a quota; nil removes the quota. `bits` is the bit pattern of a `Double`, because the state machine
/// never calculates with floating-point numbers.
package struct RateQuotaChange: Hashable, Sendable {
    package let kind: RateQuotaKind
    package let bits: UInt64?

    package init(kind: RateQuotaKind, bits: UInt64?) {
        self.kind = kind
        self.bits = bits
    }
}

extension RateQuotaKind: BinaryCodable {}

extension RateQuotaChange: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(kind, bits) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        kind = try reader.read()
        bits = try reader.read()
    }
}

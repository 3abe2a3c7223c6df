import HoldfastKafkaWire
import HoldfastRecords

extension KafkaErrorCode {
    /// Damage that can happen on the network becomes `corruptMessage`, after which clients send the batch again.
    init(_ error: RecordError) {
        switch error {
        case .truncated, .badLength, .badChecksum: self = .corruptMessage
        case .unsupportedMagic: self = .unsupportedForMessageFormat
        case .unknownCodec: self = .unsupportedCompressionType
        case .badRecordCount, .tooManyRecords, .controlBatch, .badProducer, .trailing, .compressed, .malformedRecord,
            .recordOutOfRange:
            self = .invalidRecord
        }
    }
}

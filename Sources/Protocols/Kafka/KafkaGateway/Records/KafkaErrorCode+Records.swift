import HoldfastKafkaWire
import HoldfastRecords

extension KafkaErrorCode {
    /// Maps a record error to Kafka's code. Damage that the network can cause becomes `corruptMessage`, so that clients
    /// resend the batch.
    init(_ error: RecordError) {
        switch error {
        case .truncated, .badLength, .badChecksum: self = .corruptMessage
        case .unsupportedMagic: self = .unsupportedForMessageFormat
        case .unknownCodec: self = .unsupportedCompressionType
        case .badRecordCount, .tooManyRecords, .controlBatch, .badProducer, .trailing, .compressed, .malformedRecord,
            .recordOutOfRange, .importedWithProducer, .misplaced:
            self = .invalidRecord
        }
    }
}

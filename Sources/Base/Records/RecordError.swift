import HoldfastBytes

/// Reason why bytes are not a valid record batch, or not a valid record.
package enum RecordError: Error, Equatable, Sendable {
    case truncated(needed: Int, available: Int)
    case unsupportedMagic(Int8)
    /// The batch length is too small even for the header.
    case badLength(Int32)
    case badChecksum(stored: UInt32, computed: UInt32)
    /// The record count is not positive, or is not the last offset delta plus one.
    case badRecordCount(Int32, lastOffsetDelta: Int32)
    case tooManyRecords(recordCount: Int32, bodyBytes: Int)
    case unknownCodec(UInt8)
    /// Control batches (transaction markers) are written by brokers, never by clients.
    case controlBatch
    case badProducer(epoch: Int16, sequence: Int32)
    case importedWithProducer
    /// An imported batch begins before the end of its predecessor, or too far after the beginning of its append.
    case misplaced(baseOffset: Int64)
    case trailing(Int)
    case compressed(CompressionCodec)
    case malformedRecord(index: Int, DecodeError)
    case recordOutOfRange(index: Int)
}

extension RecordError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .truncated(let needed, let available): "record batch truncated: \(needed) bytes needed, \(available) found"
        case .unsupportedMagic(let magic): "message format \(magic) is not supported, only 2"
        case .badLength(let length): "impossible record batch length \(length)"
        case .badChecksum(let stored, let computed): "record batch checksum \(stored), computed \(computed)"
        case .badRecordCount(let count, let delta): "record count \(count) is not valid with last offset delta \(delta)"
        case .tooManyRecords(let count, let bytes): "\(count) records cannot fit in \(bytes) bytes"
        case .unknownCodec(let codec): "unknown compression codec \(codec)"
        case .controlBatch: "clients must not send control batches"
        case .badProducer(let epoch, let sequence): "producer epoch \(epoch) and sequence \(sequence) must both be >= 0"
        case .importedWithProducer: "an imported batch must have no producer and no transaction"
        case .misplaced(let offset): "the imported batch at offset \(offset) does not follow the previous one"
        case .trailing(let count): "\(count) unexpected bytes after the record batch"
        case .compressed(let codec): "records must be decompressed first (\(codec))"
        case .malformedRecord(let index, let reason): "record \(index) is malformed: \(reason)"
        case .recordOutOfRange(let index): "record \(index) has an offset or timestamp outside its batch"
        }
    }
}

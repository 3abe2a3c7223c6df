import HoldfastBytes
import HoldfastCompression
import HoldfastRecords

/// Converts Kafka's message formats 0 and 1 into record batches. Kafka has written format 2 by default since 0.11, but
/// never rewrites older segments, and serves them as they are.
///
/// A message is: offset (i64), size (i32), CRC-32 (u32), format (i8), attributes (i8), in format 1 a timestamp (i64),
/// key and value (i32 length, -1 for null). A compressed message is a *wrapper*, whose value has further messages.
package struct LegacyMessages {
    private struct Message {
        var record: Record
        let format: Int8
        var attributes: UInt8

        var usesLogAppendTime: Bool { attributes & UInt8(RecordBatch.logAppendTimeBit) != 0 }
    }

    private struct Damage: Error, CustomStringConvertible {
        let description: String
    }

    /// Position of the format's number, which is the same in a message and in a batch.
    private static let formatPosition = 16
    private static let batchBytes = 256 << 10

    private var writer: ByteWriter
    private var builder = RecordBatchBuilder()
    /// First and last message in `builder`; nil if it is empty.
    private var run: (first: Message, last: Message)?
    private var codec = CompressionCodec.none

    /// Returns `fetched` with batches in the place of its old messages, without the messages before `offset`. The
    /// result ends before a damaged message. Throws if that is the first one.
    package static func upgrade(_ fetched: ByteSlice, from offset: Int64) throws -> ByteSlice {
        if entries(of: fetched).allSatisfy({ $0[formatPosition] >= 2 }) { return fetched }
        var result = Self(writer: ByteWriter(capacity: fetched.count))
        for entry in entries(of: fetched) {
            if entry[formatPosition] >= 2 {
                try result.endBatch()
                result.writer.bytes(entry)
                continue
            }
            let found: (messages: [Message], codec: CompressionCodec)
            do { found = try unwrap(try message(entry)) } catch {
                if result.writer.count == 0, result.run == nil { throw error }
                break
            }
            for message in found.messages where message.record.offset >= offset { try result.add(message, found.codec) }
        }
        try result.endBatch()
        return result.writer.finish()
    }

    /// The complete messages and batches. Brokers cut the last one at the size limit.
    private static func entries(of bytes: ByteSlice) -> some Sequence<ByteSlice> {
        sequence(state: bytes) { rest in
            guard rest.count > formatPosition else { return nil }
            let length = max(Int(rest.int32(at: 8)) + RecordBatchHeader.lengthOverhead, formatPosition + 1)
            guard length <= rest.count else { return nil }
            defer { rest = rest.dropFirst(length) }
            return rest.slice(0, length)
        }
    }

    private static func message(_ entry: ByteSlice) throws -> Message {
        var reader = ByteReader(entry)
        func field() throws(DecodeError) -> ByteSlice? {
            let length = try reader.int32()
            return length < 0 ? nil : try reader.bytes(Int(length))
        }
        let offset = try reader.int64()
        try reader.skip(4)
        guard try reader.uint32() == Zlib.crc32(entry.dropFirst(formatPosition)), (0..<1 << 56).contains(offset) else {
            throw Damage(description: "a message in an old format has a wrong checksum or offset")
        }
        let format = try reader.int8()
        let attributes = try reader.uint8()
        let timestamp = format == 0 ? -1 : try reader.int64()
        let record = Record(offset: offset, timestamp: timestamp, key: try field(), value: try field(), headers: [])
        try reader.requireEnd()
        return Message(record: record, format: format, attributes: format == 0 ? attributes & 7 : attributes)
    }

    /// Returns the messages of a wrapper, or else the message itself.
    private static func unwrap(_ wrapper: Message) throws -> ([Message], CompressionCodec) {
        guard let codec = CompressionCodec(rawValue: wrapper.attributes & 7) else {
            throw RecordError.unknownCodec(wrapper.attributes & 7)
        }
        if codec == .none { return ([wrapper], codec) }
        let value = (wrapper.record.value ?? .empty).detached()
        // In format 0, Kafka computes the checksum of an LZ4 frame's header wrongly. This is the right one for the only
        // header that it writes.
        if codec == .lz4, wrapper.format == 0, value.count > 6, value[4] == 0x60, value[5] == 0x40 {
            value.patch(UInt8(0x82), at: 6)
        }
        let body = try Compression.decompress(value, codec, limit: FetchedRecords.maximumBodyBytes)
        var messages = try entries(of: body).map(message)
        guard let last = messages.last, messages.allSatisfy({ $0.attributes & 7 == 0 }) else {
            throw Damage(description: "a compressed message in an old format is empty or nested")
        }
        // In format 1, the offsets are relative, and the wrapper has the absolute offset of the last message.
        let base = wrapper.format == 0 ? 0 : max(wrapper.record.offset - last.record.offset, 0)
        for position in messages.indices {
            messages[position].record.offset += base
            messages[position].attributes = wrapper.attributes
            if wrapper.usesLogAppendTime { messages[position].record.timestamp = wrapper.record.timestamp }
        }
        return (messages, codec)
    }

    private mutating func add(_ message: Message, _ codec: CompressionCodec) throws {
        let record = message.record
        // A batch has consecutive offsets, and with log-append time only one timestamp.
        if let last = run?.last,
            record.offset != last.record.offset + 1 || message.attributes != last.attributes
                || message.usesLogAppendTime && record.timestamp != last.record.timestamp
                || builder.byteCount > Self.batchBytes
        {
            try endBatch()
        }
        if run == nil {
            builder = RecordBatchBuilder(attributes: message.usesLogAppendTime ? RecordBatch.logAppendTimeBit : 0)
            self.codec = codec
        }
        run = (run?.first ?? message, message)
        builder.append(key: record.key, value: record.value, timestamp: record.timestamp)
    }

    private mutating func endBatch() throws {
        guard let first = run.take()?.first else { return }
        let plain = builder.finish()
        let header = try RecordBatchHeader(plain)
        let batch = RecordBatch.changing(
            plain, body: try Compression.compress(plain.dropFirst(RecordBatchHeader.size), codec), codec,
            recordCount: header.recordCount, maxTimestamp: header.maxTimestamp)
        RecordBatch.assign(baseOffset: first.record.offset, in: batch)
        writer.bytes(batch)
    }
}

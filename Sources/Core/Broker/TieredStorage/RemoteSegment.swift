import HoldfastBytes
import HoldfastRecords

/// Identity of a remote segment, from which the name of its object follows. No two segments have the same.
package struct RemoteSegmentID: Hashable, Sendable {
    package let timeline: TimelineID
    package let writer: WriterID
    /// Number of the remote segment among those of its writer. A writer logs its segments in ascending order.
    package let counter: UInt64

    package init(timeline: TimelineID, writer: WriterID, counter: UInt64) {
        self.timeline = timeline
        self.writer = writer
        self.counter = counter
    }
}

/// A *remote segment*: an object in the bucket with old batches of one partition (KIP-405). It is their only copy.
///
/// The object has the batches as consumers get them, and then a `RemoteSegmentIndex`. A `RemoteSegmentBuilder` makes
/// both.
package struct RemoteSegment: Hashable, Sendable {
    package let id: RemoteSegmentID
    /// The remote segment covers the offsets `baseOffset ..< endOffset`, at least one. Its first batch may begin
    /// earlier.
    package let baseOffset: Int64
    package let endOffset: Int64
    package let maxTimestamp: Int64
    /// All records were first stored in this log entry or an earlier one. Retention measures their age from it.
    package internal(set) var storedIndex: UInt64
    let batchLength: UInt32
    let indexLength: UInt32
    /// The checksum at the end of the index. It tells the remote segment from any other object.
    let indexChecksum: UInt32

    /// Size of the batches in bytes. It is also the position of the index in the object.
    package var byteCount: Int { Int(batchLength) }
    package var indexByteCount: Int { Int(indexLength) }
    package var objectByteCount: Int { byteCount + indexByteCount }
}

/// A remote segment that no partition has any more. A restore at an earlier entry still needs it.
package struct RetiredRemoteSegment: Equatable, Sendable {
    package let id: RemoteSegmentID
    /// Index of the entry that has deleted the remote segment's last record.
    package let entry: UInt64
}

extension RemoteSegmentID: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(timeline.rawValue, self.writer, counter) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        timeline = TimelineID(try reader.read())
        writer = try reader.read()
        counter = try reader.read()
    }
}

extension RemoteSegment: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(id, baseOffset, endOffset, maxTimestamp, storedIndex, batchLength, indexLength, indexChecksum)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        id = try reader.read()
        baseOffset = try reader.nonNegative()
        endOffset = try reader.read()
        maxTimestamp = try reader.read()
        storedIndex = try reader.read()
        batchLength = try reader.read()
        indexLength = try reader.read()
        indexChecksum = try reader.read()
        if endOffset <= baseOffset { throw .badValue("end offset of a remote segment", endOffset) }
        if batchLength < RecordBatchHeader.size { throw .badValue("size of a remote segment", Int64(batchLength)) }
        if indexLength < RemoteSegmentIndex.minimumSize {
            throw .badValue("size of a remote segment's index", Int64(indexLength))
        }
    }
}

extension RetiredRemoteSegment: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(id, entry) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        id = try reader.read()
        entry = try reader.read()
    }
}

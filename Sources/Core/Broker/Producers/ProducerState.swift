import HoldfastBytes

/// State of an idempotent producer in one partition (KIP-98). It has a fixed size, so that changes allocate no memory.
package struct ProducerState: Sendable {
    /// Number of batches to remember. Clients have at most five batches in flight, so they retry only the last five.
    package static let windowSize = 5

    struct Batch: Hashable, Sendable {
        var baseOffset: Int64
        /// The leader's timestamp for the batch; -1 if the records keep their producer's timestamps.
        var appendTime: Int64
        var firstSequence: Int32
        var recordCount: Int32

        static let none = Batch(baseOffset: 0, appendTime: 0, firstSequence: 0, recordCount: 0)

        package var lastSequence: Int32 { Sequence.advance(firstSequence, by: recordCount - 1) }
    }

    package let id: Int64
    package internal(set) var epoch: Int16
    /// Time of the last batch by the log's clock, in milliseconds since 1970.
    package internal(set) var lastTimestamp: Int64
    /// Log index of the entry with the last batch.
    private(set) var lastIndex: UInt64
    /// Sequence from which all records of this epoch are known to be stored. It is above 0 if the partition has not
    /// seen the epoch's first batches. It becomes 0 when the sequences wrap around after `Int32.max`.
    var firstStored: Int32
    private(set) var count: Int
    private var window: InlineArray<5, Batch>

    /// Creates the state of a producer that the partition does not know. `batch` is its first batch.
    init(id: Int64, epoch: Int16, batch: Batch, index: UInt64, at timestamp: Int64) {
        self.id = id
        self.epoch = epoch
        lastTimestamp = timestamp
        lastIndex = index
        firstStored = batch.firstSequence
        count = 0
        window = InlineArray(repeating: .none)
        append(batch, epoch: epoch, index: index, at: timestamp)
    }

    /// The cached batch at `position`; 0 is the oldest.
    func batch(_ position: Int) -> Batch { window[position] }

    package var lastSequence: Int32 { window[count - 1].lastSequence }
    package var nextSequence: Int32 { Sequence.advance(lastSequence, by: 1) }

    mutating func append(_ batch: Batch, epoch newEpoch: Int16, index: UInt64, at timestamp: Int64) {
        if newEpoch != epoch {
            epoch = newEpoch
            firstStored = batch.firstSequence
            count = 0
        }
        if batch.firstSequence == 0 || batch.lastSequence < batch.firstSequence { firstStored = 0 }
        if count == Self.windowSize {
            for position in 1..<Self.windowSize { window[position - 1] = window[position] }
            count -= 1
        }
        window[count] = batch
        count += 1
        lastTimestamp = timestamp
        lastIndex = index
    }
}

extension ProducerState: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(id, epoch, lastTimestamp, lastIndex, firstStored, UInt8(count))
        for position in 0..<count { writer.write(batch(position)) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let id: Int64 = try reader.read()
        let epoch: Int16 = try reader.read()
        let timestamp: Int64 = try reader.read()
        let index: UInt64 = try reader.read()
        let firstStored: Int32 = try reader.read()
        let count = try reader.uint8()
        if count < 1 || count > Self.windowSize { throw .badValue("producer window", Int64(count)) }
        self.init(id: id, epoch: epoch, batch: try reader.read(), index: index, at: timestamp)
        for _ in 1..<count { append(try reader.read(), epoch: epoch, index: index, at: timestamp) }
        self.firstStored = firstStored
    }
}

extension ProducerState.Batch: BinaryCodable {
    func encode(into writer: inout ByteWriter) { writer.write(baseOffset, appendTime, firstSequence, recordCount) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        baseOffset = try reader.read()
        appendTime = try reader.read()
        firstSequence = try reader.read()
        recordCount = try reader.read()
        if firstSequence < 0 { throw .badValue("first sequence", Int64(firstSequence)) }
        if recordCount < 1 { throw .badValue("record count", Int64(recordCount)) }
    }
}

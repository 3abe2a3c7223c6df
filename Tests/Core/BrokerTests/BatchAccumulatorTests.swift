import HoldfastBytes
import HoldfastTestSupport
import Testing

@testable import HoldfastBroker

struct BatchAccumulatorTests {
    /// Makes one entry of batches with these sizes, and returns its pieces.
    private func entry(of sizes: [Int], in accumulator: inout BatchAccumulator) -> [ByteSlice] {
        var expected = ByteWriter()
        for (number, size) in sizes.enumerated() {
            let batch = ByteSlice([UInt8](repeating: UInt8(truncatingIfNeeded: number), count: size))
            let item = ProduceItem(
                key: PartitionKey(queue: 1), baseOffset: Int64(number), recordCount: 1, position: 0,
                length: UInt32(size), maxTimestamp: 0, producerId: -1, producerEpoch: -1, baseSequence: -1, flags: 0)
            _ = accumulator.append(item, batch)
            expected.bytes(batch)
        }
        var rows: [ProduceItem] = []
        var position = 0
        var pieces: [ByteSlice] = []
        accumulator.drain(into: &rows, position: &position, &pieces)
        let isIntact = ByteSlice.joined(pieces) == expected.finish()
        #expect(isIntact && position == sizes.reduce(0, +))
        return pieces
    }

    @Test func smallBatchesBetweenLargeOnesReserveLittleMemory() {
        var accumulator = BatchAccumulator()
        let sizes = (0..<100).map { $0 % 2 == 0 ? BatchAccumulator.copyThresholdBytes : 70 }
        for _ in 0..<3 {
            let unused = entry(of: sizes, in: &accumulator).reduce(0) { $0 + $1.storage.capacity - $1.count }
            #expect(unused <= 50 * 70)
        }
    }

    @Test func anEntryLikeThePreviousOneNeedsOneBuffer() {
        var accumulator = BatchAccumulator()
        let sizes = [Int](repeating: 1_000, count: 40)
        #expect(entry(of: sizes, in: &accumulator).count == 6)
        #expect(entry(of: sizes, in: &accumulator).map(\.storage.capacity) == [40_000])
    }
}

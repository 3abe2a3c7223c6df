import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastTestCluster
import HoldfastTestSupport
import Testing

@testable import HoldfastNode
@testable import HoldfastReplication
@testable import HoldfastTestRigs

/// A reader pays for its own batches, in disk reads and in memory, and not for the others in their log entry.
@Suite struct ReadCostTests {
    private let cluster: SimulatedCluster
    private let replica: Replica
    /// Two small batches, beside a large one of another topic. They are only on disk.
    private let range: StoredRange

    init() throws {
        var settings = NodeSettings()
        settings.log.segmentBytes = 64 << 10
        settings.cacheBytes = 1
        cluster = try SimulatedCluster(count: 1, seed: 3, settings: settings)
        _ = try Writer(cluster)
        let neighbour = try Writer(cluster, topic: "other")
        replica = try #require(cluster.leader?.node?.replica)
        let key = PartitionKey(topic: 0, partition: 0)
        for value in ["a", "b"] { _ = replica.leader?.admit(.batch([value], timestamp: 1_700_000_000_000), to: key) }
        try neighbour.produce([String(repeating: "x", count: 20_000), "last"])
        range = try #require(replica.reader.locateInMemory(key, at: 0))
        try #require(range.nextOffset == 2 && !replica.reader.isInMemory(range))
    }

    private var disk: SimulatedDisk { cluster.member(1).disk }

    private func read() -> ByteSlice? {
        var bytes: ByteSlice?
        replica.reader.read(range) { bytes = $0 }
        cluster.settle()
        return bytes
    }

    private func open() -> [StoredBytes]? {
        var pieces: [StoredBytes]?
        replica.reader.open([range]) { pieces = $0.pieces(of: 0..<1) }
        cluster.settle()
        return pieces
    }

    @Test func onlyTheRangeIsReadAndKept() {
        let before = disk.readByteCount
        #expect(read()?.storage.capacity == range.length)
        #expect(open()?.map(\.length) == [range.length])
        #expect(disk.readByteCount - before == 2 * range.length)
    }

    @Test func everyByteOfARangeIsChecked() throws {
        let bytes = try #require(read()).array
        #expect(range.matches(ByteSlice(bytes)))
        for position in bytes.indices {
            var damaged = bytes
            damaged[position] ^= 1 << (position % 8)
            #expect(!range.matches(ByteSlice(damaged)), "byte \(position)")
            #expect(!range.matches(ByteSlice(bytes[..<position])))
        }
        let half = bytes.count / 2
        #expect(!range.matches(ByteSlice(Array(bytes[half...] + bytes[..<half]))))
    }

    /// The positions are in the base offset, the leader epoch and the record.
    @Test(arguments: [7, 15, 65], [false, true])
    func aDamagedRangeIsNotServedButReported(position: Int, isSentFromFile: Bool) throws {
        let entry = try #require(replica.log.location(of: range.index))
        let name = try #require(try disk.list("group-0").first { $0.name.hasSuffix(".log") }).name
        disk.damage("group-0/" + name) { $0[Int(entry.payloadOffset) + range.position + position] ^= 2 }
        #expect(isSentFromFile ? open() == nil : read() == nil)
        #expect(replica.metrics.damagedEntries == 1)
    }

    @Test(arguments: [1, 8]) func aResponseSharesOnlyABufferThatItMostlyNeeds(count: Int) throws {
        let buffer = ByteSlice([UInt8](repeating: 0, count: range.position + 10 * range.length))
        let ranges = (0..<count).map { number in
            var next = range
            next.position += number * range.length
            return next
        }
        let read = StoredRead(ranges)
        for range in ranges { read.append([buffer], of: range) }
        read.copySparsePieces()
        guard case .memory(let piece)? = read.pieces(of: 0..<count)?.first else { throw TestError("no piece") }
        #expect(piece.storage.capacity == (count == 1 ? range.length : buffer.count))
    }
}

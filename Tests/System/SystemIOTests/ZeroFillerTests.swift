import HoldfastBytes
import HoldfastCSystem
import HoldfastPorts
import Testing

@testable import HoldfastSystemIO

/// Zeros written ahead of the log's end, as reported by the file system.
@Suite(.enabled(if: tellsWhatWasWritten(), "the file system does not tell which blocks were written"))
struct FillAheadTests {
    private static let page: UInt64 = 4096
    private static let size: UInt64 = 4 << 20
    private let directory = TemporaryDirectory()
    private let disk: SystemDisk
    private let file: DiskFile
    private let open: OpenFile
    private static let chunkSize: UInt64 = 1 << 20
    private var ahead = ZeroFiller()
    private var now = Instant(sinceStart: .nanoseconds(1 << 40))

    init() throws {
        disk = try SystemDisk(root: directory.path + "/d")
        file = try disk.open("segment", .createNew)
        open = try disk.openFile(file, "test")
        try disk.preallocate(file, size: Self.size)
        ahead.chunkPages = (Self.chunkSize / Self.page)...(Self.chunkSize / Self.page)
    }

    /// Appends `count` pieces of `pages` pages each, one every `microseconds`. Returns the new end of the log.
    private mutating func append(
        _ count: Int, pages: Int, at start: UInt64, every microseconds: UInt64
    ) throws -> UInt64 {
        var end = start
        for _ in 0..<count {
            let piece = ByteSlice([UInt8](repeating: 7, count: pages * Int(Self.page)))
            let next = end + UInt64(piece.count)
            try open.write(offset: end, [piece])
            now += .microseconds(microseconds)
            try ahead.onWrite(from: end, to: next, of: file, open, at: now)
            try open.flush()
            end = next
        }
        return end
    }

    private func firstUnwritten(from offset: UInt64) -> UInt64 {
        var position = offset
        var end: UInt64 = 0
        while position < Self.size, holdfast_is_written(open.descriptor, position, Self.size - position, &end) == 1 {
            position = end
        }
        return position
    }

    @Test mutating func slowAppendsFindWrittenBlocks() throws {
        let end = try append(1, pages: 1, at: 0, every: 1000)
        #expect(firstUnwritten(from: 0) == end + Self.chunkSize)
        // The next zeros are written only when these are used up.
        let last = try append(Int(Self.chunkSize / Self.page) - 1, pages: 1, at: end, every: 1000)
        #expect(firstUnwritten(from: 0) == end + Self.chunkSize)
        let behind = try append(1, pages: 1, at: last, every: 1000)
        #expect(firstUnwritten(from: 0) == behind + Self.chunkSize)
    }

    @Test mutating func anAppendWaitsForFewZerosAndTheirNumberVaries() throws {
        ahead = ZeroFiller()
        var end: UInt64 = 0
        var sizes: Set<UInt64> = []
        for _ in 0..<12 {
            let appended = try append(1, pages: 1, at: end, every: 1_000_000)
            end = firstUnwritten(from: 0)
            sizes.insert(end - appended)
        }
        #expect(sizes.count > 1 && sizes.allSatisfy { (1...256 << 10).contains($0) })
    }

    @Test mutating func aLogThatGrowsFastIsWrittenOnce() throws {
        let first = try append(1, pages: 1, at: 0, every: 1000) + Self.chunkSize
        let end = try append(300, pages: 2, at: Self.page, every: 100)
        #expect(end > first && firstUnwritten(from: 0) == end)
    }

    @Test mutating func largeAppendsAreWrittenOnce() throws {
        let end = try append(40, pages: Int(ZeroFiller.maximumAppendSize / Self.page) + 1, at: 0, every: 1_000_000)
        #expect(firstUnwritten(from: 0) == end)
    }

    /// Reading brings blocks into the page cache, but does not make them written.
    @Test mutating func blocksThatWereOnlyReadAreFilled() throws {
        _ = try disk.read(file, offset: 0, count: Int(Self.size))
        let end = try append(1, pages: 1, at: 0, every: 1000)
        #expect(firstUnwritten(from: 0) == end + Self.chunkSize)
    }

    @Test(arguments: [false, true]) mutating func writtenBlocksAreNotFilled(isSynced: Bool) throws {
        let kept = ByteSlice([UInt8](repeating: 9, count: Int(Self.page)))
        let place = Self.page * 20
        try disk.write(file, offset: place, [kept])
        if isSynced { try disk.sync(file) }
        _ = try append(2, pages: 1, at: 0, every: 1000)
        #expect(try disk.read(file, offset: place, count: kept.count) == kept)
        #expect(firstUnwritten(from: 0) == place + Self.page)
    }

    @Test mutating func fillingDoesNotExtendTheFile() throws {
        _ = try append(1, pages: 1, at: Self.size - Self.page * 2, every: 1000)
        #expect(try disk.size(file) == Self.size)
        let end = try append(4, pages: 1, at: Self.size - Self.page, every: 1000)
        #expect(try disk.size(file) == end)
    }
}

private func tellsWhatWasWritten() -> Bool {
    do {
        let directory = TemporaryDirectory()
        let disk = try SystemDisk(root: directory.path + "/d")
        let open = try disk.openFile(try disk.open("f", .createNew), "test")
        var end: UInt64 = 0
        return holdfast_is_written(open.descriptor, 0, 4096, &end) >= 0
    } catch {
        return false
    }
}

import Glibc
import HoldfastBytes
import HoldfastCSystem
import HoldfastPorts
import HoldfastTestSupport
import HoldfastTestTiers
import Synchronization
import Testing

@testable import HoldfastSystemIO

@Suite struct SystemDiskTests {
    private let directory = TemporaryDirectory()

    private func disk() throws -> SystemDisk { try SystemDisk(root: directory.path + "/data") }

    @Test func aMissingDirectoryIsMadeOnlyWhenAsked() throws {
        let root = directory.path + "/data"
        let missing = #expect(throws: DiskError.self) { try SystemDisk(root: root, creating: false) }
        #expect(missing?.errno == ENOENT && missing?.path == root)
        #expect(access(root, F_OK) == -1)
        #expect(try SystemDisk(root: root, exclusive: false).list("").isEmpty)
        #expect(try SystemDisk(root: root, creating: false).list("").isEmpty)
    }

    @Test func writesAndReadsPieces() throws {
        let disk = try disk()
        let file = try disk.open("a", .createNew)
        let pieces = (0..<3000).map { ByteSlice(randomBytes($0 % 7, seed: UInt64($0))) }
        let all = pieces.flatMap(\.array)
        try disk.write(file, offset: 100, pieces)
        #expect(try disk.size(file) == UInt64(100 + all.count))
        #expect(try disk.read(file, offset: 100, count: all.count).array == all)
        #expect(try disk.read(file, offset: 0, count: 100).array == [UInt8](repeating: 0, count: 100))
        #expect(try disk.read(file, offset: UInt64(99 + all.count), count: 50).array == [all[all.count - 1]])
        #expect(try disk.read(file, offset: 1 << 40, count: 50).isEmpty)
        try disk.write(file, offset: 0, [])
        try disk.write(file, offset: 0, [.empty])
        #expect(try disk.size(file) == UInt64(100 + all.count))
        try disk.sync(file)
    }

    @Test func preallocationKeepsWhatIsWrittenAndWritesNothing() throws {
        let disk = try disk()
        let file = try disk.open("segment", .createNew)
        let written = randomBytes(5000, seed: 5)
        try disk.write(file, offset: 2_000_000, [ByteSlice(written)])
        let size: UInt64 = 5 << 20
        try disk.preallocate(file, size: size)
        #expect(try disk.size(file) == size)
        // Ask before reading: pages in memory count as written.
        #expect(holdfast_seek_hole(try disk.openFile(file, "test").descriptor, 0) == 0)
        #expect(try disk.read(file, offset: 2_000_000, count: 5000).array == written)
        let before = try disk.read(file, offset: 0, count: 2_000_000)
        #expect(before.withUnsafeBytes { $0.allSatisfy { $0 == 0 } })
        // A file that is large enough stays unchanged.
        try disk.preallocate(file, size: 1000)
        #expect(try disk.size(file) == size)
    }

    @Test func directoriesAreListedByName() throws {
        let disk = try disk()
        try disk.createDirectory("groups")
        try disk.createDirectory("groups")
        try disk.createDirectory("groups/b")
        let file = try disk.open("groups/c", .createNew)
        try disk.write(file, offset: 0, [ByteSlice([1, 2, 3])])
        disk.close(try disk.open("groups/a", .createNew))
        try disk.syncDirectory("groups")
        #expect(
            try disk.list("groups") == [
                DirectoryEntry(name: "a", size: 0, isDirectory: false),
                DirectoryEntry(name: "b", size: 0, isDirectory: true),
                DirectoryEntry(name: "c", size: 3, isDirectory: false),
            ])
        try disk.rename("groups/c", to: "groups/a")
        try disk.remove("groups/b")
        #expect(try disk.list("groups") == [DirectoryEntry(name: "a", size: 3, isDirectory: false)])
        #expect(try disk.list("") == [DirectoryEntry(name: "groups", size: 0, isDirectory: true)])
        try disk.syncDirectory(".")
        let space = try disk.space()
        #expect(space.free > 0 && space.free <= space.total)
    }

    @Test func failuresNamePathAndReason() throws {
        let disk = try disk()
        let missing = #expect(throws: DiskError.self) { try disk.open("nowhere", .readWrite) }
        #expect(missing?.errno == ENOENT)
        #expect(missing?.description == "open of nowhere failed: No such file or directory (errno 2)")
        let file = try disk.open("x", .createNew)
        let exists = #expect(throws: DiskError.self) { try disk.open("x", .createNew) }
        #expect(exists?.errno == EEXIST)
        let isFile = #expect(throws: DiskError.self) { try disk.createDirectory("x") }
        #expect(isFile?.errno == EEXIST)
        let overflow = #expect(throws: DiskError.self) {
            try disk.write(file, offset: .max, [ByteSlice([1])])
        }
        #expect(overflow?.errno == EINVAL)
        #expect(throws: DiskError.self) { try disk.read(file, offset: .max - 3, count: 10) }
        #expect(throws: DiskError.self) { try disk.list("none") }
        #expect(throws: DiskError.self) { try disk.remove("none") }
        #expect(throws: DiskError.self) { try disk.rename("none", to: "b") }
        #expect(throws: DiskError.self) { try disk.syncDirectory("none") }
        disk.close(file)
        let closed = #expect(throws: DiskError.self) { try disk.size(file) }
        #expect(closed?.errno == EBADF)
    }

    @Test func aFullDeviceIsAFailure() throws {
        let disk = try SystemDisk(root: "/dev", exclusive: false)
        let file = try disk.open("full", .readWrite)
        let failure = #expect(throws: DiskError.self) { try disk.write(file, offset: 0, [ByteSlice([1])]) }
        #expect(failure?.errno == ENOSPC)
    }

    @Test func aClosedFileNumberIsNeverReused() throws {
        let disk = try disk()
        let first = try disk.open("a", .createNew)
        disk.close(first)
        let second = try disk.open("b", .createNew)
        #expect(first != second)
        #expect(throws: DiskError.self) { try disk.write(first, offset: 0, [ByteSlice([1])]) }
        #expect(try disk.size(second) == 0)
    }

    @Test func oneDirectoryHasOneUser() throws {
        let path = directory.path + "/locked"
        var first: SystemDisk? = try SystemDisk(root: path)
        let failure = #expect(throws: DiskError.self) { try SystemDisk(root: path) }
        #expect(failure?.description.contains("another process is using it") == true)
        #expect(failure?.description.contains(path) == true)
        // Reading without the lock is allowed, for `verify`.
        #expect(try SystemDisk(root: path, exclusive: false).list("") == [])
        #expect(try first?.list("") == [])
        first = nil
        // When a parallel test starts a process, that process briefly has a copy of the lock's descriptor.
        #expect(
            waitUntil {
                do { return try SystemDisk(root: path).list("") == [] } catch { return false }
            })
    }

    @Test func aMissingParentIsNamed() {
        let failure = #expect(throws: DiskError.self) { try SystemDisk(root: directory.path + "/no/such") }
        #expect(failure?.path == directory.path + "/no/such")
    }

    /// Creates more segments than keep a descriptor. Each has its number in all bytes.
    private func makeSegments(on disk: SystemDisk) throws -> [DiskFile] {
        try (10..<UInt8(34)).map { number in
            let file = try disk.open("\(number).log", .createNew)
            try disk.write(file, offset: 0, [ByteSlice([UInt8](repeating: number, count: 5_000))])
            try disk.sync(file)
            return file
        }
    }

    @Test func descriptorsDoNotGrowWithTheLog() throws {
        let disk = try disk()
        let unsynced = try disk.open("00.log", .createNew)
        try disk.write(unsynced, offset: 0, [ByteSlice([1])])
        for (number, file) in zip(UInt8(10)..., try makeSegments(on: disk)) {
            #expect(try disk.read(file, offset: 4_999, count: 9).array == [number])
            #expect(disk.table.withLock { $0.files.count } <= SystemDisk.maximumOpenSegments + 2)
        }
        #expect(disk.table.withLock { $0.files[unsynced.id] } != nil)
    }

    @Test func aParkedSegmentIsRewrittenAfterItWasDeletedOrReplaced() throws {
        let disk = try disk()
        let files = try makeSegments(on: disk)
        try #require(rename(disk.absolute("10.log"), disk.absolute("11.log")) == 0)
        #expect(try disk.read(files[1], offset: 4_999, count: 9).array == [11])
        #expect(disk.renumber(files[1]) == nil)
        var rewritten: [String] = []
        try disk.rewriteMissingFiles(&rewritten)
        #expect(rewritten == ["10.log", "11.log"] && disk.missingFiles().isEmpty)
        try disk.write(files[1], offset: 5_000, [ByteSlice([11])])
        #expect(try disk.startRead("10.log", count: 9_000)().array == [UInt8](repeating: 10, count: 5_000))
        #expect(try disk.startRead("11.log", count: 9_000)().array == [UInt8](repeating: 11, count: 5_001))
    }

    /// This test forbids new descriptors, so it gets a process of its own.
    @Test(.slow) func aParkedSegmentIsReadWithoutAFreeDescriptor() async {
        await #expect(processExitsWith: .success) { try SystemDiskTests().readWithoutDescriptors() }
    }

    private func readWithoutDescriptors() throws {
        let disk = try disk()
        let file = try makeSegments(on: disk)[0]
        try #require(disk.table.withLock { $0.parked[file.id] } != nil)
        let resource = Int32(RLIMIT_NOFILE.rawValue)
        var old = rlimit()
        try #require(getrlimit(resource, &old) == 0)
        var none = rlimit(rlim_cur: 0, rlim_max: old.rlim_max)
        try #require(setrlimit(resource, &none) == 0)
        defer { setrlimit(resource, &old) }
        try #require(try disk.read(file, offset: 0, count: 5_000).array == [UInt8](repeating: 10, count: 5_000))
    }

    @Test func aParkedSegmentIsRecycledUnlessItWasSent() throws {
        let disk = try disk()
        let sent = try disk.open("00.log", .createNew)
        try disk.preallocate(sent, size: 4_096)
        _ = try disk.openForSending(sent)
        let files = try makeSegments(on: disk)
        #expect(disk.renumber(sent) == nil)
        #expect(try disk.size(sent) == 4_096 && disk.renumber(sent) == nil)
        let spare = try #require(disk.renumber(files[0]))
        try disk.rename("10.log", to: "spare")
        try disk.write(spare, offset: 0, [ByteSlice([1])])
        #expect(try disk.read(spare, offset: 0, count: 2).array == [1, 10])
        #expect(throws: DiskError.self) { try disk.size(files[0]) }
    }
}

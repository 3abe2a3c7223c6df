import Glibc
import HoldfastBytes
import HoldfastPorts
import Synchronization
import Testing

@testable import HoldfastSystemIO

@Suite(.timeLimit(.minutes(60))) struct SystemDraftDiskTests {
    /// Records the calls. The sync of the directory "slow" waits for `release`, and that of "bad" fails.
    private final class Recorder: DraftDisk {
        let base: any Disk
        let calls = Mutex<[String]>([])
        let entered = BinarySemaphore()
        let release = BinarySemaphore()

        init(_ base: any Disk) { self.base = base }

        func note(_ call: String) { calls.withLock { $0.append(call) } }
        func sync(_ file: DiskFile) { note("sync \(file.id)") }
        func close(_ file: DiskFile) { note("close \(file.id)") }
        func finish() {}

        func syncDirectory(_ path: String) throws(DiskError) {
            if path == "bad" { throw diskFailure("fsync", path, EIO) }
            if path == "slow" {
                entered.signal()
                release.wait()
            }
            note(path)
        }
    }

    private let directory = TemporaryDirectory()
    private let recorder: Recorder
    private var calls: [String] { recorder.calls.withLock { $0 } }

    init() throws { recorder = Recorder(try SystemDisk(root: directory.path + "/data")) }

    @Test func theCallerGoesOnAndOneSyncServesThoseThatWaitWithIt() throws {
        let draft = try SystemDraftDisk(recorder, limit: 8)
        try draft.syncDirectory("slow")
        recorder.entered.wait()
        for id: Int64 in [1, 2, 1] { try draft.sync(DiskFile(id: id)) }
        draft.close(DiskFile(id: 1))
        #expect(calls.isEmpty)
        recorder.release.signal()
        try draft.finish()
        #expect(calls == ["slow", "sync 1", "sync 2", "close 1"])
    }

    @Test func aSyncThatHasBegunServesNoLaterOne() throws {
        let draft = try SystemDraftDisk(recorder, limit: 8)
        for _ in 0..<2 {
            try draft.syncDirectory("slow")
            recorder.entered.wait()
            recorder.release.signal()
        }
        try draft.finish()
        #expect(calls == ["slow", "slow"])
    }

    @Test func noMoreCallsWaitThanTheLimit() throws {
        let draft = try SystemDraftDisk(recorder, limit: 2)
        for id in 1...1000 {
            draft.close(DiskFile(id: Int64(id)))
            try #require(calls.count >= id - 2)
        }
        try draft.finish()
        #expect(calls.count == 1000)
    }

    @Test func aFileIsReadAheadAndRemovedAtOnce() throws {
        let draft = try SystemDraftDisk(recorder.base, limit: 8)
        let file = try draft.open("a", .createNew)
        try draft.write(file, offset: 0, [ByteSlice([1, 2, 3])])
        draft.close(file)
        let (head, whole) = (draft.startRead("a", count: 2), draft.startRead("a", count: .max))
        try draft.finish()
        try draft.remove("a")
        #expect(try draft.list("").isEmpty)
        #expect(try head().array == [1, 2] && whole().array == [1, 2, 3])
        #expect(#expect(throws: DiskError.self) { try draft.startRead("a", count: 1)() }?.isMissing == true)
        #expect(#expect(throws: DiskError.self) { try draft.remove("a") }?.isMissing == true)
        try draft.finish()
    }

    @Test func aFailedSyncFailsAllLaterOnes() throws {
        let draft = try SystemDraftDisk(recorder, limit: 8)
        let failure = diskFailure("fsync", "bad", EIO)
        #expect(throws: failure) {
            try draft.syncDirectory("bad")
            try draft.finish()
        }
        #expect(throws: failure) { try draft.sync(DiskFile(id: 1)) }
        #expect(throws: failure) { try draft.finish() }
    }
}
